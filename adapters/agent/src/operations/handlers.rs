//! `handlers`, `add-handler`, `remove-handler`: lists and changes event handlers
//! (`adapters/agent/docs/handlers.md#add-and-remove-handlers-at-runtime`).

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::operator::{OperationError, Operator};
use crate::config::handlers::plan::HandlerSpec;
use crate::handlers::Report;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Request {}

/// All handlers, or those that were added or removed.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct HandlerList {
    pub(crate) handlers: Vec<Report>,
}

pub(crate) async fn list(operator: Operator, _request: Request) -> Result<HandlerList, OperationError> {
    Ok(HandlerList { handlers: operator.handlers.list() })
}

/// Takes an object as in the setting `event_handlers`.
pub(crate) async fn add(
    operator: Operator,
    handler: Map<String, Value>,
) -> Result<HandlerList, OperationError> {
    let (filter, spec) = HandlerSpec::from_object(handler).map_err(OperationError::Invalid)?;
    let handlers =
        operator.handlers.add(filter.as_deref().unwrap_or("*"), &spec).map_err(OperationError::Failed)?;
    Ok(HandlerList { handlers })
}

/// Takes the same object. Without a filter it removes all handlers with this target.
pub(crate) async fn remove(
    operator: Operator,
    handler: Map<String, Value>,
) -> Result<HandlerList, OperationError> {
    let (filter, spec) = HandlerSpec::from_object(handler).map_err(OperationError::Invalid)?;
    let handlers = operator.handlers.remove(filter.as_deref(), &spec).map_err(OperationError::Failed)?;
    Ok(HandlerList { handlers })
}
