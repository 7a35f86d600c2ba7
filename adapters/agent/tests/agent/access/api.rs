//! Tokens from the store, on every interface of a real agent.

use std::io::Read as _;

use serde_json::json;
use tidings_agent_acl::files::id;
use tidings_agent_acl::model::{Kind, NEVER};

use super::matrix::{FLAGS, ROUTES, Things, check_request, policies, rows};
use super::{LOOKUP, connect};
use crate::support::access::{OPERATOR, config, secret};
use crate::support::wait::{TIMEOUT, until};
use crate::support::{Agent, Http as _, Response};

/// Extends [`ROUTES`].
const API_ROUTES: &str = r#"
tokens | GET /v1/acl/tokens | acl:read | 200
token | GET /v1/acl/token/00000000-0000-0000-0000-000000000002 | acl:read | 200
token | PUT /v1/acl/token | acl:write | 200
token | PUT /v1/acl/token/UNUSED | acl:write | 500
token | DELETE /v1/acl/token/UNUSED | acl:write | 200
policies | GET /v1/acl/policies | acl:read | 200
policy | GET /v1/acl/policy/00000000-0000-0000-0000-000000000001 | acl:read | 200
policy | PUT /v1/acl/policy | acl:write | 500
policy | PUT /v1/acl/policy/UNUSED | acl:write | 500
policy | DELETE /v1/acl/policy/UNUSED | acl:write | 200
roles | GET /v1/acl/roles | acl:read | 200
role | GET /v1/acl/role/UNUSED | acl:read | 404
role | PUT /v1/acl/role | acl:write | 500
role | PUT /v1/acl/role/UNUSED | acl:write | 500
role | DELETE /v1/acl/role/UNUSED | acl:write | 200
auth-methods | GET /v1/acl/auth-methods | acl:read | 200
auth-method | GET /v1/acl/auth-method/UNUSED | acl:read | 404
auth-method | PUT /v1/acl/auth-method | acl:write | 500
auth-method | PUT /v1/acl/auth-method/UNUSED | acl:write | 500
auth-method | DELETE /v1/acl/auth-method/UNUSED | acl:write | 200
binding-rules | GET /v1/acl/binding-rules | acl:read | 200
binding-rule | GET /v1/acl/binding-rule/UNUSED | acl:read | 404
binding-rule | PUT /v1/acl/binding-rule | acl:write | 500
binding-rule | PUT /v1/acl/binding-rule/UNUSED | acl:write | 500
binding-rule | DELETE /v1/acl/binding-rule/UNUSED | acl:write | 200
token | PUT /v1/acl/token/00000000-0000-0000-0000-000000000002/clone | acl:write | 200
token | GET /v1/acl/token/self | valid | 403
policy | GET /v1/acl/policy/name/global-management | acl:read | 200
role | GET /v1/acl/role/name/none | acl:read | 404
bootstrap | PUT /v1/acl/bootstrap | - | 403
login | POST /v1/acl/login no-json | - | 400
logout | POST /v1/acl/logout | valid | 403
import | PUT /v1/acl/import {} | acl:write | 400
store | GET /v1/acl/store | - | 200
store | DELETE /v1/acl/store | acl:write | 500
agent | PUT /v1/agent/token/default {"Token": ""} | agent:write | 200
agent | PUT /v1/agent/token/dns {"Token": ""} | agent:write | 200
agent | PUT /v1/agent/token/agent_recovery {"Token": ""} | agent:write | 200
"#;

fn start() -> Agent {
    let mut config = config::<&str>(&[]);
    config["access"]["api"] = true.into();
    Agent::named("accessbox").config(&config).flags(FLAGS).start()
}

/// Only an import accepts a secret that is not a UUID. Returns the token's path.
fn import(node: &Agent, name: &str, rules: &str) -> String {
    let id = id(Kind::Token, name);
    node.put("/v1/acl/policy", json!({"Name": name, "Rules": rules})).by(OPERATOR).send().ok();
    let token = json!({"AccessorID": id, "SecretID": secret(name), "Policies": [{"Name": name}], "CreateTime": NEVER});
    node.put("/v1/acl/import", json!({"Token": token})).by(OPERATOR).send().ok();
    format!("/v1/acl/token/{id}")
}

