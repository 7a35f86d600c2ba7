//! `tags`: changes the agent's tags.

use clap::Parser;
use tidings_agent_command::connection::rpc::RpcFlags;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal, no_words};

use crate::cli::tag;

#[derive(Debug, Parser)]
#[command(
    about = "Changes the tags of a running agent and gossips the change to all members. If you pass both\n  \
             -delete and -set, the deletions are applied first. Tags that you do not name are left unchanged.",
    override_usage = "tidings tags [options] ..."
)]
pub(crate) struct Flags {
    /// Remove a tag; repeatable
    #[arg(long, value_name = "KEY")]
    delete: Vec<String>,
    /// Set a tag; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    if flags.set.is_empty() && flags.delete.is_empty() {
        return Err(Failure::Usage(None));
    }
    no_words(&flags.words)?;
    let set = tag::pairs("tag", &flags.set)?;
    let client = flags.rpc.connect(terminal).await?;
    client.update_tags(set, flags.delete).await.context("Error setting tags")?;
    terminal.line("Successfully updated agent tags")?;
    Ok(0)
}
