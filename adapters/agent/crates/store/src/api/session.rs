//! `/v1/session/...`: sessions, which hold locks (`adapters/agent/docs/http.md#store`).

use std::time::Duration;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use tidings_agent_access::{Level, Resource};
use tidings_agent_catalog::SERF_HEALTH;
use tidings_agent_catalog::decode::{self, DecodeError, Fields};
use tidings_agent_catalog::node_named;
use tidings_agent_catalog::registration::RegistrationError;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::{duration, uuid};
use tidings_agent_web::audit::mark_hidden;
use tidings_agent_web::paths::not_allowed;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, Response};
use tidings_client::consul::{self, SessionCheck};
use tidings_core::registry::check::Health;
use tidings_core::store::{Behavior, Session, SessionId};
use tokio::time::Instant;

use super::authorize::{called_agent, change_session, hides_all_sessions, node_of};
use super::call::Call;
use super::kv::with_index;
use crate::ApiError;
use crate::ReadTarget;
use crate::nodes::health;
use crate::tenancy;
use crate::transaction::NO_UUID;

/// The session that `doctor` reads to test the store. It never exists.
pub(crate) const PROBED: &str = "00000000-0000-0000-0000-646f63746f72";
const TTL_MIN: Duration = Duration::from_secs(10);
const TTL_MAX: Duration = Duration::from_secs(24 * 3600);
const LEASE_MIN: Duration = Duration::from_secs(1);
/// Time allowed for a registration at another agent to arrive here.
const PROPAGATION_DELAY: Duration = Duration::from_millis(300);
/// The default lock delay.
const LOCK_DELAY: Duration = Duration::from_secs(15);
/// Numbers below this are seconds, others nanoseconds.
const SECONDS_BELOW: i64 = 1000;

pub(super) async fn session(call: &Call<'_>, request: &Request) -> Result<Response, ApiError> {
    let (verb, argument) = request.argument.split_once('/').unwrap_or((&request.argument, ""));
    let (method, allow) = match verb {
        "create" | "destroy" | "renew" => (Method::PUT, "OPTIONS,PUT"),
        "info" | "node" | "list" => (Method::GET, "OPTIONS,GET"),
        _ => return Err(Response::new(StatusCode::NOT_FOUND, tidings_agent_web::Body::Empty).into()),
    };
    if request.method != method {
        return Err(not_allowed(request, allow).into());
    }
    match verb {
        "create" => create(call, request).await,
        "destroy" => {
            call.backend.destroy_session(change_session(call, request, id(argument)?).await?).await?;
            Ok(Response::json(true.into()))
        }
        "renew" => match call.backend.renew(change_session(call, request, id(argument)?).await?).await? {
            Some(session) => {
                call.backend.record_agent(session.id, called_agent(call, request));
                Ok(Response::written(response::written(&[session_json(&session)])))
            }
            None => {
                Err(Response::error(StatusCode::NOT_FOUND, format!("Session id '{argument}' not found"))
                    .into())
            }
        },
        // Otherwise, audit mode would log every run of `doctor` as a client that lacks a permission.
        "info" if argument == PROBED => {
            let found = call.read(&request.params, ReadTarget::Session(id(argument)?)).await?;
            Ok(with_index(found.index, &Vec::<consul::Session>::new()))
        }
        "info" => list(call, request, Selection::One(id(argument)?)).await,
        "node" if argument.is_empty() => Err(Response::bad("Missing node name").into()),
        "node" => {
            let node = call.agent.catalog.canonical_name(argument.into());
            list(call, request, Selection::OnNode(&node)).await
        }
        _ => list(call, request, Selection::All).await,
    }
}

fn id(text: &str) -> Result<SessionId, Response> {
    if text.is_empty() {
        return Err(Response::bad("Missing session"));
    }
    text.parse().map_err(|_| Response::refused(NO_UUID))
}

#[derive(Clone, Copy)]
enum Selection<'a> {
    One(SessionId),
    OnNode(&'a str),
    All,
}

async fn list(call: &Call<'_>, request: &Request, what: Selection<'_>) -> Result<Response, ApiError> {
    call.caller.on_list(Resource::Session);
    // A lease has no node. It is listed only for who may read all sessions, since its ID is enough to end it.
    let is_by_id = matches!(what, Selection::One(_));
    let sees = |it: &Session| {
        call.caller.sees(Resource::Session, if is_by_id { node_of(call, request, it) } else { &it.node })
    };
    // A client that may see no session gets only an index. No session has the nil ID.
    let is_hidden = !is_by_id && hides_all_sessions(call.caller);
    let what = if is_hidden { Selection::One(SessionId::from_bytes([0; 16])) } else { what };
    let found = match what {
        Selection::One(id) => call.read(&request.params, ReadTarget::Session(id)).await?,
        Selection::OnNode(node) => call.sessions_on(&request.params, node).await?,
        Selection::All => call.read(&request.params, ReadTarget::Sessions).await?,
    };
    let is_large = found.sessions.len() > bulk::ITEMS;
    let encode = move || {
        let sessions = found.sessions.iter().filter(|it| sees(it));
        with_index(found.index, &Vec::from_iter(sessions.map(session_json)))
    };
    Ok(mark_hidden(call.caller, &[Resource::Session], b"", bulk::run_if(is_large, encode).await))
}

