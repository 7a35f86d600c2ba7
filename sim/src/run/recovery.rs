//! The phases of a run: the faults, the recovery, and the checks of the idle cluster.

use std::cell::LazyCell;
use std::time::Duration;

use tidings_core::{Config, State, Status, Time};

use crate::check::former_members;
use crate::check::quiescence::{self, POLL_INTERVAL, SETTLE};
use crate::expect::names;
use crate::faults::{Fate, Fault, FaultKind};
use crate::harness::cluster::Cluster;
use crate::lasting;
use crate::net::HostId;
use crate::rider::Rider;
use crate::script::Script;
use crate::watch::Violation;
use crate::world::Disagreement;

/// Number of members through which an isolated host rejoins.
const CONTACTS: usize = 3;
/// Interval at which an isolated host retries its join, as agents do.
const RETRY: Duration = Duration::from_secs(30);
/// Time for pending leaves and restarts to finish, before isolated hosts retry their joins.
const GRACE: Duration = Duration::from_secs(20);

/// How a cluster has recovered.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Recovery {
    /// The time from the last fault, if any, to convergence.
    pub(super) healed_after: Option<Duration>,
    /// The cluster missed `quiet`, but only by the time for leaves and restarts.
    pub(super) is_late: bool,
    /// The simulator had to join hosts that restarted alone.
    pub(super) needed_operator: bool,
}

/// Runs all phases: faults, healing, convergence, quiescence, and the expectations that end later.
pub(super) fn run_phases<R: Rider>(cluster: &mut Cluster<R>, script: &Script) -> Result<Recovery, Violation> {
    let recovery = match script.lasting() {
        Some(setup) => lasting::run(cluster, &setup, script.time, Err).map(|_| Recovery::default())?,
        None => recover(cluster, script)?,
    };
    finish_expectations(cluster).map(|()| recovery)
}

pub(crate) fn finish_expectations<R: Rider>(cluster: &mut Cluster<R>) -> Result<(), Violation> {
    while cluster.monitor.as_ref().is_some_and(|monitor| monitor.borrow().next_time().is_some()) {
        cluster.try_run(POLL_INTERVAL)?;
    }
    Ok(())
}

/// Ends the faults and the workload. Returns the hosts of the script's core, if it has one.
pub(crate) fn end_fault_phase<R: Rider>(cluster: &mut Cluster<R>, script: &Script) -> Option<Vec<HostId>> {
    let core = script.core.as_ref().map(|core| cluster.heal_core(core));
    match &core {
        Some(core) => cluster.monitor.iter().for_each(|monitor| monitor.borrow_mut().set_core(core)),
        None => cluster.end_faults(),
    }
    cluster.end_work();
    core
}

/// Waits until the running hosts agree on the members, after [`end_fault_phase`], which has returned `core`.
pub(crate) fn await_members<R: Rider>(
    cluster: &mut Cluster<R>,
    script: &Script,
    core: Option<Vec<HostId>>,
) -> Result<(), Violation> {
    let (start, mut healed) = (cluster.now(), Healed { core, has_catalog: false, ..Healed::of(script) });
    match healed.converge(cluster, script) {
        // Riders that keep changing their members' tags never let them agree, which is not the protocol's fault.
        Err(_) if cluster.violations().is_empty() && cluster.riders.intervened_at > Some(start + GRACE) => {
            cluster.exercised.excuse(invariant!(L2), 1);
            Ok(())
        }
        result => result.map(drop),
    }
}

