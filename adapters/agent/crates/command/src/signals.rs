//! Signal handling for commands that run a child process.

use std::future::poll_fn;
use std::task::Poll;

use nix::sys::signal::{Signal, raise};
use tokio::signal::unix::{self, SignalKind, signal};

use super::terminal::{Context as _, Failure};

/// Catches signals from its creation on.
#[derive(Debug)]
pub struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// Catches SIGINT, SIGTERM and SIGHUP.
    pub fn of_end() -> Result<Signals, Failure> {
        let ends = Signals(Vec::new()).and(Signal::SIGINT)?.and(Signal::SIGTERM)?;
        // A process started with SIGHUP ignored, as by `nohup`, is meant to outlive the terminal.
        if tidings_agent_runtime::os::ignores_hang_up() { Ok(ends) } else { ends.and(Signal::SIGHUP) }
    }

    /// Also catches SIGQUIT, for a command that must restore the terminal.
    pub fn with_quit() -> Result<Signals, Failure> {
        Signals::of_end()?.and(Signal::SIGQUIT)
    }

    fn and(mut self, name: Signal) -> Result<Signals, Failure> {
        self.0.push((name, catch(name)?));
        Ok(self)
    }

    /// Also catches the signals whose meaning the child defines.
    pub fn all() -> Result<Signals, Failure> {
        let all = Signals::with_quit()?.and(Signal::SIGUSR1)?.and(Signal::SIGUSR2)?;
        // Ctrl-Z would suspend only this process, and the running child would lose its leadership or registration. The
        // handler stays installed after the drop.
        drop(catch(Signal::SIGTSTP)?);
        Ok(all)
    }

    /// Catches the terminating signals and Ctrl-Z, on which the caller must [pause].
    pub fn with_pause() -> Result<Signals, Failure> {
        Signals::of_end()?.and(Signal::SIGTSTP)
    }

    /// Waits for the next signal. Cancel safe.
    pub async fn wait(&mut self) -> Signal {
        poll_fn(|cx| {
            let come =
                self.0.iter_mut().find_map(|(name, signal)| signal.poll_recv(cx).is_ready().then_some(*name));
            come.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// Waits for a terminating signal while there is no child. Cancel safe.
    pub async fn end(&mut self) -> Signal {
        loop {
            match self.wait().await {
                Signal::SIGUSR1 | Signal::SIGUSR2 => {}
                Signal::SIGTSTP => pause(),
                signal => return signal,
            }
        }
    }
}

fn catch(name: Signal) -> Result<unix::Signal, Failure> {
    signal(SignalKind::from_raw(name as i32)).context("Cannot install a signal handler")
}

/// Suspends this process until SIGCONT.
pub fn pause() {
    let _ = raise(Signal::SIGSTOP);
}

/// The exit status that shells give a command which a signal has ended.
pub fn status(signal: i32) -> u8 {
    u8::try_from(128 + signal).unwrap_or(u8::MAX)
}
