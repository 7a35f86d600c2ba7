//! `store recover`: turns a surviving replica into a single store (`adapters/agent/docs/recovery.md#recover-from-one-replica`).

use std::io::{self, BufRead as _, Read as _};
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal, no_words};
use tidings_agent_member::persist::recover::{Recovered, Recovery};
use tidings_agent_runtime::util::quote::EscapedText;

use crate::cli::doctor::listed;

/// The longest lease of `lock` and `elect`. After it, no command runs under a lock of the old store.
const LEASE_WAIT: Duration = Duration::from_secs(90);

#[derive(Debug, Parser)]
#[command(
    about = "Turns a stopped replica into a single store, after a majority of the replicas has been lost for\n  \
             good. Writes that this replica did not receive are lost, and all sessions and locks end. Stop all\n  \
             replicas first, and keep the others off until their data is deleted. The command waits 90 seconds,\n  \
             so that the leases of `tidings lock` and `tidings elect` have expired.",
    override_usage = "tidings store recover -data-dir=DIR [options]"
)]
pub(crate) struct Flags {
    /// The data directory of the replica
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Read the replica from this directory instead, such as one under set-aside in the data directory
    #[arg(long, value_name = "DIR")]
    from: Option<PathBuf>,
    /// Confirm that all other replicas are stopped and will stay off, instead of being asked
    #[arg(long, switch = false)]
    yes: bool,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let dir = flags.data_dir.filter(|dir| !dir.as_os_str().is_empty());
    let dir = dir.ok_or(Failure::Usage(Some("-data-dir must name the data directory of the replica.")))?;
    let escaped = |error: &dyn ToString| EscapedText(&error.to_string()).to_string();
    let recovery = Recovery::prepare(&dir, flags.from.as_deref()).map_err(|error| escaped(&error));
    let recovery = recovery.context("Error recovering (nothing has changed)")?;
    let (survivor, others) = (&recovery.survivor, listed(&recovery.survivor.other_voters));
    let (term, position) = survivor.last_entry;
    terminal.line(format_args!(
        "This replica has the store's data up to term {term}, position {position}. Later writes will be lost, and all \
         sessions will end."
    ))?;
    if survivor.is_log_incomplete {
        terminal.warn(
            "replica.log is damaged or missing, so this replica has lost recent writes; prefer another one",
        );
    }
    if !others.is_empty() {
        terminal.line(format_args!(
            "The other voters, {others}, must be stopped and stay off until their data is deleted."
        ))?;
    }
    if !flags.yes && !confirm(terminal)? {
        return Err(Failure::Line("Recovery was canceled, and nothing has changed.".to_owned()));
    }
    terminal.line(format_args!(
        "Waiting {} s for the leases of `tidings lock` and `tidings elect` to expire. Stop any client that holds a longer \
         lease.",
        LEASE_WAIT.as_secs()
    ))?;
    tokio::time::sleep(LEASE_WAIT).await;
    let finished = recovery.finish().map_err(|error| escaped(&error));
    let Recovered { index, ended_sessions, saved } =
        finished.context("Error recovering (run the command again)")?;
    let mut text = format!("Recovered the store at index {index}. Sessions ended: {ended_sessions}.\n");
    if let Some(saved) = saved {
        text += &format!("The replica's files were saved in {}.\n", escaped(&saved.display()));
    }
    text += "Start this agent with -store, -store=3 or -store=5.";
    if !others.is_empty() {
        text += &format!(
            " Then run `tidings force-leave` for {others}, and add agents with empty data directories."
        );
    }
    terminal.line(text).map(|()| 0)
}

fn confirm(terminal: &mut Terminal<'_>) -> Result<bool, Failure> {
    write!(terminal.stdout, "Type \"yes\" to continue: ")?;
    terminal.stdout.flush()?;
    let mut answer = String::new();
    let is_read = io::stdin().lock().take(64).read_line(&mut answer).is_ok();
    Ok(is_read && answer.trim() == "yes")
}