fn recover<R: Rider>(cluster: &mut Cluster<R>, script: &Script) -> Result<Recovery, Violation> {
    let mut healed = Healed::of(script);
    let (start, fault_over) = (cluster.now(), last_fault_over(script));
    // If the script has a core, it can converge only once it is healed, so there is no point in polling earlier.
    let watched = fault_over.filter(|_| script.core.is_none()).unwrap_or(script.time);
    cluster.try_run(watched)?;
    healed.pass(cluster, script.time - watched)?;
    healed.core = end_fault_phase(cluster, script);
    let recovery = healed.converge(cluster, script)?;
    let agreed = healed.agreed.unwrap_or(cluster.now());
    if healed.is_tainted(cluster) {
        let relaxed = [invariant!(L2), invariant!(L6), invariant!(L13), invariant!(R11)];
        relaxed.into_iter().for_each(|invariant| cluster.exercised.excuse(invariant, 1));
    } else {
        let living = healed.living(cluster);
        former_members::agree(cluster, &living)?;
    }
    let quiet_from = cluster.now();
    if let Err(violation) = healed.silence(cluster) {
        // Riders that keep issuing commands keep the cluster busy, which is not the protocol's fault.
        let is_busy = cluster.riders.intervened_at.is_some_and(|at| at > quiet_from);
        if !is_busy || cluster.violations().contains(&violation) {
            return Err(violation);
        }
        cluster.exercised.excuse(invariant!(L5), 1);
    }
    Ok(Recovery { healed_after: fault_over.map(|over| agreed.since(start + over)), ..recovery })
}

/// When the last fault ends, measured from the start of the run. `None` if the script has no faults.
fn last_fault_over(script: &Script) -> Option<Duration> {
    let over = |fault: &Fault| fault.lasts.map_or(script.time, |lasts| script.time.min(fault.at + lasts));
    script.fault.iter().map(over).max()
}

/// How long replayed packets may keep arriving after the replay fault has ended.
fn aftermath(script: &Script) -> Duration {
    let longest = script.fault.iter().map(|fault| match &fault.what {
        FaultKind::Replay { until, .. } => *until,
        _ => Duration::ZERO,
    });
    longest.max().unwrap_or_default()
}

/// How long a member that receives nothing keeps accusing the core's members before it considers them all dead: one
/// probe of each member at the slowest rate, plus the longest suspicion timeout.
fn exhaustion<R: Rider>(cluster: &Cluster<R>) -> Duration {
    let n = cluster.hosts().len();
    let scale = libm::log10(n as f64).max(1.0);
    let of_one = |config: &Config| {
        let suspicion = scale * config.suspicion.mult * config.suspicion.max_mult.max(1.0);
        config.probe.interval * config.awareness.max * n as u32 + config.probe.interval.mul_f64(suspicion)
    };
    cluster.hosts().iter().map(|host| of_one(host.config())).max().unwrap_or_default()
}

/// The hosts that must converge: the script's core if it has one, and otherwise all hosts.
struct Healed {
    core: Option<Vec<HostId>>,
    /// The script's faults that forge or damage packets.
    lying_faults: Vec<usize>,
    /// Whether the hosts joined through several seed hosts that do not know about each other.
    apart: bool,
    /// Whether the hosts must also agree on the catalog, if they have one.
    has_catalog: bool,
    /// When the hosts first agreed after the last fault.
    agreed: Option<Time>,
}

impl Healed {
    fn of(script: &Script) -> Healed {
        let apart = !script.converged && script.seeds > 1;
        let lying_faults =
            (0..script.fault.len()).filter(|it| script.fault[*it].what.group().lies()).collect();
        Healed { core: None, lying_faults, apart, has_catalog: true, agreed: None }
    }

    /// Whether a packet has been forged or damaged.
    fn is_tainted<R: Rider>(&self, cluster: &Cluster<R>) -> bool {
        let fired = LazyCell::new(|| cluster.faults_fired());
        self.lying_faults.iter().any(|number| fired[*number])
    }

    /// The hosts that must converge and are running.
    fn living<R: Rider>(&self, cluster: &Cluster<R>) -> Vec<HostId> {
        let mut living = cluster.living();
        if let Some(core) = &self.core {
            living.retain(|host| core.contains(host));
        }
        living
    }