#[test]
fn every_route_needs_its_permission_from_a_stored_token() {
    let (node, mut things) = (start(), Things::default());
    policies().iter().for_each(|(name, rules)| _ = import(&node, name, rules));
    things.restore(&node);
    let new = API_ROUTES.replace("UNUSED", &id(Kind::Role, ""));
    for [_, request, right, expected] in
        rows(ROUTES).into_iter().filter(|row| row[3] != "501").chain(rows(&new))
    {
        check_request(&node, &mut things, request, right, expected);
    }
    let own = format!("/v1/acl/token/{}", id(Kind::Token, "only-acl-read"));
    for (path, level, is_shown) in [
        ("/v1/acl/tokens", "read", false),
        (&own, "read", false),
        (&own, "write", true),
        ("/v1/acl/token/self", "read", true),
    ] {
        assert_eq!(
            node.get(path).by(&format!("only-acl-{level}")).send().text().contains(&secret("only-acl-read")),
            is_shown,
            "{path}"
        );
    }
}

#[tokio::test]
async fn revocation_closes_silent_streams() {
    let node = start();
    let path = import(
        &node,
        "watcher",
        r#"agent_prefix "" { policy = "read" } event_prefix "" { policy = "read" }"#,
    );
    let client = connect(&node, "watcher").await.unwrap();
    let mut events = client.stream("user").await.unwrap();
    let paths = ["/v1/agent/monitor?loglevel=err", "/v1/control/monitor?log_level=err", "/v1/control/stream"];
    let mut streams = paths.map(|path| node.get(path).by("watcher").open());
    assert!(streams.iter_mut().all(|it| Response::read(it).status == 200));
    node.delete(&path).by(OPERATOR).send().ok();
    assert!(streams.iter_mut().all(|it| it.read_to_end(&mut Vec::new()).is_ok()));
    assert!(!matches!(tokio::time::timeout(TIMEOUT, events.next()).await.unwrap(), Ok(Some(_))));
    assert!(connect(&node, "watcher").await.is_err());
}

#[test]
fn dns_follows_its_token() {
    let node = start();
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    let rcode = || {
        let mut response = [0; 512];
        socket
            .send_to(b"id\0\0\0\x01\0\0\0\0\0\0\x09accessbox\x04node\x06consul\0\0\x01\0\x01", node.dns())
            .unwrap();
        socket.recv(&mut response).map(|_| response[3] & 15).unwrap()
    };
    let path = import(&node, "resolver", LOOKUP);
    assert_eq!(rcode(), 5);
    node.put("/v1/agent/token/dns", json!({"Token": secret("resolver")})).by(OPERATOR).send().ok();
    assert_eq!((rcode(), node.get("/v1/catalog/nodes").send().json()), (0, json!([])));
    node.delete(&path).by(OPERATOR).send();
    until("DNS is refused", || rcode() == 5);
}

#[test]
fn commands_manage_tokens() {
    let node = start();
    let operator = |line: &str| node.command(line).env("CONSUL_HTTP_TOKEN", secret(OPERATOR));
    let json = |line: &str| operator(&format!("acl {line} -format=json")).run().json();
    node.write("rules.hcl", "\u{feff}key \"a\" {\r\n  policy = \"write\"\r\n}\r\n");
    json("policy create -name=p -rules=@rules.hcl");
    json("role create -name=r -policy-name=p");
    let token = json("token create -role-name=r -expires-ttl=1h");
    let [id, secret] = ["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap());
    operator(&format!("token self -token={secret}")).run().stdout_has("key \"a\"");
    operator("token list").run().stdout_has("role:r");
    assert!(!json("token list").to_string().contains(secret));
    for (update, status) in [
        ("-accessor-id=ID -description=d", 0),
        ("-id=ID -append-service-identity=web", 0),
        ("-id=ID -service-identity=web", 1),
    ] {
        json(&format!("token update {}", update.replace("ID", &id[..8])));
        assert_eq!(operator(&format!("kv put -token={secret} a b")).run().code(), status, "{update}");
    }
    let delete = operator(&format!("acl token delete -id={id}"));
    assert_eq!(delete.run().stdout, format!("Token \"{id}\" deleted successfully\n"));
    delete.fails_with(1).stderr_has("Token not found");
}
