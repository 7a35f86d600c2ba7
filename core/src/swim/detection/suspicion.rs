//! Suspicions: a deadline that independent confirmations shorten (`core/docs/gossip.md#suspicion`;
//! the Lifeguard paper's local health aware suspicion).
//!
//! When members fail one after another, too few may be left to confirm a suspicion, so the timeout then drops to its
//! minimum. In memberlist, the count includes dead members, so the last of many failures takes longest to detect.

use alloc::sync::Arc;
use core::time::Duration;

use smallvec::SmallVec;

use crate::config;
use crate::interface::time::Time;
use crate::swim::detection::grace::Grace;

/// Members that must find a port closed. One or two may sit behind a firewall that rejects connections.
const WITNESSES: usize = 3;

/// A member under suspicion.
#[derive(Clone, Debug)]
pub(crate) struct Suspicion {
    start: Time,
    min: Duration,
    max: Duration,
    /// Confirmations that bring the time-out down to `min`.
    needed: u32,
    /// The members that suspect it; the first accuser is no confirmation.
    accusers: SmallVec<[Arc<str>; 4]>,
    /// Live members when it began.
    members: usize,
    /// `None`: a closed port is no evidence.
    closed_port: Option<ClosedPort>,
    /// Some member knows that the suspect's port looks closed while it runs.
    is_firewalled: bool,
    pub(super) grace: Grace,
}

/// Evidence that the suspect's process has ended: the kernel accepts connections for one that is only slow.
#[derive(Clone, Copy, Debug)]
struct ClosedPort {
    timeout: Duration,
    /// When the first witness found the port closed.
    since: Time,
    witnesses: u8,
    needed: u8,
}

impl ClosedPort {
    const fn is_proven(&self) -> bool {
        self.witnesses >= self.needed
    }
}

impl Suspicion {
    /// A suspicion raised by `from` among `members` live members. (memberlist counts the dead too, and waits for their
    /// confirmations.)
    pub(crate) fn new(config: &config::Config, members: usize, from: Arc<str>, now: Time) -> Self {
        let (min, max) = bounds(config, members);
        let needed = needed(&config.suspicion, members);
        let mut accusers = SmallVec::new();
        accusers.push(from);
        Suspicion {
            start: now,
            min,
            max,
            needed,
            accusers,
            members,
            closed_port: None,
            is_firewalled: false,
            grace: Grace::default(),
        }
    }

    /// Switches to fast detection: the time-outs of a small cluster, and a closed port as evidence.
    pub(crate) fn shorten(&mut self, config: &config::Config) {
        (self.min, self.max) = bounds(config, 1);
        // All others in a cluster of three, and never one alone.
        let needed = self.members.saturating_sub(1).clamp(2, WITNESSES) as u8;
        let evidence = |timeout| ClosedPort { timeout, since: Time::MAX, witnesses: 0, needed };
        self.closed_port = config.suspicion.closed_port.map(evidence);
    }

    /// Goes back to the time-outs without fast detection, and to no less than `floor`. Returns whether one has grown.
    pub(crate) fn extend(&mut self, config: &config::Config, floor: Duration) -> bool {
        let before = (self.first_check(), self.deadline());
        let (min, max) = bounds(config, self.members);
        (self.min, self.max) = (self.min.max(min).max(floor), self.max.max(max).max(floor));
        self.closed_port = None;
        before != (self.first_check(), self.deadline())
    }

    /// The accuser that was counted last found the port closed, `age` ago. At most a quarter of the time-out is taken off
    /// for that, so that a member that learns of it late still has time to receive a refutation.
    pub(crate) fn add_witness(&mut self, now: Time, age: Duration) {
        if let Some(port) = &mut self.closed_port {
            port.witnesses = port.witnesses.saturating_add(1);
            port.since = port.since.min(now.before(age.min(port.timeout / 4)));
        }
    }

    /// Stops counting a closed port as evidence. Returns whether that is new.
    pub(crate) fn mark_firewalled(&mut self) -> bool {
        self.closed_port = None;
        !core::mem::replace(&mut self.is_firewalled, true)
    }

    pub(crate) const fn is_firewalled(&self) -> bool {
        self.is_firewalled
    }

    /// The member that raised the suspicion here.
    pub(crate) fn first_accuser(&self) -> &Arc<str> {
        &self.accusers[0]
    }

    /// How many accusers found the port closed.
    pub(crate) fn witnesses(&self) -> u8 {
        self.closed_port.map_or(0, |port| port.witnesses)
    }

