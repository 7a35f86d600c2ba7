//! `/v1/acl/...`: the tokens and policies of the configuration, in Consul's forms
//! (`adapters/agent/docs/access.md#http-api`).

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::SecondsFormat;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::ConsulApi;
use crate::access::{
    ANONYMOUS, Denied, GLOBAL_MANAGEMENT, Level, Resource, Rule, Token, Tokens, rules, sha256,
};
use crate::catalog::decode::{self, Fields};
use crate::catalog::registration::RegistrationError;
use crate::web::answer::{Answer, Body};
use crate::web::paths::not_allowed;
use crate::web::request::Request;

/// Go's zero time.
const NEVER: &str = "0001-01-01T00:00:00Z";
/// Questions in one request to `authorize`, as in Consul.
const QUESTIONS_MAX: usize = 64;

fn tokens(api: &ConsulApi) -> Result<Arc<Tokens>, Answer> {
    api.control.gate().tokens().ok_or_else(|| Answer::error(StatusCode::UNAUTHORIZED, "ACL support disabled"))
}

fn in_configuration() -> Answer {
    let message = "tokens stand in the configuration: `tidings token create` prints an entry for it";
    Answer::error(StatusCode::NOT_IMPLEMENTED, message)
}

pub(super) async fn acl(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    let (tokens, caller, path) = (tokens(api)?, &request.caller, &*request.argument);
    match (&request.method, path) {
        (&Method::OPTIONS, _) => return Ok(not_allowed(request, "OPTIONS,GET")),
        (&Method::GET, "token/self") => {
            let token = caller.token().filter(|_| caller.is_authenticated()).ok_or(Denied::Unknown)?;
            let mut shown = token_json(api, token);
            shown["Rules"] = rules::render(&token.rights.rules()).into();
            return Ok(Answer::json(shown));
        }
        (&Method::GET, "replication") => return Ok(Answer::json(replication())),
        (&Method::GET, _) => caller.require(Level::Read, Resource::Acl, "")?,
        (_, "bootstrap") => {
            let reason = "ACL bootstrap no longer allowed: operators stand in the configuration";
            return Err(Denied::Lacks(reason.to_owned()).into());
        }
        _ => {
            caller.require(Level::Write, Resource::Acl, "")?;
            return Err(in_configuration());
        }
    }
    let all_tokens = || tokens.by_name.values().map(|token| token_json(api, token));
    let policies = || tokens.policies.iter().map(|(name, rules)| policy_json(name, rules));
    let found = match path.split_once('/').unwrap_or((path, "")) {
        ("tokens", "") => Some(all_tokens().collect()),
        ("policies", "") => Some(policies().collect()),
        ("roles" | "auth-methods" | "binding-rules", "") => Some(json!([])),
        ("token", id) => all_tokens().find(|token| token["AccessorID"] == id),
        ("policy", id) => match id.strip_prefix("name/") {
            Some(name) => tokens.policies.get(name).map(|rules| policy_json(name, rules)),
            None => policies().find(|policy| policy["ID"] == id),
        },
        _ => return Err(in_configuration()),
    };
    Ok(Answer::json(found.ok_or(Denied::Unknown)?).with("x-consul-index", 1))
}

/// Agents need no tokens of their own. Scripts that set one go on.
pub(super) async fn agent_token(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    tokens(api)?;
    match (&request.method, &*request.argument) {
        (&Method::PUT, "agent" | "acl_agent_token" | "replication" | "acl_replication_token") => {
            Ok(Answer::done())
        }
        (&Method::PUT, _) => Err(in_configuration()),
        _ => Err(not_allowed(request, "OPTIONS,PUT")),
    }
}

