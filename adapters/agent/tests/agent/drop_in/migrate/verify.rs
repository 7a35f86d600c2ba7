//! What `verify` checks besides data: what the agents do, and that every host has been checked.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use super::{Pair, identity, store_host, with_status};
use crate::support::wait::until;
use crate::support::{Agent, Http as _, assert_contains};

const KEYS: [&str; 2] = ["MTIzNDU2Nzg5MDEyMzQ1Ng==", "YWJjZGVmZ2hpamtsbW5vcA=="];
const ROOT_HASH: &str = "v1:5b8ffed0aa647829b59e58178b48b24d51d568e639d412809fc166c20dcc3cfe";
const READ_ALL: &str = r#"agent_prefix "" { policy = "read" } node_prefix "" { policy = "read" }
    service_prefix "" { policy = "read" }"#;

/// Replaces the value at a JSON pointer in what the simulated Consul agent says about itself.
fn describe_consul(pair: &Pair, pointer: &str, value: Value) {
    let mut description = identity("dc1", "alpha");
    *description.pointer_mut(pointer).unwrap() = value;
    pair.respond("agent/self", [description]);
}

/// An agent with DNS and one service, whose default token has these rules. The secret `root` may do everything.
fn protected(rules: &str, enforce: bool) -> Agent {
    let access = json!({
        "enforce": enforce,
        "policy": { "default": { "rules": rules } },
        "token": {
            "anonymous": { "policies": ["default"] },
            "root": { "hash": ROOT_HASH, "policies": ["global-management"] },
        },
    });
    let config = json!({ "access": access, "service": { "name": "web", "port": 80 } });
    store_host().config(&config).dns().start()
}

