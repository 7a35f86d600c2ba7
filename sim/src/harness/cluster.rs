//! A running cluster, with the API for tests.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::{Command, Config, QueryParams, Time, Token};

use super::action_log::ActionLog;
use crate::expect::Monitor;
use crate::faults::{Fault, FaultKind, LinkPick, Pick, RestartMode, Shape};
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::Violation;
use crate::workload::{Task, Work};
use crate::world::{Start, World};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A simulated cluster that a test can run, inspect and inject faults into.
///
/// ```
/// use std::time::Duration;
/// use tidings_core::Status;
/// use tidings_sim::Cluster;
///
/// let secs = Duration::from_secs;
/// let mut cluster = Cluster::lan(5).seed(7).start();
/// cluster.run(secs(2));
/// cluster.crash(3);
/// cluster.eventually(secs(60), |c| c.all_hold(3, Some(Status::Failed)));
/// cluster.restart(3);
/// cluster.eventually(secs(30), |c| c.all_hold(3, Some(Status::Alive)));
/// ```
///
/// Every call takes effect at the current virtual time; time passes only in [`run`](Self::run) and
/// [`eventually`](Self::eventually). The same plan and the same calls give the same run, byte for byte, and
/// so the same [`digest`](World::digest). A method that starts a fault panics if none of the hosts that you list exists.
pub struct Cluster<R: Rider = ()> {
    pub(crate) world: World<R>,
    pub(crate) invariants: Vec<Invariant<R>>,
    /// Partitions and cuts made by the test.
    cuts: Vec<usize>,
    /// Pauses made by the test, by host.
    holds: BTreeMap<HostId, Vec<usize>>,
    /// The test's actions, for export as a script.
    pub(crate) action_log: ActionLog,
    /// The cluster never runs past this time.
    pub(crate) end: Option<Time>,
    /// The test's calls to actors, if it records them. Their type depends on the actor.
    pub(crate) calls: Option<Box<dyn Any>>,
    /// Checks a scenario's expectations. It is also one of the world's watchers.
    pub(crate) monitor: Option<Rc<RefCell<Monitor>>>,
}

/// A named check of the cluster, which returns a description of any violation.
pub(crate) struct Invariant<R: Rider> {
    name: String,
    check: Box<dyn Check<R>>,
}

impl<R: Rider> Invariant<R> {
    pub(crate) fn new(
        name: String,
        check: impl FnMut(&Cluster<R>) -> Option<String> + Clone + 'static,
    ) -> Self {
        Invariant { name, check: Box::new(check) }
    }
}

/// A predicate that can be cloned into a fork.
trait Check<R: Rider>: FnMut(&Cluster<R>) -> Option<String> {
    fn fork(&self) -> Box<dyn Check<R>>;
}

impl<R: Rider, F: FnMut(&Cluster<R>) -> Option<String> + Clone + 'static> Check<R> for F {
    fn fork(&self) -> Box<dyn Check<R>> {
        Box::new(self.clone())
    }
}

impl<R: Rider> std::ops::Deref for Cluster<R> {
    type Target = World<R>;

    fn deref(&self) -> &World<R> {
        &self.world
    }
}

impl<R: Rider> std::ops::DerefMut for Cluster<R> {
    fn deref_mut(&mut self) -> &mut World<R> {
        &mut self.world
    }
}

impl<R: Rider> Cluster<R> {
    pub(crate) fn of(world: World<R>) -> Self {
        Cluster {
            world,
            invariants: Vec::new(),
            cuts: Vec::new(),
            holds: BTreeMap::new(),
            action_log: ActionLog::default(),
            end: None,
            calls: None,
            monitor: None,
        }
    }

    /// Runs the cluster for the given amount of virtual time.
    ///
    /// # Panics
    /// If a [watcher](crate::Watch) or an [invariant](Self::invariant) finds a violation. The message describes it.
    #[track_caller]
    pub fn run(&mut self, time: Duration) -> &mut Self {
        if let Err(violation) = self.try_run(time) {
            panic!("{}", self.failure(&violation.to_string(), violation.at, &violation.members));
        }
        self
    }

