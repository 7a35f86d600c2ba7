//! Measures how long service changes take to reach every host in a large cluster, such as one with thousands of hosts
//! and a hundred thousand instances.
//!
//! Every host starts with its share of the instances already registered and known to all hosts. Each instance has a TTL
//! check.

use std::sync::Arc;
use std::time::Duration;

use tidings_core::Time;
use tidings_core::registry::record::{Key, Kind, Record};
use tidings_core::trie::Trie;

use super::registration::{Registration, check_id};
use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::speed::{Stopwatch, resident_bytes};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The TTL of checks that must not expire during a scenario.
const LONG: Duration = Duration::from_secs(24 * 60 * 60);
/// The TTL of checks that are meant to expire.
const SHORT: Duration = Duration::from_secs(5);
/// Time limit for a change to reach all hosts.
const WITHIN: Duration = Duration::from_secs(600);

/// The changes or faults that a [`Scenario`] applies to its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Story {
    /// Service instances are updated one at a time, without faults. Each update is made one second after the previous
    /// one has reached all hosts.
    Spread {
        /// Number of instances that are re-registered.
        changes: usize,
    },
    /// Some hosts are partitioned from the rest for a while, and instances change on both sides meanwhile.
    Partition {
        /// Number of hosts that are cut off.
        hosts: usize,
        /// Duration of the partition.
        lasts: Duration,
        /// Number of instances that change on each side during the partition.
        changes: usize,
    },
    /// The TTL health checks of many service instances expire at the same moment.
    Expiry {
        /// Number of instances whose TTLs expire.
        instances: usize,
    },
    /// Some hosts lose power, and restart from their disks five seconds later. This happens three times.
    Storm {
        /// Number of hosts that lose power each time.
        hosts: usize,
    },
}

/// A service registry benchmark: the cluster size, the number of instances, and the changes or faults to simulate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// Number of hosts in the cluster.
    pub members: usize,
    /// Total number of service instances on all hosts.
    pub services: usize,
    /// The changes or faults to simulate.
    pub story: Story,
}

/// The results of a service registry benchmark ([`Scenario`]): how fast changes spread, and the traffic, time and
/// memory used.
#[derive(Clone, Debug)]
pub struct Measured {
    /// How long it took until 50%, 99%, 99.9% and all of the hosts had an up-to-date service catalog, as (fraction,
    /// time) pairs. Timing starts when a service changes, a partition ends or hosts restart. If that happens several
    /// times, the longest time for each fraction is reported. `None` means that the fraction was not reached within 10
    /// minutes.
    pub known: [(f64, Option<Duration>); 4],
    /// The simulated time that passed during the scenario.
    pub virtual_time: Duration,
    /// Wall-clock time to build the cluster.
    pub start: Duration,
    /// Wall-clock time to run the scenario, excluding the time to build the cluster.
    pub wall: Duration,
    /// Peak resident memory of the process, in bytes. `None` on systems other than Linux.
    pub memory: Option<u64>,
    /// Bytes sent in datagrams, per host per second.
    pub datagram_rate: f64,
    /// Bytes sent on streams, per host per second.
    pub stream_rate: f64,
}

struct Run {
    cluster: Cluster,
    per_host: usize,
    seed: u64,
    memory: Option<u64>,
    known: [(f64, Option<Duration>); 4],
}

impl Scenario {
    /// Runs the scenario with `seed`, and returns its measurements.
    #[must_use]
    pub fn measure(&self, seed: u64) -> Measured {
        let started = Stopwatch::start();
        let mut run = Run::new(self, seed);
        let start = started.elapsed();
        let (wall, begun) = (Stopwatch::start(), run.cluster.now());
        match self.story {
            Story::Spread { changes } => run.spread(changes),
            Story::Partition { hosts, lasts, changes } => run.partition(hosts, lasts, changes),
            Story::Expiry { .. } => run.expiry(),
            Story::Storm { hosts } => run.storm(hosts),
        }
        run.sample_memory();
        let virtual_time = run.cluster.now().since(begun);
        let metrics = || run.cluster.hosts().iter().filter_map(|host| Some(host.node()?.metrics()));
        let rate = |bytes: u64| bytes as f64 / self.members as f64 / virtual_time.as_secs_f64();
        Measured {
            known: run.known,
            virtual_time,
            start,
            wall: wall.elapsed(),
            memory: run.memory,
            datagram_rate: rate(metrics().map(|sent| sent.datagram_bytes_out).sum()),
            stream_rate: rate(metrics().map(|sent| sent.stream_bytes_out).sum()),
        }
    }
}

