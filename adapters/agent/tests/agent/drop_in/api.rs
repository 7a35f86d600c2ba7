//! The parts of Consul's API that its commands and monitoring need.

use serde_json::{Value, json};
use tidings_test_support::wait::until_async;

use crate::support::Agent;
use crate::support::web::{get, put, send};
use crate::support::{own_addr, start_tidings};

const OLD_KEY: &str = "b2xkLW9sZC1vbGQtb2xkLQ==";

const KEYRING: &str = "/v1/operator/keyring";
const NEW_KEY: &str = "bmV3LW5ldy1uZXctbmV3LQ==";
const WAN_KEY: &str = "d2FuLXdhbi13YW4td2FuLQ==";

impl Agent {
    /// Runs `tidings agent` in a directory in which `config.json` holds the settings.
    fn with_flags(settings: &Value, flags: &str) -> Agent {
        let words: Vec<_> = format!("agent {flags}").split(' ').map(str::to_owned).collect();
        Agent::launch(settings, |dir| start_tidings(dir, &words))
    }

    fn encrypted(name: &str, settings: &Value) -> Agent {
        let flags = "-bind=127.0.0.1:0 -http-addr=127.0.0.1:0 -rpc-addr=off -config-file=config.json";
        Agent::with_flags(settings, &format!("-node={name} -encrypt={OLD_KEY} {flags}"))
    }

    async fn json(&self, path: &str) -> Value {
        get(self.http, path).await.json()
    }

    async fn join(&self, other: &Agent) {
        let addr = other.json("/v1/agent/self").await["DebugConfig"]["SerfAdvertiseAddrLAN"].take();
        let path = addr.as_str().unwrap().replace("tcp://", "/v1/agent/join/");
        assert_eq!(put(self.http, &path, "").await.status, 200);
    }
}

#[tokio::test]
async fn the_keyring_is_rotated_on_all_members_but_not_in_the_wan_pool() {
    let gateway = Agent::encrypted(
        "a",
        &json!({"datacenter": "dc1", "wan_bind": "127.0.0.1:0", "wan_encrypt": [WAN_KEY]}),
    );
    let other = Agent::encrypted("b", &json!({"datacenter": "dc1"}));
    gateway.join(&other).await;
    for (method, key, status, keys, primary) in [
        ("PUT", NEW_KEY, 500, json!({OLD_KEY: 2}), OLD_KEY),
        ("POST", "c2hvcnQ=", 400, json!({OLD_KEY: 2}), OLD_KEY),
        ("PATCH", NEW_KEY, 405, json!({OLD_KEY: 2}), OLD_KEY),
        ("POST", NEW_KEY, 200, json!({OLD_KEY: 2, NEW_KEY: 2}), OLD_KEY),
        ("DELETE", OLD_KEY, 500, json!({OLD_KEY: 2, NEW_KEY: 2}), OLD_KEY),
        ("PUT", NEW_KEY, 200, json!({OLD_KEY: 2, NEW_KEY: 2}), NEW_KEY),
        ("DELETE", OLD_KEY, 200, json!({NEW_KEY: 2}), NEW_KEY),
    ] {
        let response = send(gateway.http, method, KEYRING, &[], &json!({"Key": key}).to_string()).await;
        assert!(response.status == status && !response.text().contains(key), "{method}: {}", response.text());
        assert_eq!(
            gateway.json(&format!("{KEYRING}?local-only=true&relay-factor=5")).await,
            json!([{
                "WAN": false, "Datacenter": "dc1", "Segment": "", "NumNodes": 2,
                "Keys": keys, "PrimaryKeys": {primary: 2},
            }])
        );
    }
}

