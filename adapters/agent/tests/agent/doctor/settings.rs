//! Settings that are missing, are not in effect, or have stopped working.

use std::fs;
use std::path::Path;
use std::time::Duration;

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::json;

use super::{first_finding, wait_until_healthy};
use crate::routine::dns_status;
use crate::support::{Agent, Http as _, Output, own_addr, tidings};
use crate::tls::certificates::version_1_certificate;

#[test]
fn a_reload_reports_what_needs_a_restart_and_applies_node_metadata() {
    let host = Agent::named("a").fixed_addresses().config(&json!({"node_meta": {"old": "1"}})).start();
    let node = || host.get("/v1/catalog/nodes").send().json()[0].clone();
    let id = node()["ID"].clone();

    host.write_config(&json!({"node_meta": {"rack": "r1"}, "ui": true}));
    let warning = "Restart required for changed settings: ui";
    for line in ["reload", &format!("reload -http-addr={}", host.http())] {
        assert_eq!(
            host.command(line).run().parts(),
            (0, "Configuration reloaded\n", &*format!("Warning: {warning}\n"))
        );
    }
    assert_eq!(host.put("/v1/agent/reload", "").send().headers["x-tidings-warning"], warning);
    assert_eq!(host.post("/v1/control/reload", "{}").send().json(), json!({"warnings": [warning]}));
    first_finding(&host, &format!("a (restart-required): {warning}"));
    for meta in [&node()["Meta"], &host.get("/v1/agent/self").send().json()["Meta"]] {
        assert!(meta["rack"] == "r1" && meta.get("old").is_none(), "{meta}");
    }
    assert_eq!(node()["ID"], id);

    host.write_config(&json!({}));
    host.command("reload").run().without_stderr();
    wait_until_healthy(&host);
}

#[test]
fn a_host_without_a_datacenter_is_named_by_every_agent() {
    let a = Agent::named("a").fixed_addresses().arg("-datacenter=prod").start();
    let b = Agent::named("b").fixed_addresses().arg(format!("-join={}", a.gossip())).start();
    for host in [&a, &b] {
        assert!(first_finding(host, "b (datacenter)").contains("Set `datacenter` to \"prod\""));
    }
}

#[test]
fn a_failing_recursor_is_logged_once_and_reported_until_it_is_removed() {
    let recursor = own_addr();
    let host = Agent::named("a").fixed_addresses().dns().config(&json!({"recursors": [recursor]})).start();
    (0..5).for_each(|_| assert_eq!(dns_status(host.dns(), &["example.test"]), "SERVFAIL"));
    first_finding(&host, &format!("a (recursor): The DNS recursor {recursor} is failing"));
    assert_eq!(host.printed().matches(&format!("DNS recursor {recursor} failed")).count(), 1);
    host.write_config(&json!({}));
    host.command("reload").run();
    wait_until_healthy(&host);
}

const TLS: [&str; 3] = ["-https-addr=127.0.0.1:0", "-http-cert-file=tls.crt", "-http-key-file=tls.key"];

fn check_config(dir: &Path) -> Output {
    tidings("agent -node=alpha -bind=127.0.0.1:0 -rpc-addr=127.0.0.1:0 -profile=local -check-config")
        .args(TLS)
        .dir(dir)
        .run()
}

#[test]
fn a_certificate_outside_its_validity_period_is_reported_everywhere() {
    let dir = tempfile::tempdir().unwrap();
    let issue = |from, until| {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        (params.not_before, params.not_after) = (date_time_ymd(from, 1, 1), date_time_ymd(until, 1, 1));
        fs::write(dir.path().join("tls.crt"), params.self_signed(&key).unwrap().pem()).unwrap();
        fs::write(dir.path().join("tls.key"), key.serialize_pem()).unwrap();
    };
    issue(1999, 2100);
    check_config(dir.path()).succeeds();
    let host = Agent::named("a").fixed_addresses().args(TLS).dir(&dir).start();
    wait_until_healthy(&host);
    for (from, until, problem, expiry) in [
        (1999, 2020, "expired on 2020-01-01", 1_577_836_800_u64),
        (2099, 2100, "not valid until 2099-01-01", 4_102_444_800),
    ] {
        issue(from, until);
        check_config(dir.path()).fails_with(1).stdout_has(problem);
        host.command("reload").succeeds().stderr_has(problem);
        first_finding(&host, problem);
        let metrics = host.get("/metrics").send().text();
        assert!(metrics.contains(&format!("tidings_tls_certificate_expiry_timestamp_seconds {expiry}\n")));
    }
}

#[test]
fn every_member_reports_an_https_certificate_that_is_due_for_renewal() {
    let (dir, now) = (tempfile::tempdir().unwrap(), chrono::Utc::now().timestamp());
    let issue = |age_days: i64, days_left: i64| {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        let time = |days: i64| date_time_ymd(1970, 1, 1) + Duration::from_secs((now + days * 86_400) as u64);
        (params.not_before, params.not_after) = (time(-age_days), time(days_left));
        fs::write(dir.path().join("tls.crt"), params.self_signed(&key).unwrap().pem()).unwrap();
        fs::write(dir.path().join("tls.key"), key.serialize_pem()).unwrap();
    };
    issue(1, 800);
    let a = Agent::named("a").fixed_addresses().args(TLS).dir(&dir).start();
    let b = Agent::named("b").fixed_addresses().join(a.gossip()).start();
    for (age, left, notice) in [(700, 89, 90), (700, 91, 90), (21, 9, 10), (19, 11, 10)] {
        issue(age, left);
        a.command("reload").succeeds();
        let renewal = now + (left - notice) * 86_400;
        let gauge = format!("tidings_tls_certificate_renewal_timestamp_seconds {renewal}\n");
        assert!(a.get("/metrics").send().text().contains(&gauge), "{gauge}");
        for asked in [&a, &b] {
            match left < notice {
                true => drop(first_finding(asked, "a (certificate-expiry)")),
                false => wait_until_healthy(asked),
            }
        }
    }
}

#[test]
fn a_version_1_certificate_is_named_as_the_cause() {
    let (dir, (certificate, key)) = (tempfile::tempdir().unwrap(), version_1_certificate());
    fs::write(dir.path().join("tls.crt"), certificate).unwrap();
    fs::write(dir.path().join("tls.key"), key).unwrap();
    check_config(dir.path()).fails_with(1).stdout_has("X.509 version 1").stdout_has("-extfile");
}
