//! `maint`: turns maintenance mode on or off for the agent's node or one of its services.
//!
//! The flags and the text output are those of `consul maint`, so that existing scripts keep working.

use std::collections::BTreeMap;

use clap::Parser;
use serde::Deserialize;
use serde_json::Value;
use tidings_agent_command::connection::web::{HttpClient, HttpFlags, part, typed};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::format::Format;
use tidings_agent_command::terminal::{Failure, Terminal, no_words};
use tidings_agent_runtime::util::quote::{EscapedText, Quoted};
use tidings_client::consul::Check;
use tidings_core::registry::{NODE_MAINTENANCE, SERVICE_MAINTENANCE};

#[derive(Debug, Parser)]
#[command(
    about = "Turns maintenance mode on or off for the agent's node, or for one of its service instances. \
             Maintenance mode adds a critical health check, so the affected instances drop out of DNS and out of \
             queries for passing instances. If the agent has a data directory, maintenance mode survives a \
             restart.\n\n\
             Without -enable or -disable, lists what is in maintenance mode on this agent.",
    override_usage = "tidings maint [options]"
)]
pub(crate) struct Flags {
    /// Turn maintenance mode on
    #[arg(long, switch = false)]
    enable: bool,
    /// Turn maintenance mode off
    #[arg(long, switch = false)]
    disable: bool,
    /// ID of the service instance to change, instead of the whole node
    #[arg(long, value_name = "ID")]
    service: Option<String>,
    /// With -enable, a note that tells other operators why
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

impl Flags {
    fn validate(&self) -> Result<(), Failure> {
        no_words(&self.words)?;
        let problem = match (self.enable, self.disable, self.service.as_deref()) {
            (true, true, _) => "-enable and -disable are mutually exclusive.",
            (false, _, _) if !self.reason.is_empty() => "-reason requires -enable.",
            (false, false, Some(_)) => "-service requires -enable or -disable.",
            // An unset variable in a script would otherwise drain every service on the node.
            (_, _, Some("")) => "-service is empty. To change the whole node, omit -service.",
            _ => return Ok(()),
        };
        Err(Failure::Usage(Some(problem)))
    }
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    flags.validate()?;
    let (format, client) = (flags.web.format()?, flags.web.client(terminal)?);
    if !flags.enable && !flags.disable {
        return list(&client, format, terminal).await;
    }
    let state = if flags.enable { "enabled" } else { "disabled" };
    let (path, confirmation) = match &flags.service {
        None => ("/v1/agent/maintenance".to_owned(), format!("Node maintenance is now {state}")),
        Some(id) => (
            format!("/v1/agent/service/maintenance/{}", part(id)),
            format!("Service maintenance is now {state} for {}", Quoted(id)),
        ),
    };
    let path = format!("{path}?enable={}&reason={}", flags.enable, part(&flags.reason));
    client.put(&path, String::new()).await?;
    format.print(terminal, &true, || confirmation)
}

/// The field of a maintenance check that holds the reason. The client library's [`Check`] does not have it.
#[derive(Deserialize)]
struct Reason {
    #[serde(rename = "Notes", default)]
    notes: String,
}

/// Prints the agent's maintenance checks.
async fn list(client: &HttpClient, format: Format, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let mut checks: BTreeMap<String, Value> = client.get_as("/v1/agent/checks").await?;
    checks.retain(|id, _| id == NODE_MAINTENANCE || id.starts_with(SERVICE_MAINTENANCE));
    if format == Format::Json {
        return format.print(terminal, &checks.values().collect::<Vec<_>>(), String::new);
    }
    for json in checks.values() {
        let check: Check = typed(json)?;
        let Reason { notes } = typed(json)?;
        let reason = EscapedText(&notes);
        let subject = if check.id == NODE_MAINTENANCE {
            format!("Node:\n  Name:   {}", EscapedText(&check.node))
        } else {
            format!("Service:\n  ID:     {}", EscapedText(&check.service_id))
        };
        terminal.line(format_args!("{subject}\n  Reason: {reason}\n"))?;
    }
    Ok(0)
}