/// A session as the API shows it.
fn session_json(it: &Session) -> consul::Session {
    let of_services =
        it.service_checks.iter().map(|id| SessionCheck { id: id.clone(), namespace: String::new() });
    consul::Session {
        id: it.id.to_string(),
        name: it.name.clone(),
        node: it.node.clone(),
        lock_delay: it.lock_delay.as_nanos().try_into().unwrap_or(u64::MAX),
        behavior: if it.behavior == Behavior::Delete { "delete" } else { "release" }.to_owned(),
        ttl: it.ttl_text.clone(),
        node_checks: Some(it.node_checks.clone()),
        service_checks: (!it.service_checks.is_empty()).then(|| of_services.collect()),
        checks: (!it.checks.is_empty()).then(|| it.checks.clone()),
        create_index: it.create_index,
        modify_index: it.modify_index,
    }
}

async fn create(call: &Call<'_>, request: &Request) -> Result<Response, ApiError> {
    let New { mut session, is_lease, warnings } = read(&request.body)?;
    call.caller.require(Level::Write, Resource::Session, node_of(call, request, &session))?;
    if is_lease {
        let (id, store) = (session.id, call.backend);
        store.create_session(&session).await?;
        store.record_agent(id, called_agent(call, request));
        return Ok(Response::json(json!({ "ID": id.to_string() })).warned(&call.agent.log, warnings));
    }
    if session.node.is_empty() {
        session.node = called_agent(call, request).to_owned();
    }
    call.agent.catalog.synced().await;
    // A registration that the client has just made at the forwarding agent arrives here a moment later.
    let deadline =
        Instant::now() + if request.forwarded_by.is_some() { PROPAGATION_DELAY } else { Duration::ZERO };
    while let Err(refusal) = check(call, &mut session) {
        if Instant::now() >= deadline {
            return Err(refusal.into());
        }
        tokio::time::sleep(PROPAGATION_DELAY / 10).await;
    }
    call.backend.create_session(&session).await?;
    // A check may have failed since it was validated.
    if check(call, &mut session).is_err() {
        call.agent.catalog.touch(&session.node);
    }
    Ok(Response::json(json!({ "ID": session.id.to_string() })).warned(&call.agent.log, warnings))
}