impl Run {
    fn new(scenario: &Scenario, seed: u64) -> Self {
        let Scenario { members, services, story } = *scenario;
        let plan = Cluster::lan(members).seed(seed).keep_events(false).registry();
        let durable = matches!(story, Story::Storm { .. });
        let mut cluster = plan.configure(|_, config| config.registry.durable = durable).start();
        let per_host = services.div_ceil(members);
        let dying = if let Story::Expiry { instances } = story { instances } else { 0 };
        cluster.have_registered(|host| {
            let services = (0..per_host).filter(|nth| host * per_host + nth < services);
            let instance = |nth: usize| {
                // Spread the expiring instances over all hosts: each host's first instance, then each host's second.
                let dies = nth * members + host < dying;
                let service = name(nth);
                Registration::of(&service).port(8000 + nth as i64).ttl(if dies { SHORT } else { LONG })
            };
            services.map(instance).collect()
        });
        let known = [0.5, 0.99, 0.999, 1.0].map(|share| (share, Some(Duration::ZERO)));
        Run { cluster, per_host, seed, memory: resident_bytes(), known }
    }

    fn sample_memory(&mut self) {
        self.memory = self.memory.max(resident_bytes());
    }

    /// Registers an instance of a host again.
    fn change(&mut self, host: HostId, nth: usize, repetition: usize) {
        let service = name(nth % self.per_host);
        self.cluster.register(host, Registration::of(&service).port(20_000 + repetition as i64).ttl(LONG));
    }

    /// Selects evenly spaced hosts.
    fn some(&self, count: usize) -> Vec<HostId> {
        let n = self.cluster.hosts().len();
        let shift = self.seed as usize;
        (0..count).map(|nth| (shift + nth * (n / 2 + 1).max(1) + nth * n / count.max(1)) % n).collect()
    }

    /// The current records of all owners.
    fn published(&self) -> Trie<Record> {
        let mut published = Trie::new();
        for host in self.cluster.living() {
            let machine = self.cluster.host(host);
            let Some(view) = machine.node().map(tidings_core::Node::registry) else { continue };
            let own = |kind, id: &str| {
                let name = Arc::from(machine.name());
                view.get(&Key { owner: Arc::clone(&name), node: name, kind, id: id.into() }).cloned()
            };
            published.extend(own(Kind::Node, ""));
            for service in (0..self.per_host).map(name) {
                published.extend(own(Kind::Service, &service));
                published.extend(own(Kind::Check, &check_id("ttl", &service)));
            }
        }
        published
    }

    /// Runs until all hosts have the owners' current records, and records how long each percentile of hosts took.
    fn until_known(&mut self) {
        let start = self.cluster.now();
        let published = self.published();
        let n = self.cluster.living().len();
        let mut reached = [None; 4];
        // The hosts that are not up to date yet, each with one record that it was missing. While a host still lacks
        // that record, the full diff is skipped.
        let mut lacking: Vec<(HostId, Option<Record>)> =
            self.cluster.living().into_iter().map(|host| (host, None)).collect();
        while !lacking.is_empty() && self.cluster.now().since(start) < WITHIN {
            self.cluster.run(POLL_INTERVAL);
            lacking.retain_mut(|(host, lacks)| {
                let Some(node) = self.cluster.host(*host).node() else { return true };
                let view = node.registry();
                if lacks.as_ref().is_none_or(|published| is_known(published, view.get(published.key()))) {
                    *lacks = last_unknown(&published, view.records());
                }
                lacks.is_some()
            });
            self.memory = self.memory.max(resident_bytes());
            let passed = self.cluster.now().since(start);
            for ((share, _), reached) in self.known.iter().zip(&mut reached) {
                let enough = (n - lacking.len()) as f64 >= (share * n as f64).floor();
                if enough && reached.is_none() {
                    *reached = Some(passed);
                }
            }
        }
        for ((_, longest), reached) in self.known.iter_mut().zip(reached) {
            *longest = longest.zip(reached).map(|(longest, reached)| longest.max(reached));
        }
    }

