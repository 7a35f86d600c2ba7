//! Input that is accepted as in Consul, and input that must not be ignored silently.

use std::fs;

use serde_json::json;

use super::{get, put, shell};
use crate::support::doctor::Host;
use crate::support::many_ips_or_skip;

const CHECK: &str = r#""$T" agent -bind=127.0.0.1 -check-config"#;

#[test]
fn leave_stops_no_agent_if_only_a_variable_names_another_host() {
    if !many_ips_or_skip() {
        return;
    }
    let (dir, a, b) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let (first, mut second) = (a.start(dir.path(), "a", &[]), b.start(dir.path(), "b", &[]));
    for variable in ["TIDINGS_HTTP_ADDR", "CONSUL_HTTP_ADDR", "TIDINGS_RPC_AUTH=key CONSUL_HTTP_ADDR"] {
        for flag in ["", "-token=t"] {
            let (status, printed) = shell(dir.path(), &format!(r#"{variable}={} "$T" leave {flag}"#, b.http));
            assert!(
                status == 1 && printed.contains("-http-addr=") && printed.contains("-rpc-addr="),
                "{printed}"
            );
        }
    }
    for command in ["members", "leave"] {
        let (status, printed) = shell(
            dir.path(),
            &format!(r#"CONSUL_HTTP_ADDR={} SERF_RPC_ADDR={} "$T" {command}"#, b.http, a.rpc),
        );
        assert!(
            status == 0 && printed.contains(&format!("Warning: this command uses RPC at {}", a.rpc)),
            "{printed}"
        );
    }
    assert!(first.end().0 == Some(0) && second.is_running());
}

#[test]
fn the_spellings_of_consul_are_accepted() {
    let (dir, host) = (tempfile::tempdir().unwrap(), Host::new());
    fs::write(dir.path().join("empty.json"), "\n").unwrap();
    let agent = host.start(
        dir.path(),
        "a",
        &["-log-level=ERROR", "-node-meta=a:b=c", "-node-meta=d=e:f", "-config-file=empty.json"],
    );
    agent.wait_for("'empty.json' has no settings", 1);
    let meta = &get(host, "agent/self").json()["Meta"];
    assert_eq!([&meta["a"], &meta["d"]], ["b=c", "e:f"]);

    put(
        host,
        "catalog/register",
        &json!({"Node": "x", "SkipNodeUpdate": true, "Check": {"CheckID": "c", "Name": "c"}}),
    );
    assert_eq!(get(host, "catalog/node/x").json()["Node"]["Address"], "");
    for verb in ["get", "set"] {
        let result =
            put(host, "txn", &json!([{"Check": {"Verb": verb, "Check": {"Node": "x", "CheckID": "c"}}}]))
                .json();
        assert_eq!(result["Results"][0]["Check"]["ServiceTags"], json!([]));
    }
}

#[test]
fn all_unknown_flags_get_advice_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let (status, printed) =
        shell(dir.path(), &format!("{CHECK} -server -client 0.0.0.0 -node=a -ca-file=ca.pem"));
    assert!(status == 1 && printed.lines().count() < 8, "{printed}");
    for advice in ["has no servers", "use -http-addr and -dns-addr", "use -http-client-ca-file"] {
        assert!(printed.contains(advice), "{printed}");
    }
    let (_, printed) = shell(dir.path(), r#""$T" members -ca-path ca.pem -detaled"#);
    assert!(
        printed.contains("did you mean -http-ca-file?\n") && printed.contains("did you mean -detailed?"),
        "{printed}"
    );
}

#[test]
fn files_that_disagree_on_any_setting_cause_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let a = json!({"bind": "127.0.0.1:1", "advertise": "127.0.0.1:1", "domain": "a", "leave_on_terminate": true, "protocol": 4,
        "tags": {"x": "1", "y": "1"}, "timings": {"suspicion": {"mult": 5}}, "retry_interval": "60s", "recursors": ["127.0.0.1"]});
    let b = json!({"bind": "127.0.0.1:2", "advertise": "127.0.0.1:2", "domain": "b", "leave_on_terminate": false, "protocol": 5,
        "tags": {"x": "2", "z": "1"}, "timings": {"suspicion": {"mult": 6}}, "retry_interval": "1m", "recursors": ["127.0.0.2"]});
    fs::write(dir.path().join("a.json"), a.to_string()).unwrap();
    fs::write(dir.path().join("b.json"), b.to_string()).unwrap();
    let (_, printed) = shell(dir.path(), r#""$T" agent -check-config -config-dir=."#);
    let warnings = printed.lines().filter(|line| line.contains("has different values"));
    let keys: Vec<_> = warnings.filter_map(|line| line.split('\'').nth(1)).collect();
    assert_eq!(
        keys,
        ["advertise", "bind", "domain", "leave_on_terminate", "protocol", "tags.x", "timings.suspicion.mult"]
    );
}

#[test]
fn ignored_input_is_named_in_a_warning() {
    let (dir, store, host) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let _store = store.start(dir.path(), "a", &["-store", "-data-dir=a"]);
    let agent = host.start(dir.path(), "b", &[&format!("-join=exec=echo '<none>' {}", store.gossip)]);
    agent.wait_for("Skipping <none>", 1);
    host.wait_until_ready();
    let check = json!({"Name": "c", "TCP": host.http, "UDP": host.http, "Interval": "1h"});
    for (path, body, warning) in [
        ("session/create", json!({"Behaviour": "delete"}), r#""Behaviour" is not a field"#),
        ("agent/service/register", json!({"Name": "web", "Check": check}), "UDP is ignored"),
        ("agent/check/register", check, "UDP is ignored"),
    ] {
        assert!(put(host, path, &body).headers["x-tidings-warning"].contains(warning), "{path}");
    }
    assert!(host.run_with_stderr(&["members", "-status=faild"]).2.contains("-status=faild matches none"));
    assert_eq!(host.run_with_stderr(&["members", "-status=fail.*|left"]).2, "");
    assert!(host.run_with_stderr(&["sync", "nobody"]).2.contains(r#"ignoring "nobody""#));
}

#[test]
fn a_secret_in_an_assignment_or_a_header_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    for (prefix, expected) in [
        ("", 0),
        ("NAME=", 1),
        ("export A_B=", 1),
        ("token = ", 1),
        ("Bearer ", 1),
        ("Authorization: bearer ", 1),
    ] {
        let line = format!(
            r#"echo '{prefix}AAECAwQFBgcICQoLDA0ODw==' | "$T" token create -stdin -policy=global-management t"#
        );
        assert_eq!(shell(dir.path(), &line).0, expected, "{prefix}");
    }
}

#[test]
fn an_unresolvable_seed_is_a_problem_only_if_there_is_no_other() {
    let dir = tempfile::tempdir().unwrap();
    for (other, expected) in [("", 1), ("-join=127.0.0.1:1", 0)] {
        let (status, printed) = shell(dir.path(), &format!("{CHECK} -join=seed.invalid {other}"));
        assert!(status == expected && printed.contains("seed.invalid"), "{printed}");
    }
}
