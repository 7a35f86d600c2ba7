//! The requests of tools that run beside Consul, and what they expect in the responses.

use serde_json::{Value, json};
use tidings::log::Level;

use crate::support::{Agent, Http as _};

/// consul-esm watches nodes without an agent, and reports how their checks fare by transactions.
#[tokio::test]
async fn a_monitor_of_external_nodes_reports_by_transactions() {
    let agent = Agent::named("alpha").store().start_in_process().await;
    for node in ["ext1", "ext2"] {
        let check = json!({"CheckID": "c", "Name": "c", "Status": "critical"});
        let body = json!({"Node": node, "Address": "10.0.0.9", "Check": check});
        agent.put("/v1/catalog/register", &body).await.ok();
    }
    let index = |checks: &Value| checks[0]["ModifyIndex"].as_u64().unwrap();
    let of_one = index(&agent.get("/v1/health/node/ext1").await.ok().json());
    let of_two = index(&agent.get("/v1/health/node/ext2").await.ok().json());
    let cas = |node: &str, index: u64, status: &str| {
        let check =
            json!({"Node": node, "CheckID": "c", "Name": "c", "Status": status, "ModifyIndex": index});
        json!({"Check": {"Verb": "cas", "Check": check}})
    };
    // Several nodes, and a key beside them.
    let key = json!({"KV": {"Verb": "set", "Key": "seen", "Value": "MQ=="}});
    let all = json!([cas("ext1", of_one, "passing"), key, cas("ext2", of_two, "warning")]);
    let answer = agent.put("/v1/txn", &all).await;
    assert_eq!((answer.status, answer.json()["Errors"].clone()), (200, Value::Null), "{}", answer.text());
    assert_eq!(agent.get("/v1/health/node/ext1").await.ok().json()[0]["Status"], "passing");
    assert_eq!(agent.get("/v1/health/node/ext2").await.ok().json()[0]["Status"], "warning");
    assert_eq!(agent.get("/v1/kv/seen").await.ok().json()[0]["Value"], "MQ==");

    // The index is that of a change before: nothing of it is done, the key included.
    let key = json!({"KV": {"Verb": "set", "Key": "late", "Value": "MQ=="}});
    let answer = agent.put("/v1/txn", json!([key, cas("ext1", of_one, "critical")])).await;
    assert_eq!(
        (answer.status, &answer.json()["Errors"][0]["OpIndex"]),
        (409, &json!(1)),
        "{}",
        answer.text()
    );
    assert!(answer.text().contains("index is stale"), "{}", answer.text());
    assert_eq!(agent.get("/v1/health/node/ext1").await.ok().json()[0]["Status"], "passing");
    agent.get("/v1/kv/late").await.has_status(404);

    let nodes = agent.get("/v1/catalog/nodes").await.ok().json();
    let known = nodes.as_array().unwrap().iter().find(|node| node["Node"] == "ext2").unwrap().clone();
    for (index, status) in [(json!(1), 409), (known["ModifyIndex"].clone(), 200)] {
        let node = json!({"Node": "ext2", "ModifyIndex": index});
        let answer = agent.put("/v1/txn", json!([{"Node": {"Verb": "delete-cas", "Node": node}}])).await;
        assert_eq!(answer.status, status, "{}", answer.text());
    }
    assert_eq!(agent.get("/v1/catalog/node/ext2").await.ok().json(), Value::Null);
}

#[tokio::test]
async fn lists_show_what_clients_have_registered_and_names_count_in_any_spelling() {
    let agent = Agent::named("alpha").store().start_in_process().await;
    agent.put("/v1/agent/service/register", json!({"Name": "web", "Port": 80})).await.ok();
    // What the agent announces of its store would stand in each template and load balancer.
    assert_eq!(agent.get("/v1/catalog/services").await.ok().json(), json!({"web": []}));
    assert_eq!(agent.get("/v1/catalog/service/tidings-store").await.ok().json()[0]["Node"], "alpha");
    for name in ["alpha", "ALPHA"] {
        assert_eq!(agent.get(&format!("/v1/catalog/node/{name}")).await.ok().json()["Node"]["Node"], "alpha");
        assert_eq!(agent.get(&format!("/v1/health/node/{name}")).await.ok().json()[0]["Node"], "alpha");
    }
    // Nomad warns each time that these are missing.
    let itself = agent.get("/v1/agent/self").await.ok().json();
    assert!(
        itself["DebugConfig"]["ConnectEnabled"].is_boolean() && itself["DebugConfig"]["GRPCPort"].is_number()
    );
    assert_eq!(itself["Member"]["Tags"]["segment"], "");
}

