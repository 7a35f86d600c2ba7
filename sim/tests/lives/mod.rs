//! Generates the life of an embedded service, with every combination of the options that the README recommends.

mod memory;
mod simulated;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_core::{Config, Seeds, Status, View};
use tidings_sim::{Purpose, SeededRng, address, each_seed_parallel};

const MEMBERS: usize = 3;

#[derive(Clone, Copy, Debug)]
struct Setup {
    has_data_dir: bool,
    seeks: bool,
    is_ordered: bool,
    is_encrypted: bool,
}

impl Setup {
    fn config(self, host: usize) -> Config {
        let mut config = Config::lan(format!("n{host}"), address(host));
        config.registry.enabled = true;
        config.events.order_within = Duration::from_secs(self.is_ordered.into());
        config.security.keys.extend(self.is_encrypted.then(|| vec![7; 16].into()));
        config
    }
}

/// Hosts are numbered in the order of their first start.
trait Network {
    fn start(&mut self, host: usize, setup: Setup);
    fn seek(&mut self, host: usize, seeds: Seeds);
    fn join(&mut self, host: usize, via: usize);
    fn begin_leave(&mut self, host: usize);
    fn crash(&mut self, host: usize);
    fn send_event(&mut self, host: usize, name: &str);
    fn run(&mut self, time: Duration);
    fn view(&self, host: usize) -> View;
    /// The names of the events that the host has delivered, in all its runs.
    fn delivered(&self, host: usize) -> Vec<String>;
}

struct Life<N> {
    network: N,
    setup: Setup,
    rng: SeededRng,
    /// The hosts that are members, although they may be down, and those that are running.
    members: Vec<usize>,
    running: BTreeSet<usize>,
    /// The events that each host must deliver. It may also deliver the `optional` ones.
    owed: BTreeMap<usize, BTreeSet<String>>,
    optional: BTreeSet<String>,
    events: usize,
    steps: Vec<String>,
}

impl<N: Network> Life<N> {
    /// The lowest four bits of the seed select the options.
    fn new(network: N, seed: u64) -> Self {
        let [has_data_dir, seeks, is_ordered, is_encrypted] = [1, 2, 4, 8].map(|bit| seed & bit != 0);
        let (setup, rng) =
            (Setup { has_data_dir, seeks, is_ordered, is_encrypted }, SeededRng::of(seed, Purpose::Work, 0));
        let (running, owed, optional, events, steps) = Default::default();
        Life {
            network,
            setup,
            rng,
            members: Vec::from_iter(0..MEMBERS),
            running,
            owed,
            optional,
            events,
            steps,
        }
    }

    fn run(&mut self, seconds: u64) {
        self.network.run(Duration::from_secs(seconds));
    }

    /// The configured seed is always the first host, even after it has been replaced. An operator supplies a live address only
    /// to a member that has saved none.
    fn start(&mut self, host: usize) {
        let is_blank = !self.setup.has_data_dir || !self.owed.contains_key(&host);
        let contact = self.running.first().copied().filter(|_| is_blank);
        self.steps.push(format!("start n{host}, contact {contact:?}"));
        self.network.start(host, self.setup);
        if self.setup.seeks {
            let addresses = [Some(0), contact].into_iter().flatten().map(|it| address(it).to_string());
            self.network.seek(host, Seeds::new(addresses, Duration::from_secs(10)));
        } else if let Some(contact) = contact {
            self.network.join(host, contact);
        }
        self.owed.entry(host).or_default();
        self.running.insert(host);
    }

    fn stop(&mut self, host: usize, is_last: bool) {
        let leaves = self.rng.chance(0.5);
        self.steps.push(format!("stop n{host}, leaves: {leaves}"));
        self.running.remove(&host);
        if leaves {
            self.network.begin_leave(host);
            if !is_last {
                // The leaving member may get this event before it exits, or after its restart.
                self.network.run(Duration::from_millis(200));
                let event = self.send_event();
                self.optional.insert(event);
            }
            self.run(10);
        }
        self.network.crash(host);
    }

