//! What `verify` checks besides data: what the agents do, and that every host has been checked.

use std::fs;
use std::net::SocketAddr;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use super::{Pair, StoreHost, identity, with_status};
use crate::support::{start_tidings, until};

const KEYS: [&str; 2] = ["MTIzNDU2Nzg5MDEyMzQ1Ng==", "YWJjZGVmZ2hpamtsbW5vcA=="];
const ROOT_HASH: &str = "v1:5b8ffed0aa647829b59e58178b48b24d51d568e639d412809fc166c20dcc3cfe";
const READ_ALL: &str = r#"agent_prefix "" { policy = "read" } node_prefix "" { policy = "read" }
    service_prefix "" { policy = "read" }"#;

fn agent_with(config: &Value, flags: &[&str]) -> StoreHost {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("config.json"), config.to_string()).unwrap();
    StoreHost::start_in(dir, &[&["-config-file=config.json"], flags].concat())
}

/// Replaces the value at a JSON pointer in what the simulated Consul agent says about itself.
fn describe_consul(pair: &Pair, pointer: &str, value: Value) {
    let mut description = identity("dc1", "alpha");
    *description.pointer_mut(pointer).unwrap() = value;
    pair.respond("agent/self", [description]);
}

/// An agent with DNS and one service, whose default token has these rules. The secret `root` may do everything.
fn protected(rules: &str, enforce: bool) -> StoreHost {
    let access = json!({
        "enforce": enforce,
        "policy": { "default": { "rules": rules } },
        "token": {
            "anonymous": { "policies": ["default"] },
            "root": { "hash": ROOT_HASH, "policies": ["global-management"] },
        },
    });
    let config = json!({ "access": access, "service": { "name": "web", "port": 80 } });
    agent_with(&config, &["-dns-addr=127.0.0.1:0"])
}