    /// Like [`run`](Self::run), but returns an invariant violation instead of panicking.
    ///
    /// # Errors
    /// Returns the first violation.
    pub fn try_run(&mut self, time: Duration) -> Result<(), Violation> {
        let requested = self.now() + time;
        let until = self.end.map_or(requested, |end| end.min(requested));
        loop {
            let next = self.monitor.as_ref().and_then(|monitor| monitor.borrow().next_time());
            let stop = next.map_or(until, |next| next.min(until));
            self.advance(stop);
            if let Some(monitor) = self.monitor.as_ref().filter(|_| self.world.violations().is_empty())
                && let Err(violation) = monitor.borrow_mut().poll(&self.world)
            {
                self.world.report(violation);
            }
            if stop == until || !self.violations().is_empty() {
                break;
            }
        }
        match self.violations().first() {
            Some(violation) => Err(violation.clone()),
            None if until < requested => Err(Violation::end(until)),
            None => Ok(()),
        }
    }

    fn advance(&mut self, until: Time) {
        if self.invariants.is_empty() {
            self.world.run_until(until);
        } else {
            let handled = |world: &World<R>| world.tally().inputs + world.riders.inputs;
            let mut inputs = handled(&self.world);
            while self.violations().is_empty() && self.world.step(until) {
                if std::mem::replace(&mut inputs, handled(&self.world)) != inputs {
                    self.check_invariants();
                }
            }
            self.world.pass(until);
        }
    }

    /// Adds a condition that must always hold. From now on, it is checked each time a node or a [`Rider`] (your own
    /// state machine on a host) handles an input, such as a packet or a timeout. `check` returns `None` if the
    /// invariant holds, or else a description of the violation.
    pub fn invariant(
        &mut self,
        name: impl Into<String>,
        check: impl FnMut(&Cluster<R>) -> Option<String> + Clone + 'static,
    ) -> &mut Self {
        self.invariants.push(Invariant::new(name.into(), check));
        self
    }

    pub(crate) fn check_invariants(&mut self) {
        let mut invariants = std::mem::take(&mut self.invariants);
        for Invariant { name, check } in &mut invariants {
            if let Some(what) = check(self) {
                let violation =
                    Violation { invariant: name.clone(), at: self.now(), members: Vec::new(), what };
                self.world.report(violation);
            }
        }
        self.invariants = invariants;
    }

    /// Asserts a condition on the current state.
    ///
    /// # Panics
    /// If `holds` returns `false`.
    #[track_caller]
    pub fn assert(&mut self, holds: impl FnOnce(&Cluster<R>) -> bool) -> &mut Self {
        assert!(holds(self), "{}", self.failure_now("assertion failed"));
        self
    }

    /// Runs the cluster until a condition is true. `holds` tests the condition, and is called every 10 ms. `within` is
    /// the timeout. Returns the virtual time that passed.
    ///
    /// # Panics
    /// If the condition is still false at the timeout, or an invariant is violated.
    #[track_caller]
    pub fn eventually(&mut self, within: Duration, mut holds: impl FnMut(&Cluster<R>) -> bool) -> Duration {
        let start = self.now();
        while !holds(self) {
            let passed = self.now().since(start);
            assert!(passed < within, "{}", self.failure_now(&format!("condition not met within {within:?}")));
            self.run(POLL_INTERVAL);
        }
        self.now().since(start)
    }

    // Host faults.

    /// Kills a host's process; its machine stays up.
    pub fn crash(&mut self, host: HostId) -> &mut Self {
        let now = self.now();
        self.action_log.crashes(self.world.script_clock.time_after_hosts(now), host);
        self.world.stop(host, true);
        self
    }

    /// Restarts a crashed host. Its node restores any state saved on its disk, then rejoins the cluster by contacting
    /// up to four running hosts.
    ///
    /// # Panics
    /// If the host's process is already running.
    pub fn restart(&mut self, host: HostId) -> &mut Self {
        let remembers = self.host(host).disk.remembers();
        let only_snapshot = remembers && self.host(host).disk.registrations().is_empty();
        self.world.start(host, if remembers { Start::Restored } else { Start::Fresh });
        let mut via = self.living();
        via.truncate(4);
        self.action_log.restarts(self.script_time(), host, &via, only_snapshot);
        self.world.join(host, &via);
        self
    }

