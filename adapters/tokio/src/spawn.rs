//! Starting a node.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use tidings_core::{Actor, Command, Config, Input, Node, Time, Token};
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::accept::Acceptor;
use crate::actor::{ActorHandle, AnyActor, HostedActor};
use crate::bind::complete_advertise;
use crate::checks::Checks;
use crate::clock::{Clock, SharedClock, Timer};
use crate::data_dir::{DataDir, former_members};
use crate::driver::{Driver, Waiters, feed};
use crate::error::{Error, SpawnError};
use crate::events::{Events, Publisher};
use crate::handle::Handle;
use crate::handle::changes::ChangeNotifier;
use crate::host::Host;
use crate::metrics::Counters;
use crate::options::Options;
use crate::persist::Records;
use crate::requests::Requests;
use crate::resolve::Resolver;
use crate::runtime::{Bound, Runtime};
use crate::stream::{Limits, Streams};
use crate::task::out_of_line::OutOfLine;
use crate::task::{EndWatcher, Shared, finish_writes, supervise};
use crate::udp::{Udp, zone};

/// Requests that may wait for the node; more make their senders wait.
const REQUESTS_MAX: usize = 256;

/// Sockets accepted beyond the core's own limit, so that it is the core that rejects peers.
const SPARE_SOCKETS: usize = 32;

/// Bytes a stream may have waiting beside one message of the largest size.
const SPARE_BACKLOG: usize = 64 << 10;

/// How long a closed stream may write at most, however long streams may take.
const LINGER_MAX: Duration = Duration::from_secs(60 * 60);

/// Starts a node in a new tokio task, and returns a handle to the node.
///
/// The node listens for UDP and TCP on the same port. If [`Config::advertise`] has port 0 or an unspecified IP address
/// such as `0.0.0.0`, the node fills in that part from the address it bound. A node that listens on all interfaces
/// picks one of the host's addresses, preferring a private one. [`Handle::config`] shows the result.
///
/// # Errors
/// See [`SpawnError`]; nothing is left running.
#[cfg(feature = "rt")]
pub fn spawn(config: Config, options: Options) -> Result<Handle, SpawnError> {
    Ok(spawn_with_events(config, options)?.0)
}

/// Like [`spawn`], but also returns a subscription that starts with the node's first event. On a multithreaded runtime,
/// calling [`Handle::subscribe`] after `spawn` can miss the first events.
///
/// Keep the handle for as long as the node should run. The subscription alone does not keep the node running.
///
/// # Errors
/// The same errors as [`spawn`].
#[cfg(feature = "rt")]
pub fn spawn_with_events(config: Config, options: Options) -> Result<(Handle, Events), SpawnError> {
    let runtime = crate::on_tokio::Tokio::current().ok_or(SpawnError::NoRuntime)?;
    let (handle, events, task) = node(config, options, runtime.clone())?;
    runtime.spawn(task);
    Ok((handle, events))
}

/// Like [`spawn`], but also runs `actor` in the node's task. See [Actors](crate#actors) for an example.
///
/// This function enables `registry` and `requests` in the configuration, and loads [`Options::actor_storage`] before it
/// returns.
///
/// # Errors
/// The same errors as [`spawn`], plus [`SpawnError::Storage`] and [`SpawnError::TwoResponders`].
#[cfg(feature = "rt")]
pub fn spawn_actor<A: Actor>(
    config: Config,
    options: Options,
    actor: A,
) -> Result<ActorHandle<A>, SpawnError> {
    let runtime = crate::on_tokio::Tokio::current().ok_or(SpawnError::NoRuntime)?;
    let (handle, _, task) = self::actor(config, options, runtime.clone(), actor)?;
    runtime.spawn(task);
    Ok(handle)
}

/// Like [`node`], but also runs `actor` in the node's task.
///
/// This function enables `registry` and `requests` in the configuration, and loads [`Options::actor_storage`] before it
/// returns.
///
/// # Errors
/// The same errors as [`node`], plus [`SpawnError::Storage`] and [`SpawnError::TwoResponders`].
pub fn actor<R: Runtime, A: Actor>(
    config: Config,
    options: Options,
    runtime: R,
    actor: A,
) -> Result<(ActorHandle<A>, Events, impl Future<Output = ()> + Send + 'static), SpawnError> {
    if options.requests.is_some() {
        return Err(SpawnError::TwoResponders);
    }
    let (handle, events, task) = create(config, options, runtime, Some(Box::new(HostedActor::new(actor))))?;
    Ok((ActorHandle::new(handle), events, task))
}

/// Creates a node on the given [`Runtime`].
///
/// Returns the node's handle, a subscription that starts with its first event, and a future that you must spawn or poll
/// to run the node. Dropping the future stops the node.
///
/// # Errors
/// See [`SpawnError`].
pub fn node<R: Runtime>(
    config: Config,
    options: Options,
    runtime: R,
) -> Result<(Handle, Events, impl Future<Output = ()> + Send + 'static), SpawnError> {
    create(config, options, runtime, None)
}

