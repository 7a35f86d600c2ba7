//! `leave`: ends the agent gracefully.

use std::convert::Infallible;
use std::time::Duration;

use clap::Parser;
use serde_json::json;
use tidings_agent_api::control_api::store_status::StoreStatus;
use tidings_agent_command::connection::rpc::{self, RpcFlags};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_member::control::Left;
use tidings_agent_runtime::util::quote::{EscapedText, Quoted};
use tidings_client::Error;

use super::info::is_tidings;

const FAILED: &str = "Error leaving";
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Parser)]
#[command(
    about = "Gracefully leaves the cluster and shuts down the agent. A voter of a replicated store first hands its\n  \
             place to a spare. It keeps running if that fails, or if the store would lose its quorum.",
    override_usage = "tidings leave"
)]
pub(crate) struct Flags {
    /// Leave even if the replicated store needs this agent; the store can become unavailable or lose its data
    #[arg(long, switch = false)]
    force: bool,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    if let Some(name) = flags.words.first() {
        let advice = "this command makes the agent itself leave; to remove another member, use `tidings force-leave \
                      NAME`";
        return Err(Failure::Line(format!("Error: Unexpected argument {}: {advice}", Quoted(name))));
    }
    flags.rpc.require_unambiguous_agent(terminal)?;
    let client = flags.rpc.connect(terminal).await?;
    // A Serf agent closes the connection on a request that it does not know.
    let left = if client.stats().await.is_ok_and(|stats| is_tidings(&stats)) {
        tokio::select! {
            biased;
            left = client.call("leave", json!({"force": flags.force}).to_string()) => Some(left),
            never = show_progress(&flags.rpc, terminal) => match never {},
        }
    } else {
        None
    };
    match left {
        None => client.leave().await.context(FAILED)?,
        // So do the first releases of Tidings.
        Some(Err(Error::Closed)) => flags.rpc.connect(terminal).await?.leave().await.context(FAILED)?,
        Some(left) => {
            let Left { replaced, warning } =
                serde_json::from_slice(&left.context(FAILED)?).context(FAILED)?;
            if replaced {
                let _ = writeln!(terminal.stderr, "A spare now votes in this agent's place");
            }
            warning.iter().for_each(|text| terminal.warn(EscapedText(text)));
        }
    }
    terminal.line("Graceful leave complete")?;
    Ok(0)
}

/// Prints each step of a handover to stderr, because scripts read stdout. It prints nothing without `operator:read`.
async fn show_progress(flags: &RpcFlags, terminal: &mut Terminal<'_>) -> Infallible {
    tokio::time::sleep(PROGRESS_INTERVAL).await;
    // An RPC connection serves one command at a time.
    if let Ok(client) = flags.connect(terminal).await {
        let mut shown = String::new();
        while let Ok(StoreStatus { leaving: Some(step), .. }) =
            rpc::operate(&client, "store-status", &json!({})).await
        {
            if step != shown {
                let _ = writeln!(terminal.stderr, "{}", EscapedText(&step));
                shown = step;
            }
            tokio::time::sleep(PROGRESS_INTERVAL).await;
        }
    }
    std::future::pending().await
}