#[tokio::test]
async fn whatever_restricts_the_control_api_restricts_the_keyring() {
    for settings in [
        json!({"http_control": false}),
        json!({"http_token": "secret"}),
        json!({"http_config": {"block_endpoints": ["/v1/control"]}}),
        json!({"http_config": {"block_endpoints": ["/v1/operator"]}}),
        json!({"http_config": {"allow_write_http_from": ["10.0.0.0/8"]}}),
    ] {
        let agent = Agent::encrypted("a", &settings);
        for method in ["GET", "POST", "PUT", "DELETE"] {
            assert_eq!(send(agent.http, method, KEYRING, &[], "").await.status, 403, "{method} {settings}");
        }
        for path in ["/v1/operator/%6beyring", "/v1//operator/keyring", "/v1/operator/keyring/"] {
            assert_ne!(get(agent.http, path).await.status, 200, "{path} {settings}");
        }
    }
}

#[tokio::test]
async fn cached_reads_report_whether_the_response_was_reused() {
    let agent = Agent::encrypted("a", &json!({}));
    for port in [80, 81] {
        put(agent.http, "/v1/agent/service/register", &json!({"Name": "web", "Port": port}).to_string())
            .await;
        for (query, expected) in [("?cached", Some("MISS")), ("?cached", Some("HIT")), ("", None)] {
            let response = get(agent.http, &format!("/v1/catalog/service/web{query}")).await;
            assert_eq!(response.headers.get("x-cache").map(String::as_str), expected);
            assert_eq!(response.json()[0]["ServicePort"], port);
        }
    }
}

fn consul_agent(name: &str, is_server: bool) -> Agent {
    let (gossip, http) = (own_addr(), own_addr());
    let settings = json!({
        "node_name": name, "server": is_server, "bootstrap": is_server, "data_dir": "data", "log_level": "debug",
        "bind_addr": gossip.ip(), "client_addr": http.ip(),
        "ports": {"serf_lan": gossip.port(), "http": http.port(), "dns": -1},
    });
    Agent::with_flags(&settings, "-consul -config-file=config.json")
}

#[tokio::test]
async fn a_single_server_and_its_client_report_their_roles() {
    const HEALTH: &str = "/v1/operator/autopilot/health";
    let (server, client) = (consul_agent("server", true), consul_agent("client", false));
    server.join(&server).await;
    client.join(&server).await;
    for (agent, is_server) in [(&server, true), (&client, false)] {
        until_async("the server is known", async || {
            get(agent.http, HEALTH).await.status == 200
                && agent.json("/v1/catalog/service/consul").await[0]["Node"] == "server"
        })
        .await;
        assert_eq!(agent.json("/v1/agent/services").await, json!({}));
        for path in ["service/consul", "health/service/name/consul"] {
            assert_eq!(get(agent.http, &format!("/v1/agent/{path}")).await.status, 404);
        }
        let own = agent.json("/v1/agent/self").await;
        assert_eq!(own["Config"]["Server"], is_server);
        assert_eq!(own["Stats"]["consul"]["leader"], is_server.to_string());
        assert_eq!(own["Member"]["Tags"]["role"], if is_server { "consul" } else { "node" });
        let voters = agent.json("/v1/operator/raft/configuration").await["Servers"].take();
        assert_eq!(json!([voters[0]["Node"], voters[0]["Leader"], voters[1]]), json!(["server", true, null]));
    }
    server.process.signal("TERM");
    until_async("the outage shows", async || get(client.http, HEALTH).await.status == 500).await;
    assert_eq!(client.json("/v1/operator/raft/configuration?stale").await["Servers"][0]["Leader"], false);
}

#[tokio::test]
async fn only_consuls_configuration_changes_existing_responses() {
    let ours = Agent::encrypted("a", &json!({"store": true, "data_dir": "data", "log_level": "debug"}));
    for (agent, is_listed, tags) in [(ours, true, json!([])), (consul_agent("a", true), false, Value::Null)] {
        put(agent.http, "/v1/agent/service/register", r#"{"Name": "consul"}"#).await;
        agent.process.wait_for("Registered service \"consul\"", 1);
        assert_eq!(agent.json("/v1/agent/services").await["consul"].is_object(), is_listed);
        let read = r#"[{"Check": {"Verb": "get", "Check": {"Node": "a", "CheckID": "serfHealth"}}}]"#;
        let response = put(agent.http, "/v1/txn", read).await.json();
        assert_eq!(response["Results"][0]["Check"].get("ServiceTags"), Some(&tags));
    }
}
