//! Runs whose faults never heal (`sim/docs/scripts.md#lasting-faults`).
//!
//! Nobody repairs a tunnel's MTU or a CPU quota, so these runs do not wait for a recovery. Instead, the members that
//! still have a path must give the right answers in time, while applications keep changing their instances.

mod clients;
mod deadlines;
mod draw;
mod membership;
mod setup;
mod truth;
mod usage;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tidings_core::Time;

use self::clients::Clients;
use self::deadlines::Deadlines;
pub(crate) use self::draw::draw;
use self::membership::Membership;
pub(crate) use self::setup::Setup;
pub(crate) use self::truth::Change;
use self::truth::Received;
use self::usage::Usage;
use crate::faults::LastingFault;
use crate::harness::cluster::Cluster;
use crate::net::{HostId, address};
use crate::rider::Rider;
use crate::rng::{Purpose, SeededRng};
use crate::watch::{Observation, Violation, exercised};
use crate::world::{Start, World};

/// How often applications act and lookups are compared.
pub(crate) const TICK: Duration = Duration::from_millis(50);
/// The time that members have to notice the faults. No deadline starts earlier.
const SETTLING: Duration = Duration::from_secs(5);
/// How long after the faults begin a new member starts.
const JOIN_AFTER: Duration = Duration::from_secs(10);
/// The minimum time for which the workload runs under the faults.
pub(crate) const WORK_MIN: Duration = Duration::from_secs(20);
/// How long a run waits for the right answers. It is longer than every deadline.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// The measurements of a run.
#[derive(Debug)]
#[cfg_attr(not(feature = "cli"), allow(dead_code))]
pub(crate) struct Figures {
    /// The longest time for which a lookup was seen to be wrong. It was right at most one [`TICK`] later.
    pub(crate) slowest: BTreeMap<Change, Duration>,
    /// The most TCP connections that one member opened in ten seconds.
    pub(crate) most_dials: usize,
    pub(crate) has_batches: bool,
}

/// Gives all members each other's node records, and adds the host that joins later, so that the faults cover its links.
pub(crate) fn prepare<R: Rider>(cluster: &mut Cluster<R>, setup: &Setup) {
    cluster.have_registered(|_| Vec::new());
    let mut config = cluster.host(setup.hub).config().clone();
    (config.name, config.advertise) = (format!("n{}", setup.members), address(setup.members));
    cluster.add(config);
}

/// Runs the workload for `time`, watches the faults play out, and then crashes an owner. `on_miss` decides whether a
/// missed bound ends the run.
pub(crate) fn run<R: Rider>(
    cluster: &mut Cluster<R>,
    setup: &Setup,
    time: Duration,
    on_miss: fn(Violation) -> Result<(), Violation>,
) -> Result<Figures, Violation> {
    let mut rng = SeededRng::of(cluster.seed(), Purpose::Work, u64::MAX);
    let mut clients = Clients::new(setup, rng.part(0));
    let mut deadlines = Deadlines::new(setup, &cluster.world, &clients.owners);
    let mut victims = clients.owners.clone();
    victims.retain(|host| *host != setup.hub && setup.has_path(*host) && !setup.departs(*host));
    if victims.is_empty() {
        return Err(nothing_checked(cluster.now(), Change::Failure));
    }
    let usage = Rc::new(RefCell::new(Usage::default()));
    let membership = Rc::new(RefCell::new(Membership::new(setup, &cluster.world)));
    let received = Rc::new(RefCell::new(Received::default()));
    let watchers = (Rc::clone(&usage), Rc::clone(&membership), Rc::clone(&received));
    cluster.watch(move |world: &World<R>, host: HostId, observed: &Observation<'_>| {
        watchers.0.borrow_mut().see(world, host, observed);
        watchers.1.borrow_mut().see(world, host, observed);
        watchers.2.borrow_mut().see(host, observed);
        None
    });
    clients.start(&mut cluster.world);
    let mut run_until = |cluster: &mut Cluster<R>, end: Time| {
        while cluster.now() < end || !deadlines.are_met() && cluster.now() < end + WAIT_MAX {
            let now = cluster.now();
            usage.borrow_mut().looks_for_batches = now + SETTLING > setup.onset && now < setup.onset;
            if now < Time::ZERO + time {
                clients.tick(&mut cluster.world);
            }
            if is_due(now, 1000) {
                clients.repeat(&mut cluster.world);
                rejoin(&mut cluster.world, setup);
            }
            if now >= setup.onset + JOIN_AFTER && is_due(now, 5000) {
                join(&mut cluster.world, setup);
            }
            let found = [
                deadlines.poll(&cluster.world, received.take()),
                membership.borrow_mut().poll(&cluster.world),
                usage.borrow_mut().violation.take(),
            ];
            found.into_iter().flatten().try_for_each(on_miss)?;
            cluster.try_run(TICK)?;
        }
        Ok::<(), Violation>(())
    };
    run_until(cluster, setup.watch_until().max(Time::ZERO + time))?;
    cluster.stop(victims[rng.index(victims.len())], rng.chance(0.5));
    let end = cluster.now() + TICK;
    run_until(cluster, end)?;
    let slowest = deadlines.slowest;
    if let Some(change) = [Change::Failure, Change::Arrival].into_iter().find(|it| !slowest.contains_key(it))
    {
        on_miss(nothing_checked(cluster.now(), change))?;
    }
    exercised!(cluster, L19, L20);
    let Usage { most_dials, has_batches, .. } = usage.take();
    Ok(Figures { slowest, most_dials, has_batches })
}

/// Starts the new member, or retries its join.
fn join<R: Rider>(world: &mut World<R>, setup: &Setup) {
    match world.host(setup.members).node() {
        Some(node) if node.members().all().len() > 1 => return,
        Some(_) => {}
        None => world.start(setup.members, Start::Fresh),
    }
    world.join(setup.members, &[setup.hub]);
}

/// Retries the joins of rebooted members that are still alone, as agents do.
fn rejoin<R: Rider>(world: &mut World<R>, setup: &Setup) {
    for host in (0..setup.members).filter(|host| setup.has(*host, &[LastingFault::Reboot])) {
        if world.host(host).node().is_some_and(|node| node.members().all().len() == 1) {
            world.join(host, &[setup.hub]);
        }
    }
}

fn nothing_checked(at: Time, change: Change) -> Violation {
    let what =
        format!("no change of the kind {change:?} had to reach another member, so the run proves nothing");
    Violation { invariant: invariant!(L20).into(), at, members: Vec::new(), what }
}

/// Whether something that repeats every `millis` happens at this tick.
fn is_due(now: Time, millis: u64) -> bool {
    now.as_nanos().is_multiple_of(millis * 1_000_000)
}