    fn send_event(&mut self) -> String {
        self.events += 1;
        let name = format!("event {}", self.events);
        let sender = *self.running.iter().nth(self.rng.index(self.running.len())).unwrap();
        self.steps.push(format!("n{sender} sends {name}"));
        self.network.send_event(sender, &name);
        for host in self.members.iter().filter(|it| self.setup.has_data_dir || self.running.contains(it)) {
            self.owed.get_mut(host).unwrap().insert(name.clone());
        }
        name
    }

    /// Waits until the members have found each other, and compares the events.
    fn check(&mut self) {
        let names = BTreeSet::from_iter(self.members.iter().map(|host| format!("n{host}")));
        let alive = |view: View| {
            BTreeSet::from_iter(
                view.iter().filter(|it| it.status() == Status::Alive).map(|it| it.name().to_owned()),
            )
        };
        for waited in 0.. {
            self.run(1);
            let Some(host) = self.members.iter().find(|host| alive(self.network.view(**host)) != names)
            else {
                break;
            };
            assert!(
                waited < 90,
                "n{host} sees {:?}\n{:?} {:#?}",
                alive(self.network.view(*host)),
                self.setup,
                self.steps
            );
        }
        self.run(2);
        self.send_event();
        self.run(5);
        for host in &self.members {
            let (mut delivered, owed) = (self.network.delivered(*host), &self.owed[host]);
            delivered.sort();
            assert!(
                delivered.is_sorted_by(|a, b| a < b),
                "n{host}: {delivered:?}\n{:?} {:#?}",
                self.setup,
                self.steps
            );
            delivered.retain(|it| owed.contains(it) || !self.optional.contains(it));
            assert_eq!(&BTreeSet::from_iter(delivered), owed, "n{host}\n{:?} {:#?}", self.setup, self.steps);
        }
    }

    fn restart_one(&mut self) {
        let host = self.members[self.rng.index(MEMBERS)];
        self.stop(host, false);
        self.send_event();
        let downtime = [1, 20, 100][self.rng.index(3)];
        self.run(downtime);
        self.start(host);
        self.check();
    }

    fn replace_all(&mut self) {
        for _ in 0..MEMBERS {
            let (old, new) = (self.members.remove(0), self.owed.len());
            self.stop(old, false);
            self.run(2);
            self.members.push(new);
            self.start(new);
            self.check();
        }
    }

    /// Members that stop later have seen the earlier ones depart, and have dropped them from their snapshots.
    fn restart_all(&mut self) {
        let mut order = self.members.clone();
        self.rng.shuffle(&mut order);
        for host in order.clone() {
            self.stop(host, true);
            let pause = [0, 20][self.rng.index(2)];
            self.run(pause);
        }
        self.rng.shuffle(&mut order);
        for host in order {
            self.start(host);
            let pause = [0, 20][self.rng.index(2)];
            self.run(pause);
        }
        self.check();
    }
}

fn live(network: impl Network, seed: u64) {
    let mut life = Life::new(network, seed);
    life.start(0);
    life.start(1);
    life.run(3);
    // The last member joins after this event, and must not get it after a restart either.
    life.members.pop();
    life.send_event();
    life.run(3);
    life.members.push(2);
    life.start(2);
    life.run(3);
    let mut steps =
        [Life::restart_one, Life::restart_one, Life::replace_all, Life::restart_all, Life::restart_all];
    life.rng.shuffle(&mut steps);
    steps.iter().for_each(|step| step(&mut life));
}

#[test]
fn members_find_each_other_and_get_each_event_once_in_the_simulator() {
    each_seed_parallel(0..64, |seed| live(simulated::Simulated::new(seed), seed));
}

#[test]
fn members_find_each_other_and_get_each_event_once_on_the_memory_network() {
    each_seed_parallel(0..16, |seed| live(memory::Memory::new(), seed));
}

