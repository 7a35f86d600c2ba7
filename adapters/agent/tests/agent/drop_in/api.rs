//! The parts of Consul's API that its commands and monitoring need.

use serde_json::{Value, json};

use super::ISOLATED;
use crate::support::{Agent, Http as _, needs, own_addr, shell};

const OLD_KEY: &str = "b2xkLW9sZC1vbGQtb2xkLQ==";

const KEYRING: &str = "/v1/operator/keyring";
const NEW_KEY: &str = "bmV3LW5ldy1uZXctbmV3LQ==";
const WAN_KEY: &str = "d2FuLXdhbi13YW4td2FuLQ==";

fn encrypted(name: &str, settings: &Value) -> Agent {
    Agent::named(name)
        .without("-profile")
        .flags(&format!("-encrypt={OLD_KEY} -rpc-addr=off"))
        .config(settings)
        .start()
}

fn join(agent: &Agent, other: &Agent) {
    let addr = other.get("/v1/agent/self").send().json()["DebugConfig"]["SerfAdvertiseAddrLAN"].take();
    agent.put(&addr.as_str().unwrap().replace("tcp://", "/v1/agent/join/"), "").send().ok();
}

#[test]
fn the_keyring_is_rotated_on_all_members_but_not_in_the_wan_pool() {
    let gateway =
        encrypted("a", &json!({"datacenter": "dc1", "wan_bind": "127.0.0.1:0", "wan_encrypt": [WAN_KEY]}));
    let other = encrypted("b", &json!({"datacenter": "dc1"}));
    join(&gateway, &other);
    for (method, key, status, keys, primary) in [
        ("PUT", NEW_KEY, 500, json!({OLD_KEY: 2}), OLD_KEY),
        ("POST", "c2hvcnQ=", 400, json!({OLD_KEY: 2}), OLD_KEY),
        ("PATCH", NEW_KEY, 405, json!({OLD_KEY: 2}), OLD_KEY),
        ("POST", NEW_KEY, 200, json!({OLD_KEY: 2, NEW_KEY: 2}), OLD_KEY),
        ("DELETE", OLD_KEY, 500, json!({OLD_KEY: 2, NEW_KEY: 2}), OLD_KEY),
        ("PUT", NEW_KEY, 200, json!({OLD_KEY: 2, NEW_KEY: 2}), NEW_KEY),
        ("DELETE", OLD_KEY, 200, json!({NEW_KEY: 2}), NEW_KEY),
    ] {
        let response = gateway.request(method, KEYRING).body(json!({"Key": key})).send();
        assert!(response.status == status && !response.text().contains(key), "{method}: {}", response.text());
        assert_eq!(
            gateway.get(&format!("{KEYRING}?local-only=true&relay-factor=5")).send().json(),
            json!([{
                "WAN": false, "Datacenter": "dc1", "Segment": "", "NumNodes": 2,
                "Keys": keys, "PrimaryKeys": {primary: 2},
            }])
        );
    }
}

#[test]
fn whatever_restricts_the_control_api_restricts_the_keyring() {
    for settings in [
        json!({"http_control": false}),
        json!({"http_token": "secret"}),
        json!({"http_config": {"block_endpoints": ["/v1/control"]}}),
        json!({"http_config": {"block_endpoints": ["/v1/operator"]}}),
        json!({"http_config": {"allow_write_http_from": ["10.0.0.0/8"]}}),
    ] {
        let agent = encrypted("a", &settings);
        for method in ["GET", "POST", "PUT", "DELETE"] {
            assert_eq!(agent.request(method, KEYRING).send().status, 403, "{method} {settings}");
        }
        for path in ["/v1/operator/%6beyring", "/v1//operator/keyring", "/v1/operator/keyring/"] {
            assert_ne!(agent.get(path).send().status, 200, "{path} {settings}");
        }
    }
}