    /// Waits until the hosts agree. `quiet` counts from now, unless the faults or the workload have yet to play out.
    fn converge<R: Rider>(
        &mut self,
        cluster: &mut Cluster<R>,
        script: &Script,
    ) -> Result<Recovery, Violation> {
        let (end, quiet) = (cluster.now(), script.quiet);
        let has_deaf =
            script.core.as_ref().is_some_and(|core| matches!(core.others, Fate::Deaf | Fate::Mixed));
        let lingering = aftermath(script) + if has_deaf { exhaustion(cluster) } else { Duration::ZERO };
        cluster.try_run(Duration::ZERO)?;
        let is_unsettled = self.apart
            || self.core.is_some()
            || !lingering.is_zero()
            || cluster.living().into_iter().any(|host| is_in_transition(cluster, host));
        let due = end + lingering + quiet;
        let deadline = if is_unsettled { due + GRACE } else { due };
        if deadline < end + GRACE {
            self.agree(cluster, deadline, quiet)?;
        }
        self.pass(cluster, (end + GRACE).since(cluster.now()))?;
        self.pass(cluster, lingering)?;
        self.rejoin(cluster);
        let Err(mut violation) = self.agree(cluster, deadline, quiet) else {
            return Ok(Recovery { is_late: is_unsettled && self.agreed > Some(due), ..Recovery::default() });
        };
        let living = self.living(cluster);
        let alone =
            Vec::from_iter(living.iter().copied().filter(|host| cluster.host(*host).has_restarted_alone()));
        if alone.is_empty() || !cluster.violations().is_empty() || violation.is_end() {
            return Err(violation);
        }
        if alone == living {
            violation.what.insert_str(
                0,
                &format!("{} restarted alone, so no member knows whom to join. ", names(cluster, &alone)),
            );
            return Err(violation);
        }
        // Other faults can make the cluster forget a host that waits to be found. That is no fault of the protocol.
        self.join(cluster, |_, host| alone.contains(&host));
        self.agree(cluster, cluster.now() + quiet, quiet)?;
        Ok(Recovery { needed_operator: true, ..Recovery::default() })
    }

    /// Retries joins as agents do. Each restarted or isolated host joins through some of the oldest members, since
    /// restarted hosts may know only each other. All other hosts that ever knew each other must reconnect without help.
    fn rejoin<R: Rider>(&self, cluster: &mut Cluster<R>) {
        let came_back = |cluster: &Cluster<R>, host| cluster.host(host).life() > 0;
        self.join(cluster, |cluster, host| {
            (self.apart || is_isolated(cluster, host) || came_back(cluster, host))
                && !cluster.host(host).has_restarted_alone()
        });
    }

    fn join<R: Rider>(&self, cluster: &mut Cluster<R>, who: impl Fn(&Cluster<R>, HostId) -> bool) {
        let living = self.living(cluster);
        let mut via = living.clone();
        via.sort_by_key(|host| (cluster.host(*host).has_restarted_alone(), cluster.host(*host).life()));
        via.truncate(CONTACTS);
        for host in living {
            if who(cluster, host) {
                cluster.join(host, &via);
            }
        }
    }

    fn agreement<R: Rider>(&self, cluster: &Cluster<R>) -> Result<(), Disagreement> {
        self.agreement_on_members(cluster)?;
        let living = self.living(cluster);
        let has_registry = living.iter().any(|host| cluster.host(*host).config().registry.enabled);
        if has_registry && self.has_catalog { cluster.registry_agreement_among(&living) } else { Ok(()) }
    }

    fn agreement_on_members<R: Rider>(&self, cluster: &Cluster<R>) -> Result<(), Disagreement> {
        let living = self.living(cluster);
        if living.is_empty() {
            // That is no fault of the protocol, and random scripts can cause it.
            return Ok(());
        }
        if self.is_tainted(cluster) {
            cluster.agreement_among_lies(&living)
        } else {
            cluster.agreement_among(&living)
        }
    }

