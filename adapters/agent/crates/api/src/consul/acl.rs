//! `/v1/acl/...`: the tokens and policies of the configuration, in Consul's forms
//! (`adapters/agent/docs/access.md#http-api`).

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::SecondsFormat;
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidings_agent_access::{Caller, Denied, Level, Resource, Rule, Token, Tokens, rules, sha256};
use tidings_agent_acl::files::id;
use tidings_agent_acl::model::{Kind, NEVER};
use tidings_agent_catalog::decode::{self, Fields};
use tidings_agent_catalog::registration::RegistrationError;
use tidings_agent_store::tenancy;
use tidings_agent_web::params::Params;
use tidings_agent_web::paths::not_allowed;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, Response};

use super::api::ConsulApi;

/// Questions in one request to `authorize`, as in Consul.
const QUESTIONS_MAX: usize = 64;

fn tokens(api: &ConsulApi) -> Result<Arc<Tokens>, Response> {
    api.control
        .gate()
        .tokens()
        .ok_or_else(|| Response::error(StatusCode::UNAUTHORIZED, "ACL support disabled"))
}

fn in_configuration() -> Response {
    let message = "ACLs are defined in configuration files and cannot be changed through the API: run `tidings token \
         create` to generate a token entry, or set api = true in 'access'";
    Response::error(StatusCode::NOT_IMPLEMENTED, message)
}

/// Explains that nobody can log in. The status is that of any other ACL write by this client, and the body starts with the
/// words that Consul's clients look for.
fn reject_login(api: &ConsulApi, caller: &Caller) -> Response {
    let advice = "Tidings has no auth methods or workload identities unless 'access' has api = true. Set that, or use a \
        static token from `tidings token create`. For Nomad, put that token in CONSUL_HTTP_TOKEN in the Nomad client's \
        environment, and do not configure workload identities for Consul";
    if tokens(api).is_err() {
        Response::error(StatusCode::UNAUTHORIZED, format!("ACL support disabled: {advice}"))
    } else if caller.require(Level::Write, Resource::Acl, "").is_err() {
        Denied::Lacks(advice.to_owned()).into()
    } else {
        Response::error(StatusCode::NOT_IMPLEMENTED, advice)
    }
}

pub(super) async fn acl(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    if request.method == Method::POST && request.argument == "login" {
        return Err(reject_login(api, &request.caller));
    }
    let (tokens, caller, path) = (tokens(api)?, &request.caller, &*request.argument);
    match (&request.method, path) {
        (&Method::OPTIONS, _) => return Ok(not_allowed(request, "OPTIONS,GET")),
        (&Method::GET, "token/self") => {
            let token = caller.token().filter(|_| caller.is_authenticated()).ok_or(Denied::Unknown)?;
            let shown = token_json(api, token);
            let rules = Some(rules::render(&token.rights.rules()));
            return Ok(Response::json(json!(Versioned {
                object: TokenInfo { rules, ..shown.object },
                ..shown
            })));
        }
        (&Method::GET, "replication") => return Ok(Response::json(replication())),
        (&Method::GET, _) => caller.require(Level::Read, Resource::Acl, "")?,
        (_, "bootstrap") => {
            let reason =
                "ACL bootstrap no longer allowed: management tokens are defined in configuration files";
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
        ("tokens", "") => {
            let selected = tokens.by_name.values().filter(|token| is_selected(token, &request.params));
            Some(json!(selected.map(|token| token_json(api, token)).collect::<Vec<_>>()))
        }
        ("policies", "") => Some(policies().collect()),
        ("roles" | "auth-methods" | "binding-rules", "") => Some(json!([])),
        ("token", id) => all_tokens().find(|token| token.object.id == id).map(|token| json!(token)),
        ("policy", id) => match id.strip_prefix("name/") {
            Some(name) => tokens.policies.get(name).map(|rules| policy_json(name, rules)),
            None => tokens
                .policies
                .iter()
                .find(|(name, _)| self::id(Kind::Policy, name) == id)
                .map(|(name, rules)| policy_json(name, rules)),
        },
        _ => return Err(in_configuration()),
    };
    Ok(Response::json(found.ok_or(Denied::Unknown)?).with("x-consul-index", 1))
}

/// Whether a token passes the filters of the token list. No token has a role or an auth method.
fn is_selected(token: &Token, params: &Params) -> bool {
    let has_policy = |wanted: &str| token.spec.policies.iter().any(|name| id(Kind::Policy, name) == wanted);
    let has_service = |wanted: &str| token.spec.services.iter().any(|name| name == wanted);
    params.non_empty("policy").is_none_or(has_policy)
        && params.non_empty("servicename").is_none_or(has_service)
        && ["role", "authmethod"].iter().all(|name| params.non_empty(name).is_none())
}

/// Agents need no tokens of their own. Scripts that set one go on.
pub(super) async fn agent_token(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    tokens(api)?;
    match (&request.method, &*request.argument) {
        (&Method::PUT, _) if api.control.gate().has_api() => {
            // Audit mode makes no exception, because the token would outlast it.
            if !request.caller.may(Level::Write, Resource::Agent, api.name()) {
                return Err(Denied::Lacks("setting an agent's token requires agent:write".to_owned()).into());
            }
            api.acls.set_agent_token(request).await
        }
        (&Method::PUT, "agent" | "acl_agent_token" | "replication" | "acl_replication_token") => {
            Ok(Response::done())
        }
        (&Method::PUT, _) => Err(in_configuration()),
        _ => Err(not_allowed(request, "OPTIONS,PUT")),
    }
}

/// Answers whether the client has some rights, each with the rule that decides.
pub(super) async fn authorize(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    tokens(api).map_err(|_| Response::new(StatusCode::NOT_FOUND, Body::Empty))?;
    if request.method != Method::POST {
        return Err(not_allowed(request, "OPTIONS,POST"));
    }
    let token = request.caller.token().ok_or(Denied::Unknown)?;
    let questions = match decode::body(&request.body).map_err(RegistrationError::Body)? {
        Value::Array(list) if list.len() <= QUESTIONS_MAX => list,
        _ => {
            return Err(Response::bad(format!(
                "Bad request: the body must be a list of at most {QUESTIONS_MAX} permissions"
            )));
        }
    };
    questions
        .into_iter()
        .map(|question| decide(token, question))
        .collect::<Result<_, _>>()
        .map(Response::json)
}

/// A permission that a client has asked about, and the decision.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Permission {
    access: String,
    pub allow: bool,
    resource: String,
    /// The rule that decides, if any.
    pub rule: Option<String>,
    segment: String,
}

