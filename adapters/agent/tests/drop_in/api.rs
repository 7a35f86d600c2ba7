//! The parts of Consul's API that its commands and monitoring need.

use std::net::SocketAddr;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::Process;
use crate::support::program::start_tidings;
use crate::support::web::{get, put, send};

const KEYRING: &str = "/v1/operator/keyring";
const OLD_KEY: &str = "b2xkLW9sZC1vbGQtb2xkLQ==";
const NEW_KEY: &str = "bmV3LW5ldy1uZXctbmV3LQ==";
const WAN_KEY: &str = "d2FuLXdhbi13YW4td2FuLQ==";

struct Agent {
    process: Process,
    http: SocketAddr,
    _dir: TempDir,
}

impl Agent {
    /// Runs `tidings agent` in a directory in which `config.json` holds the settings.
    fn run(settings: &Value, flags: &str) -> Agent {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("config.json"), settings.to_string()).unwrap();
        let words: Vec<_> = format!("agent {flags}").split(' ').map(str::to_owned).collect();
        let process = start_tidings(dir.path(), &words);
        Agent { http: process.shown("HTTP addr"), process, _dir: dir }
    }

    fn start(name: &str, settings: &Value) -> Agent {
        let flags = "-bind=127.0.0.1:0 -http-addr=127.0.0.1:0 -rpc-addr=off -config-file=config.json";
        Agent::run(settings, &format!("-node={name} -encrypt={OLD_KEY} {flags}"))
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
    let gateway =
        Agent::start("a", &json!({"datacenter": "dc1", "wan_bind": "127.0.0.1:0", "wan_encrypt": [WAN_KEY]}));
    let other = Agent::start("b", &json!({"datacenter": "dc1"}));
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
        let agent = Agent::start("a", &settings);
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
    let agent = Agent::start("a", &json!({}));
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
