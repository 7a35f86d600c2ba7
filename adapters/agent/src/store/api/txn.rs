//! `/v1/txn`: several operations, all or none (`adapters/agent/docs/http.md#store`).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidings_core::store::{Condition, Operation, RESERVED};

use super::authorize;
use super::kv::{NO_UUID, entry_json, number};
use super::tenancy;
use super::txn_catalog::{self, Step};
use crate::access::{Caller, Resource};
use crate::catalog::decode::{self, DecodeError, Fields, Names};
use crate::consul::api::ConsulApi;
use crate::consul::catalog::txn as txn_registry;
use crate::consul::unsupported;
use crate::store::forward::ForwardResult;
use crate::store::{INDEX_MAX, StoreError};
use crate::util::quote::Quoted;
use crate::web::audit;
use crate::web::paths::not_allowed;
use crate::web::request::Request;
use crate::web::response::ReadMetadata;
use crate::web::response::{Body, Response};

/// The same limit as in current Consul.
const OPERATIONS_MAX: usize = 128;
/// The fields of a step, of which only one may have an operation.
const KINDS: [&str; 4] = ["KV", "Node", "Service", "Check"];

/// A parsed transaction.
#[derive(Default)]
pub(crate) struct TransactionRequest {
    keys: Vec<KeyStep>,
    registry: Vec<(usize, Step)>,
    /// At least one operation writes.
    writes: bool,
}

/// An operation on KV keys.
struct KeyStep {
    /// The position in the request.
    at: usize,
    operation: Operation,
    /// The verb is `get-or-empty`, and the operation is a `Get` that must not fail for a missing key.
    or_empty: bool,
    /// The verb is one that writes, even if the operation is invalid.
    writes: bool,
}

pub(crate) async fn txn(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    if request.method != Method::PUT {
        return Err(not_allowed(request, "OPTIONS,PUT"));
    }
    request.params.consistency().map_err(Response::bad)?;
    let parsed = read(&request.body)?;
    let TransactionRequest { mut keys, mut registry, writes } = parsed;
    let caller = &request.caller;
    let has_registry = !registry.is_empty();
    // Keys are authorized where the store is. This is decided only once, because a replica can become the leader at any
    // moment. One without catalog operations gets here only as the leader.
    let store = if has_registry { api.serving_backend() } else { api.store_backend.as_deref() };
    let mut refused = if store.is_some() { authorize_keys(caller, &mut keys) } else { Vec::new() };
    if has_registry {
        // A transaction that only reads is a lookup.
        api.catalog.check_ready().await.or_else(|error| if writes { Ok(()) } else { Err(error) })?;
        registry.iter_mut().for_each(|(_, step)| step.resolve_node(api));
        refused.append(&mut txn_registry::authorize(api, caller, &mut registry));
    }
    if !refused.is_empty() {
        refused.sort();
        return Ok(failure(refused.into_iter(), writes));
    }
    if has_registry {
        // Validate before any change.
        let faults = txn_registry::faults(&api.catalog.catalog(), &registry);
        if !faults.is_empty() {
            return Ok(failure(faults.into_iter(), writes));
        }
        txn_registry::validate(api, &registry)?;
    }
    let reached = match number(&request.params, "above")? {
        None => None,
        Some(above) if above <= INDEX_MAX => {
            let store = store.ok_or_else(|| unsupported::store(api))?;
            authorize::raise(api, caller, above).await?;
            Some(store.raise(above).await?)
        }
        Some(above) => {
            return Err(Response::bad(format!("above={above} is too large; the maximum is {INDEX_MAX}")));
        }
    };
    let key_positions: Vec<usize> = keys.iter().map(|step| step.at).collect();
    let mut results = Vec::new();
    if !keys.is_empty() && store.is_none() {
        results = forward_keys(api, request, &key_positions).await?;
    } else if !keys.is_empty() || !has_registry {
        let or_empty: Vec<usize> = (0..keys.len()).filter(|index| keys[*index].or_empty).collect();
        let operations = keys.into_iter().map(|step| step.operation).collect();
        match store.ok_or_else(|| unsupported::store(api))?.transact_or_empty(operations, &or_empty).await? {
            Ok(entries) => {
                let visible = entries.iter().filter(|entry| caller.sees(Resource::Key, &entry.key));
                results.extend(visible.map(|entry| json!({ "KV": entry_json(entry) })))
            }
            Err(failed) => {
                let failed = failed.into_iter().map(|it| (key_positions[it.at], it.failure.to_string()));
                return Ok(failure(failed, writes));
            }
        }
    }
    results.append(&mut txn_registry::carry_out(api, caller, registry).await?);
    let answer = done(results, writes);
    Ok(match reached {
        Some(index) => answer.with("x-consul-index", index),
        None => answer,
    })
}

