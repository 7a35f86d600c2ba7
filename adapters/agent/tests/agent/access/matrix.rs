//! Every route, operation and RPC command against a written table, with five kinds of token: none, an unknown one, one
//! with every other right, one with this right alone, and the operator's.

use std::collections::BTreeSet;

use serde_json::json;
use tidings_client::protocol::{Command, Event, MembersFiltered, Query};
use tidings_client::{Client, Error};

use super::{NO_TOKEN, connect, create_session, register};
use crate::support::access::{OPERATOR, config};
use crate::support::{Agent, Http as _, Response};

pub(super) const FLAGS: &str = "-dev -dns-addr=127.0.0.1:0 -rest-addr=127.0.0.1:0";
const KINDS: [&str; 10] =
    ["key", "node", "service", "session", "event", "agent", "query", "acl", "operator", "keyring"];

/// The row in `routes.rs`, the request, the right, and what who has it gets: a status, or a text that only its list has.
pub(super) const ROUTES: &str = r#"
/v1/agent/self | GET /v1/agent/self | agent:read | 200
/v1/agent/version | GET /v1/agent/version | agent:read | 200
/v1/agent/host | GET /v1/agent/host | operator:read | 200
/v1/agent/members | GET /v1/agent/members | node:read | accessbox
/v1/agent/overview | GET /v1/agent/overview | node:read | ext1
/v1/agent/overview | GET /v1/agent/overview | node+service:read | service:web
/v1/agent/problems | GET /v1/agent/problems | valid | 200
/v1/agent/join/* | PUT /v1/agent/join/ | agent:write | 500
/v1/agent/leave | PUT /v1/agent/leave | agent:write | 200
/v1/agent/force-leave/* | PUT /v1/agent/force-leave/absent | operator:write | 500
/v1/agent/reload | PUT /v1/agent/reload | agent:write | 200
/v1/agent/monitor | GET /v1/agent/monitor | agent:read | 200
/v1/agent/metrics | GET /v1/agent/metrics | agent:read | 200
/metrics | GET /metrics | agent:read | 200
/v1/control | GET /v1/control | - | 200
/v1/control/* | GET /v1/control/stats | agent:read | 200
/v1/agent/service/register | PUT /v1/agent/service/register {"Name":"web"} | service:write | 200
/v1/agent/service/deregister/* | PUT /v1/agent/service/deregister/web | service:write | 200
/v1/agent/service/maintenance/* | PUT /v1/agent/service/maintenance/web?enable=false | service:write | 200
/v1/agent/service/* | GET /v1/agent/service/web | service:read | 200
/v1/agent/services | GET /v1/agent/services | service:read | web
/v1/agent/maintenance | PUT /v1/agent/maintenance?enable=false | node:write | 200
/v1/agent/check/register | PUT /v1/agent/check/register {"Name":"c","TTL":"1h","Status":"passing"} | node:write | 200
/v1/agent/check/register | PUT /v1/agent/check/register {"Name":"d","TTL":"1h","Status":"passing","ServiceID":"web"} | service:write | 200
/v1/agent/check/deregister/* | PUT /v1/agent/check/deregister/disk | node:write | 200
/v1/agent/check/pass/* | PUT /v1/agent/check/pass/service:web | service:write | 200
/v1/agent/check/warn/* | PUT /v1/agent/check/warn/disk | node:write | 200
/v1/agent/check/fail/* | PUT /v1/agent/check/fail/service:web | service:write | 200
/v1/agent/check/update/* | PUT /v1/agent/check/update/service:web {"Status":"passing"} | service:write | 200
/v1/agent/checks | GET /v1/agent/checks | service:read | service:web
/v1/agent/checks | GET /v1/agent/checks | node:read | disk
/v1/agent/health/service/id/* | GET /v1/agent/health/service/id/web | service:read | 200
/v1/agent/health/service/name/* | GET /v1/agent/health/service/name/web | service:read | 200
/v1/catalog/datacenters | GET /v1/catalog/datacenters | - | 200
/v1/catalog/nodes | GET /v1/catalog/nodes | node:read | accessbox
/v1/catalog/services | GET /v1/catalog/services | service:read | web
/v1/catalog/service/* | GET /v1/catalog/service/web | node+service:read | web
/v1/catalog/node/* | GET /v1/catalog/node/accessbox | node:read | accessbox
/v1/catalog/node-services/* | GET /v1/catalog/node-services/accessbox | node+service:read | web
/v1/catalog/register | PUT /v1/catalog/register {"Node":"ext1","Address":"192.0.2.2"} | node:write | 200
/v1/catalog/register | PUT /v1/catalog/register {"Node":"ext1","Address":"192.0.2.1","Service":{"Service":"x"}} | service:write | 200
/v1/catalog/deregister | PUT /v1/catalog/deregister {"Node":"ext1"} | node:write | 200
/v1/health/services | GET /v1/health/services | service:read | web
/v1/health/node/* | GET /v1/health/node/accessbox | node:read | disk
/v1/health/checks/* | GET /v1/health/checks/web | node+service:read | web
/v1/health/state/* | GET /v1/health/state/any | node+service:read | service:web
/v1/health/service/* | GET /v1/health/service/web | node+service:read | web
/v1/event/fire/* | PUT /v1/event/fire/deploy | event:write | 200
/v1/event/list | GET /v1/event/list | event:read | deploy
/v1/status/leader | GET /v1/status/leader | - | 200
/v1/status/peers | GET /v1/status/peers | - | 200
/v1/status/ready | GET /v1/status/ready | - | 200
/v1/status/replica | GET /v1/status/replica | - | 503
/v1/status/redundancy | GET /v1/status/redundancy | - | 503
/v1/operator/raft/configuration | GET /v1/operator/raft/configuration | operator:read | 404
/v1/operator/autopilot/health | GET /v1/operator/autopilot/health | operator:read | 404
/v1/operator/autopilot/state | GET /v1/operator/autopilot/state | operator:read | 404
/v1/operator/autopilot/configuration | GET /v1/operator/autopilot/configuration | operator:read | 200
/v1/operator/autopilot/configuration | PUT /v1/operator/autopilot/configuration {} | operator:write | 200
/v1/operator/raft/peer | DELETE /v1/operator/raft/peer?id=x | operator:write | 500
/v1/operator/raft/transfer-leader | POST /v1/operator/raft/transfer-leader | operator:write | 500
/v1/operator/keyring | GET /v1/operator/keyring | keyring:read | 500
/v1/operator/keyring | POST /v1/operator/keyring {"Key":"AAAAAAAAAAAAAAAAAAAAAA=="} | keyring:write | 500
/v1/operator/keyring | PUT /v1/operator/keyring {"Key":"AAAAAAAAAAAAAAAAAAAAAA=="} | keyring:write | 500
/v1/operator/keyring | DELETE /v1/operator/keyring {"Key":"AAAAAAAAAAAAAAAAAAAAAA=="} | keyring:write | 500
/v1/coordinate/nodes | GET /v1/coordinate/nodes | node:read | accessbox
/v1/coordinate/node/* | GET /v1/coordinate/node/accessbox | node:read | 200
/v1/coordinate/datacenters | GET /v1/coordinate/datacenters | - | 200
/v1/coordinate/update | PUT /v1/coordinate/update {"Node":"ext1","Coord":{"Vec":[0,0,0,0,0,0,0,0]}} | node:write | 200
/v1/query | GET /v1/query | query:read | find-web
/v1/query | POST /v1/query {"Service":{"Service":"web"}} | query:write | 200
/v1/query/* | GET /v1/query/QUERY | query:read | 200
/v1/query/* | GET /v1/query/find-web/explain | query:read | 200
/v1/query/* | GET /v1/query/find-web/execute | node+service:read | accessbox
/v1/query/* | PUT /v1/query/QUERY {"Name":"find-web","Service":{"Service":"web"}} | query:write | 200
/v1/query/* | DELETE /v1/query/QUERY | query:write | 200
/v1/connect/ca/roots | GET /v1/connect/ca/roots | - | 500
/v1/agent/connect/ca/* | GET /v1/agent/connect/ca/leaf/web | - | 500
/v1/catalog/connect/* | GET /v1/catalog/connect/web | - | 200
/v1/health/connect/* | GET /v1/health/connect/web | - | 200
/v1/health/ingress/* | GET /v1/health/ingress/web | - | 200
/v1/agent/token/* | PUT /v1/agent/token/agent | agent:write | 200
/v1/acl/* | GET /v1/acl/tokens | acl:read | 200
/v1/acl/* | PUT /v1/acl/token | acl:write | 501
/v1/internal/acl/authorize | POST /v1/internal/acl/authorize [] | valid | 200
/v1/kv | GET /v1/kv | - | 301
/v1/kv/* | GET /v1/kv/app/a | key:read | 200
/v1/kv/* | GET /v1/kv/?recurse | key:read | app/a
/v1/kv/* | GET /v1/kv/?recurse&page= | key:read | app/a
/v1/kv/* | GET /v1/kv/?keys | key:read | app/a
/v1/kv/* | PUT /v1/kv/app/a 1 | key:write | 200
/v1/kv/* | PUT /v1/kv/app/b?acquire=SESSION | key:write | 200
/v1/kv/* | DELETE /v1/kv/app/a | key:write | 200
/v1/kv/* | DELETE /v1/kv/app/?recurse | key:write | 200
/v1/session/locks | GET /v1/session/locks | session+key:read | app/lock
/v1/session/* | PUT /v1/session/create | session:write | 200
/v1/session/* | PUT /v1/session/create {"Lease":"10s"} | session:write | 200
/v1/session/* | PUT /v1/session/renew/SESSION | session:write | 200
/v1/session/* | PUT /v1/session/destroy/SESSION | session:write | 200
/v1/session/* | GET /v1/session/info/SESSION | session:read | accessbox
/v1/session/* | GET /v1/session/node/accessbox | session:read | accessbox
/v1/session/* | GET /v1/session/list | session:read | accessbox
/v1/txn | PUT /v1/txn [{"KV":{"Verb":"get","Key":"app/a"}}] | key:read | app/a
/v1/txn | PUT /v1/txn [{"KV":{"Verb":"get-tree","Key":"a"}}] | key:read | app/a
/v1/txn | PUT /v1/txn [{"KV":{"Verb":"check-not-exists","Key":"x"}}] | key:read | 200
/v1/txn | PUT /v1/txn [{"KV":{"Verb":"set","Key":"app/a"}}] | key:write | 200
/v1/txn | PUT /v1/txn [{"KV":{"Verb":"delete-tree","Key":"x"}}] | key:write | 200
/v1/txn | PUT /v1/txn?above=1 [] | key:write | 200
/v1/txn | PUT /v1/txn [{"Node":{"Verb":"get","Node":{"Node":"ext1"}}}] | node:read | 192.0.2.1
/v1/txn | PUT /v1/txn [{"Node":{"Verb":"set","Node":{"Node":"ext1","Address":"192.0.2.1"}}}] | node:write | 200
/v1/txn | PUT /v1/txn [{"Service":{"Verb":"get","Node":"accessbox","Service":{"ID":"web"}}}] | node+service:read | Weights
/v1/txn | PUT /v1/txn [{"Service":{"Verb":"set","Node":"ext1","Service":{"ID":"y","Service":"y"}}}] | service:write | 200
/v1/snapshot | GET /v1/snapshot | acl:write | 200
/v1/snapshot | PUT /v1/snapshot no-backup | acl:write | 400
"#;

/// The same for the operations below `/v1/control/`, with their bodies. 500: it was allowed, and failed.
const OPERATIONS: &str = r#"
add-handler | {} | agent:write | 500
announce | {"name":"deploy","wait":"1ms"} | event:write | 200
datacenters | {} | valid | 200
event | {"name":"deploy"} | event:write | 200
examine | {} | agent:read | 200
force-leave | {"node":"absent"} | operator:write | 200
get-coordinate | {"node":"accessbox"} | node:read | 200
handlers | {} | agent:read | 200
install-key | {"key":"?"} | keyring:write | 500
join | {} | agent:write | 200
leave | {} | agent:write | 200
list-keys | {} | keyring:read | 200
list-microapps | {} | service:read | 200
list-routers | {} | service:read | 200
members | {} | node:read | 200
monitor | {} | agent:read | 200
query | {"name":"load"} | event:write | 200
query | {"name":"_serf_ping"} | node:read | 200
reload | {} | agent:write | 200
remove | {} | operator:write | 500
remove-handler | {} | agent:write | 500
remove-key | {"key":"?"} | keyring:write | 500
respond | {"id":"1-1"} | event:write | 500
self-check | {} | agent:read | 200
stats | {} | agent:read | 200
store-status | {} | operator:read | 200
sync-routers | {} | agent:write | 200
stream | {} | event/node:read | 200
tags | {} | agent:write | 200
reload-status | {} | agent:read | 200
traffic | {} | agent:read | 200
use-key | {"key":"?"} | keyring:write | 500
versions | {} | node:read | 200
"#;

pub(super) fn rows(table: &str) -> Vec<[&str; 4]> {
    table.trim().lines().map(|line| line.split(" | ").collect::<Vec<_>>().try_into().unwrap()).collect()
}

fn rule(kind: &str, level: &str) -> String {
    match kind {
        "acl" | "operator" | "keyring" => format!("{kind} = \"{level}\"\n"),
        _ => format!("{kind}_prefix \"\" {{ policy = \"{level}\" }}\n"),
    }
}

/// The name of the token that has only this right, or with `but` every other one.
pub(super) fn token(which: &str, right: &str) -> String {
    format!("{which}-{}", right.replace([':', '+', '/'], "-"))
}

/// An agent with both tokens for each right.
pub(super) fn start() -> Agent {
    Agent::named("accessbox").config(&config(&policies())).flags(FLAGS).start()
}

/// The name and the rules of each token.
pub(super) fn policies() -> Vec<(String, String)> {
    let mut tokens = Vec::new();
    for kinds in KINDS.into_iter().chain(["node+service", "session+key", "event+node"]) {
        for level in ["read", "write"] {
            let (own, others): (Vec<_>, Vec<_>) =
                KINDS.iter().partition(|kind| kinds.split('+').any(|it| it == **kind));
            let rules =
                |kinds: &[&&str], level| kinds.iter().map(|kind| rule(kind, level)).collect::<String>();
            let less = if level == "write" { rules(&own, "read") } else { String::new() };
            let right = format!("{kinds}:{level}");
            tokens.push((token("only", &right), rules(&own, level)));
            tokens.push((token("but", &right), rules(&others, "write") + &less));
        }
    }
    tokens
}

/// What the requests refer to.
#[derive(Default)]
pub(super) struct Things {
    session: String,
    query: String,
}

impl Things {
    /// Makes them, or restores them after a change.
    pub(super) fn restore(&mut self, node: &Agent) {
        register(node, "web", "web");
        let check = r#"{"Name": "disk", "TTL": "1h", "Status": "passing"}"#;
        node.put("/v1/agent/check/register", check).by(OPERATOR).send().ok();
        let external = r#"{"Node": "ext1", "Address": "192.0.2.1", "Service": {"Service": "web"}}"#;
        node.put("/v1/catalog/register", external).by(OPERATOR).send().ok();
        node.put("/v1/kv/app/a", "1").by(OPERATOR).send().ok();
        if self.session.is_empty() {
            node.put("/v1/event/fire/deploy", "").by(OPERATOR).send().ok();
            node.get("/v1/event/list").by(OPERATOR).until(|it| it.text().contains("deploy"));
        }
        if self.session.is_empty()
            || node.get(&self.fill("/v1/session/info/SESSION")).by(OPERATOR).send().json() == json!([])
        {
            self.session = create_session(node);
        }
        node.put(&self.fill("/v1/kv/app/lock?acquire=SESSION"), "").by(OPERATOR).send().ok();
        let created = node
            .post("/v1/query", r#"{"Name": "find-web", "Service": {"Service": "web"}}"#)
            .by(OPERATOR)
            .send();
        if created.status == 200 {
            self.query = created.json()["ID"].as_str().unwrap().to_owned();
        }
    }

    pub(super) fn fill(&self, path: &str) -> String {
        path.replace("SESSION", &self.session).replace("QUERY", &self.query)
    }
}

/// The tokens that lack a right, and those that have it. `a+b` needs both, `a/b` either.
fn tokens(right: &str) -> (Vec<String>, Vec<String>) {
    let (kinds, level) = right.split_once(':').unwrap();
    let each =
        |which, separator| kinds.split(separator).map(move |kind| token(which, &format!("{kind}:{level}")));
    let lacking = each("but", '+').chain([NO_TOKEN.to_owned()]).collect();
    (lacking, each("only", '/').chain([OPERATOR.to_owned()]).collect())
}

pub(super) fn check_request(node: &Agent, things: &mut Things, request: &str, right: &str, expected: &str) {
    let mut words = request.splitn(3, ' ');
    let (method, path, body) =
        (words.next().unwrap(), words.next().unwrap(), words.next().unwrap_or_default());
    let status: Option<u16> = expected.parse().ok();
    // Some routes stream without end, so this reads only the head of a stream.
    let send = |node: &Agent, token: &str, path: &str| {
        Response::read(&mut node.request(method, path).body(body).by(token).open())
    };
    let unknown = send(node, "unknown", &things.fill(path));
    if right == "-" {
        assert_eq!(Some(unknown.status), status, "{request}");
    } else {
        assert!(
            [403, 429].contains(&unknown.status) && unknown.text().starts_with("ACL not found"),
            "{request}"
        );
    }
    let (lacking, having) =
        if right.contains(':') { tokens(right) } else { (vec![], vec![NO_TOKEN.to_owned()]) };
    for token in lacking {
        let answer = send(node, &token, &things.fill(path));
        let is_refused = match status {
            Some(_) => [403, 409].contains(&answer.status) && answer.text().contains("Permission denied: "),
            None => [200, 404].contains(&answer.status) && !answer.text().contains(expected),
        };
        assert!(is_refused, "{request} by {token:?}: {} {}", answer.status, answer.text());
    }
    for token in having {
        let other = path.ends_with("/leave").then(start);
        let answer = send(other.as_ref().unwrap_or(node), &token, &things.fill(path));
        let is_allowed =
            answer.status == status.unwrap_or(200) && (status.is_some() || answer.text().contains(expected));
        assert!(is_allowed, "{request} by {token:?}: {} {}", answer.status, answer.text());
        if method != "GET" && !path.starts_with("/v1/control") {
            things.restore(node);
        }
    }
}

#[test]
fn every_route_needs_its_right() {
    let source = include_str!("../../../crates/api/src/consul/routes.rs");
    let table = source.split_once("const ROUTES").unwrap().1.split_once("\n];").unwrap().0;
    let routes: BTreeSet<&str> =
        table.split("route!(").skip(1).map(|row| row.split('"').nth(1).unwrap()).collect();
    assert_eq!(routes, rows(ROUTES).iter().map(|row| row[0]).collect(), "each route has a line in the table");
    let (node, mut things) = (start(), Things::default());
    things.restore(&node);
    for [_, request, right, expected] in rows(ROUTES) {
        check_request(&node, &mut things, request, right, expected);
    }
}

#[tokio::test]
async fn every_operation_needs_its_right() {
    let node = start();
    let listed = node.get("/v1/control").send().json();
    let listed: BTreeSet<_> =
        listed["operations"].as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap()).collect();
    assert_eq!(
        listed,
        rows(OPERATIONS).iter().map(|row| row[0]).collect(),
        "each operation has a line in the table"
    );
    for [name, body, right, expected] in rows(OPERATIONS) {
        check_request(
            &node,
            &mut Things::default(),
            &format!("POST /v1/control/{name} {body}"),
            right,
            expected,
        );
        for token in if right == "valid" { Vec::new() } else { tokens(right).0 } {
            let error = connect(&node, &token).await.unwrap().call(name, body).await.unwrap_err().to_string();
            assert!(error.starts_with("Permission denied: ") || error.contains("streams"), "{name}: {error}");
        }
    }
}

/// The right of a command; `None`: it needs none, or is tested with a query in `doors`.
fn right_of(command: Command) -> Option<&'static str> {
    Some(match command.as_str() {
        "handshake" | "auth" | "stop" | "respond" => return None,
        "members" | "members-filtered" | "get-coordinate" => "node:read",
        "list-microapps" | "list-routers" => "service:read",
        "stats" | "monitor" | "call" => "agent:read",
        "join" | "leave" | "reload" | "tags" | "update-routers" => "agent:write",
        "force-leave" => "operator:write",
        "list-keys" => "keyring:read",
        "install-key" | "use-key" | "remove-key" => "keyring:write",
        "event" | "query" => "event:write",
        "stream" => "event/node:read",
        other => panic!("{other} has no line in the table"),
    })
}

async fn run(client: &Client, command: Command) -> Result<(), Error> {
    match command {
        Command::Members => client.members().await.map(drop),
        Command::MembersFiltered => client.members_filtered(MembersFiltered::default()).await.map(drop),
        Command::GetCoordinate => client.coordinate("accessbox").await.map(drop),
        Command::ListMicroApps => client.micro_apps().await.map(drop),
        Command::ListRouters => client.routers().await.map(drop),
        Command::Stats => client.stats().await.map(drop),
        Command::Monitor => client.monitor("err").await.map(drop),
        Command::Call => client.call("traffic", "{}").await.map(drop),
        Command::Join => client.join(Vec::new(), false).await.map(drop),
        Command::Leave => client.leave().await,
        Command::Reload => client.reload().await,
        Command::Tags => client.update_tags(Default::default(), Vec::new()).await,
        Command::UpdateRouters => client.update_routers(Vec::new()).await,
        Command::ForceLeave => client.force_leave("absent", false).await,
        Command::ListKeys => client.list_keys().await.map(drop),
        Command::InstallKey => client.install_key("?").await.map(drop),
        Command::UseKey => client.use_key("?").await.map(drop),
        Command::RemoveKey => client.remove_key("?").await.map(drop),
        Command::Event => client.user_event(Event { name: "deploy".into(), ..Event::default() }).await,
        Command::Query => client.query(Query { name: "load".into(), ..Query::default() }).await.map(drop),
        Command::Stream => client.stream("*").await.map(drop),
        other => panic!("{other:?} has no request"),
    }
}

#[tokio::test]
async fn every_rpc_command_needs_its_right() {
    let node = start();
    assert_eq!(connect(&node, "unknown").await.err().unwrap().to_string(), "Invalid authentication token");
    for (command, right) in Command::ALL.iter().filter_map(|command| Some((*command, right_of(*command)?))) {
        let (lacking, having) = tokens(right);
        for token in lacking {
            let client = connect(&node, &token).await.unwrap();
            // Twice: the connection is in step after a refusal.
            for _ in 0..2 {
                let error = run(&client, command).await.unwrap_err().to_string();
                assert!(error.starts_with("Permission denied: "), "{command:?} by {token:?}: {error}");
            }
        }
        for token in having {
            let other = (command == Command::Leave).then(start);
            let client = connect(other.as_ref().unwrap_or(&node), &token).await.unwrap();
            let result = run(&client, command).await;
            let error = result.err().map(|error| error.to_string());
            // This agent has no keyring.
            let may_fail = right.starts_with("keyring") && !error.iter().any(|it| it.contains("Permission"));
            assert!(error.is_none() || may_fail, "{command:?} by {token:?}: {error:?}");
        }
    }
}
