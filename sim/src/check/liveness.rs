//! L1, L3, L4 and L9: liveness while no severe fault is active.
//!
//! An event creates an obligation, which is checked once, at its deadline. A severe fault cancels all
//! obligations. When it is over, L1 and L3 start again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::{Command, Config, Decision, Input, Output, Reply, State, Status, Time, Token, View};

use super::bounds;
use crate::faults::Severity;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

/// A member in one host's view.
type HeldMember = (HostId, Arc<str>);

#[derive(Clone, Debug, Default)]
pub(super) struct Liveness {
    due: BTreeMap<(Time, u64), Obligation>,
    next_id: u64,
    /// The members that each host considers suspect or dead, and since when.
    doubted: BTreeMap<HeldMember, Time>,
    /// When each host's process started.
    started: Vec<Time>,
    /// For each host that is not running, when its process ended.
    ended: BTreeMap<HostId, Time>,
    leaving: BTreeSet<HostId>,
    /// A severe fault began or ended: once none is active, suspect and dead members must recover.
    unhealed: bool,
    /// When the last L1 obligation was created. One covers all processes that end at the same instant.
    detecting_since: Option<Time>,
    /// The contact addresses of each join in progress.
    joining: BTreeMap<(HostId, Token), Vec<SocketAddr>>,
}

#[derive(Clone, Debug)]
struct Obligation {
    made: Time,
    what: Goal,
}

#[derive(Clone, Debug)]
enum Goal {
    /// L1: no member whose process had already ended is considered alive.
    Detected,
    /// L4: the member is considered alive again.
    Refuted { at: HostId, member: Arc<str> },
    /// L3: all members that were considered suspect or dead are considered alive again.
    Healed,
    /// L9: the newcomer and the members known to one of its contacts have learned of each other.
    Joined { newcomer: HostId, known: Vec<View> },
}

