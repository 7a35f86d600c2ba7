//! `leave`: ends the agent gracefully.

use clap::Parser;

use crate::cli::connection::rpc::RpcFlags;
use crate::cli::terminal::{Context as _, Failure, Terminal};
use crate::util::quote::Quoted;

#[derive(Debug, Parser)]
#[command(
    about = "Gracefully leaves the cluster and shuts down the agent.",
    override_usage = "tidings leave"
)]
pub(crate) struct Flags {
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
    client.leave().await.context("Error leaving")?;
    terminal.line("Graceful leave complete")?;
    Ok(0)
}
