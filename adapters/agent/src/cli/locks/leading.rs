//! Shared by `elect` and `lock`: supervises a command that may run only under leadership or a lock.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use nix::sys::signal::Signal;
use tidings_agent_command::signals::Signals;
use tidings_agent_command::terminal::Terminal;
use tidings_client::discovery::{Election, Leadership};
use tokio::time::{interval, sleep};

use super::child::Child;
use crate::cli::catalog::discovery::with_advice;

/// How often the guard's deadline is extended.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Minimum time between two warnings about the store.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// What ended a wait for the command.
pub(crate) enum End {
    /// The command exited.
    Command(io::Result<ExitStatus>),
    /// Leadership or the lock is lost: the command must exit by [`Leadership::end_by`].
    Lost,
    /// This process received a signal.
    Signal(Signal),
}

/// Waits until the command exits, leadership is lost, or a signal arrives.
pub(crate) async fn watch(child: &mut Child, leadership: &Leadership, signals: &mut Signals) -> End {
    let (mut ticks, mut end_by) = (interval(POLL_INTERVAL), None);
    loop {
        let next = leadership.end_by();
        if end_by.replace(next) != Some(next) {
            child.end_by(next.into());
        }
        tokio::select! {
            biased;
            _ = leadership.lost() => return End::Lost,
            ended = child.wait() => return End::Command(ended),
            signal = signals.wait() => return End::Signal(signal),
            _ = ticks.tick() => {}
        }
    }
}

/// Warns when the store fails the election's requests, and again if the reason changes.
pub(crate) async fn warn(election: &Election, terminal: &mut Terminal<'_>) -> ! {
    let mut reported = None;
    loop {
        let error = election.trouble().await;
        if reported.as_ref() != Some(&error) {
            let why = with_advice(&error).await;
            terminal.warn(format_args!("{why}; retrying"));
            reported = Some(error);
        }
        sleep(WARNING_INTERVAL).await;
    }
}
