//! Runs members inside [turmoil](https://docs.rs/turmoil), so that a test of your async code replays from a seed.
//!
//! Each function here does the same as the function of that name at the top of this crate, but uses turmoil's network
//! and clock. Call it from the future of a turmoil host, and pass it the seed of the simulation:
//!
//! ```
//! use std::time::Duration;
//! use tidings_core::Config;
//! use tidings_tokio::Options;
//!
//! let seed = 7;
//! let config = |name| Config::lan(name, ([0, 0, 0, 0], 7946).into());
//! let mut sim = turmoil::Builder::new().rng_seed(seed).tcp_capacity(4096).build();
//! sim.host("a", move || async move {
//!     let member = tidings_tokio::turmoil::spawn(config("a"), Options::default(), seed)?;
//!     Err(member.ended().await.into())
//! });
//! sim.client("b", async move {
//!     let member = tidings_tokio::turmoil::spawn(config("b"), Options::default(), seed)?;
//!     tokio::time::sleep(Duration::from_secs(1)).await;
//!     member.join(vec!["a".into()], false).await?;
//!     assert_eq!(member.view().len(), 2);
//!     Ok(())
//! });
//! sim.run()?;
//! # turmoil::Result::Ok(())
//! ```
//!
//! Raise `tcp_capacity` as shown. By default, turmoil panics with "server socket buffer full" when more than 64
//! connections arrive at once, as they can after a burst of requests or a long `hold`.
//!
//! Turmoil does not tell a program which host it runs on. If the configuration advertises an unspecified address, such
//! as `0.0.0.0`, the member must therefore have the name of its turmoil host. To use another name, advertise the address
//! that `turmoil::lookup` returns for the host.
//!
//! The guide `docs/simulating-services.md` in this crate tests an axum service, and lists what else can keep a run from
//! replaying.

mod net;

use std::future::{Future, ready};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::Poll;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tidings_core::{Actor, Config};
use tokio::sync::mpsc;

use crate::actor::ActorHandle;
use crate::error::SpawnError;
use crate::events::Events;
use crate::handle::Handle;
use crate::on_tokio::TokioAlarm;
use crate::options::Options;
use crate::runtime::{Bound, Runtime};

/// The wall-clock time at the start of a simulation. Turmoil's own epoch defaults to the real time.
const START: Duration = Duration::from_secs(1_000_000_000);

/// Starts a node on the current turmoil host, as [`crate::spawn`] does on a real one.
///
/// The node's random choices derive from `seed`, its name and the virtual time, so all members can share one seed, and a
/// restarted member makes new choices. Gossip encryption works as in production.
///
/// # Errors
/// See [`SpawnError`]. [`SpawnError::Socket`] also means that the caller is not a turmoil host, or that the host's
/// address is unknown.
pub fn spawn(config: Config, options: Options, seed: u64) -> Result<Handle, SpawnError> {
    Ok(spawn_with_events(config, options, seed)?.0)
}

/// Like [`spawn`], but also returns a subscription that starts with the node's first event.
///
/// # Errors
/// The same errors as [`spawn`].
pub fn spawn_with_events(
    config: Config,
    options: Options,
    seed: u64,
) -> Result<(Handle, Events), SpawnError> {
    spawn_wrapped(config, options, seed, |task| task)
}

/// Like [`spawn_with_events`], but passes the node's task through `wrap`. The agent's simulation pauses nodes that way.
#[doc(hidden)]
pub fn spawn_wrapped(
    config: Config,
    options: Options,
    seed: u64,
    wrap: fn(Task) -> Task,
) -> Result<(Handle, Events), SpawnError> {
    let runtime = Turmoil::start(&config.name, seed, wrap)?;
    let (handle, events, task) = crate::node(config, options, runtime.clone())?;
    runtime.spawn(task);
    Ok((handle, events))
}

