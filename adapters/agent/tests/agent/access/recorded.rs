//! The recorded answers of Consul with its rules on, requested with the same tokens.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::matrix::{self, Things};
use super::{DEV, LOOKUP, NO_TOKEN, create_session, reload};
use crate::support::access::{OPERATOR, config, secret};
use crate::support::recordings::differences::{reason, recorded};
use crate::support::{Agent, Http as _, Response};

/// What is compared of a body: a text up to its first colon, and of JSON what is empty, and which keys and services
/// it names.
fn outline(path: &str, status: u16, body: &Value) -> Value {
    let name = |item: &Value| {
        [&item["Key"], &item["KV"]["Key"], &item["OpIndex"], &item["Allow"]]
            .into_iter()
            .find(|it| !it.is_null())
            .cloned()
    };
    match body {
        Value::String(text) if status >= 400 => text.split(':').next().into(),
        Value::Array(list) if path.contains("?keys") || list.is_empty() => body.clone(),
        Value::Array(list) => list.iter().filter_map(name).chain([json!("some")]).collect(),
        Value::Object(map) if path.ends_with("/services") => {
            map.keys().filter(|it| *it != "consul").cloned().collect()
        }
        Value::Object(map) => {
            let lists =
                ["Results", "Errors", "Nodes"].map(|list| map.get(list).map(|it| outline("", status, it)));
            json!([map.is_empty(), lists])
        }
        Value::String(_) | Value::Null => json!(path.contains("/node/")),
        _ => body.clone(),
    }
}

