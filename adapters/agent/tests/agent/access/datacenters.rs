//! The gateway of another datacenter authorizes by its own rules.

use serde_json::{Value, json};
use tidings_test_support::wait::until;

use super::{LOOKUP, NO_TOKEN, Node, assert_refused};
use crate::dns::client::Question;
use crate::support::access::{OPERATOR, config};
use crate::support::own_addr;

const CI: &str = r#"key_prefix "app/" { policy = "write" }"#;
const NOT_G2: &str = r#"node_prefix "" { policy = "read" } node "g2" { policy = "deny" }"#;
const WEB_ONLY: &str = r#"node_prefix "" { policy = "read" } service "web" { policy = "read" }"#;

/// A client's agent in dc1, and its gateway.
fn home(rules: &Value, wan: &str) -> [Node; 2] {
    let gossip = own_addr();
    let flags =
        ["-datacenter=dc1", &format!("-bind={gossip}"), "-wan-bind=127.0.0.1:0", &format!("-wan-join={wan}")];
    let gateway = Node::start("g1", rules, &flags);
    let agent =
        Node::start("a1", rules, &["-datacenter=dc1", "-dns-addr=127.0.0.1:0", &format!("-join={gossip}")]);
    until("the way across", || agent.get(NO_TOKEN, "/v1/status/leader?dc=dc2").status == 200);
    [agent, gateway]
}

#[tokio::main(flavor = "current_thread")]
async fn rcode(agent: &Node, name: &str) -> &'static str {
    Question::of(&[name]).send(agent.process.shown("DNS addr")).await.rcode()
}

#[test]
fn the_remote_gateway_authorizes_tokens_and_serves_keys_to_them() {
    let (wan, gossip) = (own_addr().to_string(), own_addr());
    let rules = config(&[("ci", CI), ("reader", LOOKUP), ("dns", WEB_ONLY), ("not-g2", NOT_G2)]);
    let gateway = Node::start(
        "g2",
        &rules,
        &["-datacenter=dc2", &format!("-bind={gossip}"), &format!("-wan-bind={wan}")],
    );
    let store = Node::start(
        "s2",
        &rules,
        &["-datacenter=dc2", "-store", "-data-dir=data", &format!("-join={gossip}")],
    );
    store.register("web", "web");
    store.register("db", "db");
    let at_home = config(&[("ci", CI), ("reader", LOOKUP), ("stranger", LOOKUP), ("anonymous", LOOKUP)]);
    let [agent, _gateway] = home(&at_home, &wan);

    let db = "/v1/health/service/db?dc=dc2";
    until("the operator sees it", || agent.get(OPERATOR, db).text().contains("s2"));
    assert!(agent.get("reader", db).text().contains("s2"));
    assert_eq!(agent.get(NO_TOKEN, db).json(), json!([]), "no copy of another token is served");
    assert_refused(&agent.get("stranger", db), "ACL not found in datacenter dc2");
    assert_eq!(rcode(&agent, "web.service.dc2.consul"), "NOERROR");
    assert_eq!(rcode(&agent, "db.service.dc2.consul"), "NXDOMAIN");

    assert_eq!(agent.call("ci", "PUT", "/v1/kv/app/a?dc=dc2", "one").text(), "true");
    assert_eq!(store.get(OPERATOR, "/v1/kv/app/a?raw").text(), "one");
    assert_refused(
        &agent.call("ci", "PUT", "/v1/kv/other?dc=dc2", "x"),
        r#"token "ci" lacks key:write on "other""#,
    );
    assert_refused(&agent.get(NO_TOKEN, "/v1/kv/app/a?dc=dc2"), "anonymous token lacks key:read");
    let index = &agent.get("ci", "/v1/kv/app/a?dc=dc2").headers["x-consul-index"];
    std::thread::scope(|scope| {
        let waiting =
            scope.spawn(|| agent.get("ci", &format!("/v1/kv/app/a?dc=dc2&raw&index={index}")).text());
        store.put("/v1/kv/app/a", "two");
        assert_eq!(waiting.join().unwrap(), "two");
    });
    let (status, printed, _) = agent.command(
        &["kv", "get", "-datacenter=dc2", "app/a"],
        &[("TIDINGS_HTTP_TOKEN", &crate::support::access::secret("ci"))],
    );
    assert_eq!((status, printed.trim()), (0, "two"));

    for path in ["/v1/agent/members?wan=1", "/v1/coordinate/datacenters", "/v1/control/datacenters"] {
        assert!(gateway.get("reader", path).text().contains("g2"), "{path}");
        assert!(!gateway.get("not-g2", path).text().contains("g2"), "{path}");
    }

    // A copy ends with its token, though nothing changes in the catalog.
    assert_eq!(gateway.reload(&config(&[("ci", CI)])).status, 200);
    until("the token is removed", || agent.get("reader", db).status == 403);
}

#[test]
fn a_gateway_without_rules_opens_no_keys_and_shows_nothing_to_restricted_clients() {
    let wan = own_addr().to_string();
    let flags = ["-datacenter=dc2", "-store", "-data-dir=data", &format!("-wan-bind={wan}")];
    let gateway = Node::start("g2", &json!({}), &flags);
    gateway.register("db", "db");
    gateway.put("/v1/kv/app/a", "one");
    let [agent, _gateway] = home(&config(&[("reader", LOOKUP), ("anonymous", WEB_ONLY)]), &wan);
    let lacks_rules = r#"gateway "g2" in dc2 does not enforce ACLs"#;
    assert!(agent.get("reader", "/v1/catalog/services?dc=dc2").text().contains("db"));
    for token in [NO_TOKEN, "unknown"] {
        assert_refused(&agent.get(token, "/v1/catalog/services?dc=dc2"), lacks_rules);
    }
    assert_eq!(rcode(&agent, "db.service.dc2.consul"), "NXDOMAIN");
    for method in ["GET", "PUT", "DELETE"] {
        assert_refused(&agent.call(OPERATOR, method, "/v1/kv/app/a?dc=dc2", ""), lacks_rules);
    }
    assert_eq!(gateway.get(NO_TOKEN, "/v1/kv/app/a?raw").text(), "one");
}
