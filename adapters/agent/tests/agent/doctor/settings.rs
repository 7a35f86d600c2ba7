//! Settings that are missing, are not in effect, or have stopped working.

use std::fs;
use std::path::Path;

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::json;

use crate::routine::dns_status;
use crate::support::doctor::Host;
use crate::support::doctor::settings::version_1_certificate;
use crate::support::web::request;
use crate::support::{own_addr, start_alpha};

#[test]
fn a_reload_reports_what_needs_a_restart_and_applies_node_metadata() {
    let (dir, host) = (tempfile::tempdir().unwrap(), Host::new());
    let configure = |json: &str| fs::write(dir.path().join("c.json"), json).unwrap();
    configure(r#"{"node_meta": {"old": "1"}}"#);
    let _agent = host.start(dir.path(), "a", &["-config-file=c.json"]);
    let node = || request(host.http, "GET", "/v1/catalog/nodes", "").json()[0].clone();
    let id = node()["ID"].clone();

    configure(r#"{"node_meta": {"rack": "r1"}, "ui": true}"#);
    let warning = "Restart required for changed settings: ui";
    for words in [&["reload"][..], &["reload", &format!("-http-addr={}", host.http)]] {
        assert_eq!(
            host.run_with_stderr(words),
            (0, "Configuration reloaded\n".into(), format!("Warning: {warning}\n"))
        );
    }
    assert_eq!(request(host.http, "PUT", "/v1/agent/reload", "").headers["x-tidings-warning"], warning);
    assert_eq!(request(host.http, "POST", "/v1/control/reload", "{}").json(), json!({"warnings": [warning]}));
    host.first_finding(&format!("a (restart-required): {warning}"));
    for meta in [&node()["Meta"], &request(host.http, "GET", "/v1/agent/self", "").json()["Meta"]] {
        assert!(meta["rack"] == "r1" && meta.get("old").is_none(), "{meta}");
    }
    assert_eq!(node()["ID"], id);

    configure("{}");
    assert_eq!(host.run_with_stderr(&["reload"]).2, "");
    host.wait_until_healthy();
}

#[test]
fn a_host_without_a_datacenter_is_named_by_every_agent() {
    let (dir, a, b) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let _a = a.start(dir.path(), "a", &["-datacenter=prod"]);
    let _b = b.start(dir.path(), "b", &[&format!("-join={}", a.gossip)]);
    for host in [a, b] {
        assert!(host.first_finding("b (datacenter)").contains("Set `datacenter` to \"prod\""));
    }
}

#[test]
fn a_failing_recursor_is_logged_once_and_reported_until_it_is_removed() {
    let (dir, host, dns, recursor) = (tempfile::tempdir().unwrap(), Host::new(), own_addr(), own_addr());
    fs::write(dir.path().join("c.json"), json!({"recursors": [recursor]}).to_string()).unwrap();
    let agent = host.start(dir.path(), "a", &["-config-file=c.json", &format!("-dns-addr={dns}")]);
    (0..5).for_each(|_| assert_eq!(dns_status(dns, &["example.test"]), "SERVFAIL"));
    host.first_finding(&format!("a (recursor): The DNS recursor {recursor} is failing"));
    assert_eq!(agent.printed().matches(&format!("DNS recursor {recursor} failed")).count(), 1);
    fs::write(dir.path().join("c.json"), "{}").unwrap();
    host.run(&["reload"]);
    host.wait_until_healthy();
}

const TLS: [&str; 3] = ["-https-addr=127.0.0.1:0", "-http-cert-file=tls.crt", "-http-key-file=tls.key"];

fn check_config(dir: &Path) -> (Option<i32>, String) {
    start_alpha(dir, &[&TLS[..], &["-check-config"]].concat()).end()
}

#[test]
fn a_certificate_outside_its_validity_period_is_reported_everywhere() {
    let (dir, host) = (tempfile::tempdir().unwrap(), Host::new());
    let issue = |from, until| {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        (params.not_before, params.not_after) = (date_time_ymd(from, 1, 1), date_time_ymd(until, 1, 1));
        fs::write(dir.path().join("tls.crt"), params.self_signed(&key).unwrap().pem()).unwrap();
        fs::write(dir.path().join("tls.key"), key.serialize_pem()).unwrap();
    };
    issue(1999, 2100);
    assert_eq!(check_config(dir.path()).0, Some(0));
    let _agent = host.start(dir.path(), "a", &TLS);
    host.wait_until_healthy();
    for (from, until, problem, expiry) in [
        (1999, 2020, "expired on 2020-01-01", 1_577_836_800_u64),
        (2099, 2100, "not valid until 2099-01-01", 4_102_444_800),
    ] {
        issue(from, until);
        let (status, printed) = check_config(dir.path());
        assert!(status == Some(1) && printed.contains(problem), "{printed}");
        assert!(host.run_with_stderr(&["reload"]).2.contains(problem));
        host.first_finding(problem);
        let metrics = request(host.http, "GET", "/metrics", "").text();
        assert!(metrics.contains(&format!("tidings_tls_certificate_expiry_timestamp_seconds {expiry}\n")));
    }
}

#[test]
fn a_version_1_certificate_is_named_as_the_cause() {
    let (dir, (certificate, key)) = (tempfile::tempdir().unwrap(), version_1_certificate());
    fs::write(dir.path().join("tls.crt"), certificate).unwrap();
    fs::write(dir.path().join("tls.key"), key).unwrap();
    let (status, printed) = check_config(dir.path());
    assert!(
        status == Some(1) && printed.contains("X.509 version 1") && printed.contains("-extfile"),
        "{printed}"
    );
}
