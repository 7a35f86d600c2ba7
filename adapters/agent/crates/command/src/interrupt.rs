//! Waiting for Ctrl-C.

use std::io;

use super::terminal::{Context as _, Failure};

#[cfg(unix)]
type Signals = tokio::signal::unix::Signal;
#[cfg(windows)]
type Signals = tokio::signal::windows::CtrlC;

/// Catches Ctrl-C from its creation on, so that it no longer ends the process.
pub struct Interrupt(Signals);

impl Interrupt {
    pub fn catch() -> Result<Interrupt, Failure> {
        signals().map(Interrupt).context("Cannot install a signal handler")
    }

    /// Waits for the next signal. Cancel safe.
    pub async fn wait(&mut self) {
        self.0.recv().await;
    }
}

#[cfg(unix)]
fn signals() -> io::Result<Signals> {
    tokio::signal::unix::signal(tokio::signal::unix::SignalKind::interrupt())
}

#[cfg(windows)]
fn signals() -> io::Result<Signals> {
    tokio::signal::windows::ctrl_c()
}