fn create<R: Runtime>(
    mut config: Config,
    mut options: Options,
    runtime: R,
    mut actor: Option<Box<dyn AnyActor>>,
) -> Result<(Handle, Events, impl Future<Output = ()> + Send + 'static), SpawnError> {
    config.requests.enabled |= options.requests.is_some() || actor.is_some();
    config.registry.enabled |= config.requests.enabled;
    config.validate()?;
    let (unlocker, unlocked) = oneshot::channel();
    let (unlocker, path) = (Arc::new(unlocker), options.data_dir.take());
    let data_dir =
        path.map(|path| DataDir::open(path, &mut config, &mut options, unlocker.clone())).transpose()?;
    check(&config, &options)?;
    if let (Some(actor), Some(path)) = (&mut actor, &options.actor_storage) {
        actor.open_storage(path, unlocker)?;
    }
    let (sockets, host) = listen(&runtime, &mut config, &options)?;
    // The configuration may be a copy of that of an earlier run.
    if config.registry.enabled
        && (config.registry.generation == 0 || config.registry.has_assigned_generation())
    {
        config.registry.assign_generation(runtime.generation());
    }

    let config = Arc::new(config);
    let clock = Clock::start(&runtime);
    let seed = options.seed.map_or_else(|| runtime.rng_seed(), Ok).map_err(SpawnError::Random)?;
    let mut node = OutOfLine::new(Node::restore(config.clone(), seed, Time::ZERO, &options.restored)?);
    let counters = Arc::new(Counters::default());
    let (requests, requested) = mpsc::channel(REQUESTS_MAX);
    let (completer, completions) = mpsc::unbounded_channel();
    let (saved, last_write) = oneshot::channel();
    let writes = finish_writes(runtime.clone(), unlocked, last_write);
    if let Some(data_dir) = data_dir {
        // No caller gets this token.
        let (token, command) = (Token(0), Command::Seek(former_members(&config.name, &options.restored)));
        feed(&mut node, Time::ZERO, Input::Command { token, command });
        runtime.spawn(data_dir.run(runtime.clone(), completer.clone(), saved));
    } else {
        let _ = saved.send(Ok(()));
    }
    let (ended, ender) = EndWatcher::new();
    let events_max = options.events_max.clamp(1, 1 << 20);
    let (mut events, subscription) = Publisher::new(events_max, config.registry.enabled);
    if config.trace {
        events.expect_decisions(events_max);
    }
    let run = (seed, &config.name, config.registry.generation);
    let shared = Arc::new(Shared {
        views: ArcSwap::from_pointee((Arc::new(node.view()), Arc::new(node.registry()))),
        counters: counters.clone(),
        config: config.clone(),
        local_addr: sockets.local,
        events_max: options.events_max,
        clock: SharedClock::new(clock, runtime.clone()),
        next_seed: BuildHasherDefault::<DefaultHasher>::new().hash_one(run).into(),
        left: OnceLock::new(),
    });
    let changes = ChangeNotifier::default();
    let changed = changes.changes();
    let handle = Handle { requests, events: events.downgrade(), ended, changed, shared: shared.clone() };
    let open_max = streams_max(&config).saturating_add(SPARE_SOCKETS).min(Semaphore::MAX_PERMITS);
    let driver = Driver {
        node,
        actor,
        udp: Udp::new(sockets.datagrams, sockets.local, options.datagram_backlog_max, counters.clone()),
        acceptor: Acceptor::new(runtime.clone(), sockets.listener, open_max, counters),
        streams: Streams::new(runtime.clone(), limits(&config, &options, zone(sockets.local))),
        resolver: Resolver::new(runtime.clone(), options.custom_lookup, completer.clone()),
        records: Records::new(options.persist, completer.clone()),
        checks: Checks::new(options.checks, completer.clone()),
        between: Requests::new(options.requests, completer.clone()),
        events,
        changes,
        requests: requested,
        completions,
        completer,
        shared,
        clock,
        now: Time::ZERO,
        timer: Timer::new(runtime.alarm()),
        host,
        runtime,
        pending: Waiters::default(),
    };
    // A boxed future keeps the driver's large destructor out of the code that holds it.
    let driver: Pin<Box<dyn Future<Output = Error> + Send>> = Box::pin(driver.run());
    let task = supervise(driver, writes, ender);
    #[cfg(feature = "tracing")]
    let task = tracing::Instrument::instrument(task, tracing::info_span!("node", name = %config.name));
    Ok((handle, subscription, task))
}

/// Opens the sockets, and completes the configuration with their address.
fn listen<R: Runtime>(
    runtime: &R,
    config: &mut Config,
    options: &Options,
) -> Result<(Bound<R>, Option<Host>), SpawnError> {
    let sockets = runtime.bind(options.bind.unwrap_or(config.advertise))?;
    let is_detected = config.advertise.ip().is_unspecified();
    complete_advertise(config, sockets.local)?;
    config.port = sockets.local.port();
    let host = sockets.is_system.then(|| Host::new(options, sockets.local, config.advertise, is_detected));
    Ok((sockets, host))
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