/// Like [`spawn`], but also runs `actor` in the node's task. This is the turmoil version of [`crate::spawn_actor`].
///
/// [`Options::actor_storage`] is a real file, so give each host its own file in a temporary directory. A write takes no
/// virtual time, and a crash never interrupts it.
///
/// # Errors
/// The same errors as [`spawn`], plus [`SpawnError::Storage`] and [`SpawnError::TwoResponders`].
pub fn spawn_actor<A: Actor>(
    config: Config,
    options: Options,
    actor: A,
    seed: u64,
) -> Result<ActorHandle<A>, SpawnError> {
    let runtime = Turmoil::start(&config.name, seed, |task| task)?;
    let (handle, _, task) = crate::actor(config, options, runtime.clone(), actor)?;
    runtime.spawn(task);
    Ok(handle)
}

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The runtime of one node.
#[derive(Clone, Debug)]
struct Turmoil {
    name: String,
    seed: u64,
    tasks: mpsc::UnboundedSender<Task>,
}

impl Turmoil {
    fn start(name: &str, seed: u64, wrap: fn(Task) -> Task) -> Result<Turmoil, SpawnError> {
        if turmoil::sim_elapsed().is_none() {
            let reason =
                "this is not a turmoil host: start the node in the future that you pass to `Sim::host`";
            return Err(SpawnError::Socket(io::Error::other(reason)));
        }
        let (tasks, spawned) = mpsc::unbounded_channel();
        tokio::spawn(wrap(Box::pin(run_tasks(spawned))));
        Ok(Turmoil { name: name.to_owned(), seed, tasks })
    }

    fn since_epoch() -> Duration {
        START + turmoil::sim_elapsed().unwrap_or_default()
    }
}

/// Runs all tasks of a node within one tokio task.
///
/// When a host crashes, tokio drops its tasks in an order that depends on their IDs, which all runtimes in the process
/// share. Separate tasks would close their connections in that order, and turmoil draws a latency for each of them.
async fn run_tasks(mut spawned: mpsc::UnboundedReceiver<Task>) {
    let mut running = FuturesUnordered::new();
    std::future::poll_fn(|context| {
        loop {
            match spawned.poll_recv(context) {
                Poll::Ready(Some(task)) => running.push(task),
                next => match running.poll_next_unpin(context) {
                    Poll::Ready(Some(())) => {}
                    Poll::Ready(None) => return next.map(drop),
                    Poll::Pending => return Poll::Pending,
                },
            }
        }
    })
    .await;
}

impl Runtime for Turmoil {
    type Datagrams = net::Udp;
    type Listener = net::Tcp;
    type Stream = net::Connection;
    type Alarm = TokioAlarm;

    fn now(&self) -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn wall_clock(&self) -> SystemTime {
        UNIX_EPOCH + Self::since_epoch()
    }

    fn generation(&self) -> u64 {
        Self::since_epoch().as_millis() as u64
    }

    fn rng_seed(&self) -> io::Result<[u8; 32]> {
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&self.seed.to_le_bytes());
        seed[8..16].copy_from_slice(&self.generation().to_le_bytes());
        // The seed is a cipher's key, so it only has to differ between members. It need not look random.
        for (byte, index) in self.name.bytes().zip((16..32).cycle()) {
            seed[index] = seed[index].wrapping_mul(31).wrapping_add(byte);
        }
        Ok(seed)
    }

    fn bind(&self, mut addr: SocketAddr) -> Result<Bound<Self>, SpawnError> {
        if addr.ip().is_unspecified() {
            let unknown = || {
                SpawnError::Socket(io::Error::other(format!(
                    "no turmoil host is named {:?}: give the member its host's name, or advertise the host's address",
                    self.name
                )))
            };
            addr.set_ip(net::look_up(&self.name).ok_or_else(unknown)?);
        }
        let (udp, tcp, local) = net::bind(addr)?;
        Ok(Bound::new(udp, tcp, local))
    }

    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<net::Connection>> + Send + 'static {
        net::connect(to)
    }

    fn look_up(
        &self,
        host: String,
        port: u16,
    ) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static {
        ready(Ok(net::look_up(&host).map(|ip| SocketAddr::new(ip, port)).into_iter().collect()))
    }

    fn alarm(&self) -> TokioAlarm {
        TokioAlarm::default()
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // Sending fails only if the host has crashed.
        let _ = self.tasks.send(Box::pin(task));
    }

    /// A thread would finish at a moment that the seed does not determine.
    fn spawn_blocking(&self, work: impl FnOnce() + Send + 'static) {
        work();
    }
}
