//! Nothing comes from a cache, a filter, a spelling, an index or a request that began earlier.

use serde_json::{Value, json};

use super::{DEV, LOOKUP, NO_TOKEN, assert_refused, create_session, register, reload};
use crate::support::access::{OPERATOR, config};
use crate::support::{Agent, Http as _, Response};

const FILTERED: &str = "x-consul-results-filtered-by-acls";
const WARNING: &str = "x-tidings-warning";
/// Everything, except what is called `hidden`.
const MOST: &str = r#"
    node_prefix "" { policy = "write" }    node "hidden" { policy = "deny" }
    service_prefix "" { policy = "write" } service "hidden" { policy = "deny" }
    key_prefix "" { policy = "write" }     key_prefix "hidden/" { policy = "deny" }
    event_prefix "" { policy = "write" }   event "hidden" { policy = "deny" }
    query_prefix "" { policy = "write" }   query "hidden" { policy = "deny" }
    session_prefix "" { policy = "write" }"#;

fn start(tokens: &[(&str, &str)]) -> Agent {
    let node = Agent::named("alpha").config(&config(tokens)).flags(DEV).arg("-enable-script-checks").start();
    register(&node, "web", "web");
    register(&node, "x1", "hidden");
    let external = r#"{"Node": "Hidden", "Address": "192.0.2.1", "Service": {"Service": "web"}}"#;
    node.put("/v1/catalog/register", external).by(OPERATOR).send().ok();
    node.put("/v1/kv/hidden/key", "1").by(OPERATOR).send().ok();
    node.put("/v1/kv/open/key", "1").by(OPERATOR).send().ok();
    node
}

