//! Node names and metadata that mislead DNS.

use serde_json::{Value, json};

use crate::support::wait::poll;
use crate::support::{Agent, Host, Http as _};

/// Starts an agent that joins `seed`, or else itself, and waits until it is ready.
fn ready_member(name: &str, seed: Option<&Agent>, config: &Value) -> Agent {
    let host = Host::own();
    let seed = seed.map_or_else(|| host.addr(7946), Agent::gossip);
    let agent = Agent::named(name).on(host).config(config).arg(format!("-retry-join={seed}")).start();
    agent.wait_until_ready();
    agent
}

/// Waits until `doctor` has checked all members, and names exactly these nodes for a kind of problem.
#[track_caller]
fn wait_for_finding(host: &Agent, trouble: &str, expected: &[&str]) {
    poll(|| {
        let report = host.command("doctor -format=json").run().json();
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
    let a = ready_member("db1", None, &json!({}));
    let b = ready_member("db2", Some(&a), &json!({}));
    wait_for_finding(&b, "name-case", &[]);
    let upper = ready_member("DB1", Some(&a), &json!({}));
    wait_for_finding(&b, "name-case", &["DB1", "db1"]);
    drop(upper);
    wait_for_finding(&b, "name-case", &[]);
}

#[test]
fn a_node_without_the_zone_key_is_named_only_if_that_changes_a_lookup() {
    let dns = |meta| json!({"node_meta": meta, "dns_addr": "127.0.0.1:0", "dns_config": {"zone_key": "az"}});
    let a = ready_member("zoned", None, &dns(json!({"az": "one"})));
    let b = ready_member("plain", Some(&a), &json!({}));
    a.put("/v1/agent/service/register", json!({"Name": "web"})).send().ok();
    b.put("/v1/agent/service/register", json!({"Name": "cron"})).send().ok();
    b.put(
        "/v1/catalog/register",
        json!({"Node": "rds", "Address": "192.0.2.1", "Service": {"Service": "db"}}),
    )
    .send()
    .ok();
    wait_for_finding(&b, "zone-missing", &[]);

    b.put("/v1/agent/service/register", json!({"Name": "web"})).send().ok();
    let _client = ready_member("client", Some(&a), &dns(json!({})));
    for asked in [&a, &b] {
        wait_for_finding(asked, "zone-missing", &["client", "plain"]);
    }
}

#[test]
fn clones_that_share_a_node_id_are_named_until_one_gets_its_own() {
    let a = Agent::named("a").fixed_addresses().data_dir().start();
    let clone = Agent::named("clone").fixed_addresses().data_dir().join(a.gossip());
    let mut clone = clone.file("clone/node-id", a.read("a/node-id")).start();
    let other = ready_member("other", Some(&a), &json!({}));
    wait_for_finding(&other, "shared-id", &["a", "clone"]);
    std::fs::remove_file(clone.path("clone/node-id")).unwrap();
    clone.restart("TERM");
    wait_for_finding(&other, "shared-id", &[]);
}