/// Leaves out the reads of hidden keys. Returns the position and reason of each operation that is refused.
fn authorize_keys(caller: &Caller, keys: &mut Vec<KeyStep>) -> Vec<(usize, String)> {
    let mut refused = Vec::new();
    keys.retain(|step| {
        authorize::operation(caller, &step.operation).unwrap_or_else(|denied| {
            refused.push((step.at, denied.to_string()));
            false
        })
    });
    refused
}

/// Whether a request is a transaction on nodes, services or checks. It is not forwarded as a whole: each agent has its own
/// indexes of the catalog, and the client has read those of this one.
pub(crate) fn uses_catalog(request: &Request) -> bool {
    request.path == "/v1/txn" && read(&request.body).is_ok_and(|parsed| !parsed.registry.is_empty())
}

/// Whether a request is a transaction that reads values, so that its response can be much larger than the request.
pub(crate) fn returns_values(request: &Request) -> bool {
    let reads = |step: &KeyStep| matches!(step.operation, Operation::Get { .. } | Operation::GetTree { .. });
    request.path == "/v1/txn" && read(&request.body).is_ok_and(|parsed| parsed.keys.iter().any(reads))
}

/// Forwards the key operations, which are at these positions, to the agent with the store. Returns their results.
async fn forward_keys(
    api: &ConsulApi,
    request: &Request,
    positions: &[usize],
) -> Result<Vec<Value>, Response> {
    let mut body = decode::body(&request.body).map_err(|error| Response::bad(error.to_string()))?;
    for (at, operation) in body.as_array_mut().into_iter().flatten().enumerate() {
        // Empty operations keep the positions that errors name.
        if !positions.contains(&at) {
            *operation = json!({});
        }
    }
    let keys = Request { body: body.to_string().into(), ..request.clone() };
    let mut result = api.forwarder.answer(false, &keys).await;
    if let ForwardResult::Forwarded(answer) = &mut result {
        audit::adopt_filtered(&request.caller, answer);
    }
    match result {
        ForwardResult::Forwarded(Response { status: StatusCode::OK, body: Body::Written(json), .. }) => {
            let outcome: Outcome =
                serde_json::from_slice(json.plain()).map_err(|error| Response::refused(error.to_string()))?;
            Ok(outcome.results.unwrap_or_default())
        }
        ForwardResult::Forwarded(refusal) => Err(refusal),
        ForwardResult::Here => Err(StoreError::NotLeader.into()),
        ForwardResult::NoStore => Err(unsupported::store(api)),
    }
}

/// The body of the response to a transaction.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Outcome {
    results: Option<Vec<Value>>,
    errors: Option<Vec<Value>>,
}

impl Outcome {
    fn into_response(self, writes: bool) -> Response {
        Response::json(if writes { json!(self) } else { json!(ReadMetadata::of(self, "")) })
    }
}

/// The response to a committed transaction.
pub(crate) fn done(results: Vec<Value>, writes: bool) -> Response {
    Outcome { results: Some(results), errors: None }.into_response(writes)
}

/// The response to a failed transaction, with the position and reason of each failed operation.
pub(crate) fn failure(failed: impl Iterator<Item = (usize, String)>, writes: bool) -> Response {
    let errors = Some(failed.map(|(at, what)| json!({ "OpIndex": at, "What": what })).collect());
    Response { status: StatusCode::CONFLICT, ..Outcome { results: None, errors }.into_response(writes) }
}

/// Reads a body.
///
/// # Errors
/// The body is malformed.
pub(crate) fn read(body: &[u8]) -> Result<TransactionRequest, Response> {
    let wrong = |error: DecodeError| Response::bad(format!("Failed to parse body: {error}"));
    let list = match decode::body(body).map_err(wrong)? {
        Value::Array(list) => list,
        Value::Null => Vec::new(),
        other => {
            let kind = if other.is_object() { "object" } else { "value" };
            let message = format!("json: cannot unmarshal {kind} into Go value of type api.TxnOps");
            return Err(wrong(DecodeError::Json(message)));
        }
    };
    let mut parsed = TransactionRequest::default();
    let count = list.len();
    if count > OPERATIONS_MAX {
        let message = format!("Transaction contains too many operations ({count} > {OPERATIONS_MAX})");
        return Err(Response::error(StatusCode::PAYLOAD_TOO_LARGE, message));
    }
    for (at, value) in list.into_iter().enumerate() {
        step(at, value, &mut parsed).map_err(wrong)?;
    }
    Ok(parsed)
}