#[test]
fn no_list_names_what_is_hidden() {
    let node = start(&[("most", MOST), ("anonymous", MOST)]);
    node.put("/v1/event/fire/hidden", "").by(OPERATOR).send().ok();
    node.put("/v1/agent/check/fail/service:x1", "").by(OPERATOR).send().ok();
    node.put(&format!("/v1/kv/hidden/lock?acquire={}", create_session(&node)), "").by(OPERATOR).send().ok();
    let coordinate = r#"{"Node": "Hidden", "Coord": {"Vec": [0, 0, 0, 0, 0, 0, 0, 0]}}"#;
    node.put("/v1/coordinate/update", coordinate).by(OPERATOR).send().ok();
    node.post("/v1/query", r#"{"Name": "hidden", "Service": {"Service": "web"}}"#).by(OPERATOR).send();
    node.get("/v1/event/list").by(OPERATOR).until(|it| it.text().contains("hidden"));
    let lists = "agent/services agent/checks agent/overview catalog/nodes catalog/services catalog/services?node-meta=consul-network-segment: \
                 catalog/service/web catalog/service/hidden catalog/service/HIDDEN catalog/service/%68idden \
                 catalog/node/alpha catalog/node/hidden catalog/node-services/alpha catalog/node-services/HIDDEN \
                 health/services health/node/alpha health/checks/Hidden health/state/any health/service/web \
                 health/service/hidden health/service/web?filter=Node.Address==%22192.0.2.1%22 coordinate/nodes event/list \
                 query query/hidden/execute kv/?recurse kv/?keys kv/?keys&separator=/ kv/h?recurse kv/?recurse&page= \
                 kv/hidden/?keys session/locks";
    for path in lists.split(' ').map(|path| format!("/v1/{path}")) {
        // The operator's response is cached first, and is not displaced.
        for (token, sees, is_marked) in
            [(OPERATOR, true, false), ("most", false, true), (NO_TOKEN, false, false)].repeat(2)
        {
            let answer = node.get(&path).by(token).send();
            let text = answer.text().to_lowercase();
            assert_eq!(text.contains("hidden") || text.contains("x1"), sees, "{path} by {token:?}: {text}");
            assert_eq!(answer.headers.contains_key(FILTERED), is_marked, "{path} by {token:?}");
            assert!(!answer.headers.contains_key(WARNING), "{path} by {token:?}");
        }
    }
}

#[test]
fn a_hidden_name_is_answered_like_an_absent_one() {
    let rules = r#"node "alpha" { policy = "read" } service "web" { policy = "write" } key_prefix "open/" { policy = "read" }"#;
    let node = start(&[("some", rules)]);
    for (method, path, body, names) in [
        ("GET", "/v1/health/service/@", "", ["hidden", "absent"]),
        ("GET", "/v1/health/checks/@", "", ["hidden", "absent"]),
        ("GET", "/v1/catalog/node/@", "", ["hidden", "absent"]),
        ("GET", "/v1/health/node/@", "", ["hidden", "absent"]),
        ("GET", "/v1/catalog/nodes?near=@", "", ["hidden", "absent"]),
        ("GET", "/v1/coordinate/node/@", "", ["hidden", "absent"]),
        ("PUT", "/v1/catalog/deregister", r#"{"Node": "@"}"#, ["hidden", "absent"]),
        (
            "PUT",
            "/v1/catalog/register",
            r#"{"Node": "@", "Address": "192.0.2.1", "Service": {"Service": "db"}}"#,
            ["hidden", "absent"],
        ),
        ("GET", "/v1/kv/@/key", "", ["hidden", "absent"]),
        ("GET", "/v1/kv/@?recurse", "", ["hidden", "absent"]),
        ("GET", "/v1/kv/@?keys", "", ["hidden", "absent"]),
        ("PUT", "/v1/txn", r#"[{"KV": {"Verb": "get", "Key": "@/key"}}]"#, ["hidden", "absent"]),
        ("PUT", "/v1/txn", r#"[{"KV": {"Verb": "check-not-exists", "Key": "@/key"}}]"#, ["hidden", "absent"]),
        (
            "PUT",
            "/v1/txn",
            r#"[{"Service": {"Verb": "get", "Node": "alpha", "Service": {"ID": "@"}}}]"#,
            ["x1", "x2"],
        ),
    ] {
        for token in ["some", NO_TOKEN] {
            let [one, other] = names.map(|name| {
                let answer = node
                    .request(method, &path.replace('@', name))
                    .body(body.replace('@', name))
                    .by(token)
                    .send();
                let headers =
                    ["x-consul-index", FILTERED, WARNING].map(|name| answer.headers.get(name).cloned());
                (answer.status, answer.text().replace(name, "@"), headers)
            });
            assert_eq!(one, other, "{path} {body} by {token:?}");
        }
    }
    for path in ["/v1/agent/service/deregister/@", "/v1/agent/check/pass/service:@"] {
        let text = |id| node.put(&path.replace('@', id), "").send().text().replace(id, "@");
        assert_eq!(text("x1"), text("x2"));
        assert!(!node.put(&path.replace('@', "x1"), "").by("some").send().text().contains("hidden"));
    }
    let empty = node.get("/v1/catalog/services").send();
    assert_eq!(
        empty.headers[WARNING],
        "no token provided, and the anonymous token cannot see any service: listing requires service:read"
    );
}

#[test]
fn no_detour_changes_what_is_denied() {
    let node = start(&[("most", MOST), ("web", r#"service "web" { policy = "write" }"#)]);
    node.put("/v1/agent/check/register", r#"{"Name": "disk", "TTL": "1h"}"#).by(OPERATOR).send().ok();
    let (service, check, catalog) =
        ("/v1/agent/service/register", "/v1/agent/check/register", "/v1/catalog/register");
    for (token, path, body) in [
        ("most", service, json!({"Name": "Hidden"})),
        ("most", service, json!({"Name": "web", "ID": "x1"})),
        ("most", service, json!({"Name": "web", "Check": {"CheckID": "service:x1", "TTL": "1h"}})),
        ("most", service, json!({"Name": "web", "Check": {"Args": ["true"], "Interval": "1h"}})),
        ("most", service, json!({"Name": "web", "Check": {"AliasService": "x1"}})),
        ("most", check, json!({"Name": "c", "ServiceID": "x1", "TTL": "1h"})),
        ("most", check, json!({"Name": "c", "AliasNode": "hidden"})),
        ("most", catalog, json!({"Node": "HIDDEN", "Address": "192.0.2.9"})),
        (
            "most",
            catalog,
            json!({"Node": "alpha", "SkipNodeUpdate": true, "Service": {"ID": "x1", "Service": "web"}}),
        ),
        (
            "most",
            catalog,
            json!({"Node": "alpha", "SkipNodeUpdate": true, "Check": {"CheckID": "service:x1"}}),
        ),
        ("most", "/v1/catalog/deregister", json!({"Node": "hidden"})),
        ("most", "/v1/kv/%68idden%2Fkey", json!(2)),
        ("web", service, json!({"Name": "web", "Check": {"CheckID": "disk", "TTL": "1h"}})),
        ("web", check, json!({"Name": "_node_maintenance", "ServiceID": "web", "TTL": "1h"})),
        ("web", catalog, json!({"Node": "new", "Address": "192.0.2.9", "Service": {"Service": "web"}})),
        ("web", "/v1/catalog/deregister", json!({"Node": "alpha", "ServiceID": "x1"})),
    ] {
        let answer = node.put(path, &body).by(token).send();
        assert_eq!(answer.status, 403, "{path} {body}: {}", answer.text());
    }
    for (path, body) in [
        ("/v1/query", json!({"Name": "HIDDEN", "Service": {"Service": "web"}})),
        (
            "/v1/query",
            json!({"Name": "hid", "Template": {"Type": "name_prefix_match"}, "Service": {"Service": "web"}}),
        ),
        ("/v1/control/event", json!({"name": "consul:event:hidden"})),
        ("/v1/control/event", json!(["hidden"])),
        ("/v1/control/event", json!({"name": "rs"})),
    ] {
        assert_refused(&node.post(path, &body).by("most").send(), "Permission denied");
    }
    let with_token = json!({"Token": "x", "Service": {"Service": "web"}});
    node.post("/v1/query", &with_token).by(OPERATOR).send().has_status(400);
    assert_refused(&node.delete("/v1/kv/h?recurse").by("most").send(), "on prefix \"h\"");
    assert_refused(&node.put("/v1/txn?above=4000000000000000", "[]").by("most").send(), "key:write");
    let half = json!([{"KV": {"Verb": "set", "Key": "open/new"}}, {"Service": {"Verb": "set", "Node": "alpha", "Service": {"ID": "x1", "Service": "web"}}}]);
    assert_eq!(node.put("/v1/txn", &half).by("most").send().json()["Errors"][0]["OpIndex"], 1);
    let inside = json!([{"KV": {"Verb": "set", "Key": "open/new"}}, {"Node": {"Verb": "set", "Node": {"Node": "n", "Address": "192.0.2.9", "Service": {"Service": "hidden"}}}}]);
    node.put("/v1/txn", &inside).by("most").send().has_status(409);
    node.get("/v1/kv/open/new").by(OPERATOR).send().has_status(404);
    assert_eq!(node.get("/v1/agent/service/x1").by(OPERATOR).send().json()["Service"], "hidden");
}

#[test]
fn hidden_keys_neither_end_a_page_nor_show_in_its_cursor() {
    let node = start(&[("most", MOST)]);
    let value = "v".repeat(500_000);
    (0..36).for_each(|n| _ = node.put(&format!("/v1/kv/hidden/{n}"), &value).by(OPERATOR).send().ok());
    let page = node.get("/v1/kv/?recurse&page=").by("most").send();
    assert_eq!((page.json().as_array().unwrap().len(), &page.json()[0]["Key"]), (1, &json!("open/key")));
    assert!(!page.headers.contains_key("x-tidings-next-page"));
}

#[test]
fn a_blocking_query_is_authorized_when_it_returns() {
    let node = start(&[("most", MOST), ("lookup", LOOKUP)]);
    let wait = |token, path: &str| {
        let index = &node.get(path).by(token).send().headers["x-consul-index"];
        node.get(&format!("{path}?index={index}")).by(token).open()
    };
    let (mut key, mut services) = (wait("most", "/v1/kv/open/key"), wait("lookup", "/v1/catalog/services"));
    reload(&node, &config(&[("lookup", r#"service "web" { policy = "read" }"#)])).ok();
    node.put("/v1/kv/open/key", "2").by(OPERATOR).send().ok();
    register(&node, "db", "db");
    assert_refused(&Response::read(&mut key), "ACL not found");
    assert_eq!(Response::read(&mut services).json(), json!({"web": []}));
}

#[test]
fn the_changes_of_the_overview_follow_the_rights() {
    let node = start(&[("most", MOST)]);
    let index = node.get("/v1/agent/overview").by("most").send().headers["x-consul-index"].clone();
    register(&node, "x2", "hidden");
    node.put("/v1/agent/service/deregister/x1", "").by(OPERATOR).send().ok();
    node.put("/v1/catalog/deregister", r#"{"Node": "hidden"}"#).by(OPERATOR).send().ok();
    // For this client the instance is removed.
    register(&node, "web", "hidden");
    node.get(&format!("/v1/agent/overview?index={index}&wait=1s")).by("most").until(|answer| {
        let text = answer.text().to_lowercase();
        assert!(!["hidden", "x1", "x2"].iter().any(|name| text.contains(name)), "{text}");
        answer.json()["Nodes"]["alpha"]["Services"].get("web") == Some(&Value::Null)
    });
}
