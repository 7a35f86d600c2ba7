//! Parses the operations of a transaction on nodes, services and checks. The store does not execute them.

use serde_json::{Map, Value};

use crate::catalog::decode::{DecodeError, Fields, Names};
use crate::catalog::unsupported;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Node,
    Service,
    Check,
}

#[derive(Clone)]
pub(crate) struct Step {
    pub(crate) kind: Kind,
    pub(crate) verb: String,
    pub(crate) node: String,
    /// The ID of the node, service or check.
    pub(crate) id: String,
    /// The record to write.
    pub(crate) object: Map<String, Value>,
    /// For `cas` and `delete-cas`: the expected modify index; 0: the record must not exist.
    pub(crate) index: u64,
}

/// Parses a step's node, service or check operation.
pub(crate) fn read(fields: &mut Fields) -> Result<Option<Step>, DecodeError> {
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
    pub(crate) fn writes(&self) -> bool {
        self.verb != "get"
    }
}