#[test]
fn clients_without_a_token_must_get_the_same_from_both_agents() {
    let pair = Pair::of(protected(READ_ALL, true), protected(READ_ALL, true));
    let dns: SocketAddr = pair.consul.process.shown("DNS addr");
    describe_consul(&pair, "/DebugConfig/DNSAddrs", json!([format!("udp://{dns}")]));
    fs::write(pair.tidings.dir.path().join("token"), "root").unwrap();
    let verify = "verify -acls=false -token-file=token -consul-token-file=token";
    let against = |agent: &StoreHost| format!("{verify} -http-addr={}", agent.addr);
    pair.expect(verify, 0, &["Checked: http", "Checked: dns (queries: 2, of which Tidings resolved 2)"]);

    let closed = protected("", true);
    let found = [
        "web.service.consul. (1 record from Consul, REFUSED from Tidings)",
        "can do less",
        "service \"web\"",
    ];
    assert!(!pair.expect(&against(&closed), 2, &found).contains("Warning"));
    pair.expect(
        &format!("{} -skip=dns -skip=http", against(&closed)),
        0,
        &["not checked: dns, http, tokens"],
    );

    let writer = protected(&format!(r#"{READ_ALL} key_prefix "a/" {{ policy = "write" }}"#), true);
    pair.expect(
        &against(&writer),
        2,
        &["can do more", "key:write on the prefix \"a/\"", "Problems found: 1"],
    );
    pair.expect(&against(&protected(READ_ALL, false)), 2, &["can do more", "GET /v1/acl/policies"]);

    describe_consul(&pair, "/DebugConfig/DNSAddrs", json!([]));
    pair.expect(verify, 2, &["Tidings serves DNS on 127.0.0.1, but Consul does not"]);

    let dns: SocketAddr = closed.process.shown("DNS addr");
    describe_consul(&pair, "/DebugConfig/DNSAddrs", json!([format!("udp://{dns}")]));
    pair.expect(verify, 2, &["DNS shows more in Tidings"]);
}

#[test]
fn a_gossip_key_that_consul_has_retired_is_a_problem() {
    let pair = Pair::with(StoreHost::start(&[&format!("-encrypt={}", KEYS[0])]));
    describe_consul(&pair, "/Stats/serf_lan/encrypted", json!("true"));
    let pool = |is_wan: bool, key: &str| json!({ "WAN": is_wan, "Datacenter": "dc1", "Keys": { key: 1 } });
    pair.respond("operator/keyring", [json!([pool(false, KEYS[0])])]);
    pair.expect("verify -final", 0, &["Checked: gossip-keys"]);

    pair.respond("operator/keyring", [json!([pool(true, KEYS[0]), pool(false, KEYS[1])])]);
    let printed = pair.expect("verify", 2, &["gossip keys that Consul has retired"]);
    assert!(!KEYS.iter().any(|key| printed.contains(key)), "{printed}");

    pair.respond("operator/keyring", [with_status(403, json!("Permission denied"))]);
    pair.expect("verify", 0, &["Permission denied", "not checked: gossip-keys"]);
    pair.expect("verify -final", 2, &["cannot check gossip-keys"]);
    pair.expect("verify -final -skip=gossip-keys", 0, &["not checked: gossip-keys"]);

    let mut client = identity("dc1", "alpha");
    (client["Config"]["Server"], client["Stats"]["serf_lan"]["encrypted"]) = (json!(false), json!("true"));
    pair.respond("agent/self", [client]);
    pair.expect("verify", 0, &["only Consul's servers list the keys"]);

    let plain = StoreHost::start(&[]);
    pair.expect(
        &format!("verify -http-addr={}", plain.addr),
        2,
        &["Consul encrypts gossip, but Tidings does not"],
    );
}

#[test]
fn the_store_must_tolerate_as_many_failures_as_consul() {
    let pair = Pair::start();
    let health = |tolerance: u8| json!({ "FailureTolerance": tolerance, "Servers": vec![json!({ "Voter": true }); 3] });
    // The second response is that of a cluster with one server down.
    for response in [health(1), with_status(429, health(0))] {
        pair.respond("operator/autopilot/health", [response]);
        pair.expect("verify", 2, &["tolerate 1 failed host, but the Tidings store tolerates 0"]);
    }
    let without_store = StoreHost::start(&["-store=false"]);
    let verify = format!("verify -keys=false -http-addr={}", without_store.addr);
    pair.expect(
        &verify,
        0,
        &["Not checked: failure-tolerance (the Tidings cluster has no store)", "Not recorded"],
    );
    pair.expect(&format!("{verify} -final"), 2, &["cannot check failure-tolerance"]);
}

#[cfg(unix)]
#[test]
fn the_watches_must_run_in_tidings() {
    let pair = Pair::start();
    describe_consul(&pair, "/DebugConfig/Watches", json!([{}]));
    pair.expect("verify", 0, &["Not checked: watches (Consul has 1, and Tidings has 0"]);
    pair.expect("verify -final", 2, &["move the watches to Tidings"]);

    let watching = |handler: &str| {
        let agent =
            agent_with(&json!({ "watches": [{ "type": "nodes", "args": ["/bin/sh", "-c", handler] }] }), &[]);
        (format!("verify -final -http-addr={}", agent.addr), agent)
    };
    let (verify, _agent) = watching("exit 0");
    pair.expect(&format!("{verify} -wait=1m"), 0, &["none of which is failing"]);
    let (verify, agent) = watching("exit 2");
    agent.process.wait_for("exit status 2", 1);
    pair.expect(&verify, 2, &["only 0 of the Tidings agent's 1 watches", "the Tidings agent reports"]);
}

/// A Tidings agent in Consul mode, named beta.
fn start_beta(seed: &StoreHost, dir: tempfile::TempDir) -> StoreHost {
    let overlay = json!({ "bind": "127.0.0.1:0", "http_addr": "127.0.0.1:0" });
    fs::write(dir.path().join("overlay.json"), overlay.to_string()).unwrap();
    let join = format!("-retry-join={}", seed.process.shown::<String>("Bind addr"));
    let flags =
        ["agent", "-consul", "-node=beta", "-bind=127.0.0.1", "-data-dir=data", "-dns-port=-1", &join];
    let words = Vec::from_iter(flags.into_iter().chain(["-consul-overlay=overlay.json"]).map(str::to_owned));
    let process = start_tidings(dir.path(), &words);
    process.wait_for("Log data will now stream", 1);
    StoreHost { addr: process.shown("HTTP addr"), process, dir }
}

#[test]
fn the_final_run_needs_a_current_passing_result_from_every_host() {
    let seed = || agent_with(&json!({ "cluster_name": "tidings" }), &[]);
    let alpha = Pair::of(seed(), seed());
    let [consul, tidings] =
        [&alpha.consul, &alpha.tidings].map(|it| start_beta(it, tempfile::tempdir().unwrap()));
    let beta = Pair::of(consul, tidings);
    beta.respond("agent/self", [identity("dc1", "beta")]);
    // Consul's indexes are the same at every agent, but those of its stand-ins are not.
    let set_health_index = |index: u64| {
        let check = |node| json!({ "Node": node, "CheckID": "serfHealth", "Status": "passing", "ModifyIndex": index });
        for pair in [&alpha, &beta] {
            pair.respond("health/state/any", [json!(["alpha", "beta"].map(check))]);
        }
    };
    set_health_index(1);
    let pass = |flags: &str| beta.expect(&format!("verify -wait=1m{flags}"), 0, &[]);
    let finds = |reason: &str| {
        until(reason, || {
            let output = alpha.command("verify -final").output().unwrap();
            let printed = String::from_utf8(output.stdout).unwrap();
            output.status.code() == Some(2) && printed.contains(&format!("host not checked: beta ({reason}"))
        });
    };
    let succeeds = || alpha.expect("verify -final -wait=1m", 0, &["Checked: hosts (2 of 2)"]);
    finds("`tidings migrate verify` has not run there");
    alpha.expect("verify -wait=1m", 0, &["Not checked: hosts (beta: ", "; not checked: hosts"]);
    alpha.expect("verify -final -skip-host=BETA", 0, &["beta: skipped with -skip-host", "hosts (1 of 2)"]);
    alpha.expect("verify -final -skip-host=gamma", 1, &["neither cluster has a member named \"gamma\""]);

    pass(" -skip=dns");
    finds("the last run did not check dns");
    alpha.expect("verify -final -skip=dns", 0, &["; not checked: dns"]);
    pass("");
    assert!(!succeeds().contains("ot checked"));

    let mut with_dns = identity("dc1", "beta");
    with_dns["DebugConfig"]["DNSAddrs"] = json!(["udp://127.0.0.1:8600"]);
    beta.respond("agent/self", [with_dns]);
    beta.expect("verify", 2, &["Consul serves DNS on 127.0.0.1, but Tidings does not"]);
    finds("the last run found problems with dns");
    beta.respond("agent/self", [identity("dc1", "beta")]);

    pass("");
    beta.tidings.put("agent/reload", "");
    finds("the Tidings agent has restarted or reloaded");

    pass("");
    set_health_index(2);
    finds("the Consul agent has restarted or reloaded");
    pass("");
    succeeds();

    for entry in alpha.tidings.get("kv/.tidings-migrate/?recurse").as_array().unwrap() {
        let value = BASE64_STANDARD.decode(entry["Value"].as_str().unwrap()).unwrap();
        let mut record: Value = serde_json::from_slice(&value).unwrap();
        // Version 0.4.0 reads every key in the folder as an import record.
        let as_import = ["Prefix", "ConsulIndex", "TidingsIndex"].map(|field| record[field].clone());
        assert_eq!(as_import, [json!(".tidings-migrate/"), json!(0), json!(0)]);
        record["Time"] = json!(record["Time"].as_u64().unwrap() - 3601);
        alpha.tidings.put(&format!("kv/{}", entry["Key"].as_str().unwrap()), record);
    }
    finds("the last run was over an hour ago");
}

#[test]
fn waiting_outlasts_a_cluster_without_a_leader() {
    let pair = Pair::start();
    let responses = [with_status(500, json!("No cluster leader")), json!([])];
    pair.respond("query", responses.clone());
    pair.expect("verify", 1, &["No cluster leader"]);
    pair.respond("query", responses);
    pair.expect("verify -wait=1m", 0, &["No problems found"]);
}

#[test]
fn agents_of_different_hosts_are_not_a_checked_host() {
    let pair = Pair::start();
    pair.respond("agent/self", [identity("dc1", "beta")]);
    pair.expect("verify", 0, &["different node names", "not checked: dns, hosts, http, watches"]);
    pair.expect("verify -final", 2, &["host not checked: alpha"]);
    assert!(pair.tidings.get("kv/?recurse").is_null());
}

#[test]
fn a_restart_changes_the_revision_of_a_member() {
    let revision = |agent: &StoreHost| agent.get("agent/members?revisions")[0]["TidingsRevision"].clone();
    let first = StoreHost::start(&[]);
    let before = revision(&first);
    assert!(before.is_string() && first.get("agent/members")[0].get("TidingsRevision").is_none());
    let StoreHost { process, dir, .. } = first;
    drop(process);
    assert_ne!(revision(&StoreHost::start_in(dir, &[])), before);
}
