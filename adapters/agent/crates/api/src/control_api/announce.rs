//! `announce`: sends a user event, and reports which members have received it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use tidings_agent_runtime::util::duration;
use tidings_core::{Command, EventReceipts, Reply};

use super::authorize;
use super::operator::{OperationError, Operator};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Request {
    /// The event's name.
    pub name: String,
    /// Its payload, if that is text.
    pub payload: String,
    /// The payload in base64, instead of text.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub payload_base64: String,
    /// Receivers may coalesce events of one name.
    pub coalesce: bool,
    /// How long to collect receipts, such as `5s`; empty: 10 s.
    pub wait: String,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DeliveryReport {
    /// The event's Lamport time.
    pub ltime: u64,
    /// Live members that support receipts.
    pub members: usize,
    /// How many of them have received the event.
    pub have: usize,
    /// Those that have not received it yet.
    pub lack: Vec<String>,
    /// Those that did not answer.
    pub silent: Vec<String>,
    /// Live Serf members, which send no receipts.
    pub cannot_say: Vec<String>,
}

impl From<EventReceipts> for DeliveryReport {
    fn from(report: EventReceipts) -> Self {
        let names = |names: Vec<std::sync::Arc<str>>| names.iter().map(ToString::to_string).collect();
        DeliveryReport {
            ltime: report.ltime.0,
            members: report.have + report.lack.len() + report.silent.len(),
            have: report.have,
            lack: names(report.lack),
            silent: names(report.silent),
            cannot_say: names(report.cannot_say),
        }
    }
}

pub(crate) async fn run(operator: Operator, request: Request) -> Result<DeliveryReport, OperationError> {
    let Request { name, payload, payload_base64, coalesce, wait } = request;
    authorize::require_event(&operator.caller, &name)?;
    if name.is_empty() {
        return Err(OperationError::Invalid(
            "\"name\" is required: specify the name of the event".to_owned(),
        ));
    }
    let payload = match payload_base64.as_str() {
        "" => payload.into_bytes(),
        _ if !payload.is_empty() => {
            return Err(OperationError::Invalid(
                "specify either \"payload\" or \"payload_base64\", not both".to_owned(),
            ));
        }
        text => STANDARD.decode(text).map_err(|error| {
            OperationError::Invalid(format!("\"payload_base64\" is not valid base64: {error}"))
        })?,
    };
    let within = if wait.is_empty() { Ok(std::time::Duration::ZERO) } else { duration::parse(&wait) };
    let within = within.map_err(|error| {
        OperationError::Invalid(format!("\"wait\" must be a duration such as \"5s\": {error}"))
    })?;
    let log = operator.control.log();
    log.debug("agent", format_args!("Requesting user event send: {name}, with receipts"));
    let command = Command::Announce { name, payload: payload.into(), coalesce, within };
    match operator.control.node().command(command).await {
        Ok(Reply::Heard(report)) => Ok(DeliveryReport::from(*report)),
        Ok(other) => {
            Err(OperationError::Failed(format!("internal error: unexpected reply from the node: {other:?}")))
        }
        Err(error) => {
            log.warn("agent", format_args!("failed to send user event: {error}"));
            Err(error.into())
        }
    }
}