    /// Changes a host's configuration. The change takes effect when the host next restarts.
    pub fn reconfigure(&mut self, host: HostId, edit: impl FnOnce(&mut Config)) -> &mut Self {
        edit(Arc::make_mut(&mut self.world.host_mut(host).config));
        self
    }

    /// Pauses a host's process until [`thaw`](Self::thaw) is called. Inputs are queued in the meantime.
    pub fn freeze(&mut self, host: HostId) -> &mut Self {
        self.hold(host, FaultKind::Freeze { members: Pick::These(vec![host]) })
    }

    /// Blocks a host's network I/O until [`thaw`](Self::thaw) is called. The host's timers keep running.
    pub fn block_io(&mut self, host: HostId) -> &mut Self {
        self.hold(host, FaultKind::BlockIo { members: Pick::These(vec![host]) })
    }

    /// Resumes a host that was paused by [`freeze`](Self::freeze) or blocked by [`block_io`](Self::block_io).
    pub fn thaw(&mut self, host: HostId) -> &mut Self {
        for fault in self.holds.remove(&host).unwrap_or_default() {
            self.world.end_fault(fault);
        }
        self
    }

    fn hold(&mut self, host: HostId, what: FaultKind) -> &mut Self {
        let fault = self.begin_fault(what);
        self.holds.entry(host).or_default().push(fault);
        self
    }

    #[track_caller]
    fn begin_fault(&mut self, mut what: FaultKind) -> usize {
        self.check_targets(&mut what);
        self.world.begin(what)
    }

    /// A fault on hosts that do not exist would let a test pass without testing anything.
    #[track_caller]
    fn check_targets(&self, what: &mut FaultKind) {
        let count = self.hosts().len();
        for pick in what.picks() {
            let Pick::These(hosts) = pick else { continue };
            if let Some(host) = hosts.iter().find(|host| **host >= count) {
                let problem =
                    format!("there is no host {host}: the cluster has {count} hosts, numbered from 0");
                assert!(hosts.iter().any(|host| *host < count), "{problem}");
                eprintln!("warning: {problem}");
            }
        }
    }

    /// Schedules a fault. Its start time is relative to the start of the run.
    pub fn fault(&mut self, fault: Fault) -> &mut Self {
        self.world.plan(fault);
        self
    }

    /// Schedules application activity, such as sending user events or queries. Its start time is relative to the start
    /// of the run.
    pub fn work(&mut self, work: Work) -> &mut Self {
        self.world.plan_work(work);
        self
    }

    /// Starts a fault now, for the given duration.
    #[track_caller]
    pub fn trouble(&mut self, lasts: Duration, mut what: FaultKind) -> &mut Self {
        self.check_targets(&mut what);
        let at = self.now().since(Time::ZERO);
        self.fault(Fault::new(at, lasts, what))
    }

    // Network faults.

    /// Partitions the hosts in `side` from all others.
    #[track_caller]
    pub fn partition(&mut self, side: &[HostId]) -> &mut Self {
        let cut = self.begin_fault(FaultKind::Partition { shape: Shape::Apart(Pick::These(side.to_vec())) });
        self.cuts.push(cut);
        self
    }

    /// Blocks the link from one host to another, in that direction only.
    #[track_caller]
    pub fn cut(&mut self, from: HostId, to: HostId) -> &mut Self {
        let links = LinkPick { from: Pick::These(vec![from]), to: Pick::These(vec![to]), both: false };
        let cut = self.begin_fault(FaultKind::Block { datagrams: true, streams: true, links });
        self.cuts.push(cut);
        self
    }

    /// Makes partitioned and blocked links refuse new connections from now on, like a firewall's reject rule. By
    /// default, connection attempts are silently dropped.
    pub fn reject_connections(&mut self) -> &mut Self {
        self.action_log.beyond.insert("partitions and cut links that refuse connections");
        self.world.net_mut().rejects = true;
        self
    }

    /// Drops each packet with probability `rate` (0.0 to 1.0), until [`heal`](Self::heal) is called.
    pub fn loss(&mut self, rate: f64) -> &mut Self {
        let cut = self.begin_fault(FaultKind::Loss { rate, links: LinkPick::default() });
        self.cuts.push(cut);
        self
    }