    /// Whether some accusers found the port closed, but not enough.
    pub(crate) fn lacks_witnesses(&self) -> bool {
        self.closed_port.is_some_and(|port| port.witnesses > 0 && !port.is_proven())
    }

    /// Moves the start back by the age of an accusation, so that the suspicion times out at all members at the same
    /// moment. The shift is at most a quarter of the minimum time-out, so a forged age cannot end it early. Returns
    /// whether the start moved.
    pub(crate) fn backdate(&mut self, now: Time, age: Duration) -> bool {
        let began = now.before(age.min(self.min / 4));
        let earlier = began < self.start;
        self.start = self.start.min(began);
        earlier
    }

    /// Adds an accuser; returns whether it counted.
    pub(crate) fn confirm(&mut self, from: Arc<str>, is_witness: bool) -> bool {
        let counts = self.would_confirm(&from, is_witness);
        if counts {
            self.accusers.push(from);
        }
        counts
    }

    /// Whether an accuser would count. `is_witness`: it found the port closed.
    pub(crate) fn would_confirm(&self, from: &str, is_witness: bool) -> bool {
        let is_needed = self.confirmations() < self.needed
            || is_witness && self.closed_port.is_some_and(|port| !port.is_proven());
        is_needed && !self.accusers.iter().any(|known| **known == *from)
    }

    /// Independent confirmations so far.
    pub(crate) fn confirmations(&self) -> u32 {
        self.accusers.len() as u32 - 1
    }

    /// When it began, wherever that was.
    pub(crate) fn start(&self) -> Time {
        self.start
    }

    /// The start of a suspicion that ends in a failure now, unless the suspect's host has stayed silent. An early end
    /// counts as a crash too, because this node may have missed the witnesses.
    pub(crate) fn crashed_at(&self, now: Time) -> Option<Time> {
        (self.witnesses() > 0 || self.is_firewalled || now.since(self.start) < self.min / 2)
            .then_some(self.start)
    }

    /// Whether no further accuser counts.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.confirmations() >= self.needed && !self.lacks_witnesses()
    }

    /// Whether others suspect the member as well.
    pub(crate) fn has_confirmation(&self) -> bool {
        self.confirmations() > 0
    }

    /// Whether others suspect the member as well, or there are too few to confirm.
    pub(crate) fn is_attested(&self) -> bool {
        self.needed == 0 || self.has_confirmation()
    }

    /// When the suspect is declared dead.
    pub(crate) fn deadline(&self) -> Time {
        let deadline = self.start + timeout(self.min, self.max, self.confirmations(), self.needed);
        let proven = self.closed_port.filter(ClosedPort::is_proven);
        proven.map_or(deadline, |port| deadline.min(port.since + port.timeout))
    }

    /// When to first check whether enough members are left to confirm it.
    pub(crate) fn first_check(&self) -> Time {
        self.deadline().min(self.start + self.min)
    }

    /// Whether too few `members` are left to confirm it: then the shortest time-out counts, as it does for a
    /// suspicion that begins among so few.
    pub(crate) fn lacks_confirmers(&self, config: &config::Suspicion, members: usize) -> bool {
        needed(config, members) == 0
    }
}

/// Confirmations that count: none where too few others could give them.
fn needed(config: &config::Suspicion, members: usize) -> u32 {
    let configured = config.confirmations.unwrap_or_else(|| (config.mult - 2.0).max(0.0) as u32);
    if (members as u64) < u64::from(configured) + 2 { 0 } else { configured }
}

/// The shortest and longest time-out for a cluster's size.
pub(crate) fn bounds(config: &config::Config, members: usize) -> (Duration, Duration) {
    let min = config.suspicion.fixed.unwrap_or_else(|| {
        let scale = libm::log10(members.max(1) as f64).max(1.0);
        let scale = libm::floor(1000.0 * scale) / 1000.0;
        seconds(config.suspicion.mult * scale * config.probe.interval.as_secs_f64())
    });
    (min, seconds(config.suspicion.max_mult * min.as_secs_f64()))
}

/// The time-out after `confirmations`: from `max` down to `min` with their logarithm.
fn timeout(min: Duration, max: Duration, confirmations: u32, needed: u32) -> Duration {
    if needed == 0 {
        return min;
    }
    let fraction = libm::log(f64::from(confirmations) + 1.0) / libm::log(f64::from(needed) + 1.0);
    let raw = max.as_secs_f64() - fraction * (max.as_secs_f64() - min.as_secs_f64());
    Duration::from_millis(libm::floor(1000.0 * raw).max(0.0) as u64).max(min)
}

