//! Starting a node.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use arc_swap::ArcSwap;
use tidings_core::{Config, Node, Time};
use tokio::sync::{Semaphore, broadcast, mpsc, watch};

use crate::accept::Acceptor;
use crate::bind::{bind, complete_advertise};
use crate::checks::Checks;
use crate::clock::{Clock, Timer};
use crate::driver::{Driver, Waiters};
use crate::error::SpawnError;
use crate::events::Events;
use crate::handle::Handle;
use crate::host::{Follow, Host};
use crate::metrics::Counters;
use crate::options::Options;
use crate::persist::Records;
use crate::requests::Requests;
use crate::resolve::Resolver;
use crate::runtime::Runtime;
use crate::stream::{Limits, Streams};
use crate::task::{Shared, supervise};
use crate::udp::{Udp, zone};

/// Requests that may wait for the node; more make their senders wait.
const REQUESTS_MAX: usize = 256;

/// Sockets accepted beyond the core's own limit, so that it is the core that rejects peers.
const SPARE_SOCKETS: usize = 32;

/// Bytes a stream may have waiting beside one message of the largest size.
const SPARE_BACKLOG: usize = 64 << 10;

/// How long a closed stream may write at most, however long streams may take.
const LINGER_MAX: Duration = Duration::from_secs(60 * 60);

/// Starts a node in a task of its own.
///
/// It listens on UDP and TCP under one port. If the advertised address has port 0, or no IP
/// address, it is completed from the bound one (or, when listening everywhere, from the addresses of
/// this host, private ones first); see [`Handle::config`].
///
/// # Errors
/// See [`SpawnError`]; nothing is left running.
#[cfg(feature = "rt")]
pub fn spawn(config: Config, options: Options) -> Result<Handle, SpawnError> {
    Ok(spawn_with_events(config, options)?.0)
}

/// Starts a node as [`spawn`] does, with a subscription that holds its very first event too: on a
/// runtime of several threads, [`Handle::subscribe`] may come too late for that.
///
/// Keep the handle as long as the node is to run: a subscription alone does not hold it.
///
/// # Errors
/// As [`spawn`].
#[cfg(feature = "rt")]
pub fn spawn_with_events(config: Config, options: Options) -> Result<(Handle, Events), SpawnError> {
    let runtime = crate::on_tokio::Tokio::current().ok_or(SpawnError::NoRuntime)?;
    let (handle, events, task) = node(config, options, runtime.clone())?;
    runtime.spawn(task);
    Ok((handle, events))
}

/// Creates a node on any runtime: its handle, a subscription from the first event on, and the future that runs it.
/// Dropping the future stops the node.
///
/// # Errors
/// See [`SpawnError`].
pub fn node<R: Runtime>(
    mut config: Config,
    options: Options,
    runtime: R,
) -> Result<(Handle, Events, impl Future<Output = ()> + Send + 'static), SpawnError> {
    config.validate()?;
    check(&config, &options)?;
    let sockets = bind(options.bind.unwrap_or(config.advertise))?;
    let follow = match (sockets.local.ip().is_unspecified(), &options.interface) {
        (true, _) if config.advertise.ip().is_unspecified() => Follow::Host,
        (false, Some(name)) => Follow::Interface(name.clone()),
        _ => Follow::Nothing,
    };
    complete_advertise(&mut config, sockets.local)?;
    let host = Host::new(follow, sockets.local, config.advertise);
    config.port = sockets.local.port();
    if config.registry.enabled && config.registry.generation == 0 {
        config.registry.generation = this_run();
    }

    let config = Arc::new(config);
    let clock = Clock::start();
    let node = Node::restore(config.clone(), seed(&options)?, Time::ZERO, &options.restored)?;
    let counters = Arc::new(Counters::default());
    let (requests, requested) = mpsc::channel(REQUESTS_MAX);
    let (completer, completions) = mpsc::unbounded_channel();
    let (ender, ended) = watch::channel(None);
    let (events, subscription) = broadcast::channel(options.events_max.clamp(1, 1 << 20));
    let shared = Arc::new(Shared {
        view: ArcSwap::from_pointee(node.view()),
        registry: ArcSwap::from_pointee(node.registry()),
        counters: counters.clone(),
        config: config.clone(),
        local_addr: sockets.local,
        events_max: options.events_max,
        clock,
        left: OnceLock::new(),
    });
    let (changes, changed) = watch::channel(());
    let handle = Handle { requests, events: events.downgrade(), ended, changed, shared: shared.clone() };
    let open_max = streams_max(&config).saturating_add(SPARE_SOCKETS).min(Semaphore::MAX_PERMITS);
    let driver = Driver {
        node,
        udp: Udp::new(&runtime, sockets.udp, options.datagram_backlog_max, counters.clone())
            .map_err(SpawnError::Socket)?,
        acceptor: Acceptor::new(&runtime, sockets.tcp, open_max, counters).map_err(SpawnError::Socket)?,
        streams: Streams::new(runtime.clone(), limits(&config, &options, zone(sockets.local))),
        resolver: Resolver::new(runtime.clone(), completer.clone()),
        records: Records::new(options.persist, completer.clone()),
        checks: Checks::new(options.checks, completer.clone()),
        between: Requests::new(options.requests, completer),
        events,
        changes,
        requests: requested,
        completions,
        shared,
        clock,
        timer: Timer::new(runtime.alarm()),
        host,
        runtime,
        pending: Waiters::default(),
    };
    let task = supervise(driver.run(), ender);
    #[cfg(feature = "tracing")]
    let task = tracing::Instrument::instrument(task, tracing::info_span!("node", name = %config.name));
    Ok((handle, Events::new(subscription), task))
}

/// A number greater than that of any run before, unless the wall clock is set back.
fn this_run() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX / 2)
}

/// Checks the options against the configuration, which the core cannot do.
fn check(config: &Config, options: &Options) -> Result<(), SpawnError> {
    if options.seed.is_some() && !config.security.keys.is_empty() {
        return Err(SpawnError::SeedWithKeys);
    }
    if options.persist.is_none() {
        if config.snapshot {
            return Err(SpawnError::NoPersist("`snapshot`"));
        }
        if config.security.persist_keyring {
            return Err(SpawnError::NoPersist("`security.persist_keyring`"));
        }
        if config.registry.durable {
            return Err(SpawnError::NoPersist("`registry.durable`"));
        }
    }
    Ok(())
}

fn seed(options: &Options) -> Result<[u8; 32], SpawnError> {
    if let Some(seed) = options.seed {
        return Ok(seed);
    }
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(|error| SpawnError::Random(error.into()))?;
    Ok(seed)
}

/// Streams that the core may have open in one direction.
fn streams_max(config: &Config) -> usize {
    let requests = if config.requests.enabled { usize::from(config.requests.open_max) } else { 0 };
    config.stream.open_max.saturating_add(requests)
}

fn limits(config: &Config, options: &Options, zone: u32) -> Limits {
    let each = config.stream.message_max + SPARE_BACKLOG;
    Limits {
        dialled_max: streams_max(config).min(Semaphore::MAX_PERMITS),
        backlog_each_max: each,
        backlog_max: options.stream_backlog_max.max(each).min(Semaphore::MAX_PERMITS),
        linger: config.stream.timeout.min(LINGER_MAX),
        zone,
    }
}