    /// Runs for `time`, and records when the hosts first agree.
    fn pass<R: Rider>(&mut self, cluster: &mut Cluster<R>, time: Duration) -> Result<(), Violation> {
        let (start, until) = (cluster.now(), cluster.now() + time);
        while self.agreed.is_none() && cluster.now() < until {
            let interval = next_poll(cluster.now().since(start));
            cluster.try_run(interval.min(until.since(cluster.now())))?;
            self.agreed = self.agreement(cluster).is_ok().then(|| cluster.now());
        }
        cluster.try_run(until.since(cluster.now()))
    }

    /// Checks L1 to L4: all hosts agree by the deadline. `within` is the time allowed, for the message.
    fn agree<R: Rider>(
        &mut self,
        cluster: &mut Cluster<R>,
        deadline: Time,
        within: Duration,
    ) -> Result<(), Violation> {
        let start = cluster.now();
        let mut retry = RETRY;
        while let Err(wrong) = self.agreement(cluster) {
            let waited = cluster.now().since(start);
            if cluster.now() >= deadline {
                return Err(self.violation(cluster, &wrong, within));
            }
            if waited >= retry {
                // When hundreds of hosts join at once, the contacts reject some of them.
                self.join(cluster, |cluster, host| {
                    is_isolated(cluster, host) && !cluster.host(host).has_restarted_alone()
                });
                retry = waited + RETRY;
            }
            cluster.try_run(next_poll(waited).min(deadline.since(cluster.now())))?;
        }
        self.agreed.get_or_insert(cluster.now());
        Ok(())
    }

    fn violation<R: Rider>(&self, cluster: &Cluster<R>, wrong: &Disagreement, within: Duration) -> Violation {
        // No host may consider an unreachable member alive.
        let living = self.living(cluster);
        let held = |at: HostId, of: HostId| {
            matches!(cluster.state(at, of), Some(State::Alive | State::Suspect)) && !living.contains(&of)
        };
        let ghost = living
            .iter()
            .find_map(|at| (0..cluster.hosts().len()).find(|of| held(*at, *of)).map(|of| (*at, of)));
        let name = |host: HostId| cluster.host(host).name().to_owned();
        let (invariant, members) = match ghost {
            Some((at, of)) => (invariant!(L1), vec![name(at), name(of)]),
            None => (invariant!(L2), vec![wrong.at.clone(), wrong.about.clone()]),
        };
        let what = format!("{within:?} after all faults and workloads ended, {wrong}\n{}", cluster.picture());
        Violation { invariant: invariant.into(), at: cluster.now(), members, what }
    }

    /// Checks L2: the views stay equal, and nothing happens unless requested.
    fn silence<R: Rider>(&mut self, cluster: &mut Cluster<R>) -> Result<(), Violation> {
        cluster.try_run(SETTLE)?;
        let living = self.living(cluster);
        if let Err(wrong) = self.agreement_on_members(cluster) {
            return Err(self.violation(cluster, &wrong, SETTLE));
        }
        // A TTL may have just expired, and the update may still be spreading.
        self.agree(cluster, cluster.now() + SETTLE, SETTLE)?;
        let is_tainted = self.is_tainted(cluster);
        quiescence::last(cluster, &living, is_tainted)
    }
}

/// The pause before the next convergence check. Comparing all views is expensive, so long waits poll less often.
const fn next_poll(waited: Duration) -> Duration {
    if waited.as_nanos() < SETTLE.as_nanos() { POLL_INTERVAL } else { Duration::from_secs(5) }
}

/// Whether a host is leaving, or has restarted and has yet to rejoin.
fn is_in_transition<R: Rider>(cluster: &Cluster<R>, host: HostId) -> bool {
    cluster.status(host, host) != Some(Status::Alive)
        || cluster.host(host).life() > 0 && is_isolated(cluster, host)
}

fn is_isolated<R: Rider>(cluster: &Cluster<R>, host: HostId) -> bool {
    cluster.host(host).node().is_some_and(|node| quiescence::is_alone(&node.stats()))
}