fn step(at: usize, value: Value, parsed: &mut TransactionRequest) -> Result<(), DecodeError> {
    reject_several_operations(at, &value)?;
    let mut fields = Fields::of(value, &[])?;
    // Consul's Go client defines session operations, but its HTTP API rejects them in the same way.
    if fields.take(&["Session"]).is_some() {
        return Err(DecodeError::Unknown { field: "Session".to_owned(), known: Vec::new() });
    }
    let key = fields.object(&["KV"])?;
    let others = txn_catalog::read(&mut fields)?;
    fields.done(&[])?;
    if let Some(fields) = key {
        let step = key_step(at, fields)?;
        parsed.writes |= step.writes;
        parsed.keys.push(step);
    } else if let Some(step) = others {
        parsed.writes |= step.writes();
        parsed.registry.push((at, step));
    }
    Ok(())
}

/// Consul runs only the first of several operations in one step, and reports success.
fn reject_several_operations(at: usize, step: &Value) -> Result<(), DecodeError> {
    let is_verb = |(name, verb): (&String, &Value)| {
        name.eq_ignore_ascii_case("Verb") && verb.as_str().is_some_and(|verb| !verb.is_empty())
    };
    let mut given = step.as_object().into_iter().flatten().filter(|(name, operation)| {
        KINDS.iter().any(|kind| kind.eq_ignore_ascii_case(name))
            && operation.as_object().is_some_and(|fields| fields.iter().any(is_verb))
    });
    match (given.next(), given.next()) {
        (Some((first, _)), Some((second, _))) => Err(DecodeError::Json(format!(
            "operation {at} has both {first:?} and {second:?}; put each in a separate element of the list"
        ))),
        _ => Ok(()),
    }
}

fn key_step(at: usize, mut fields: Fields) -> Result<KeyStep, DecodeError> {
    let (verb, text) = (fields.text(&["Verb"])?, fields.text(&["Key"])?);
    let key = Bytes::from(text.clone());
    let value = value(&fields.text(&["Value"])?)?;
    let flags = unsigned(&mut fields, &["Flags"])?;
    let index = unsigned(&mut fields, &["Index"])?;
    let session = fields.text(&["Session"])?;
    tenancy::require_default(&mut fields)?;
    fields.done(&["LockIndex", "CreateIndex", "ModifyIndex"])?;
    let put = |key, condition| Operation::Put { key, value, flags, condition };
    let holder = session.parse();
    let no_uuid = |_| Operation::Invalid(NO_UUID.into());
    let operation = match &*verb {
        _ if key.starts_with(RESERVED) => Operation::Invalid(format!("key {} is reserved", Quoted(&text))),
        "set" => put(key, Condition::Always),
        "cas" => put(key, Condition::Index(index)),
        "lock" | "unlock" if session.is_empty() => Operation::Invalid("missing session".into()),
        "lock" => holder.map_or_else(no_uuid, |session| put(key, Condition::Lock(session))),
        "unlock" => holder.map_or_else(no_uuid, |session| put(key, Condition::Unlock(session))),
        "get" | "get-or-empty" => Operation::Get { key },
        "get-tree" => Operation::GetTree { prefix: key },
        "check-index" => Operation::CheckIndex { key, index },
        "check-session" => holder.map_or_else(no_uuid, |session| Operation::CheckSession { key, session }),
        "check-not-exists" => Operation::CheckNotExists { key },
        "delete" => Operation::Delete { key, index: None },
        "delete-cas" => Operation::Delete { key, index: Some(index) },
        "delete-tree" => Operation::DeleteTree { prefix: key },
        other => Operation::Invalid(format!("unknown KV verb {}", Quoted(other))),
    };
    let writes =
        matches!(&*verb, "set" | "cas" | "lock" | "unlock" | "delete" | "delete-cas" | "delete-tree");
    Ok(KeyStep { at, operation, or_empty: verb == "get-or-empty", writes })
}

fn value(text: &str) -> Result<Bytes, DecodeError> {
    let read = STANDARD.decode(text);
    read.map(Bytes::from).map_err(|error| {
        use base64::DecodeError::{InvalidByte, InvalidLastSymbol};
        let position = match error {
            InvalidByte(position, _) | InvalidLastSymbol { offset: position, .. } => position,
            _ => text.len(),
        };
        DecodeError::Json(format!("illegal base64 data at input byte {position}"))
    })
}

/// An unsigned 64-bit integer; 0 if absent.
fn unsigned(fields: &mut Fields, names: Names) -> Result<u64, DecodeError> {
    match fields.take(names) {
        None => Ok(0),
        Some(value) => value.as_u64().ok_or_else(|| DecodeError::Type {
            names,
            found: if value.is_number() { format!("number {value}") } else { "value".into() },
            expected_type: "uint64",
        }),
    }
}
