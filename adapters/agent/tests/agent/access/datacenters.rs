//! The gateway of another datacenter authorizes by its own rules.

use serde_json::{Value, json};

use super::{LOOKUP, NO_TOKEN, assert_refused, register, reload};
use crate::dns::client::Question;
use crate::support::access::{OPERATOR, config};
use crate::support::{Agent, Http as _, own_addr};

const CI: &str = r#"key_prefix "app/" { policy = "write" }"#;
const NOT_G2: &str = r#"node_prefix "" { policy = "read" } node "g2" { policy = "deny" }"#;
const WEB_ONLY: &str = r#"node_prefix "" { policy = "read" } service "web" { policy = "read" }"#;

/// A client's agent in dc1, and its gateway.
fn home(rules: &Value, wan: &str) -> [Agent; 2] {
    let gossip = own_addr();
    let flags = format!("-datacenter=dc1 -bind={gossip} -wan-bind=127.0.0.1:0 -wan-join={wan}");
    let gateway = Agent::named("g1").config(rules).flags(&flags).start();
    let agent =
        Agent::named("a1").config(rules).dns().flags(&format!("-datacenter=dc1 -join={gossip}")).start();
    agent.get("/v1/status/leader?dc=dc2").until(|it| it.status == 200);
    [agent, gateway]
}

#[tokio::main(flavor = "current_thread")]
async fn rcode(agent: &Agent, name: &str) -> &'static str {
    Question::of(&[name]).send(agent.dns()).await.rcode()
}

#[test]
fn the_remote_gateway_authorizes_tokens_and_serves_keys_to_them() {
    let (wan, gossip) = (own_addr().to_string(), own_addr());
    let rules = config(&[("ci", CI), ("reader", LOOKUP), ("dns", WEB_ONLY), ("not-g2", NOT_G2)]);
    let flags = format!("-datacenter=dc2 -bind={gossip} -wan-bind={wan}");
    let gateway = Agent::named("g2").config(&rules).flags(&flags).start();
    let store =
        Agent::named("s2").config(&rules).store().flags(&format!("-datacenter=dc2 -join={gossip}")).start();
    register(&store, "web", "web");
    register(&store, "db", "db");
    let at_home = config(&[("ci", CI), ("reader", LOOKUP), ("stranger", LOOKUP), ("anonymous", LOOKUP)]);
    let [agent, _gateway] = home(&at_home, &wan);

    let db = "/v1/health/service/db?dc=dc2";
    agent.get(db).by(OPERATOR).until(|it| it.text().contains("s2"));
    assert!(agent.get(db).by("reader").send().text().contains("s2"));
    assert_eq!(agent.get(db).send().json(), json!([]), "no copy of another token is served");
    assert_refused(&agent.get(db).by("stranger").send(), "ACL not found in datacenter dc2");
    assert_eq!(rcode(&agent, "web.service.dc2.consul"), "NOERROR");
    assert_eq!(rcode(&agent, "db.service.dc2.consul"), "NXDOMAIN");

    assert_eq!(agent.put("/v1/kv/app/a?dc=dc2", "one").by("ci").send().text(), "true");
    assert_eq!(store.get("/v1/kv/app/a?raw").by(OPERATOR).send().text(), "one");
    assert_refused(
        &agent.put("/v1/kv/other?dc=dc2", "x").by("ci").send(),
        r#"token "ci" lacks key:write on "other""#,
    );
    assert_refused(&agent.get("/v1/kv/app/a?dc=dc2").send(), "anonymous token lacks key:read");
    let index = &agent.get("/v1/kv/app/a?dc=dc2").by("ci").send().headers["x-consul-index"];
    std::thread::scope(|scope| {
        let waiting = scope
            .spawn(|| agent.get(&format!("/v1/kv/app/a?dc=dc2&raw&index={index}")).by("ci").send().text());
        store.put("/v1/kv/app/a", "two").by(OPERATOR).send().ok();
        assert_eq!(waiting.join().unwrap(), "two");
    });
    assert_eq!(agent.command("kv get -datacenter=dc2 app/a").by("ci").succeeds().stdout.trim(), "two");

    for path in ["/v1/agent/members?wan=1", "/v1/coordinate/datacenters", "/v1/control/datacenters"] {
        assert!(gateway.get(path).by("reader").send().text().contains("g2"), "{path}");
        assert!(!gateway.get(path).by("not-g2").send().text().contains("g2"), "{path}");
    }

    // A copy ends with its token, though nothing changes in the catalog.
    reload(&gateway, &config(&[("ci", CI)])).ok();
    agent.get(db).by("reader").until(|it| it.status == 403);
}

#[test]
fn a_gateway_without_rules_opens_no_keys_and_shows_nothing_to_restricted_clients() {
    let wan = own_addr().to_string();
    let gateway = Agent::named("g2").store().flags(&format!("-datacenter=dc2 -wan-bind={wan}")).start();
    register(&gateway, "db", "db");
    gateway.put("/v1/kv/app/a", "one").by(OPERATOR).send().ok();
    let [agent, _gateway] = home(&config(&[("reader", LOOKUP), ("anonymous", WEB_ONLY)]), &wan);
    let lacks_rules = r#"gateway "g2" in dc2 does not enforce ACLs"#;
    assert!(agent.get("/v1/catalog/services?dc=dc2").by("reader").send().text().contains("db"));
    for token in [NO_TOKEN, "unknown"] {
        assert_refused(&agent.get("/v1/catalog/services?dc=dc2").by(token).send(), lacks_rules);
    }
    assert_eq!(rcode(&agent, "db.service.dc2.consul"), "NXDOMAIN");
    for method in ["GET", "PUT", "DELETE"] {
        assert_refused(&agent.request(method, "/v1/kv/app/a?dc=dc2").by(OPERATOR).send(), lacks_rules);
    }
    assert_eq!(gateway.get("/v1/kv/app/a?raw").send().text(), "one");
}
