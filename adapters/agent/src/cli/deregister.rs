//! `deregister`: removes instances and checks from the agent.

use std::collections::BTreeMap;

use clap::Parser;
use serde_json::Value;

use super::flags::port;
use super::tag;
use super::terminal::{Failure, Terminal, require_words};
use super::web::{HttpFlags, part};
use crate::quote::EscapedText;

#[derive(Debug, Parser)]
#[command(
    about = "Removes instances with their checks, or single checks, from their agent, by ID. If an ID is\n  \
             unknown, nothing is removed. With -port or -meta, an exiting program does not remove a successor\n  \
             that has registered with the same ID.",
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
    require_words(&flags.words, "At least one ID must be given.")?;
    let (port, meta) = (flags.port, tag::pairs("meta data", &flags.meta)?);
    let client = flags.web.client(terminal)?;
    // The agent accepts unknown IDs, but a typing error should be reported.
    let kinds = [
        ("service", client.get("/v1/agent/services").await?),
        ("check", client.get("/v1/agent/checks").await?),
    ];
    let mut found = Vec::new();
    for id in &flags.words {
        let kind = kinds.iter().find(|(_, all)| all.get(id).is_some());
        let (kind, _) = kind.ok_or_else(|| {
            Failure::Line(format!("Error: no service or check `{}` at this agent", EscapedText(id)))
        })?;
        found.push((*kind, id));
    }
    for (kind, id) in found {
        if kind == "service" && !is_meant(&kinds[0].1[id], port, &meta) {
            terminal.line(format_args!("Left alone: another instance has the ID {}", EscapedText(id)))?;
            continue;
        }
        client.put(&format!("/v1/agent/{kind}/deregister/{}", part(id)), String::new()).await?;
        terminal.line(format_args!("Deregistered {kind}: {}", EscapedText(id)))?;
    }
    Ok(0)
}

/// Whether an instance is the one that flags describe.
fn is_meant(instance: &Value, port: Option<u16>, meta: &BTreeMap<String, String>) -> bool {
    port.is_none_or(|port| instance["Port"] == port)
        && meta.iter().all(|(key, value)| instance["Meta"][key] == value.as_str())
}