impl Liveness {
    /// Handles an observation, and checks the obligations that are due.
    #[inline]
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        host: HostId,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        let due = self.due.first_key_value().is_some_and(|((due, _), _)| *due <= world.now());
        let found = if due { self.check_due(world) } else { None };
        if let Observation::Fault { .. } = observed {
            // A fault is observed before its effects begin or end.
            if world.severity_of(observed) == Severity::Severe {
                self.cancel(world);
            }
            return found;
        }
        if self.unhealed && world.severity() < Severity::Severe {
            self.unhealed = false;
            self.must_detect(world);
            self.must_heal(world);
        }
        match observed {
            Observation::Started => {
                self.started.resize(self.started.len().max(host + 1), Time::ZERO);
                self.started[host] = world.now();
                self.ended.remove(&host);
                self.leaving.remove(&host);
            }
            Observation::Stopped => {
                self.ended.insert(host, world.now());
                self.must_detect(world);
                self.doubted.retain(|(at, _), _| *at != host);
                self.joining.retain(|(at, _), _| *at != host);
            }
            Observation::Input(Input::Command { token, command }) => self.on_command(host, *token, command),
            Observation::Output(Output::Trace(trace)) => self.on_decision(world, host, &trace.decision),
            Observation::Output(Output::Reply { token, result }) => {
                let contacts = self.joining.remove(&(host, *token));
                if let (Some(contacts), Ok(Reply::Joined { contacted, .. })) = (contacts, result)
                    && *contacted > 0
                {
                    self.on_joined(world, host, &contacts);
                }
            }
            _ => {}
        }
        found
    }

    fn cancel<R: Rider>(&mut self, world: &World<R>) {
        for obligation in std::mem::take(&mut self.due).into_values() {
            let invariant = match obligation.what {
                Goal::Detected => invariant!(L1),
                Goal::Healed => invariant!(L3),
                Goal::Refuted { .. } => invariant!(L4),
                Goal::Joined { .. } => invariant!(L9),
            };
            world.exercised.excuse(invariant, 1);
        }
        (self.unhealed, self.detecting_since) = (true, None);
    }

    fn require(&mut self, made: Time, due: Time, what: Goal) {
        self.next_id += 1;
        self.due.insert((due, self.next_id), Obligation { made, what });
    }

    fn on_command(&mut self, host: HostId, token: Token, command: &Command) {
        match command {
            Command::Leave => drop(self.leaving.insert(host)),
            Command::Join { addresses, .. } | Command::Rejoin { addresses } => {
                let parse = |text: &String| text.rsplit('/').next()?.parse().ok();
                self.joining.insert((host, token), addresses.iter().filter_map(parse).collect());
            }
            _ => {}
        }
    }

    fn on_decision<R: Rider>(&mut self, world: &World<R>, at: HostId, decision: &Decision) {
        let Decision::State { member, after, .. } = decision else { return };
        let key = (at, member.clone());
        match after {
            State::Suspect | State::Dead => {}
            // SWIM forgets dead members long before the Serf layer stops dialing them.
            State::Forgotten => return,
            State::Alive | State::Left => {
                self.doubted.remove(&key);
                return;
            }
        }
        let (now, config) = (world.now(), world.host(at).config());
        if self.doubted.contains_key(&key) {
            return;
        }
        self.doubted.insert(key, now);
        if self.reachable(world, at, member, now).is_some()
            && bounds::apply(world, config, invariant!(L4), Severity::Lossy)
            && let Some(bound) = bounds::refutation(config, world.hosts().len())
        {
            self.require(now, now + bound, Goal::Refuted { at, member: member.clone() });
        }
    }

    /// Creates the L1 obligation for processes that have ended, now or during faults.
    fn must_detect<R: Rider>(&mut self, world: &World<R>) {
        let n = world.hosts().len();
        let applies = |host: &Host<R>| bounds::apply(world, host.config(), invariant!(L1), Severity::Lossy);
        if self.ended.is_empty()
            || self.detecting_since == Some(world.now())
            || !world.hosts().iter().all(applies)
        {
            return;
        }
        self.detecting_since = Some(world.now());
        let bounds = world.hosts().iter().map(|host| bounds::completeness(host.config(), n));
        if let Some(slowest) = bounds.collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().max()) {
            self.require(world.now(), world.now() + slowest, Goal::Detected);
        }
    }

    /// Creates the L3 obligation after the last fault.
    fn must_heal<R: Rider>(&mut self, world: &World<R>) {
        let now = world.now();
        let Some(first) = world.hosts().first().filter(|_| !self.doubted.is_empty()) else { return };
        let config = first.config();
        let bound = bounds::heal(config, world.hosts().len(), self.log_miss_chance(world));
        if let (true, Some(bound)) = (bounds::is_prompt(world.net(), config), bound) {
            self.require(now, now + bound, Goal::Healed);
        }
    }

    /// The logarithm of the chance that every reconnect of one round fails.
    fn log_miss_chance<R: Rider>(&self, world: &World<R>) -> f64 {
        let mut failed: BTreeMap<HostId, (usize, usize)> = BTreeMap::new();
        for (at, member) in self.doubted.keys() {
            let counts = failed.entry(*at).or_default();
            counts.0 += usize::from(self.reachable(world, *at, member, world.now()).is_some());
            counts.1 += 1;
        }
        let mut log_chance = 0.0;
        for (at, (reachable, all)) in failed {
            let Some(node) = world.host(at).node() else { continue };
            let stats = node.stats();
            let others = (stats.members - stats.failed - stats.left).max(1);
            let share = (all as f64 / others as f64).min(1.0) * reachable as f64 / all as f64;
            log_chance += libm::log(1.0 - share);
        }
        log_chance
    }

    /// Whether a running, reachable member is suspect or dead in some view.
    pub(super) fn is_healing<R: Rider>(&self, world: &World<R>) -> bool {
        self.doubted.keys().any(|(at, member)| self.reachable(world, *at, member, world.now()).is_some())
    }

    fn on_joined<R: Rider>(&mut self, world: &World<R>, newcomer: HostId, contacts: &[SocketAddr]) {
        let config = world.host(newcomer).config();
        if !bounds::apply(world, config, invariant!(L9), Severity::Lossy)
            || world.exercised.excuses(invariant!(L9), self.is_healing(world))
        {
            return;
        }
        let known: Vec<View> = contacts
            .iter()
            .filter_map(|addr| world.net().addresses.get(addr))
            .filter_map(|contact| Some(world.host(*contact).node()?.view()))
            .collect();
        let n = world.hosts().len();
        if let (false, Some(bound)) = (known.is_empty(), bounds::spread(config, n)) {
            self.require(world.now(), world.now() + bound, Goal::Joined { newcomer, known });
        }
    }

    /// Whether a host has been running since `since`, is not leaving, and has had no long stall.
    fn was_there<R: Rider>(&self, world: &World<R>, host: HostId, since: Time) -> bool {
        let machine = world.host(host);
        let started = self.started.get(host).copied().unwrap_or(Time::ZERO);
        machine.node().is_some()
            && !has_stalled_after(world, host, since)
            && !self.leaving.contains(&host)
            && started <= since
    }

    /// The host of `member` in `at`'s view, if both hosts have run since `since`, are compatible, and the entry has the
    /// host's address.
    fn reachable<R: Rider>(&self, world: &World<R>, at: HostId, member: &str, since: Time) -> Option<HostId> {
        let here = world.host(at);
        let held = here.node()?.members().get(member)?;
        // A member that was forced out is not dialed.
        if matches!(held.status(), Status::Left | Status::None) {
            return None;
        }
        let addr = held.addr();
        let host = *world.net().addresses.get(&addr)?;
        let there = world.host(host);
        let same = there.name() == member && there.addr() == addr;
        let both = self.was_there(world, at, since) && self.was_there(world, host, since);
        (same && both && are_compatible(here.config(), there.config())).then_some(host)
    }

    fn check_due<R: Rider>(&mut self, world: &World<R>) -> Option<Violation> {
        while let Some(first) = self.due.first_entry() {
            if first.key().0 > world.now() {
                return None;
            }
            let obligation = first.remove();
            let found = match &obligation.what {
                Goal::Detected => self.check_detected(world, obligation.made),
                Goal::Refuted { at, member } => self.refuted(world, obligation.made, *at, member),
                Goal::Healed => self.healed(world, obligation.made),
                Goal::Joined { newcomer, known } => self.joined(world, obligation.made, *newcomer, known),
            };
            if found.is_some() {
                return found;
            }
        }
        None
    }

    fn check_detected<R: Rider>(&self, world: &World<R>, made: Time) -> Option<Violation> {
        let runs = |name: &str| world.hosts().iter().any(|host| host.name() == name && host.node().is_some());
        for (of, since) in self.ended.iter().filter(|(_, since)| **since <= made) {
            exercised!(world, L1);
            let stopped = world.host(*of);
            let holds = |(at, machine): &(HostId, &Host<R>)| {
                let held = machine.member(stopped.name());
                let alive = held.is_some_and(|held| matches!(held.state(), State::Alive | State::Suspect));
                alive && self.was_there(world, *at, made)
            };
            if let Some((at, machine)) = world.hosts().iter().enumerate().find(holds)
                && !runs(stopped.name())
            {
                let what = format!(
                    "{} has been down since {since}, but {} still considers it alive",
                    stopped.name(),
                    machine.name()
                );
                return violation(world, invariant!(L1), at, stopped.name(), what);
            }
        }
        None
    }

    fn refuted<R: Rider>(
        &self,
        world: &World<R>,
        made: Time,
        at: HostId,
        member: &Arc<str>,
    ) -> Option<Violation> {
        if world.hosts().iter().any(|host| *host.name() == **member && host.node().is_some()) {
            exercised!(world, L4);
        }
        let since = self.doubted.get(&(at, member.clone()))?;
        if *since != made {
            return None;
        }
        let there = world.host(self.reachable(world, at, member, made)?);
        if has_conflict(world, member, there.addr()) || !is_known(world, world.host(at)) {
            return None;
        }
        let what = format!(
            "{member} is running and reachable, but {} has considered it suspect or failed since {made}",
            world.host(at).name()
        );
        violation(world, invariant!(L4), at, member, what)
    }

    fn healed<R: Rider>(&self, world: &World<R>, made: Time) -> Option<Violation> {
        exercised!(world, L3);
        let old = self.doubted.iter().filter(|(_, since)| **since <= made);
        let (at, member) = old
            .map(|(held, _)| held)
            .find(|(at, member)| self.reachable(world, *at, member, made).is_some())?;
        let name = world.host(*at).name();
        let what = format!(
            "{member} is running and no fault has been active since {made}, but {name} still considers that member \
             failed"
        );
        violation(world, invariant!(L3), *at, member, what)
    }

    fn joined<R: Rider>(
        &self,
        world: &World<R>,
        made: Time,
        newcomer: HostId,
        known: &[View],
    ) -> Option<Violation> {
        let machine = world.host(newcomer);
        if !self.was_there(world, newcomer, made) {
            return None;
        }
        exercised!(world, L9);
        let missing = known.iter().map(|view| self.missing(world, made, newcomer, view));
        // The newcomer only needs to have joined through one of the contacts.
        let (at, of) = missing.reduce(|best, next| best.and(next))??;
        let (at_name, of_name) = (world.host(at).name(), world.host(of).name());
        let what =
            format!("{} joined at {made}, but {at_name} still does not know about {of_name}", machine.name());
        violation(world, invariant!(L9), at, of_name, what)
    }

    /// Finds a pair of the newcomer and a member of the contact's view in which the first host does not know the
    /// second.
    fn missing<R: Rider>(
        &self,
        world: &World<R>,
        made: Time,
        newcomer: HostId,
        known: &View,
    ) -> Option<(HostId, HostId)> {
        let me = world.host(newcomer);
        let mine = me.node()?.view();
        let holds = |view: &View, of: &Host<R>| {
            let held = view.get(of.name());
            // Address conflicts have their own rules. A member whose leave is being refuted also counts as known.
            held.is_some_and(|held| {
                matches!(held.status(), Status::Alive | Status::Leaving) || held.addr() != of.addr()
            })
        };
        for (host, there) in world.hosts().iter().enumerate() {
            let was_known = known
                .get(there.name())
                .is_some_and(|m| m.status() == Status::Alive && m.addr() == there.addr());
            if host == newcomer
                || !was_known
                || !self.was_there(world, host, made)
                || !are_compatible(me.config(), there.config())
            {
                continue;
            }
            if !holds(&mine, there) {
                return Some((newcomer, host));
            }
            if !there.node().is_some_and(|node| holds(&node.view(), me)) {
                return Some((host, newcomer));
            }
        }
        None
    }
}

