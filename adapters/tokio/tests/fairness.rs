//! A flood of datagrams does not starve the node's timers or its callers.

use std::future::{Future, pending};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use futures_lite::future::{block_on, or, yield_now};
use tidings_core::Config;
use tidings_core::actor::{Actor, CallId, Context, Timer};
use tidings_tokio::memory::Pipe;
use tidings_tokio::runtime::{Alarm, Bound, Datagrams, Listener, Runtime};
use tidings_tokio::{Options, SpawnError, actor};

/// A runtime whose socket always has a datagram. Each datagram advances the clock by a microsecond.
#[derive(Clone, Default)]
struct Flooded {
    datagrams: Arc<AtomicU64>,
    deadline: Option<Instant>,
}

impl Runtime for Flooded {
    type Datagrams = Self;
    type Listener = Self;
    type Stream = Pipe;
    type Alarm = Self;

    fn now(&self) -> Instant {
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        *START + Duration::from_micros(self.datagrams.load(Ordering::Relaxed))
    }

    fn bind(&self, addr: SocketAddr) -> Result<Bound<Self>, SpawnError> {
        Ok(Bound::new(self.clone(), self.clone(), addr))
    }

    fn connect(&self, _: SocketAddr) -> impl Future<Output = io::Result<Pipe>> + Send + 'static {
        pending()
    }

    fn look_up(
        &self,
        _: String,
        _: u16,
    ) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static {
        pending()
    }

    fn alarm(&self) -> Self {
        self.clone()
    }

    fn spawn(&self, _: impl Future<Output = ()> + Send + 'static) {
        unreachable!("a node without peers has no other tasks")
    }

    fn spawn_blocking(&self, work: impl FnOnce() + Send + 'static) {
        work();
    }
}

impl Datagrams for Flooded {
    async fn ready(&self, _sending: bool) {}

    fn try_recv_from(&self, _: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.datagrams.fetch_add(1, Ordering::Relaxed);
        Ok((0, ([10, 0, 0, 2], 7946).into()))
    }

    fn try_send_to(&self, payload: &[u8], _: SocketAddr) -> io::Result<usize> {
        Ok(payload.len())
    }
}

impl Listener for Flooded {
    type Stream = Pipe;

    async fn accept(&self) -> io::Result<(Pipe, SocketAddr)> {
        pending().await
    }
}

impl Alarm for Flooded {
    fn set(&mut self, moment: Instant) {
        self.deadline = Some(moment);
    }

    /// Needs no waker, because the flood keeps the task running.
    async fn rings(&mut self) {
        if self.deadline.is_none_or(|deadline| self.now() < deadline) {
            pending().await
        }
    }
}

/// Replies to a call after a timer and a write.
struct Delayed;

impl Actor for Delayed {
    type Call = ();
    type CallReply = ();

    fn on_call(&mut self, cx: &mut Context<'_, Self>, id: CallId, (): ()) {
        cx.set_timer(Timer(id.0), Duration::from_millis(1));
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        cx.persist(b"key", "value").unwrap();
        cx.reply(CallId(timer.0), ());
    }
}

#[test]
fn calls_timers_and_writes_progress_during_a_flood() {
    let (runtime, dir) = (Flooded::default(), tempfile::tempdir().unwrap());
    let mut options = Options::default();
    options.actor_storage = Some(dir.path().join("actor.log"));
    let config = Config::lan("a", ([10, 0, 0, 1], 7946).into());
    let (member, _, task) = actor(config, options, runtime.clone(), Delayed).unwrap();
    let received = || runtime.datagrams.load(Ordering::Relaxed);
    let watchdog = async {
        while received() < 5000 {
            yield_now().await;
        }
        panic!("the call has starved");
    };
    let node = async {
        task.await;
        panic!("the node has stopped");
    };
    block_on(or(member.call(()), or(watchdog, node))).unwrap();
    assert!(received() >= 1000, "the flood has continued while the timer ran");
}
