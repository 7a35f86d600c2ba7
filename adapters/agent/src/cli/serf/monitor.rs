//! `monitor`: shows the agent's log and all events as they happen.

use std::time::Duration;

use clap::Parser;
use tidings_agent_command::connection::rpc::RpcFlags;
use tidings_agent_command::interrupt::Interrupt;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_client::Error;
use tidings_client::protocol::StreamRecord;
use tokio::time::timeout;

use super::go_value;

/// How long to wait for each remaining event after the log has ended. Over HTTP, events have a separate connection, which
/// may stay open.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(100);

#[derive(Debug, Parser)]
#[command(
    about = "Prints a running agent's recent log lines, then streams its log and all events until interrupted.",
    override_usage = "tidings monitor [options]"
)]
pub(crate) struct Flags {
    /// Minimum log level to show: trace, debug, info, warn or err
    #[arg(long, value_name = "LEVEL", default_value = "INFO")]
    log_level: String,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    terminal.warn_of_words(&flags.words);
    let client = flags.rpc.connect(terminal).await?;
    let mut events = client.stream("*").await.context("Error starting stream")?;
    let mut log = client.monitor(&flags.log_level.to_uppercase()).await.context("Error starting monitor")?;
    let mut interrupt = Interrupt::catch()?;
    let is_lost = loop {
        // The log is polled first, so that earlier lines precede an event. Undecodable records are skipped.
        tokio::select! {
            biased;
            () = interrupt.wait() => break false,
            line = log.next() => match line {
                Ok(Some(line)) => terminal.line(line.log)?,
                Err(Error::Answer(_)) => {}
                _ => break true,
            },
            event = events.next() => match event {
                Ok(Some(event)) => show(&event, terminal)?,
                Err(Error::Answer(_)) => {}
                _ => break true,
            },
        }
    };
    if is_lost {
        while let Ok(Ok(Some(event))) = timeout(DRAIN_TIMEOUT, events.next()).await {
            show(&event, terminal)?;
        }
        terminal.line("\nRemote side ended the monitor! This usually means that the")?;
        terminal.line("remote side has exited or crashed.")?;
        return Ok(1);
    }
    // The agent may have exited.
    let _ = log.stop().await;
    let _ = events.stop().await;
    Ok(0)
}

fn show(event: &StreamRecord, terminal: &mut Terminal<'_>) -> Result<(), Failure> {
    terminal.line("Event Info:")?;
    for (key, value) in go_value::fields(event) {
        terminal.line(format_args!("\t{key}: {value}"))?;
    }
    Ok(())
}
