//! Parses the body of `/v1/txn`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::StatusCode;
use serde_json::{Map, Value, json};
use thiserror::Error;
use tidings_agent_catalog::decode::{self, DecodeError, Fields, Names};
use tidings_agent_catalog::unsupported;
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_web::response::Response;
use tidings_core::store::{Condition, Operation, RESERVED};

use super::tenancy;

/// The error for a session ID that is not a UUID.
pub(crate) const NO_UUID: &str = "failed session lookup: index error: UUID must be 36 characters";
/// The same limit as in current Consul.
const OPERATIONS_MAX: usize = 128;
/// The fields of a step, of which only one may have an operation.
const KINDS: [&str; 4] = ["KV", "Node", "Service", "Check"];

/// A parsed transaction.
#[derive(Default)]
pub struct Transaction {
    pub keys: Vec<KeyStep>,
    pub registry: Vec<(usize, Step)>,
    /// What is forwarded to the store if `registry` is not empty.
    pub(super) body_without_registry: String,
    /// At least one operation writes.
    pub writes: bool,
}

/// An operation on KV keys.
pub struct KeyStep {
    /// The position in the request.
    pub at: usize,
    pub(crate) operation: Operation,
    /// The verb is `get-or-empty`, and the operation is a `Get` that must not fail for a missing key.
    pub(crate) or_empty: bool,
    /// The verb is one that writes, even if the operation is invalid.
    pub writes: bool,
}

#[derive(Debug, Error)]
pub enum InvalidTransaction {
    #[error("Failed to parse body: {0}")]
    Malformed(#[from] DecodeError),
    #[error("Transaction contains too many operations ({0} > {OPERATIONS_MAX})")]
    TooLong(usize),
}

impl From<&InvalidTransaction> for Response {
    fn from(error: &InvalidTransaction) -> Self {
        match error {
            InvalidTransaction::Malformed(_) => Response::bad(error.to_string()),
            InvalidTransaction::TooLong(_) => {
                Response::error(StatusCode::PAYLOAD_TOO_LARGE, error.to_string())
            }
        }
    }
}

impl Transaction {
    /// Whether it reads values, so that its response can be much larger than the request.
    pub(super) fn returns_values(&self) -> bool {
        self.keys
            .iter()
            .any(|step| matches!(step.operation, Operation::Get { .. } | Operation::GetTree { .. }))
    }
}

/// Reads a body.
///
/// # Errors
/// The body is malformed.
pub fn read(body: &[u8]) -> Result<Transaction, InvalidTransaction> {
    let list = match decode::body(body)? {
        Value::Array(list) => list,
        Value::Null => Vec::new(),
        other => {
            let kind = if other.is_object() { "object" } else { "value" };
            let message = format!("json: cannot unmarshal {kind} into Go value of type api.TxnOps");
            return Err(DecodeError::Json(message).into());
        }
    };
    let mut parsed = Transaction::default();
    if list.len() > OPERATIONS_MAX {
        return Err(InvalidTransaction::TooLong(list.len()));
    }
    let mut fields = list.iter().filter_map(Value::as_object).flatten();
    let original = fields
        .any(|(name, value)| !name.eq_ignore_ascii_case("KV") && !value.is_null())
        .then(|| list.clone());
    for (at, value) in list.into_iter().enumerate() {
        step(at, value, &mut parsed)?;
    }
    if let Some(mut list) = original {
        // Empty operations keep the positions that errors name.
        parsed.registry.iter().for_each(|(at, _)| list[*at] = json!({}));
        parsed.body_without_registry = Value::Array(list).to_string();
    }
    Ok(parsed)
}

fn step(at: usize, value: Value, parsed: &mut Transaction) -> Result<(), DecodeError> {
    reject_several_operations(at, &value)?;
    let mut fields = Fields::of(value, &[])?;
    // Consul's Go client defines session operations, but its HTTP API rejects them in the same way.
    if fields.take(&["Session"]).is_some() {
        return Err(DecodeError::Unknown { field: "Session".to_owned(), known: Vec::new() });
    }
    let key = fields.object(&["KV"])?;
    let others = catalog_step(&mut fields)?;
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

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Node,
    Service,
    Check,
}

/// An operation on a node, service or check. The store does not execute it.
#[derive(Clone)]
pub struct Step {
    pub kind: Kind,
    pub verb: String,
    pub node: String,
    /// The ID of the node, service or check.
    pub id: String,
    /// The record to write.
    pub object: Map<String, Value>,
    /// For `cas` and `delete-cas`: the expected modify index; 0: the record must not exist.
    pub index: u64,
}

/// Parses a step's node, service or check operation.
fn catalog_step(fields: &mut Fields) -> Result<Option<Step>, DecodeError> {
    let (node, service) = (fields.object(&["Node"])?, fields.object(&["Service"])?);
    let (kind, mut outer) = match (node, service, fields.object(&["Check"])?) {
        (Some(outer), ..) => (Kind::Node, outer),
        (None, Some(outer), _) => (Kind::Service, outer),
        (None, None, Some(outer)) => (Kind::Check, outer),
        (None, None, None) => return Ok(None),
    };
    let verb = outer.text(&["Verb"])?;
    let of_service = if kind == Kind::Service { outer.text(&["Node"])? } else { String::new() };
    let object = outer.object(match kind {
        Kind::Node => &["Node"],
        Kind::Service => &["Service"],
        Kind::Check => &["Check"],
    })?;
    let object = object.unwrap_or_default().into_map();
    let mut names = Fields::from_map(object.clone());
    if let Some(found) = [&mut outer, &mut names].into_iter().flat_map(unsupported::scope).next() {
        return Err(DecodeError::Json(found.to_string()));
    }
    outer.done_or_empty(&[])?;
    let index = names.number(&["ModifyIndex"])?.unwrap_or(0).max(0).unsigned_abs();
    let node = if kind == Kind::Service { of_service } else { names.text(&["Node"])? };
    let (id_field, name_field): (Names, Names) = match kind {
        Kind::Node => (&["ID"], &[]),
        Kind::Service => (&["ID"], &["Service", "Name"]),
        Kind::Check => (&["CheckID", "ID", "check_id"], &["Name"]),
    };
    let mut id = names.text(id_field)?;
    match &*verb {
        "set" | "cas" if id.is_empty() => id = names.text(name_field)?,
        // A deregistration without an ID would remove the whole node.
        "delete" | "delete-cas" if id.is_empty() && kind != Kind::Node => {
            return Err(DecodeError::Json(format!("the {verb} operation needs the field {}", id_field[0])));
        }
        _ => {}
    }
    Ok(Some(Step { kind, verb, node, id, object, index }))
}

impl Step {
    pub fn writes(&self) -> bool {
        self.verb != "get"
    }
}
