//! Accepts connections up to a limit.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::metrics::Counters;
use crate::runtime::{Alarm, Listener, Runtime};
use crate::udp::canonical;

/// The first pause after a failed accept; each further failure doubles it.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// An accepted connection and its permit.
#[derive(Debug)]
pub(crate) struct Incoming<S> {
    pub(crate) stream: S,
    pub(crate) from: SocketAddr,
    pub(crate) permit: OwnedSemaphorePermit,
}

/// The listening socket. When no permit is free, peers wait in the listen backlog.
pub(crate) struct Acceptor<R: Runtime> {
    listener: R::Listener,
    permits: Arc<Semaphore>,
    pause: Duration,
    /// After a failure, such as having no more file descriptors, retrying at once would spin.
    is_paused: bool,
    alarm: R::Alarm,
    runtime: R,
    counters: Arc<Counters>,
}

impl<R: Runtime> Acceptor<R> {
    pub(crate) fn new(runtime: R, listener: R::Listener, open_max: usize, counters: Arc<Counters>) -> Self {
        Acceptor {
            listener,
            permits: Arc::new(Semaphore::new(open_max)),
            pause: PAUSE_MIN,
            is_paused: false,
            alarm: runtime.alarm(),
            runtime,
            counters,
        }
    }

    /// Accepts on another socket from now on.
    pub(crate) fn replace_socket(&mut self, listener: R::Listener) {
        self.listener = listener;
    }

    /// Waits for the next connection. Cancel safe.
    pub(crate) async fn next(&mut self) -> Incoming<R::Stream> {
        loop {
            if self.is_paused {
                self.alarm.rings().await;
                self.is_paused = false;
            }
            let Ok(permit) = self.permits.clone().acquire_owned().await else {
                unreachable!("the semaphore is never closed")
            };
            match self.listener.accept().await {
                Ok((stream, from)) => {
                    self.pause = PAUSE_MIN;
                    return Incoming { stream, from: canonical(from), permit };
                }
                Err(error) => self.on_failure(&error),
            }
        }
    }

    fn on_failure(&mut self, error: &io::Error) {
        self.counters.accept_errors.add(1);
        #[cfg(feature = "tracing")]
        tracing::warn!(%error, pause = ?self.pause, "accepting a connection failed");
        // The peer gave up while it waited: the next one may be fine.
        if error.kind() != io::ErrorKind::ConnectionAborted {
            self.alarm.set(self.runtime.now() + self.pause);
            self.is_paused = true;
            self.pause = (self.pause * 2).min(PAUSE_MAX);
        }
    }
}

#[cfg(all(test, feature = "rt"))]
mod tests {
    use tokio::net::TcpStream;

    use super::*;
    use crate::on_tokio::Tokio;

    fn acceptor(open_max: usize) -> (Acceptor<Tokio>, SocketAddr, Arc<Counters>) {
        let counters = Arc::new(Counters::default());
        let tokio = Tokio::current().unwrap();
        let bound = tokio.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        (Acceptor::new(tokio, bound.listener, open_max, counters.clone()), bound.local, counters)
    }

    #[tokio::test]
    async fn accepting_resumes_when_a_permit_is_released() {
        let (mut acceptor, addr, _) = acceptor(1);
        let _first = TcpStream::connect(addr).await.unwrap();
        let second = TcpStream::connect(addr).await.unwrap();
        let incoming = acceptor.next().await;
        {
            let mut waiting = std::pin::pin!(acceptor.next());
            let mut context = std::task::Context::from_waker(std::task::Waker::noop());
            assert!(Future::poll(waiting.as_mut(), &mut context).is_pending());
        }
        drop(incoming);
        assert_eq!(acceptor.next().await.from, second.local_addr().unwrap());
    }

    #[tokio::test]
    async fn failures_are_counted_and_followed_by_growing_pauses() {
        let (mut acceptor, addr, counters) = acceptor(1);
        for expected in [5, 10, 20, 40, 80, 160, 320, 640, 1000, 1000] {
            assert_eq!(acceptor.pause, Duration::from_millis(expected));
            acceptor.on_failure(&io::Error::from(io::ErrorKind::OutOfMemory));
        }
        assert_eq!(counters.snapshot().accept_errors, 10);
        acceptor.alarm.set(acceptor.runtime.now());
        let _peer = TcpStream::connect(addr).await.unwrap();
        acceptor.next().await;
        assert_eq!(acceptor.pause, PAUSE_MIN);
    }
}
