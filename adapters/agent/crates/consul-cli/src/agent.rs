//! `consul info`, `reload`, `leave` and `version`.

use std::collections::BTreeMap;
use std::time::Duration;

use http::Method;
use serde::Deserialize;
use serde_json::json;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_runtime::version::{CONSUL_VERSION, VERSION, commit};

use crate::api::{failed, format, indented};

/// Longer than a voter may take to hand over its place.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(660);

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Agent {
    pub(crate) config: Config,
    stats: BTreeMap<String, BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Config {
    pub(crate) node_name: String,
    pub(crate) datacenter: String,
}

flags!(InfoFlags, "consul info [options]", "Shows the agent's statistics." {});

pub async fn info(flags: InfoFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    for (section, values) in api.get::<Agent>("agent/self").await?.stats {
        terminal.line(format_args!("{}:", EscapedText(&section)))?;
        for (key, value) in values {
            terminal.line(format_args!("\t{} = {}", EscapedText(&key), EscapedText(&value)))?;
        }
    }
    Ok(0)
}

flags!(ReloadFlags, "consul reload [options]", "Reloads the agent's configuration." {});

pub async fn reload(flags: ReloadFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    api.call(Method::PUT, "agent/reload").await?;
    terminal.line("Configuration reload triggered").map(|()| 0)
}

flags!(LeaveFlags, "consul leave [options]", "Leaves the cluster and shuts the agent down." {
    /// Leave even if the replicated store needs this agent; the store can become unavailable or lose its data
    #[arg(long, switch = false)]
    force: bool,
});

pub async fn leave(flags: LeaveFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    api.0
        .request(
            Method::PUT,
            if flags.force { "/v1/agent/leave?force" } else { "/v1/agent/leave" },
            "",
            LEAVE_TIMEOUT,
        )
        .await
        .and_then(|reply| reply.success())
        .map_err(failed)?;
    terminal.line("Graceful leave complete").map(|()| 0)
}

#[derive(Debug, clap::Parser)]
#[command(
    about = "Prints the version of Consul that Tidings is compatible with, and its own.",
    override_usage = "tidings consul version [options]"
)]
pub struct VersionFlags {
    /// Output format: pretty or json
    #[arg(long, value_name = "FORMAT", value_parser = format)]
    format: Option<String>,
}

pub async fn version(flags: VersionFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    if flags.format.as_deref() == Some("json") {
        let version = json!({
            "Version": CONSUL_VERSION,
            "Revision": commit(),
            "Prerelease": "",
            "RPC": {"Default": 2, "Min": 2, "Max": 3},
            "TidingsVersion": VERSION,
        });
        return terminal.line(indented(&version, "   ")).map(|()| 0);
    }
    // Scripts take the rest of the first line for the version.
    terminal.line(format_args!("Consul v{CONSUL_VERSION}"))?;
    terminal
        .line(format_args!(
            "This is Tidings {VERSION}, which serves Consul's API but cannot join Consul's agents"
        ))
        .map(|()| 0)
}