fn body_of(line: &Value) -> String {
    match &line["request_body"] {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn parsed(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| text.into())
}

/// The tokens of the recording.
fn recorded_config(lines: &[Value], anonymous: &str) -> Value {
    let set_up = lines.iter().find(|line| line["id"] == "set-up").unwrap()["tokens"].as_object().unwrap();
    let with_rules = set_up.iter().map(|(name, rules)| (&**name, rules.as_str().unwrap()));
    let mut tokens: Vec<_> = with_rules.filter(|(_, rules)| rules.contains('{')).collect();
    let denying =
        format!(r#"{LOOKUP} service_prefix "" {{ policy = "write" }} service "web" {{ policy = "deny" }}"#);
    tokens.extend([("anonymous", anonymous), ("identity", ""), ("node-identity", ""), ("deny", &denying)]);
    let mut config = config(&tokens);
    config["access"]["token"]["identity"]["services"] = json!(["web"]);
    config["access"]["token"]["node-identity"]["nodes"] = json!(["accessbox"]);
    config
}

fn token_of(line: &Value) -> &str {
    match line["token"].as_str().unwrap_or("none") {
        "none" | "none, with rules" => NO_TOKEN,
        "without" => "other",
        "with a deny" => "deny",
        "with key_prefix app/ write" => "ci",
        token => token.rsplit(':').next().unwrap(),
    }
}

/// Does what was done, and not recorded, before a line.
fn prepare(node: &Agent, lines: &[Value], seq: u64, session: &mut String) {
    match seq {
        1091 => {
            node.put("/v1/kv/app/a", "1").by(OPERATOR).send().ok();
            node.put("/v1/kv/other/b", "2").by(OPERATOR).send().ok();
            node.put("/v1/agent/service/register", r#"{"Name": "db"}"#).by(OPERATOR).send().ok();
            let query = r#"{"Name": "find-web", "Service": {"Service": "web"}}"#;
            node.post("/v1/query", query).by(OPERATOR).send();
            *session = create_session(node);
        }
        1290 => _ = node.get("/v1/event/list").by(OPERATOR).until(|it| it.text().contains("deploy")),
        1344 => _ = reload(node, &recorded_config(lines, LOOKUP)).ok(),
        _ => {}
    }
}

#[test]
fn recorded_requests_get_the_recorded_answers() {
    let lines = recorded("acl");
    let node = Agent::named("accessbox").config(&recorded_config(&lines, "")).flags(DEV).start();
    let (mut session, mut wrong, mut differing, mut count) = (String::new(), Vec::new(), BTreeSet::new(), 0);
    let is_request = |line: &&Value| line["status"].is_number() && line["at"] == "accessbox";
    for line in lines.iter().filter(is_request) {
        let (id, status) = (line["id"].as_str().unwrap(), line["status"].as_u64().unwrap() as u16);
        prepare(&node, &lines, line["seq"].as_u64().unwrap(), &mut session);
        let path = line["path"].as_str().unwrap().replace("3918a17a-61f8-60c8-9c13-2670a48de168", &session);
        let request = node.request(line["method"].as_str().unwrap(), &path).body(body_of(line));
        let mut answer = Response::read(&mut request.by(token_of(line)).open());
        // Consul has no limit on unknown secrets.
        if answer.status == 429 && token_of(line) == "wrong" {
            answer.status = 403;
        }
        let body = line.get("body").cloned().unwrap_or_else(|| parsed(line["body_text"].as_str().unwrap()));
        let expected = (status, outline(&path, status, &body));
        let found = (answer.status, outline(&path, answer.status, &parsed(&answer.text())));
        let is_cut = line["truncated"] == true || status == 200 && body == "";
        if found == expected || is_cut && answer.status == status {
            count += 1;
        } else if reason("acl", id).is_some()
            && (status != 403 || answer.status >= 400 || id == "service-name-case")
        {
            differing.insert(id);
        } else {
            wrong.push(format!("{} {id} by {}: {found:?}, not {expected:?}", line["seq"], line["token"]));
        }
    }
    let listed = lines.iter().filter(is_request).map(|line| line["id"].as_str().unwrap());
    let same = listed.filter(|id| reason("acl", id).is_some() && !differing.contains(id));
    wrong.extend(same.map(|id| format!("{id} is listed, and does not differ")));
    assert!(wrong.is_empty() && count > 270, "{count} are equal\n{}", wrong.join("\n"));
}

#[test]
fn a_secret_is_found_where_consul_finds_it() {
    let node = Agent::named("alpha").config(&config::<&str>(&[])).flags(DEV).start();
    let lines = recorded("acl");
    let lines: Vec<_> =
        lines.iter().filter(|line| line["id"].as_str().unwrap().starts_with("auth-kv ")).collect();
    assert_eq!(lines.len(), 6);
    for line in lines {
        let (name, value) = line["request_headers"].as_object().unwrap().iter().next().unwrap();
        let value =
            value.as_str().unwrap().replace("00000000-0000-0000-0000-000000000001", &secret(OPERATOR));
        let answer = node.get("/v1/kv/x").header(name, &value).send();
        assert_eq!(answer.status, line["status"], "{}", line["id"]);
        assert!(answer.text().starts_with(line["body_text"].as_str().unwrap()), "{}", line["id"]);
    }
    assert_eq!(node.get("/v1/kv/x?token=zz").by(OPERATOR).send().text(), "ACL not found");
    node.get(&format!("/v1/kv/x?token={}", secret(OPERATOR))).by("unknown").send().has_status(404);
}

#[test]
fn the_rule_that_counts_is_that_of_consul() {
    let lines: Vec<Value> = recorded("acl").into_iter().filter(|line| line["id"] == "which-rule").collect();
    let mut config =
        config(&lines.iter().map(|line| (format!("t{}", line["seq"]), String::new())).collect::<Vec<_>>());
    for line in &lines {
        for (index, rules) in line["policies"].as_array().unwrap().iter().enumerate() {
            let (token, policy) = (format!("t{}", line["seq"]), format!("p{}-{index}", line["seq"]));
            config["access"]["policy"][&policy] = json!({ "rules": rules });
            config["access"]["token"][token]["policies"].as_array_mut().unwrap().push(policy.into());
        }
    }
    let node = Agent::named("alpha").config(&config).flags(DEV).start();
    assert_eq!(lines.len(), 14);
    for line in &lines {
        for (field, method, query) in
            [("get", "GET", ""), ("put", "PUT", ""), ("delete_recurse", "DELETE", "?recurse")]
        {
            let path = format!("/v1/kv/{}{query}", line["key"].as_str().unwrap());
            let answer = node.request(method, &path).by(&format!("t{}", line["seq"])).send();
            assert_eq!(answer.status == 403, line[field] == 403, "{field} of {line}");
        }
    }
}

#[test]
fn the_rights_that_suffice_are_those_of_consul() {
    let (node, mut things) = (matrix::start(), Things::default());
    things.restore(&node);
    let kinds = [
        "agent",
        "event",
        "key",
        "node",
        "query",
        "service",
        "session",
        "acl",
        "keyring",
        "operator",
        "node+service",
    ];
    let rights: Vec<String> =
        kinds.iter().flat_map(|kind| [format!("{kind}:read"), format!("{kind}:write")]).collect();
    let mut differing = Vec::new();
    for (number, line) in
        recorded("acl").iter().filter(|line| line["id"] == "rights-that-suffice").enumerate()
    {
        let (method, path) = (line["method"].as_str().unwrap(), line["path"].as_str().unwrap());
        // Nothing listens there, and it is not this test's address.
        let sent = path.replace("join/127.0.0.1", "join/");
        let mut answer = |token: &str| {
            let body = body_of(line).replace("NEW", &format!("new-{number}-{token}"));
            let answer =
                Response::read(&mut node.request(method, &things.fill(&sent)).body(body).by(token).open());
            if method != "GET" && answer.status == 200 {
                things.restore(&node);
            }
            let body = parsed(&answer.text());
            // The service list of a hidden node has the same fields as that of a visible one.
            (answer.status, outline(path, answer.status, &body), body["Node"].is_object())
        };
        let without = answer(NO_TOKEN);
        let suffice: BTreeSet<&str> = rights
            .iter()
            .map(|it| &**it)
            .filter(|it| answer(&matrix::token("only", it)) != without)
            .collect();
        let expected: BTreeSet<&str> =
            line["suffice"].as_array().unwrap().iter().map(|it| it.as_str().unwrap()).collect();
        if suffice != expected {
            differing.push(format!("{path}: {}", suffice.into_iter().collect::<Vec<_>>().join(" ")));
        }
    }
    // `DIFFERENCES.md` has the reasons.
    let expected = [
        "/v1/agent/checks: node+service:read node+service:write node:read node:write service:read service:write",
        "/v1/catalog/register: node+service:write node:write",
        "/v1/coordinate/nodes: node+service:read node+service:write node:read node:write",
        "/v1/session/destroy/00000000-0000-4000-8000-00000000dead: session:write",
        "/v1/query: query:read query:write",
        "/v1/query/find-web/explain: query:read query:write",
    ];
    assert_eq!(differing, expected);
}