#[test]
fn cached_reads_report_whether_the_response_was_reused() {
    let agent = encrypted("a", &json!({}));
    for port in [80, 81] {
        agent.put("/v1/agent/service/register", json!({"Name": "web", "Port": port})).send();
        for (query, expected) in [("?cached", Some("MISS")), ("?cached", Some("HIT")), ("", None)] {
            let response = agent.get(&format!("/v1/catalog/service/web{query}")).send();
            assert_eq!(response.header("x-cache"), expected);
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
    Agent::named(name).without_defaults().arg("-consul").config(&settings).start()
}

#[test]
fn a_single_server_and_its_client_report_their_roles() {
    const HEALTH: &str = "/v1/operator/autopilot/health";
    let (server, client) = (consul_agent("server", true), consul_agent("client", false));
    join(&server, &server);
    join(&client, &server);
    for (agent, is_server) in [(&server, true), (&client, false)] {
        agent.get(HEALTH).until(|response| {
            response.status == 200
                && agent.get("/v1/catalog/service/consul").send().json()[0]["Node"] == "server"
        });
        assert_eq!(agent.get("/v1/agent/services").send().json(), json!({}));
        for path in ["service/consul", "health/service/name/consul"] {
            agent.get(&format!("/v1/agent/{path}")).send().has_status(404);
        }
        let own = agent.get("/v1/agent/self").send().json();
        assert_eq!(own["Config"]["Server"], is_server);
        assert_eq!(own["Stats"]["consul"]["leader"], is_server.to_string());
        assert_eq!(own["Member"]["Tags"]["role"], if is_server { "consul" } else { "node" });
        let voters = agent.get("/v1/operator/raft/configuration").send().json()["Servers"].take();
        assert_eq!(json!([voters[0]["Node"], voters[0]["Leader"], voters[1]]), json!(["server", true, null]));
    }
    server.signal("TERM");
    client.get(HEALTH).until(|response| response.status == 500);
    assert_eq!(
        client.get("/v1/operator/raft/configuration?stale").send().json()["Servers"][0]["Leader"],
        false
    );
}

#[test]
fn only_consuls_configuration_changes_existing_responses() {
    let ours = encrypted("a", &json!({"store": true, "data_dir": "data", "log_level": "debug"}));
    for (agent, is_listed, tags) in [(ours, true, json!([])), (consul_agent("a", true), false, Value::Null)] {
        agent.put("/v1/agent/service/register", r#"{"Name": "consul"}"#).send();
        agent.wait_for("Registered service \"consul\"", 1);
        assert_eq!(agent.get("/v1/agent/services").send().json()["consul"].is_object(), is_listed);
        let read = r#"[{"Check": {"Verb": "get", "Check": {"Node": "a", "CheckID": "serfHealth"}}}]"#;
        let response = agent.put("/v1/txn", read).send().json();
        assert_eq!(response["Results"][0]["Check"].get("ServiceTags"), Some(&tags));
    }
}

/// A client that connects from 10.0.0.1 counts as another host.
const REMOTE_READS: &str = r#"
ip link set lo up && ip addr add 10.0.0.1/32 dev lo
"$TIDINGS" agent -bind=127.0.0.1 -encrypt="$KEY" -https-addr=0.0.0.0:8501 -http-cert-file=crt -http-key-file=key > log &
until grep -qs 'Log data' log; do sleep 0.05; done
for url in 10.0.0.1:8501/v1/agent/self 10.0.0.1:8501/v1/operator/keyring 127.0.0.1:8501/v1/operator/keyring; do
    curl -sk --noproxy '*' -o /dev/null -w '%{http_code} ' "https://$url"
done
"#;

#[test]
fn another_host_that_may_only_read_does_not_get_the_gossip_keys() {
    needs!(NAMESPACES, IP, CURL);
    let dir = tempfile::tempdir().unwrap();
    let issued = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    std::fs::write(dir.path().join("crt"), issued.cert.pem()).unwrap();
    std::fs::write(dir.path().join("key"), issued.signing_key.serialize_pem()).unwrap();
    let reads = shell(&format!("set -e; {REMOTE_READS}")).under(ISOLATED).env("KEY", OLD_KEY).dir(&dir);
    assert_eq!(reads.run().stdout, "200 403 200 ");
}