/// Answers whether the client has some rights, each with the rule that decides.
pub(super) async fn authorize(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    tokens(api).map_err(|_| Answer::new(StatusCode::NOT_FOUND, Body::Empty))?;
    if request.method != Method::POST {
        return Err(not_allowed(request, "OPTIONS,POST"));
    }
    let token = request.caller.token().ok_or(Denied::Unknown)?;
    let questions = match decode::body(&request.body).map_err(RegistrationError::Body)? {
        Value::Array(list) if list.len() <= QUESTIONS_MAX => list,
        _ => return Err(Answer::bad(format!("Bad request: send a list of {QUESTIONS_MAX} rights at most"))),
    };
    questions.into_iter().map(|question| decide(token, question)).collect::<Result<_, _>>().map(Answer::json)
}

fn decide(token: &Token, question: Value) -> Result<Value, Answer> {
    let mut fields = Fields::of(question, &[]).map_err(RegistrationError::Body)?;
    let mut text = |names| fields.text(names).map_err(RegistrationError::Body);
    let (kind, name, access) = (text(&["Resource"])?, text(&["Segment"])?, text(&["Access"])?);
    let invalid =
        |what, word: &str| Answer::bad(format!("Bad request: Invalid ACL {what} requested: {word:?}"));
    let resource = Resource::parse(&kind).ok_or_else(|| invalid("resource", &kind))?;
    let level = match &*access {
        "read" | "list" => Level::Read,
        "write" => Level::Write,
        other => return Err(invalid("access level", other)),
    };
    let rule = token.rights.rule(resource, name.as_bytes()).map(Rule::to_string);
    let allow = token.rights.allows(level, resource, name.as_bytes());
    Ok(json!({ "Resource": kind, "Segment": name, "Access": access, "Allow": allow, "Rule": rule }))
}

/// An ID in the form of a UUID. It follows from the name, so that it is the same at all agents.
fn id(kind: &str, name: &str) -> String {
    let number = match (kind, name) {
        ("policy", GLOBAL_MANAGEMENT) => 1,
        ("token", ANONYMOUS) => 2,
        _ => sha256(&[kind.as_bytes(), name.as_bytes()])
            .iter()
            .fold(0, |n: u128, byte| n << 8 | u128::from(*byte)),
    };
    let hex = format!("{number:032x}");
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

/// Adds the fields by which clients notice changes.
fn with_version(mut shown: Value) -> Value {
    shown["Hash"] = STANDARD.encode(sha256(&[shown.to_string().as_bytes()])).into();
    (shown["CreateIndex"], shown["ModifyIndex"]) = (1.into(), 1.into());
    shown
}

fn token_json(api: &ConsulApi, token: &Token) -> Value {
    let spec = &token.spec;
    let policies: Value =
        spec.policies.iter().map(|it| json!({ "ID": id("policy", it), "Name": it })).collect();
    let mut shown = json!({
        "AccessorID": id("token", &spec.name),
        "SecretID": "<hidden>",
        "Description": spec.name,
        "Policies": policies,
        "Local": false,
        "CreateTime": NEVER,
    });
    if !spec.services.is_empty() {
        shown["ServiceIdentities"] = spec.services.iter().map(|it| json!({ "ServiceName": it })).collect();
    }
    if !spec.nodes.is_empty() {
        let identity = |name| json!({ "NodeName": name, "Datacenter": api.registry.datacenter });
        shown["NodeIdentities"] = spec.nodes.iter().map(identity).collect();
    }
    if let Some(expires) = spec.expires {
        shown["ExpirationTime"] = expires.to_rfc3339_opts(SecondsFormat::Secs, true).into();
    }
    with_version(shown)
}

fn policy_json(name: &str, all: &[Rule]) -> Value {
    with_version(
        json!({ "ID": id("policy", name), "Name": name, "Description": "", "Rules": rules::render(all) }),
    )
}

fn replication() -> Value {
    json!({
        "Enabled": false,
        "Running": false,
        "SourceDatacenter": "",
        "ReplicationType": "",
        "ReplicatedIndex": 0,
        "ReplicatedRoleIndex": 0,
        "ReplicatedTokenIndex": 0,
        "LastSuccess": NEVER,
        "LastError": NEVER,
    })
}
