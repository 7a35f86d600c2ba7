//! `info`: describes the agent.

use clap::Parser;
use serde_json::json;
use tidings_agent_api::control_api::handlers::HandlerList;
use tidings_agent_command::connection::client::Client;
use tidings_agent_command::connection::rpc::{RpcFlags, operate};
use tidings_agent_command::format::Format;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::protocol::StatsResponse;

use crate::cli::handlers::title;

#[derive(Debug, Parser)]
#[command(
    about = "Provides debugging information about a running agent.",
    override_usage = "tidings info [options]"
)]
pub(crate) struct Flags {
    /// Output format: text or json
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    format: String,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    terminal.warn_of_words(&flags.words);
    let client = flags.rpc.connect(terminal).await?;
    let mut stats = client.stats().await.context("Error querying agent")?;
    add_handlers(&client, &mut stats).await;
    Format::parse(&flags.format)?.print(terminal, &stats, || text(&stats).trim().to_owned())
}

/// Adds handler statistics. They need a separate request, since the `stats` RPC matches Serf's.
async fn add_handlers(client: &Client, stats: &mut StatsResponse) {
    if !is_tidings(stats) {
        return;
    }
    // An older agent does not know this.
    let Ok(HandlerList { handlers }) = operate(client, "handlers", &json!({})).await else { return };
    if !handlers.is_empty() {
        let all = handlers.iter().map(|it| (title(it), it.counts.to_string()));
        stats.insert("handlers".to_owned(), all.collect());
    }
}

fn text(stats: &StatsResponse) -> String {
    let mut text = String::new();
    for (group, values) in stats {
        text.push_str(&format!("{group}:\n"));
        text.extend(
            values.iter().map(|(key, value)| format!("\t{} = {}\n", EscapedText(key), EscapedText(value))),
        );
    }
    text
}

/// Whether the statistics are those of a Tidings agent rather than a Serf agent.
pub(crate) fn is_tidings(stats: &StatsResponse) -> bool {
    let version = stats.get("runtime").and_then(|runtime| runtime.get("version"));
    version.is_some_and(|version| version.starts_with("tidings "))
}