/// The last member to leave has saved neither a peer nor the time of an event.
fn leave_before_any_event(network: impl Network, seed: u64) {
    let mut life = Life::new(network, seed | 1);
    (0..MEMBERS).for_each(|host| life.start(host));
    life.run(5);
    for host in 0..MEMBERS {
        life.network.begin_leave(host);
        life.run(10);
        life.network.crash(host);
    }
    life.running.clear();
    (0..MEMBERS - 1).for_each(|host| life.start(host));
    life.run(5);
    life.send_event();
    life.run(3);
    life.start(MEMBERS - 1);
    life.check();
}

#[test]
fn the_last_member_to_leave_gets_the_events_that_it_missed() {
    each_seed_parallel(0..16, |seed| leave_before_any_event(simulated::Simulated::new(seed), seed));
    each_seed_parallel(0..16, |seed| leave_before_any_event(memory::Memory::new(), seed));
}

#[test]
fn members_that_were_cut_off_before_a_full_stop_find_each_other_without_their_seed() {
    each_seed_parallel(0..16, |seed| {
        let mut life = Life::new(simulated::Simulated::new(seed), seed | 1);
        (0..MEMBERS).for_each(|host| life.start(host));
        life.run(5);
        life.replace_all();
        // Failed members are reaped after a day.
        life.network.cut_off_all(Duration::from_secs(if seed == 0 { 25 * 3600 } else { 120 }));
        life.restart_all();
    });
}

#[test]
fn the_only_live_one_of_many_saved_members_is_found() {
    for survivor in [1, 2, 19] {
        let mut life = Life::new(memory::Memory::new(), 1);
        life.members = Vec::from_iter(0..20);
        (0..20).for_each(|host| life.start(host));
        life.run(5);
        life.network.begin_leave(0);
        life.run(10);
        (0..20).filter(|host| *host != survivor).for_each(|host| life.network.crash(host));
        (life.members, life.running) = (vec![0, survivor], [survivor].into());
        life.start(0);
        life.check();
    }
}

#[test]
fn members_that_depart_during_a_downtime_do_not_pile_up_in_the_snapshot() {
    for (leaves, most) in [(true, MEMBERS), (false, MEMBERS + 16)] {
        let mut life = Life::new(simulated::Simulated::new(0), 1);
        (0..MEMBERS).for_each(|host| life.start(host));
        for new in MEMBERS..MEMBERS + 20 {
            life.run(20);
            let old = life.members.remove(1);
            life.network.begin_leave(0);
            life.run(10);
            life.network.crash(0);
            if leaves {
                life.network.begin_leave(old);
                life.run(10);
            }
            life.network.crash(old);
            life.running.retain(|host| ![0, old].contains(host));
            life.members.push(new);
            life.start(new);
            life.run(30);
            life.start(0);
            life.check();
        }
        life.run(20);
        assert!(life.network.saved(0).len() <= most, "{:?}", life.network.saved(0));
    }
}

/// The invariants know nothing of a second cluster, so this uses the memory network.
#[test]
fn a_restarted_member_does_not_pull_back_one_that_has_left() {
    for seed in [1, 3] {
        let mut life = Life::new(memory::Memory::new(), seed);
        (0..MEMBERS).for_each(|host| life.start(host));
        life.run(5);
        life.network.crash(1);
        life.start(1);
        life.run(60);
        life.network.begin_leave(2);
        life.run(10);
        life.network.crash(2);
        life.network.start(2, Setup { has_data_dir: false, ..life.setup });
        life.run(600);
        assert_eq!(life.network.view(2).len(), 1, "{:?}", life.setup);
    }
}

#[test]
fn a_saved_member_that_never_returns_is_forgotten_after_a_day() {
    let mut life = Life::new(simulated::Simulated::new(0), 3);
    (0..MEMBERS).for_each(|host| life.start(host));
    life.run(5);
    (0..MEMBERS).for_each(|host| life.network.crash(host));
    (0..2).for_each(|host| life.start(host));
    for (hours, saved) in [(23, 3), (2, 2)] {
        life.run(hours * 3600);
        assert_eq!(life.network.saved(0).len(), saved);
    }
}