/// Whether a host has stalled for long, as a slow [`Machine`](crate::Machine) may without any fault. The stall at whose end an
/// obligation was created does not count.
pub(super) fn has_stalled_after<R: Rider>(world: &World<R>, host: HostId, since: Time) -> bool {
    world.host(host).has_stalled_since(since + Duration::from_nanos(1), world.now())
}

/// Whether some view still has this name at a previous address. Members with such a view do not forward updates about
/// the name.
fn has_conflict<R: Rider>(world: &World<R>, name: &str, addr: SocketAddr) -> bool {
    world.hosts().iter().any(|host| host.member(name).is_some_and(|held| held.addr() != addr))
}

/// Whether most running hosts know this host at its current address. After restarting at a new address, a host receives
/// nothing from the others until they forget the old address.
fn is_known<R: Rider>(world: &World<R>, host: &Host<R>) -> bool {
    let held = world.hosts().iter().filter_map(|other| other.member(host.name()));
    2 * held.filter(|held| held.addr() == host.addr()).count() > world.living().len()
}

/// Whether two members have the same gossip keys and label, and so can decode each other's packets.
pub(super) fn are_compatible(a: &Config, b: &Config) -> bool {
    a.security == b.security
}

fn violation<R: Rider>(
    world: &World<R>,
    invariant: &str,
    at: HostId,
    about: &str,
    what: String,
) -> Option<Violation> {
    let members = vec![world.host(at).name().to_owned(), about.to_owned()];
    Some(Violation { invariant: invariant.to_owned(), at: world.now(), members, what })
}