/// A duration of so many seconds, to the nanosecond, saturating.
fn seconds(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    fn config(make: fn(&str, core::net::SocketAddr) -> Config) -> Config {
        make("a", "127.0.0.1:7946".parse().unwrap())
    }

    /// Time-outs in milliseconds after 0, 1, 2, ... confirmations.
    fn timeouts(config: &Config, members: usize) -> alloc::vec::Vec<u128> {
        let mut suspicion = Suspicion::new(config, members, "first".into(), Time::ZERO);
        let mut seen = alloc::vec![suspicion.deadline().since(Time::ZERO).as_millis()];
        for accuser in ["a", "b", "c", "d", "e", "f"] {
            if suspicion.confirm(accuser.into(), false) {
                seen.push(suspicion.deadline().since(Time::ZERO).as_millis());
            }
        }
        seen
    }

    #[test]
    fn timeouts_are_those_of_serf() {
        let lan = config(|n, a| Config::lan(n, a));
        let wan = config(|n, a| Config::wan(n, a));
        let local = config(|n, a| Config::local(n, a));
        assert_eq!(timeouts(&lan, 10), [24_000, 11_381, 4_000]);
        assert_eq!(timeouts(&wan, 10), [180_000, 115_398, 77_609, 50_797, 30_000]);
        assert_eq!(*timeouts(&lan, 50).last().unwrap(), 6_792);
        assert_eq!(*timeouts(&lan, 1000).last().unwrap(), 12_000);
        assert_eq!(*timeouts(&local, 50).last().unwrap(), 5_094);
        assert_eq!(timeouts(&lan, 3), [4_000], "too few others to confirm");
    }

    /// The deadline in milliseconds after accusations: when each arrived, its age, its accuser, and whether the port was closed.
    fn fast_deadline(members: usize, accusations: &[(u64, u64, &str, bool)]) -> u128 {
        let lan = config(|n, a| Config::lan(n, a));
        let mut suspicion = Suspicion::new(&lan, members, accusations[0].2.into(), Time::ZERO);
        suspicion.shorten(&lan);
        for (number, &(at, age, from, is_closed)) in accusations.iter().enumerate() {
            if (number == 0 || suspicion.confirm(from.into(), is_closed)) && is_closed {
                suspicion.add_witness(Time::ZERO + Duration::from_millis(at), Duration::from_millis(age));
            }
        }
        suspicion.deadline().since(Time::ZERO).as_millis()
    }

    #[test]
    fn three_witnesses_of_a_closed_port_end_a_suspicion_a_second_after_the_first() {
        let (silent, closed) = (|from| (0, 0, from, false), |at, from| (at, 0, from, true));
        let late = |from| (2000, 2000, from, true);
        for (members, accusations, expected) in [
            (1000, &[silent("a")][..], 24_000),
            (1000, &[silent("a"), silent("b"), silent("c")], 4000),
            (1000, &[closed(0, "a"), silent("b"), silent("c")], 4000),
            (1000, &[closed(0, "a"), closed(100, "b"), silent("c")], 4000),
            (1000, &[closed(0, "a"), closed(100, "b"), closed(200, "c")], 1000),
            (1000, &[closed(0, "a"), closed(100, "b"), closed(200, "b"), closed(300, "a")], 11_381),
            (1000, &[silent("a"), silent("b"), closed(900, "c"), closed(950, "d"), closed(990, "e")], 1900),
            (1000, &[silent("a"), late("b"), late("c"), late("d")], 2750),
            (3, &[closed(0, "a"), closed(100, "b")], 1000),
            (2, &[closed(0, "a")], 4000),
        ] {
            assert_eq!(fast_deadline(members, accusations), expected, "{members}: {accusations:?}");
        }
    }

    #[test]
    fn an_accuser_counts_once_and_the_first_not_at_all() {
        let lan = config(|n, a| Config::lan(n, a));
        let mut suspicion = Suspicion::new(&lan, 10, "a".into(), Time::ZERO);
        assert!(!suspicion.confirm("a".into(), false));
        assert!(suspicion.confirm("b".into(), false));
        assert!(!suspicion.confirm("b".into(), false));
        assert_eq!(suspicion.confirmations(), 1);
    }
}
