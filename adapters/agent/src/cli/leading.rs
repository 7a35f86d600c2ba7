//! What `elect` and `lock` share: a command that runs only while a lead or a lock is ours.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use nix::sys::signal::Signal;
use tidings_client::discovery::{Election, Leadership};
use tokio::time::interval;

use super::child::Child;
use super::signals::Signals;
use super::terminal::Terminal;
use crate::quote::EscapedText;

/// How often the guard learns that the command may run on.
const LOOK: Duration = Duration::from_millis(250);

/// What ended a wait for the command.
pub(super) enum End {
    /// It has ended.
    Command(io::Result<ExitStatus>),
    /// The lead or the lock is lost: the command has to end by [`Leadership::end_by`].
    Lost,
    /// This was sent to us.
    Signal(Signal),
}

/// Waits for the end of the command, for that of the lead, or for a signal.
pub(super) async fn watch(child: &mut Child, leadership: &Leadership, signals: &mut Signals) -> End {
    let (mut look, mut end_by) = (interval(LOOK), None);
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
            _ = look.tick() => {}
        }
    }
}

/// Warns once if the store cannot hold an election now, for as long as somebody waits for it.
pub(super) async fn warn(election: &Election, terminal: &mut Terminal<'_>) -> ! {
    let why = election.trouble().await.to_string();
    let is_agent = why.starts_with("tidings://") && why.ends_with("connection refused");
    let advice = " (start an agent there with -http-addr or -dev, or name another store with -store)";
    terminal.warn(format_args!(
        "{}{}; waiting for it",
        EscapedText(&why),
        if is_agent { advice } else { "" }
    ));
    std::future::pending().await
}