#[test]
fn clients_without_a_token_must_get_the_same_from_both_agents() {
    let pair = Pair::of(protected(READ_ALL, true), protected(READ_ALL, true));
    let dns = pair.consul.dns();
    describe_consul(&pair, "/DebugConfig/DNSAddrs", json!([format!("udp://{dns}")]));
    pair.tidings.write("token", "root");
    let verify = "verify -acls=false -token-file=token -consul-token-file=token";
    let against = |agent: &Agent| format!("{verify} -http-addr={}", agent.http());
    pair.migrate(verify)
        .succeeds()
        .stdout_has("Checked: http")
        .stdout_has("Checked: dns (queries: 2, of which Tidings resolved 2)");

    let closed = protected("", true);
    let found = [
        "web.service.consul. (1 record from Consul, REFUSED from Tidings)",
        "can do less",
        "service \"web\"",
    ];
    let printed = pair.migrate(&against(&closed)).fails_with(2).text();
    assert_contains(&printed, &found);
    assert!(!printed.contains("Warning"));
    pair.migrate(&format!("{} -skip=dns -skip=http", against(&closed)))
        .succeeds()
        .stdout_has("not checked: dns, http, tokens");

    let writer = protected(&format!(r#"{READ_ALL} key_prefix "a/" {{ policy = "write" }}"#), true);
    pair.migrate(&against(&writer))
        .fails_with(2)
        .stdout_has("can do more")
        .stdout_has("key:write on the prefix \"a/\"")
        .stdout_has("Problems found: 1");
    pair.migrate(&against(&protected(READ_ALL, false)))
        .fails_with(2)
        .stdout_has("can do more")
        .stdout_has("GET /v1/acl/policies");

    describe_consul(&pair, "/DebugConfig/DNSAddrs", json!([]));
    pair.migrate(verify).fails_with(2).stdout_has("Tidings serves DNS on 127.0.0.1, but Consul does not");

    let dns = closed.dns();
    describe_consul(&pair, "/DebugConfig/DNSAddrs", json!([format!("udp://{dns}")]));
    pair.migrate(verify).fails_with(2).stdout_has("DNS shows more in Tidings");
}

#[test]
fn a_gossip_key_that_consul_has_retired_is_a_problem() {
    let pair = Pair::with(store_host().arg(format!("-encrypt={}", KEYS[0])).start());
    describe_consul(&pair, "/Stats/serf_lan/encrypted", json!("true"));
    let pool = |is_wan: bool, key: &str| json!({ "WAN": is_wan, "Datacenter": "dc1", "Keys": { key: 1 } });
    pair.respond("operator/keyring", [json!([pool(false, KEYS[0])])]);
    pair.migrate("verify -final").succeeds().stdout_has("Checked: gossip-keys");

    pair.respond("operator/keyring", [json!([pool(true, KEYS[0]), pool(false, KEYS[1])])]);
    let printed =
        pair.migrate("verify").fails_with(2).stdout_has("gossip keys that Consul has retired").text();
    assert!(!KEYS.iter().any(|key| printed.contains(key)), "{printed}");

    pair.respond("operator/keyring", [with_status(403, json!("Permission denied"))]);
    pair.migrate("verify").succeeds().stdout_has("Permission denied").stdout_has("not checked: gossip-keys");
    pair.migrate("verify -final").fails_with(2).stdout_has("cannot check gossip-keys");
    pair.migrate("verify -final -skip=gossip-keys").succeeds().stdout_has("not checked: gossip-keys");

    let mut client = identity("dc1", "alpha");
    (client["Config"]["Server"], client["Stats"]["serf_lan"]["encrypted"]) = (json!(false), json!("true"));
    pair.respond("agent/self", [client]);
    pair.migrate("verify").succeeds().stdout_has("only Consul's servers list the keys");

    let plain = store_host().start();
    pair.migrate(&format!("verify -http-addr={}", plain.http()))
        .fails_with(2)
        .stdout_has("Consul encrypts gossip, but Tidings does not");
}

#[test]
fn the_store_must_tolerate_as_many_failures_as_consul() {
    let pair = Pair::start();
    let health = |tolerance: u8| json!({ "FailureTolerance": tolerance, "Servers": vec![json!({ "Voter": true }); 3] });
    // The second response is that of a cluster with one server down.
    for response in [health(1), with_status(429, health(0))] {
        pair.respond("operator/autopilot/health", [response]);
        pair.migrate("verify")
            .fails_with(2)
            .stdout_has("tolerate 1 failed host, but the Tidings store tolerates 0");
    }
    let without_store = store_host().arg("-store=false").start();
    let verify = format!("verify -keys=false -http-addr={}", without_store.http());
    pair.migrate(&verify)
        .succeeds()
        .stdout_has("Not checked: failure-tolerance (the Tidings cluster has no store)")
        .stdout_has("Not recorded");
    pair.migrate(&format!("{verify} -final")).fails_with(2).stdout_has("cannot check failure-tolerance");
}

#[cfg(unix)]
#[test]
fn the_watches_must_run_in_tidings() {
    let pair = Pair::start();
    describe_consul(&pair, "/DebugConfig/Watches", json!([{}]));
    pair.migrate("verify").succeeds().stdout_has("Not checked: watches (Consul has 1, and Tidings has 0");
    pair.migrate("verify -final").fails_with(2).stdout_has("move the watches to Tidings");

    let watching = |handler: &str| {
        let agent = store_host()
            .config(&json!({ "watches": [{ "type": "nodes", "args": ["/bin/sh", "-c", handler] }] }))
            .start();
        (format!("verify -final -http-addr={}", agent.http()), agent)
    };
    let (verify, _agent) = watching("exit 0");
    pair.migrate(&format!("{verify} -wait=1m")).succeeds().stdout_has("none of which is failing");
    let (verify, agent) = watching("exit 2");
    agent.wait_for("exit status 2", 1);
    pair.migrate(&verify)
        .fails_with(2)
        .stdout_has("only 0 of the Tidings agent's 1 watches")
        .stdout_has("the Tidings agent reports");
}

/// A Tidings agent in Consul mode, named beta.
fn start_beta(seed: &Agent) -> Agent {
    let overlay = json!({ "bind": "127.0.0.1:0", "http_addr": "127.0.0.1:0" });
    Agent::named("beta")
        .without("-profile -rpc-addr -http-addr")
        .flags("-consul -bind=127.0.0.1 -data-dir=data -dns-port=-1 -consul-overlay=overlay.json")
        .arg(format!("-retry-join={}", seed.gossip()))
        .file("overlay.json", overlay.to_string())
        .start()
}

#[test]
fn the_final_run_needs_a_current_passing_result_from_every_host() {
    let seed = || store_host().config(&json!({ "cluster_name": "tidings" })).start();
    let alpha = Pair::of(seed(), seed());
    let [consul, tidings] = [&alpha.consul, &alpha.tidings].map(start_beta);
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
    let pass = |flags: &str| beta.migrate(&format!("verify -wait=1m{flags}")).succeeds();
    let finds = |reason: &str| {
        until(reason, || {
            let output = alpha.migrate("verify -final").run();
            output.status == Some(2) && output.stdout.contains(&format!("host not checked: beta ({reason}"))
        });
    };
    let succeeds =
        || alpha.migrate("verify -final -wait=1m").succeeds().stdout_has("Checked: hosts (2 of 2)");
    finds("`tidings migrate verify` has not run there");
    alpha
        .migrate("verify -wait=1m")
        .succeeds()
        .stdout_has("Not checked: hosts (beta: ")
        .stdout_has("; not checked: hosts");
    alpha
        .migrate("verify -final -skip-host=BETA")
        .succeeds()
        .stdout_has("beta: skipped with -skip-host")
        .stdout_has("hosts (1 of 2)");
    alpha
        .migrate("verify -final -skip-host=gamma")
        .fails_with(1)
        .stderr_has("neither cluster has a member named \"gamma\"");

    pass(" -skip=dns");
    finds("the last run did not check dns");
    alpha.migrate("verify -final -skip=dns").succeeds().stdout_has("; not checked: dns");
    pass("");
    assert!(!succeeds().text().contains("ot checked"));

    let mut with_dns = identity("dc1", "beta");
    with_dns["DebugConfig"]["DNSAddrs"] = json!(["udp://127.0.0.1:8600"]);
    beta.respond("agent/self", [with_dns]);
    beta.migrate("verify").fails_with(2).stdout_has("Consul serves DNS on 127.0.0.1, but Tidings does not");
    finds("the last run found problems with dns");
    beta.respond("agent/self", [identity("dc1", "beta")]);

    pass("");
    beta.tidings.put("/v1/agent/reload", "").send().ok();
    finds("the Tidings agent has restarted or reloaded");

    pass("");
    set_health_index(2);
    finds("the Consul agent has restarted or reloaded");
    pass("");
    succeeds();

    for entry in alpha.tidings.get("/v1/kv/.tidings-migrate/?recurse").send().ok().json().as_array().unwrap()
    {
        let value = BASE64_STANDARD.decode(entry["Value"].as_str().unwrap()).unwrap();
        let mut record: Value = serde_json::from_slice(&value).unwrap();
        // Version 0.4.0 reads every key in the folder as an import record.
        let as_import = ["Prefix", "ConsulIndex", "TidingsIndex"].map(|field| record[field].clone());
        assert_eq!(as_import, [json!(".tidings-migrate/"), json!(0), json!(0)]);
        record["Time"] = json!(record["Time"].as_u64().unwrap() - 3601);
        alpha.tidings.put(&format!("/v1/kv/{}", entry["Key"].as_str().unwrap()), record).send().ok();
    }
    finds("the last run was over an hour ago");
}

#[test]
fn waiting_outlasts_a_cluster_without_a_leader() {
    let pair = Pair::start();
    let responses = [with_status(500, json!("No cluster leader")), json!([])];
    pair.respond("query", responses.clone());
    pair.migrate("verify").fails_with(1).stderr_has("No cluster leader");
    pair.respond("query", responses);
    pair.migrate("verify -wait=1m").succeeds().stdout_has("No problems found");
}

#[test]
fn agents_of_different_hosts_are_not_a_checked_host() {
    let pair = Pair::start();
    pair.respond("agent/self", [identity("dc1", "beta")]);
    pair.migrate("verify")
        .succeeds()
        .stdout_has("different node names")
        .stdout_has("not checked: dns, hosts, http, watches");
    pair.migrate("verify -final").fails_with(2).stdout_has("host not checked: alpha");
    pair.tidings.get("/v1/kv/?recurse").send().has_status(404);
}

#[test]
fn a_restart_changes_the_revision_of_a_member() {
    let revision = |agent: &Agent| {
        agent.get("/v1/agent/members?revisions").send().ok().json()[0]["TidingsRevision"].clone()
    };
    let mut first = store_host().start();
    let before = revision(&first);
    assert!(
        before.is_string()
            && first.get("/v1/agent/members").send().ok().json()[0].get("TidingsRevision").is_none()
    );
    first.restart("KILL");
    assert_ne!(revision(&first), before);
}
