//! The `Namespace` and `Partition` fields of request bodies.

use crate::catalog::decode::{DecodeError, Fields, Names};

/// Consumes both fields. Ignoring them would let clients of different namespaces overwrite each other's keys and locks.
///
/// # Errors
/// A field is neither empty nor `default`.
pub(in crate::consul) fn require_default(fields: &mut Fields) -> Result<(), DecodeError> {
    const FIELDS: [(Names, &str); 2] = [(&["Namespace"], "namespaces"), (&["Partition"], "admin partitions")];
    for (names, feature) in FIELDS {
        let value = fields.text(names)?;
        if !value.is_empty() && !value.eq_ignore_ascii_case("default") {
            let name = names[0];
            return Err(DecodeError::Json(format!(
                "{name} {value:?} is not supported, because Tidings has no {feature}; remove the field"
            )));
        }
    }
    Ok(())
}