    /// Ends all faults started by [`partition`](Self::partition), [`cut`](Self::cut) and [`loss`](Self::loss).
    pub fn heal(&mut self) -> &mut Self {
        for fault in std::mem::take(&mut self.cuts) {
            self.world.end_fault(fault);
        }
        self
    }

    // Application actions.

    /// Makes all other hosts join through the given host.
    pub fn join_all(&mut self, through: HostId) -> &mut Self {
        self.action_log.joins(self.script_time(), through);
        for host in 0..self.hosts().len() {
            if host != through {
                self.world.join(host, &[through]);
            }
        }
        self
    }

    /// Makes a host leave the cluster. Returns a token for looking up the [reply](World::reply).
    pub fn leave(&mut self, host: HostId) -> Token {
        self.action_log.does(self.script_time(), Task::Leave { members: Pick::These(vec![host]) });
        self.world.command(host, Command::Leave)
    }

    /// Sends a user event from a host. Returns a token for looking up the [reply](World::reply).
    pub fn event(&mut self, host: HostId, name: &str, payload: &[u8]) -> Token {
        let (members, bytes) = (Pick::These(vec![host]), payload.len());
        self.action_log.does(self.script_time(), Task::Event { members, name: name.into(), bytes });
        let payload = Bytes::copy_from_slice(payload);
        self.world.command(host, Command::UserEvent { name: name.into(), payload, coalesce: false })
    }

    /// Sends a query from a host. Returns a token for looking up the [reply](World::reply).
    pub fn query(&mut self, host: HostId, params: QueryParams) -> Token {
        let (members, name, relay) = (Pick::These(vec![host]), params.name.clone(), params.relay_factor);
        self.action_log.does(self.script_time(), Task::Query { members, name, relay, to: None });
        self.world.command(host, Command::Query(Box::new(params)))
    }

    /// Adds or updates tags on a host, keeping its other tags. Returns a token for looking up the
    /// [reply](World::reply).
    pub fn set_tags(&mut self, host: HostId, tags: &[(&str, &str)]) -> Token {
        for (key, _) in tags {
            let members = Pick::These(vec![host]);
            self.action_log.does(self.script_time(), Task::Tags { members, key: (*key).into() });
        }
        let set = tags.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        self.world.command(host, Command::UpdateTags { delete: Vec::new(), set, replace: false })
    }

    /// Crashes a host, and restarts it later. `time` is how long the host stays down. `comes_back` selects how the host
    /// restarts, such as with or without its saved state.
    pub fn crash_for(&mut self, host: HostId, time: Duration, comes_back: RestartMode) -> &mut Self {
        let members = Pick::These(vec![host]);
        self.trouble(time, FaultKind::Crash { members, comes_back, rolling: false })
    }
}

impl<R: Rider + Clone> Cluster<R> {
    /// Returns an independent copy of the cluster in its current state.
    ///
    /// Use it to try different faults from the same starting point: given the same calls, the copy and the original
    /// behave identically. Everything is copied: nodes, packets in flight, clocks, disks, faults and your [`Rider`]
    /// state machines. Member lists are copy-on-write, so a fork costs only a few kilobytes per node.
    ///
    /// [Invariants](Self::invariant) and [watchers](crate::Watch) are cloned too. If their closures capture an `Rc`,
    /// both clusters share its contents.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tidings_core::Status;
    /// use tidings_sim::Cluster;
    ///
    /// let secs = Duration::from_secs;
    /// let mut calm = Cluster::lan(5).seed(7).start();
    /// calm.run(secs(10));
    /// let mut troubled = calm.fork();
    /// troubled.crash(3).run(secs(30));
    /// calm.run(secs(30));
    /// assert_eq!(troubled.status(0, 3), Some(Status::Failed));
    /// assert_eq!(calm.status(0, 3), Some(Status::Alive));
    /// ```
    #[must_use]
    pub fn fork(&self) -> Self {
        let again = |known: &Invariant<R>| Invariant { name: known.name.clone(), check: known.check.fork() };
        Cluster {
            world: self.world.fork(),
            invariants: self.invariants.iter().map(again).collect(),
            cuts: self.cuts.clone(),
            holds: self.holds.clone(),
            action_log: self.action_log.clone(),
            end: self.end,
            // A cluster with actors or expectations cannot be forked.
            calls: None,
            monitor: None,
        }
    }
}