/// Validates a session's node and checks: all must exist, and none may be critical.
fn check(call: &Call<'_>, session: &mut Session) -> Result<(), Response> {
    let catalog = call.agent.catalog.snapshot();
    let node = node_named(&catalog, &session.node);
    let node = node.ok_or_else(|| Response::refused("Missing node registration"))?;
    session.node = node.name().to_string();
    for id in session.all_checks() {
        match health(&catalog, node, id) {
            None => return Err(Response::refused(format!("Missing check '{id}' registration"))),
            Some(Health::Critical) => {
                return Err(Response::refused(format!("Check '{id}' is in critical state")));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Maximum number of ignored fields that a response names.
const WARNINGS_MAX: usize = 8;

/// A session to be created.
pub struct New {
    pub session: Session,
    /// The session ends only by expiry: see [`lease`].
    pub is_lease: bool,
    /// One message for each field that is ignored.
    warnings: Vec<String>,
}

/// Makes a session a lease, as those of etcd and ZooKeeper are: its keys are free this long after its last renewal, not
/// earlier, because it belongs to no node and has no checks, and not later, because there is no lock-delay. The
/// request's other fields are meant for Consul, which has no leases.
///
/// # Errors
/// The lease is shorter than a second or longer than a day, or the session has a node or checks.
fn lease(session: Session, text: String) -> Result<Session, RegistrationError> {
    let wrong = |message: String| Err(RegistrationError::Invalid(message));
    let time = match duration::parse(&text) {
        Ok(time) if (LEASE_MIN..=TTL_MAX).contains(&time) => time,
        Ok(_) => return wrong(format!("Lease '{text}' must be between 1s and 24h")),
        Err(error) => return wrong(format!("Lease '{text}' invalid: {error}")),
    };
    if !session.node.is_empty() || session.all_checks().any(|check| check != SERF_HEALTH) {
        return wrong(
            "a session with a Lease cannot have a Node or checks, because it expires only when its lease runs out"
                .to_owned(),
        );
    }
    // The store expires a session after twice its TTL.
    let (ttl, ttl_text, lock_delay) = (time / 2, text, Duration::ZERO);
    let (node_checks, service_checks, checks) = Checks::default();
    Ok(Session { ttl, ttl_text, lock_delay, node_checks, service_checks, checks, ..session })
}

/// Parses a request to create a session.
///
/// # Errors
/// The request is invalid. Messages are those that Consul clients expect.
pub fn read(body: &[u8]) -> Result<New, RegistrationError> {
    let mut fields = if body.is_empty() { Fields::default() } else { Fields::parse(body)? };
    tenancy::require_default(&mut fields)?;
    let (name, node) = (fields.text(&["Name"])?, fields.text(&["Node"])?);
    let lock_delay = lock_delay(&mut fields)?;
    let behavior = match &*fields.text(&["Behavior"])? {
        "" | "release" => Behavior::Release,
        "delete" => Behavior::Delete,
        other => return Err(RegistrationError::Refused(format!("Invalid Behavior setting '{other}'"))),
    };
    let ttl_text = fields.text(&["TTL"])?;
    let (node_checks, service_checks, checks) = checks(&mut fields)?;
    let lease_text = fields.text(&["Lease"])?;
    // Some clients send back a session that they have read.
    for unused in [&["ID"], &["CreateIndex"], &["ModifyIndex"]] {
        fields.take(unused);
    }
    let warnings = fields.into_warnings("a session").take(WARNINGS_MAX).collect();
    let id = uuid::random().map_err(|error| RegistrationError::Refused(error.to_string()))?;
    let session = Session {
        id: id.parse().map_err(|_| RegistrationError::Refused(NO_UUID.into()))?,
        name,
        node,
        lock_delay,
        behavior,
        ttl: ttl(&ttl_text)?,
        ttl_text,
        node_checks,
        service_checks,
        checks,
        create_index: 0,
        modify_index: 0,
    };
    Ok(match lease_text {
        text if text.is_empty() => New { session, is_lease: false, warnings },
        text => New { session: lease(session, text)?, is_lease: true, warnings },
    })
}

/// Text, or a number of seconds or of nanoseconds.
fn lock_delay(fields: &mut Fields) -> Result<Duration, RegistrationError> {
    const NAMES: decode::Names = &["LockDelay", "lock_delay"];
    let wrong = |error| DecodeError::Duration { names: NAMES, error };
    let nanos = match fields.take(NAMES) {
        None => return Ok(LOCK_DELAY),
        Some(Value::Number(number)) => match number.as_i64() {
            Some(short) if short < SECONDS_BELOW => short.saturating_mul(1_000_000_000),
            Some(long) => long,
            None => return Err(wrong(format!("time: invalid duration \"{number}\"")).into()),
        },
        Some(Value::String(text)) => {
            duration::parse_nanos(&text).map_err(|error| wrong(error.to_string()))?
        }
        Some(other) => return Err(wrong(format!("time: invalid duration {other}")).into()),
    };
    let nanos = u64::try_from(nanos);
    nanos
        .map(Duration::from_nanos)
        .map_err(|_| RegistrationError::Invalid("LockDelay must not be negative".into()))
}

/// Parses a TTL; zero means no expiry.
fn ttl(text: &str) -> Result<Duration, RegistrationError> {
    if text.is_empty() {
        return Ok(Duration::ZERO);
    }
    let nanos = duration::parse_nanos(text)
        .map_err(|error| RegistrationError::Refused(format!("Session TTL '{text}' invalid: {error}")))?;
    let ttl = u64::try_from(nanos).map(Duration::from_nanos).ok();
    ttl.filter(|ttl| ttl.is_zero() || (TTL_MIN..=TTL_MAX).contains(ttl)).ok_or_else(|| {
        RegistrationError::Refused(format!("Invalid Session TTL '{nanos}', must be between [10s=24h0m0s]"))
    })
}

/// IDs of checks of the node, of services, and of both as older clients name them.
type Checks = (Vec<String>, Vec<String>, Vec<String>);

/// The default is `serfHealth`. An empty or `null` list, in `NodeChecks` or in the legacy `Checks`, removes that default.
/// Unlike in Consul, it never removes a check that the other list names.
fn checks(fields: &mut Fields) -> Result<Checks, DecodeError> {
    let mut list = |names: decode::Names| fields.has(names).then(|| fields.texts(names)).transpose();
    let (of_node, legacy) = (list(&["NodeChecks", "node_checks"])?, list(&["Checks"])?);
    let mut of_services = Vec::new();
    for mut check in fields.objects(&["ServiceChecks", "service_checks"])? {
        tenancy::require_default(&mut check)?;
        of_services.push(check.text(&["ID"])?);
    }
    let has_default = legacy.as_ref().is_none_or(|legacy| !legacy.is_empty());
    let of_node =
        of_node.unwrap_or_else(|| has_default.then(|| SERF_HEALTH.to_owned()).into_iter().collect());
    // Consul does not list `serfHealth` twice.
    let is_redundant = |legacy: &Vec<String>| *legacy == [SERF_HEALTH] && of_node.contains(&legacy[0]);
    let legacy = legacy.filter(|legacy| !is_redundant(legacy)).unwrap_or_default();
    Ok((of_node, of_services, legacy))
}
