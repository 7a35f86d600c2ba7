//! Processes that contend for a lock, and whose work takes time to end. Holders, agents, the store and the network fail at each
//! moment of a renewal, and clocks run up to 10 % wrong. There are never more at work than allowed, tokens grow, and the next one
//! has the lock in time.
//!
//! The store is the core's, and the requests for a lock are made by the client library's own code.

mod agent;
mod api;
mod connection;
mod contender;
mod etcd;
mod faults;
mod history;
mod relay;

use std::rc::Rc;
use std::time::Duration;

use tidings_core::Time;
use tidings_sim::{Cluster, Latency, Purpose, SeededRng};

use self::agent::{Agent, Sessions};
use self::contender::Contender;
use self::faults::{FOR_EVER, Loss};
use self::history::Shared;
use self::relay::Relay;
use crate::support::each_seed;
use crate::support::roles::Role;

/// The agent with the store is on host 0. Agents without one are on the next hosts, and contenders behind them.
const RELAYS: usize = 2;
const CONTENDERS: usize = 4;
const STRIKES: usize = 8;
/// Within this time a lock that is free has its next holder.
const HANDOVER: Duration = Duration::from_secs(1);
/// Within this time after their store is back, those that wait have tried again.
const RETURN: Duration = Duration::from_secs(6);
/// Within this time after the start the first ones have the lock.
const FIRST: Duration = Duration::from_secs(5);
/// What a fault has held up arrives within this time after it, perhaps when its sender has failed.
const RESENT: Duration = Duration::from_secs(16);

/// How a run is set up.
#[derive(Clone, Copy, Debug)]
struct Setup {
    sessions: Sessions,
    /// How many may hold the lock at a time.
    holders: usize,
    ttl: Duration,
    /// Work takes a time between these, if nothing ends it.
    work: [Duration; 2],
    /// After its work a contender has ended, like `tidings lock`.
    works_once: bool,
    /// The longest way through the network, while nothing is wrong with that.
    latency: Duration,
    mistake: Option<Mistake>,
}

/// What may be wrong on purpose, to prove that it is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    Agent(agent::Mistake),
    Contender(contender::Mistake),
    /// A store that is moved does not wait until all work has ended.
    MovesEarly,
}

/// Relays are clients of the store, and stores to the contenders.
type Host = Role<Agent, Role<Relay, Contender>>;

struct Run {
    setup: Setup,
    draw: SeededRng,
    history: Shared,
    cluster: Cluster<Host>,
}

/// The agent to which a contender sends its requests.
const fn relay_of(host: usize) -> usize {
    1 + host % RELAYS
}

impl Run {
    fn start(seed: u64, setup: Setup, draw: SeededRng) -> Run {
        let history = Shared::default();
        history.borrow_mut().holders = setup.holders;
        let shared = Rc::clone(&history);
        let cluster = Cluster::lan(1 + RELAYS + CONTENDERS)
            .seed(seed)
            .alone()
            .latency(Latency::Uniform { min: Duration::from_millis(1), max: setup.latency })
            .riding(move |host| {
                let (draw, history) = (SeededRng::of(seed, Purpose::Work, host as u64), Rc::clone(&shared));
                match host {
                    0 => Role::Store(Agent::new(setup, history, draw).into()),
                    1..=RELAYS => Role::Client(Role::Store(Relay::default().into()).into()),
                    _ => {
                        let contender = Contender::new(host, setup, history, draw);
                        Role::Client(Role::Client(contender.into()).into())
                    }
                }
            })
            .start();
        Run { setup, draw, history, cluster }
    }

    fn has(&self, mistake: Mistake) -> bool {
        self.setup.mistake == Some(mistake)
    }

    /// Lets time pass until as many are at work as may be, each with a lock that was confirmed since then.
    fn await_holders(&mut self, confirmed: Time, deadline: Time) -> Result<(), String> {
        loop {
            let (now, history) = (self.cluster.now(), self.history.borrow());
            if let Some(wrong) = &history.wrong {
                return Err(wrong.clone());
            }
            let at_work = history.confirmed_since(confirmed, now);
            if at_work == self.setup.holders {
                return Ok(());
            }
            if now > deadline {
                return Err(format!("idle: at {now} only {at_work} are at work"));
            }
            drop(history);
            self.cluster.run(Duration::from_millis(20));
        }
    }
}

impl Setup {
    /// How long it takes at most until others have the lock.
    fn free_after(&self, loss: Loss) -> Duration {
        // Consul's shortest TTL is 10 s, and its sessions end after twice that. Its longest lock-delay is 60 s.
        let (session, lock_delay) = match self.sessions {
            Sessions::Leases | Sessions::Etcd => (self.ttl, Duration::ZERO),
            Sessions::Consul => {
                (self.ttl.max(Duration::from_secs(20)), self.ttl.min(Duration::from_secs(60)))
            }
        };
        let by_the_slowest_clock = |time: Duration| time * 10 / 9;
        match loss {
            Loss::Nothing => HANDOVER,
            Loss::Holder => by_the_slowest_clock(session + lock_delay) + HANDOVER,
            // While it was unavailable, sessions may have ended.
            Loss::Store => by_the_slowest_clock(lock_delay) + RETURN,
        }
    }
}

