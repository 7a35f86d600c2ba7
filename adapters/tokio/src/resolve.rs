//! Host names to addresses, a few at a time.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::{fmt, io};

use tidings_core::ResolveId;
use tokio::sync::{Semaphore, mpsc};

use crate::completion::Completion;
use crate::runtime::Runtime;

/// Look-ups under way at the same time. Each may hold a thread of the runtime.
const CONCURRENT_MAX: usize = 8;

/// Look-ups under way or waiting; more fail at once.
const OPEN_MAX: usize = 1024;

/// A pending lookup. The error says why it failed.
#[doc(hidden)]
pub type PendingLookup = Pin<Box<dyn Future<Output = Result<Vec<SocketAddr>, String>> + Send>>;

/// Resolves join addresses that are not hostnames. It is only for the agent.
#[doc(hidden)]
pub trait CustomLookup: fmt::Debug + Send + Sync + std::panic::RefUnwindSafe {
    /// Returns `None` to leave `name` to the system's resolver. `port` is for addresses that have none.
    fn look_up(&self, name: &str, port: u16) -> Option<PendingLookup>;
}

/// Looks up names in tasks of their own.
#[derive(Debug)]
pub(crate) struct Resolver<R> {
    runtime: R,
    custom: Option<Arc<dyn CustomLookup>>,
    running: Arc<Semaphore>,
    open: Arc<Semaphore>,
    completions: mpsc::UnboundedSender<Completion>,
}

impl<R: Runtime> Resolver<R> {
    pub(crate) fn new(
        runtime: R,
        custom: Option<Arc<dyn CustomLookup>>,
        completions: mpsc::UnboundedSender<Completion>,
    ) -> Self {
        Resolver {
            runtime,
            custom,
            running: Arc::new(Semaphore::new(CONCURRENT_MAX)),
            open: Arc::new(Semaphore::new(OPEN_MAX)),
            completions,
        }
    }

    /// Starts a look-up; its outcome comes as [`Completion::Resolved`].
    pub(crate) fn start(&self, id: ResolveId, host: String, port: u16) {
        let completions = self.completions.clone();
        let Ok(open) = self.open.clone().try_acquire_owned() else {
            let result = Err(format!("lookup {host}: too many DNS lookups are already in progress"));
            // Fails only if the node has stopped; likewise below.
            let _ = completions.send(Completion::Resolved { id, result });
            return;
        };
        let running = self.running.clone();
        let looking =
            self.custom.as_ref().and_then(|custom| custom.look_up(&host, port)).unwrap_or_else(|| {
                let looking = self.runtime.look_up(host.clone(), port);
                Box::pin(async move { found(&host, looking.await) })
            });
        self.runtime.spawn(async move {
            let found = async {
                let _permit = running.acquire_owned().await;
                looking.await
            };
            tokio::select! {
                biased;
                result = found => {
                    drop(open);
                    let _ = completions.send(Completion::Resolved { id, result });
                }
                // The node has stopped.
                () = completions.closed() => {}
            }
        });
    }
}

/// The resolver's result, with errors in Serf's words.
fn found(host: &str, found: io::Result<Vec<SocketAddr>>) -> Result<Vec<SocketAddr>, String> {
    let text = match found {
        Ok(found) if !found.is_empty() => return Ok(found),
        Ok(_) => "no such host".into(),
        Err(error) => reason(&error.to_string()),
    };
    Err(format!("lookup {host}: {text}"))
}

/// The cause of a failed look-up; the system names those worth a retry.
fn reason(text: &str) -> String {
    let cause = text.rsplit(": ").next().unwrap_or(text);
    if ["not known", "No address", "does not resolve", "(os error 11001)"]
        .iter()
        .any(|text| cause.contains(text))
    {
        "no such host".into()
    } else {
        cause.to_lowercase()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(feature = "rt")]
    #[tokio::test]
    async fn localhost_resolves_with_the_requested_port() {
        let (completions, mut outcomes) = mpsc::unbounded_channel();
        let tokio = crate::on_tokio::Tokio::current().unwrap();
        Resolver::new(tokio, None, completions).start(ResolveId(7), "localhost".into(), 7946);
        match outcomes.recv().await {
            Some(Completion::Resolved { id: ResolveId(7), result: Ok(found) }) => {
                assert!(found.iter().all(|addr| addr.ip().is_loopback() && addr.port() == 7946));
                assert!(!found.is_empty());
            }
            other => panic!("unexpected {other:?}"),
        }
    }

    /// A runtime whose look-ups end only when they are cancelled.
    #[cfg(feature = "rt")]
    #[derive(Clone)]
    struct Endless(crate::on_tokio::Tokio, Arc<()>);

    #[cfg(feature = "rt")]
    impl Runtime for Endless {
        type Datagrams = <crate::on_tokio::Tokio as Runtime>::Datagrams;
        type Listener = <crate::on_tokio::Tokio as Runtime>::Listener;
        type Stream = <crate::on_tokio::Tokio as Runtime>::Stream;
        type Alarm = <crate::on_tokio::Tokio as Runtime>::Alarm;

        fn datagrams(&self, socket: std::net::UdpSocket) -> io::Result<Self::Datagrams> {
            self.0.datagrams(socket)
        }

        fn listener(&self, listener: std::net::TcpListener) -> io::Result<Self::Listener> {
            self.0.listener(listener)
        }

        fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send + 'static {
            self.0.connect(to)
        }

        fn look_up(
            &self,
            _: String,
            _: u16,
        ) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static {
            let under_way = self.1.clone();
            async move {
                let _under_way = under_way;
                std::future::pending().await
            }
        }

        fn alarm(&self) -> Self::Alarm {
            self.0.alarm()
        }

        fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
            self.0.spawn(task);
        }
    }

    #[cfg(feature = "rt")]
    #[tokio::test]
    async fn look_ups_end_with_their_node() {
        let under_way = Arc::new(());
        let runtime = Endless(crate::on_tokio::Tokio::current().unwrap(), under_way.clone());
        let (completions, outcomes) = mpsc::unbounded_channel();
        let resolver = Resolver::new(runtime, None, completions);
        for id in 0..2 * CONCURRENT_MAX as u64 {
            resolver.start(ResolveId(id), "nowhere".into(), 7946);
        }
        tokio::task::yield_now().await;
        assert!(Arc::strong_count(&under_way) > CONCURRENT_MAX);
        drop((resolver, outcomes));
        while Arc::strong_count(&under_way) > 1 {
            tokio::task::yield_now().await;
        }
    }

    #[test]
    fn an_unknown_name_is_no_such_host_and_other_causes_keep_their_words() {
        let prefix = "failed to lookup address information: ";
        for (cause, expected) in [
            ("Name or service not known", "no such host"),
            ("No address associated with hostname", "no such host"),
            ("nodename nor servname provided, or not known", "no such host"),
            ("Name does not resolve", "no such host"),
            ("No such host is known. (os error 11001)", "no such host"),
            ("Temporary failure in name resolution", "temporary failure in name resolution"),
        ] {
            assert_eq!(reason(&format!("{prefix}{cause}")), expected);
        }
    }
}
