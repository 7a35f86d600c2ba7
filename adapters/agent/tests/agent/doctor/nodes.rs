//! Node names and metadata that mislead DNS.

use std::path::Path;

use serde_json::{Value, json};
use tidings_test_support::wait::poll;

use crate::support::Process;
use crate::support::doctor::Host;
use crate::support::web::request;

fn start(host: Host, dir: &Path, name: &str, seed: Host, config: &Value) -> Process {
    let file = format!("{}.json", host.gossip);
    std::fs::write(dir.join(&file), config.to_string()).unwrap();
    let process =
        host.start(dir, name, &[&format!("-config-file={file}"), &format!("-retry-join={}", seed.gossip)]);
    host.wait_until_ready();
    process
}

fn put(host: Host, path: &str, body: &Value) {
    assert_eq!(request(host.http, "PUT", &format!("/v1/{path}"), &body.to_string()).status, 200);
}

/// Waits until `doctor` has checked all members, and names exactly these nodes for a kind of problem.
#[track_caller]
fn wait_for_finding(host: Host, trouble: &str, expected: &[&str]) {
    poll(|| {
        let report: Value = serde_json::from_str(&host.run(&["doctor", "-format=json"]).1).unwrap();
        let findings = report["findings"].as_array().unwrap().iter().filter(|it| it["trouble"] == trouble);
        let mut names = Vec::from_iter(
            findings.flat_map(|it| it["members"].as_array().unwrap()).map(|it| it.as_str().unwrap()),
        );
        names.sort_unstable();
        if names == expected && report["unchecked"] == json!([]) { Ok(()) } else { Err(report.to_string()) }
    });
}

#[test]
fn names_that_differ_only_in_case_are_reported_while_both_are_alive() {
    let (dir, [a, b, c]) = (tempfile::tempdir().unwrap(), [(); 3].map(|()| Host::new()));
    let _first = [(a, "db1"), (b, "db2")].map(|(host, name)| start(host, dir.path(), name, a, &json!({})));
    wait_for_finding(b, "name-case", &[]);
    let upper = start(c, dir.path(), "DB1", a, &json!({}));
    wait_for_finding(b, "name-case", &["DB1", "db1"]);
    drop(upper);
    wait_for_finding(b, "name-case", &[]);
}

#[test]
fn a_node_without_the_zone_key_is_named_only_if_that_changes_a_lookup() {
    let (dir, [a, b, c]) = (tempfile::tempdir().unwrap(), [(); 3].map(|()| Host::new()));
    let dns = |meta| json!({"node_meta": meta, "dns_addr": "127.0.0.1:0", "dns_config": {"zone_key": "az"}});
    let _zoned = start(a, dir.path(), "zoned", a, &dns(json!({"az": "one"})));
    let _plain = start(b, dir.path(), "plain", a, &json!({}));
    put(a, "agent/service/register", &json!({"Name": "web"}));
    put(b, "agent/service/register", &json!({"Name": "cron"}));
    put(b, "catalog/register", &json!({"Node": "rds", "Address": "192.0.2.1", "Service": {"Service": "db"}}));
    wait_for_finding(b, "zone-missing", &[]);

    put(b, "agent/service/register", &json!({"Name": "web"}));
    let _client = start(c, dir.path(), "client", a, &dns(json!({})));
    for asked in [a, b] {
        wait_for_finding(asked, "zone-missing", &["client", "plain"]);
    }
}
