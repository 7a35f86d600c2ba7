//! The `Namespace` and `Partition` fields of request bodies.

use tidings_agent_catalog::decode::{DecodeError, Fields};
use tidings_agent_catalog::unsupported;

/// Consumes both fields. Ignoring them would let clients of different namespaces overwrite each other's keys and locks.
///
/// # Errors
/// A field is neither empty nor `default`.
pub fn require_default(fields: &mut Fields) -> Result<(), DecodeError> {
    unsupported::scope(fields).first().map_or(Ok(()), |field| Err(DecodeError::Json(field.to_string())))
}
