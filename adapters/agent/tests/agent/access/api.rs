//! Tokens from the store, on every interface of a real agent.

use std::io::Read as _;

use serde_json::{Value, json};
use tidings_agent_acl::files::id;
use tidings_agent_acl::model::{Kind, NEVER};
use tidings_test_support::wait::until;

use super::matrix::{FLAGS, ROUTES, Things, check_request, policies, rows};
use super::{LOOKUP, Node, open, read_answer};
use crate::support::access::{OPERATOR, config, secret};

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

fn start() -> Node {
    let mut config = config::<&str>(&[]);
    config["access"]["api"] = true.into();
    Node::start("accessbox", &config, &FLAGS)
}

/// Only an import accepts a secret that is not a UUID. Returns the token's path.
fn import(node: &Node, name: &str, rules: &str) -> String {
    let id = id(Kind::Token, name);
    node.put("/v1/acl/policy", &json!({"Name": name, "Rules": rules}).to_string());
    let token = json!({"AccessorID": id, "SecretID": secret(name), "Policies": [{"Name": name}], "CreateTime": NEVER});
    node.put("/v1/acl/import", &json!({"Token": token}).to_string());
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
            node.get(&format!("only-acl-{level}"), path).text().contains(&secret("only-acl-read")),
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
    let client = node.connect("watcher").await.unwrap();
    let mut events = client.stream("user").await.unwrap();
    let paths = ["/v1/agent/monitor?loglevel=err", "/v1/control/monitor?log_level=err", "/v1/control/stream"];
    let mut streams = paths.map(|path| open(node.http, "watcher", "GET", path, &[], ""));
    assert!(streams.iter_mut().all(|it| read_answer(it).status == 200));
    assert_eq!(node.call(OPERATOR, "DELETE", &path, "").status, 200);
    assert!(streams.iter_mut().all(|it| it.read_to_end(&mut Vec::new()).is_ok()));
    assert!(!matches!(tokio::time::timeout(super::TIMEOUT, events.next()).await.unwrap(), Ok(Some(_))));
    assert!(node.connect("watcher").await.is_err());
}

#[test]
fn dns_follows_its_token() {
    let node = start();
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(super::TIMEOUT)).unwrap();
    let rcode = || {
        let mut response = [0; 512];
        socket
            .send_to(
                b"id\0\0\0\x01\0\0\0\0\0\0\x09accessbox\x04node\x06consul\0\0\x01\0\x01",
                node.process.shown::<std::net::SocketAddr>("DNS addr"),
            )
            .unwrap();
        socket.recv(&mut response).map(|_| response[3] & 15).unwrap()
    };
    let path = import(&node, "resolver", LOOKUP);
    assert_eq!(rcode(), 5);
    node.put("/v1/agent/token/dns", &json!({"Token": secret("resolver")}).to_string());
    assert_eq!((rcode(), node.get("", "/v1/catalog/nodes").json()), (0, json!([])));
    node.call(OPERATOR, "DELETE", &path, "");
    until("DNS is refused", || rcode() == 5);
}

#[test]
fn commands_manage_tokens() {
    let (node, operator) = (start(), secret(OPERATOR));
    let run =
        |line: &str| node.command(&Vec::from_iter(line.split(' ')), &[("CONSUL_HTTP_TOKEN", &operator)]);
    let json =
        |line: &str| serde_json::from_str::<Value>(&run(&format!("acl {line} -format=json")).1).expect(line);
    std::fs::write(node.dir.path().join("rules.hcl"), "\u{feff}key \"a\" {\r\n  policy = \"write\"\r\n}\r\n")
        .unwrap();
    json("policy create -name=p -rules=@rules.hcl");
    json("role create -name=r -policy-name=p");
    let token = json("token create -role-name=r -expires-ttl=1h");
    let [id, secret] = ["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap());
    assert!(run(&format!("token self -token={secret}")).1.contains("key \"a\""));
    assert!(run("token list").1.contains("role:r") && !json("token list").to_string().contains(secret));
    for (update, status) in [
        ("-accessor-id=ID -description=d", 0),
        ("-id=ID -append-service-identity=web", 0),
        ("-id=ID -service-identity=web", 1),
    ] {
        json(&format!("token update {}", update.replace("ID", &id[..8])));
        assert_eq!(run(&format!("kv put -token={secret} a b")).0, status, "{update}");
    }
    let delete = format!("acl token delete -id={id}");
    assert_eq!(run(&delete).1, format!("Token \"{id}\" deleted successfully\n"));
    assert!(matches!(run(&delete), (1, _, error) if error.contains("Token not found")));
}
