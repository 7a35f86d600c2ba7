//! `handlers`, `add-handler`, `remove-handler`: lists and changes event handlers
//! (`adapters/agent/docs/handlers.md#add-and-remove-handlers-at-runtime`).

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidings_agent_config::handlers::plan::HandlerSpec;
use tidings_agent_member::handlers::Report;

use super::operator::{OperationError, Operator};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {}

/// All handlers, or those that were added or removed.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HandlerList {
    pub handlers: Vec<Report>,
}

pub(crate) async fn list(operator: Operator, _request: Request) -> Result<HandlerList, OperationError> {
    Ok(HandlerList { handlers: operator.handlers.list() })
}

/// Takes an object as in the setting `event_handlers`.
pub(crate) async fn add(
    operator: Operator,
    handler: Map<String, Value>,
) -> Result<HandlerList, OperationError> {
    operator.caller.require_verified()?;
    let (filter, spec) = HandlerSpec::from_object(handler).map_err(OperationError::Invalid)?;
    let handlers =
        operator.handlers.add(filter.as_deref().unwrap_or("*"), &spec).map_err(OperationError::Failed)?;
    Ok(HandlerList { handlers })
}

/// Takes the same object. Without a filter it removes all handlers with this target.
pub async fn remove(operator: Operator, handler: Map<String, Value>) -> Result<HandlerList, OperationError> {
    let (filter, spec) = HandlerSpec::from_object(handler).map_err(OperationError::Invalid)?;
    let handlers = operator.handlers.remove(filter.as_deref(), &spec).map_err(OperationError::Failed)?;
    Ok(HandlerList { handlers })
}
