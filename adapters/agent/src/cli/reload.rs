//! `reload`: reloads the agent's configuration, and reports the outcome.

use clap::Parser;
use serde_json::json;
use tidings_agent_api::control_api::reload::ReloadStatus;
use tidings_agent_command::connection::rpc::{RpcFlags, operate};
use tidings_agent_command::terminal::{Context as _, Failure, Terminal, no_words};
use tidings_agent_config as config;

#[derive(Debug, Parser)]
#[command(
    about = "Reloads the agent's configuration, as SIGHUP does, and waits until the new configuration is\n  \
             applied. If the configuration is invalid, or has a restriction that needs a restart, the reload\n  \
             fails and nothing changes. Other settings that need a restart are listed in a warning.",
    override_usage = "tidings reload [options]"
)]
pub(crate) struct Flags {
    /// Agent configuration file to read the RPC address and auth key from; repeatable
    #[arg(long, value_name = "FILE")]
    config_file: Vec<String>,
    /// Agent configuration directory to read the RPC address and auth key from; repeatable
    #[arg(long, value_name = "DIR")]
    config_dir: Vec<String>,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let files = flags.config_file.iter().map(|file| format!("-config-file={file}"));
    let directories = flags.config_dir.iter().map(|dir| format!("-config-dir={dir}"));
    // String flags cannot fail to parse.
    let sources = config::Flags::parse(files.chain(directories)).unwrap_or_default();
    let settings = sources.read().map_err(|error| Failure::Line(error.to_string()))?;
    let rpc_addr = config::expand_address_template(&settings.rpc_addr).context("Invalid 'rpc_addr'")?;
    let has_files = !(flags.config_file.is_empty() && flags.config_dir.is_empty());
    let rpc = if has_files { flags.rpc.or(&rpc_addr, &settings.rpc_auth) } else { flags.rpc };
    let client = rpc.connect(terminal).await?;
    client.reload().await.context("Error reloading")?;
    terminal.line("Configuration reloaded")?;
    // A reload that changes the credentials closes the connection.
    let status = match rpc.connect(terminal).await {
        Ok(client) => operate::<ReloadStatus>(&client, "reload-status", &json!({})).await.ok(),
        Err(_) => None,
    };
    match status {
        Some(status) => status.warnings.iter().for_each(|warning| terminal.warn(warning)),
        None => terminal.warn("cannot ask the agent whether any settings need a restart; check its log"),
    }
    Ok(0)
}
