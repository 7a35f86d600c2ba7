//! `deregister`: removes instances and checks from the agent.

use std::collections::BTreeMap;

use clap::Parser;
use tidings_agent_command::connection::web::{HttpFlags, part};
use tidings_agent_command::flags::port;
use tidings_agent_command::terminal::{Failure, Terminal, require_words};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::consul::{Check, Service};

use crate::cli::tag;

#[derive(Debug, Parser)]
#[command(
    about = "Removes service instances or individual checks from the agent, by ID. Removing an instance also\n  \
             removes its checks. If any ID is unknown, nothing is removed. With -port or -meta, an instance is\n  \
             removed only if it matches. Use these flags in shutdown scripts, so that you do not remove a newer\n  \
             instance that has the same ID.",
    override_usage = "tidings deregister [options] ID..."
)]
pub(crate) struct Flags {
    /// Remove an instance only if it has this port
    #[arg(long, value_name = "PORT", value_parser = port)]
    port: Option<u16>,
    /// Remove an instance only if it has this metadata; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    meta: Vec<String>,
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    require_words(&flags.words, "Specify at least one service or check ID.")?;
    let (port, meta) = (flags.port, tag::pairs("metadata", &flags.meta)?);
    let client = flags.web.client(terminal)?;
    // The agent accepts unknown IDs, but a typing error should be reported.
    let services: BTreeMap<String, Service> = client.get_as("/v1/agent/services").await?;
    let checks: BTreeMap<String, Check> = client.get_as("/v1/agent/checks").await?;
    if let Some(id) = flags.words.iter().find(|id| !services.contains_key(*id) && !checks.contains_key(*id)) {
        return Err(Failure::Line(format!(
            "Error: no service or check `{}` is registered with this agent",
            EscapedText(id)
        )));
    }
    for id in &flags.words {
        let kind = if services.contains_key(id) { "service" } else { "check" };
        if services.get(id).is_some_and(|service| !is_meant(service, port, &meta)) {
            terminal.line(format_args!("Left alone: another instance has the ID {}", EscapedText(id)))?;
            continue;
        }
        client.put(&format!("/v1/agent/{kind}/deregister/{}", part(id)), String::new()).await?;
        terminal.line(format_args!("Deregistered {kind}: {}", EscapedText(id)))?;
    }
    Ok(0)
}

/// Whether an instance is the one that flags describe.
fn is_meant(instance: &Service, port: Option<u16>, meta: &BTreeMap<String, String>) -> bool {
    port.is_none_or(|port| instance.port == i64::from(port))
        && meta.iter().all(|(key, value)| instance.meta.as_ref().and_then(|own| own.get(key)) == Some(value))
}
