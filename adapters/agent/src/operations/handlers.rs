//! `handlers`, `add-handler`, `remove-handler`: what runs on events, and how it fares
//! (`adapters/agent/docs/handlers.md#changing-handlers-at-run-time`).

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::Operator;
use crate::handlers::{HandlerSpec, Report};

/// What is asked: nothing.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Request {}

/// The handlers that there are, or those that were added or removed.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Answer {
    pub(crate) handlers: Vec<Report>,
}

pub(crate) async fn list(operator: Operator, _request: Request) -> Result<Answer, String> {
    Ok(Answer { handlers: operator.handlers.list() })
}

/// Takes what stands in `event_handlers` of a configuration as an object.
pub(crate) async fn add(operator: Operator, handler: Map<String, Value>) -> Result<Answer, String> {
    let (filter, plan) = HandlerSpec::from_object(handler)?;
    let handlers = operator.handlers.add(filter.as_deref().unwrap_or("*"), &plan)?;
    Ok(Answer { handlers })
}

/// Takes the same; without a filter all are meant that run this.
pub(crate) async fn remove(operator: Operator, handler: Map<String, Value>) -> Result<Answer, String> {
    let (filter, plan) = HandlerSpec::from_object(handler)?;
    let handlers = operator.handlers.remove(filter.as_deref(), &plan)?;
    Ok(Answer { handlers })
}