/// A run with one fault after the other. Returns how often a contender got the lock, or what was wrong.
fn many_faults(seed: u64, sessions: Sessions, mistake: Option<Mistake>) -> Result<usize, String> {
    let mut draw = SeededRng::of(seed, Purpose::Script, 0);
    let holders = if draw.chance(0.7) { 1 } else { 2 };
    // With the longest one, the lock-delay is shorter.
    let ttl = Duration::from_secs(if draw.chance(0.05) { 90 } else { 10 + 10 * draw.below(2) });
    let (work, latency) = ([Duration::ZERO, 6 * ttl], Duration::from_millis(40));
    let setup = Setup { sessions, holders, ttl, work, works_once: false, latency, mistake };
    let mut run = Run::start(seed, setup, draw);
    let over = (0..STRIKES).map(|_| run.strike()).max().unwrap_or(Time::ZERO);
    run.cluster.run(over.since(run.cluster.now()));
    run.history.borrow_mut().is_calm = true;
    let now = run.cluster.now();
    run.await_holders(now, now + setup.free_after(Loss::Holder) + RESENT)?;
    let terms = run.history.borrow().terms();
    Ok(terms)
}

#[test]
fn never_more_at_work_than_allowed() {
    let (mut runs, mut terms) = (0, 0);
    each_seed(0..30, |seed| {
        for sessions in [Sessions::Leases, Sessions::Etcd, Sessions::Consul] {
            terms +=
                many_faults(seed, sessions, None).unwrap_or_else(|wrong| panic!("{sessions:?}, {wrong}"));
            runs += 1;
        }
    });
    assert!(runs < 50 || terms > 5 * runs, "nothing has happened: {terms} terms in {runs} runs");
}

#[test]
fn the_next_one_has_the_lock_in_time() {
    each_seed(0..150, |seed| {
        let mut draw = SeededRng::of(seed, Purpose::Script, 1);
        let loss = [Loss::Holder, Loss::Store, Loss::Nothing][draw.index(3)];
        let sessions = [Sessions::Leases, Sessions::Etcd, Sessions::Consul][draw.index(3)];
        let (holders, ttl) = (1 + draw.index(2), Duration::from_secs(10 + 10 * draw.below(2)));
        let (work, works_once) = match loss {
            Loss::Nothing => ([Duration::ZERO, 3 * ttl], false),
            _ => ([FOR_EVER; 2], true),
        };
        let latency = Duration::from_millis(10);
        let setup = Setup { sessions, holders, ttl, work, works_once, latency, mistake: None };
        let mut run = Run::start(seed, setup, draw);
        run.history.borrow_mut().is_calm = true;
        run.await_holders(Time::ZERO, Time::ZERO + FIRST)
            .unwrap_or_else(|wrong| panic!("{setup:?}, {wrong}"));
        let lost = run.lose(loss);
        let confirmed = if loss == Loss::Nothing { Time::ZERO } else { lost };
        let free = lost + setup.free_after(loss);
        run.await_holders(confirmed, free).unwrap_or_else(|wrong| panic!("{loss:?}, {setup:?}, {wrong}"));
    });
}

#[test]
fn each_mistake_is_found() {
    use Sessions::{Consul, Etcd, Leases};
    for (sessions, mistake, check) in [
        (Leases, Mistake::Contender(contender::Mistake::ResignsEarly), "at work"),
        (Leases, Mistake::Contender(contender::Mistake::CountsFromAnswer), "at work"),
        (Leases, Mistake::Contender(contender::Mistake::IsUnguarded), "at work"),
        (Leases, Mistake::Contender(contender::Mistake::EndsLate), "at work"),
        (Consul, Mistake::Agent(agent::Mistake::ForgetsDelay), "at work"),
        (Consul, Mistake::Agent(agent::Mistake::ShortDelay), "at work"),
        (Leases, Mistake::Agent(agent::Mistake::ShortLease), "at work"),
        (Etcd, Mistake::Agent(agent::Mistake::TrustsRevocation), "at work"),
        (Leases, Mistake::Agent(agent::Mistake::RestartsIndex), "token"),
        (Leases, Mistake::MovesEarly, "at work"),
    ] {
        let found = (0..1000).find_map(|seed| {
            let wrong = many_faults(seed, sessions, Some(mistake)).err()?;
            wrong.starts_with(check).then(|| format!("seed {seed}: {wrong}"))
        });
        println!("{mistake:?}, {}", found.unwrap_or_else(|| panic!("{check} does not see {mistake:?}")));
    }
}