fn decide(token: &Token, question: Value) -> Result<Value, Response> {
    let mut fields = Fields::of(question, &[]).map_err(RegistrationError::Body)?;
    tenancy::require_default(&mut fields).map_err(RegistrationError::Body)?;
    let mut text = |names| fields.text(names).map_err(RegistrationError::Body);
    let (kind, name, access) = (text(&["Resource"])?, text(&["Segment"])?, text(&["Access"])?);
    let invalid =
        |what, word: &str| Response::bad(format!("Bad request: Invalid ACL {what} requested: {word:?}"));
    let resource = Resource::parse(&kind).ok_or_else(|| invalid("resource", &kind))?;
    let level = match &*access {
        "read" | "list" => Level::Read,
        "write" => Level::Write,
        other => return Err(invalid("access level", other)),
    };
    let rule = token.rights.rule(resource, name.as_bytes()).map(Rule::to_string);
    let allow = token.rights.allows(level, resource, name.as_bytes());
    Ok(json!(Permission { resource: kind, segment: name, access, allow, rule }))
}

/// A token or a policy, with the fields by which clients notice changes.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Versioned<T> {
    #[serde(flatten)]
    object: T,
    hash: String,
    create_index: u64,
    modify_index: u64,
}

fn with_version<T: Serialize>(object: T) -> Versioned<T> {
    let hash = STANDARD.encode(sha256(&[json!(object).to_string().as_bytes()]));
    Versioned { object, hash, create_index: 1, modify_index: 1 }
}

/// A token as the API shows it.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct TokenInfo {
    #[serde(rename = "AccessorID")]
    id: String,
    #[serde(rename = "SecretID")]
    secret: String,
    #[serde(rename = "Description")]
    pub name: String,
    policies: Option<Vec<Link>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    roles: Vec<Link>,
    local: bool,
    create_time: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    service_identities: Vec<Link>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    node_identities: Vec<Link>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiration_time: Option<String>,
    /// Only for the client's own token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<String>,
}

/// Something that gives a token permissions.
#[derive(Serialize, Deserialize)]
#[serde(untagged, rename_all_fields = "PascalCase")]
enum Link {
    Policy {
        #[serde(rename = "ID")]
        id: String,
        name: String,
    },
    Service {
        service_name: String,
    },
    Node {
        node_name: String,
        datacenter: String,
    },
}

impl TokenInfo {
    /// Its policies, then its identities and roles as `service:NAME`, `node:NAME` and `role:NAME`.
    pub fn grants(&self) -> Vec<String> {
        let links =
            self.policies.iter().flatten().chain(&self.service_identities).chain(&self.node_identities);
        let describe = |link: &Link| match link {
            Link::Policy { name, .. } => name.clone(),
            Link::Service { service_name } => format!("service:{service_name}"),
            Link::Node { node_name, .. } => format!("node:{node_name}"),
        };
        links.map(describe).chain(self.roles.iter().map(|it| format!("role:{}", describe(it)))).collect()
    }
}

fn token_json(api: &ConsulApi, token: &Token) -> Versioned<TokenInfo> {
    let (spec, datacenter) = (&token.spec, &api.registry.datacenter);
    let node = |name: &String| Link::Node { node_name: name.clone(), datacenter: datacenter.clone() };
    with_version(TokenInfo {
        id: id(Kind::Token, &spec.name),
        secret: "<hidden>".to_owned(),
        name: spec.name.clone(),
        policies: Some(
            spec.policies
                .iter()
                .map(|it| Link::Policy { id: id(Kind::Policy, it), name: it.clone() })
                .collect(),
        ),
        create_time: NEVER.to_owned(),
        service_identities: spec
            .services
            .iter()
            .map(|it| Link::Service { service_name: it.clone() })
            .collect(),
        node_identities: spec.nodes.iter().map(node).collect(),
        expiration_time: spec.expires.map(|time| time.to_rfc3339_opts(SecondsFormat::Secs, true)),
        ..TokenInfo::default()
    })
}

fn policy_json(name: &str, all: &[Rule]) -> Value {
    let policy =
        json!({ "ID": id(Kind::Policy, name), "Name": name, "Description": "", "Rules": rules::render(all) });
    json!(with_version(policy))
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