    fn spread(&mut self, changes: usize) {
        self.cluster.run(Duration::from_secs(1));
        for (repetition, host) in self.some(changes).into_iter().enumerate() {
            self.change(host, repetition, repetition);
            self.until_known();
            self.cluster.run(Duration::from_secs(1));
        }
    }

    fn partition(&mut self, hosts: usize, lasts: Duration, changes: usize) {
        self.cluster.run(Duration::from_secs(1));
        let n = self.cluster.hosts().len();
        let side: Vec<HostId> = (0..hosts).collect();
        self.cluster.partition(&side);
        for repetition in 0..changes {
            for (first, size) in [(0, hosts), (hosts, n - hosts)] {
                self.change(first + repetition % size, repetition / size, repetition);
            }
        }
        self.cluster.run(lasts);
        self.sample_memory();
        self.cluster.heal();
        self.until_known();
    }

    fn expiry(&mut self) {
        let expires = Time::ZERO + SHORT;
        self.cluster.run(expires.since(self.cluster.now()));
        self.until_known();
    }

    fn storm(&mut self, hosts: usize) {
        use crate::faults::{FaultKind, Pick, RestartMode};

        let (down, secs) = (Duration::from_secs(5), Duration::from_secs);
        for round in 0..3 {
            self.cluster.run(secs(2));
            let members = Pick::Random(hosts);
            let comes_back = RestartMode::WithState;
            self.cluster.trouble(down, FaultKind::PowerLoss { members, comes_back });
            self.cluster.run(down + POLL_INTERVAL);
            self.sample_memory();
            let host = self.some(3)[round];
            self.change(host, round, round);
            self.until_known();
        }
    }
}

/// The name of the nth service of each host.
fn name(nth: usize) -> String {
    format!("service-{nth}")
}

/// Whether `held` is this version of the record, or a later one.
fn is_known(published: &Record, held: Option<&Record>) -> bool {
    held.is_some_and(|held| held.stamp() >= published.stamp())
}

/// The last record, in sync order, that `held` lacks. Once that record has arrived, most others have too.
fn last_unknown(published: &Trie<Record>, held: &Trie<Record>) -> Option<Record> {
    let mut last = None;
    published.diff(held, |published, held| {
        last = published.filter(|published| !is_known(published, held)).or(last);
    });
    last.cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measure(story: Story) -> Measured {
        Scenario { members: 60, services: 600, story }.measure(3)
    }

    fn all_know(measured: &Measured) -> Duration {
        measured.known[3].1.unwrap_or_else(|| panic!("not all came to know: {measured:?}"))
    }

    #[test]
    fn a_change_is_known_to_all_within_three_seconds() {
        let measured = measure(Story::Spread { changes: 5 });
        assert!(measured.known[2].1.is_some_and(|time| time <= Duration::from_secs(3)), "{measured:?}");
        all_know(&measured);
    }

    #[test]
    fn after_a_partition_both_sides_know_what_the_other_did() {
        let story = Story::Partition { hosts: 30, lasts: Duration::from_secs(40), changes: 30 };
        assert!(all_know(&measure(story)) < Duration::from_secs(120));
    }

    #[test]
    fn hundreds_of_simultaneous_expiries_reach_all_members() {
        assert!(all_know(&measure(Story::Expiry { instances: 200 })) < Duration::from_secs(5));
    }

    #[test]
    fn restarts_by_the_dozen_lose_nothing_and_are_over_soon() {
        // Some restarted hosts sync with peers that have also just restarted, and that received hundreds of records
        // before learning of the records' owners.
        assert!(all_know(&measure(Story::Storm { hosts: 15 })) < Duration::from_secs(6));
    }
}