#[tokio::test]
async fn what_could_not_be_found_again_is_not_registered() {
    let agent = Agent::named("alpha").store().start_in_process().await;
    for (body, expected) in [
        (json!({"Name": "x", "Port": 80800}), "80800"),
        (json!({"Name": "x", "Port": -1}), "-1"),
        (json!({"Name": "x", "TaggedAddresses": {"wan": {"Address": "1.2.3.4", "Port": 70000}}}), "70000"),
        (json!({"Name": "a\nb"}), r#""a\nb""#),
        (json!({"Name": "x", "ID": "a\tb"}), r#""a\tb""#),
    ] {
        let answer = agent.put("/v1/agent/service/register", &body).await;
        assert!(answer.status == 400 && answer.text().contains(expected), "{body}: {}", answer.text());
    }
    assert_eq!(agent.get("/v1/agent/services").await.ok().json(), json!({}));
}

#[tokio::test]
async fn the_service_list_of_an_unknown_node_is_an_object() {
    let agent = Agent::named("alpha").store().start_in_process().await;
    assert_eq!(
        agent.get("/v1/catalog/node-services/nobody").await.ok().json(),
        json!({"Node": null, "Services": null})
    );
    assert!(agent.get("/v1/catalog/node/nobody").await.ok().json().is_null());
}

#[tokio::test]
async fn a_node_in_another_letter_case_is_followed() {
    let agent = Agent::named("alpha").store().start_in_process().await;
    agent.put("/v1/session/create", json!({})).await;
    assert_eq!(agent.get("/v1/session/node/ALPHA").await.ok().json()[0]["Node"], "alpha");
    for path in ["catalog/node", "catalog/node-services", "health/node"] {
        let (name, path) = (path.replace('/', "-"), format!("/v1/{path}/ALPHA"));
        let index = &agent.get(&path).await.headers["x-consul-index"];
        let blocking = format!("{path}?index={index}");
        let service = json!({"Name": name, "Check": {"TTL": "1h"}});
        let (changed, _) =
            tokio::join!(agent.get(&blocking), agent.put("/v1/agent/service/register", &service));
        let changed = changed.ok().json();
        assert!(changed.to_string().contains(&name), "{path}: {changed}");
    }
    let read = json!([{"Node": {"Verb": "get", "Node": {"Node": "ALPHA"}}}]);
    agent.put("/v1/txn", &read).await.ok();
}

#[tokio::test]
async fn names_with_control_characters_are_reachable_and_forge_no_log_line() {
    let agent = Agent::named("alpha").store().start_in_process().await;
    agent.put("/v1/agent/check/register", json!({"Name": "a\tb", "TTL": "1h"})).await;
    agent.put("/v1/agent/check/pass/a%09b", "").await.ok();
    agent.put("/v1/catalog/register", json!({"Node": "a\nb", "Address": "127.0.0.1"})).await;
    assert_eq!(agent.get("/v1/catalog/node/a%0Ab").await.ok().json()["Node"]["Node"], "a\nb");

    let control = agent.control();
    control.user_event("a\nforged\u{1b}".into(), "".into(), false).await.unwrap();
    let mut lines = control.log().subscribe(Level::Debug, "test".into()).backlog;
    lines.retain(|line| line.text.contains("forged"));
    assert!(!lines.is_empty() && lines.iter().all(|line| line.text.contains(r"a\nforged\x1b")), "{lines:?}");
}

#[tokio::test]
async fn a_node_lists_neither_the_store_nor_a_port_out_of_range() {
    let agent = Agent::named("alpha").store().start_in_process().await;
    let body = json!({"Node": "alpha", "SkipNodeUpdate": true, "Service": {"Service": "x", "Port": 80_800}});
    agent.put("/v1/catalog/register", &body).await.has_status(400);
    assert_eq!(agent.get("/v1/catalog/node/alpha").await.ok().json()["Services"], json!({}));
    assert_eq!(agent.get("/v1/health/services").await.ok().json(), json!({}));
}

#[test]
fn no_command_lets_a_name_steer_the_terminal() {
    const NAME: &str = "a\nforged\u{1b}[31m\u{202e}";
    let agent = Agent::named(NAME)
        .arg("-event-handler=query:q=echo 1")
        .without("-http-addr")
        .separate_stderr()
        .start();
    let commands = [
        agent.command("members"),
        agent.command("info"),
        agent.command("event").arg(NAME),
        agent.command("event -wait=1s").arg(NAME),
        agent.command("query q"),
        agent.command("query -timeout=1s").arg(NAME),
        agent.command("reachability -verbose"),
    ];
    let outputs = commands.map(|command| command.merged().run().stdout);
    for output in outputs.into_iter().chain([agent.printed()]) {
        assert!(
            output.contains(r"a\nforged\x1b[31m\u202e") && !output.contains(['\u{1b}', '\u{202e}']),
            "{output:?}"
        );
    }
}

#[test]
fn a_flag_copied_with_a_typographic_dash_is_named() {
    let mut agent = Agent::named("alpha").arg("\u{2013}dev").without("-http-addr").separate_stderr().spawn();
    agent.end().fails_with(1).stdout_has("use -dev");
}
