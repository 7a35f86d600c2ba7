//! Signals: which ones, and their names in the agent's output.

use std::io;

use tidings_agent_runtime::task;
use tokio::signal::unix::{Signal, SignalKind, signal};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentSignal {
    Interrupt,
    Terminate,
    Reload,
    Metrics,
}

impl AgentSignal {
    pub const fn name(self) -> &'static str {
        match self {
            AgentSignal::Interrupt => "interrupt",
            AgentSignal::Terminate => "terminated",
            AgentSignal::Reload => "hangup",
            AgentSignal::Metrics => "user defined signal 1",
        }
    }
}

/// The exit status after a signal has stopped the agent without a leave. It is 1 by default, as in Serf. A failure has that
/// status too, so a supervisor can choose another to tell the two apart.
pub(crate) fn exit_status() -> u8 {
    std::env::var("TIDINGS_SIGNAL_EXIT_STATUS").ok().and_then(|status| status.parse().ok()).unwrap_or(1)
}

/// The signals that the agent handles. Rust's runtime ignores SIGPIPE.
pub enum Signals {
    System {
        interrupt: Signal,
        terminate: Signal,
        hangup: Signal,
        user1: Signal,
    },
    #[cfg(feature = "simulation")]
    Simulated(tokio::sync::mpsc::UnboundedReceiver<AgentSignal>),
}

impl Signals {
    /// Installs the handlers, so that these signals no longer terminate the process.
    pub(crate) fn listen() -> io::Result<Signals> {
        Ok(Signals::System {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
            user1: signal(SignalKind::user_defined1())?,
        })
    }

    pub async fn next(&mut self) -> AgentSignal {
        match self {
            Signals::System { interrupt, terminate, hangup, user1 } => task::select! {
                _ = interrupt.recv() => AgentSignal::Interrupt,
                _ = terminate.recv() => AgentSignal::Terminate,
                _ = hangup.recv() => AgentSignal::Reload,
                _ = user1.recv() => AgentSignal::Metrics,
            },
            #[cfg(feature = "simulation")]
            Signals::Simulated(signals) => signals.recv().await.expect("the world outlives its processes"),
        }
    }
}
