//! What the clients must see at each moment, and the responses that contradicted it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// Identifies an instance. No two instances of a run have the same port.
pub(super) type Port = u16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lookup {
    Dns,
    Http,
    BlockingQuery,
    Handler,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expect {
    Offered,
    Withheld,
}

/// Clones share the state.
#[derive(Clone, Default)]
pub(super) struct Expectations(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    operation: String,
    /// What applies to each instance, and from when. An instance without an entry may or may not be offered.
    instances: BTreeMap<Port, (Expect, Instant)>,
    /// The latest response that each client got, and the earliest time at which the agent can have computed it.
    latest: BTreeMap<(&'static str, Lookup), (Instant, BTreeSet<Port>)>,
    /// When the client of each agent last confirmed its lock.
    locks: BTreeMap<&'static str, Instant>,
    may_lose_lock: BTreeSet<&'static str>,
    responses: usize,
    /// The first time of each violation, in the format of the agents' logs.
    violations: BTreeMap<String, String>,
}

impl State {
    fn report(&mut self, what: &str) {
        self.violations.entry(format!("{}: {what}", self.operation)).or_insert_with(time_of_day);
    }

    /// How a response contradicts the expectations whose start time `applies`.
    fn contradictions(&self, offered: &BTreeSet<Port>, applies: impl Fn(Instant) -> bool) -> Vec<String> {
        let current = self.instances.iter().filter(|(_, (_, since))| applies(*since));
        let wrong = current.filter_map(|(port, (expect, _))| match (expect, offered.contains(port)) {
            (Expect::Offered, false) => Some(format!("lacks the healthy instance {port}")),
            (Expect::Withheld, true) => Some(format!("offers the unavailable instance {port}")),
            _ => None,
        });
        wrong.collect()
    }
}

impl Expectations {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    pub(super) fn begin(&self, operation: String) {
        println!("{} {operation}", time_of_day());
        let mut state = self.state();
        state.operation = operation;
        state.may_lose_lock.clear();
    }

    pub(super) fn set(&self, ports: &[Port], expect: Expect, within: Duration) {
        self.state().instances.extend(ports.iter().map(|port| (*port, (expect, Instant::now() + within))));
    }

    /// Accepts any response about these instances, because their state is about to change.
    pub(super) fn suspend(&self, ports: &[Port]) {
        self.state().instances.retain(|port, _| !ports.contains(port));
    }

    /// Makes all expectations apply within this time. Once every client has seen a change, it must not be undone.
    pub(super) fn tighten(&self, within: Duration) {
        for (_, since) in self.state().instances.values_mut() {
            *since = (Instant::now() + within).min(*since);
        }
    }

    /// Applies until the next operation.
    pub(super) fn allow_lock_loss(&self, agent: &'static str) {
        self.state().may_lose_lock.insert(agent);
    }

    /// Checks a successful response that the agent computed at `earliest` or later.
    pub(super) fn observe(
        &self,
        agent: &'static str,
        lookup: Lookup,
        earliest: Instant,
        offered: BTreeSet<Port>,
    ) {
        let mut state = self.state();
        for what in state.contradictions(&offered, |since| since <= earliest) {
            state.report(&format!("{lookup:?} at {agent} {what}"));
        }
        state.responses += 1;
        state.latest.insert((agent, lookup), (earliest, offered));
    }

    pub(super) fn observe_lock(&self, agent: &'static str, sent: Instant, is_held: bool) {
        let mut state = self.state();
        if is_held {
            state.locks.insert(agent, sent);
        } else if !state.may_lose_lock.contains(agent) {
            state.report(&format!("the holder at {agent} lost its lock"));
        }
    }

    /// Why the clients of an agent have not caught up since `since`. This keeps errors and silence from passing the drill.
    pub(super) fn lag(&self, agent: &'static str, since: Instant) -> Option<String> {
        let state = self.state();
        for lookup in [Lookup::Dns, Lookup::Http, Lookup::BlockingQuery, Lookup::Handler] {
            let polls = matches!(lookup, Lookup::Dns | Lookup::Http);
            let problem = match state.latest.get(&(agent, lookup)).filter(|(at, _)| !polls || *at >= since) {
                Some((_, offered)) => state.contradictions(offered, |_| true).pop(),
                None => Some("gets no successful response".to_owned()),
            };
            if let Some(problem) = problem {
                return Some(format!("{lookup:?} at {agent} {problem}"));
            }
        }
        let is_held = state.locks.get(agent).is_some_and(|at| *at >= since);
        (!is_held).then(|| format!("the client at {agent} holds no lock"))
    }

    /// The number of responses that were checked, and the violations in chronological order.
    pub(super) fn results(&self) -> (usize, Vec<String>) {
        let state = self.state();
        let mut violations: Vec<_> =
            state.violations.iter().map(|(what, at)| format!("{at} {what}")).collect();
        violations.sort();
        (state.responses, violations)
    }
}

pub(super) fn time_of_day() -> String {
    chrono::Utc::now().format("%T%.3f").to_string()
}

#[test]
fn wrong_responses_are_reported_once_their_time_is_up() {
    let expected = Expectations::default();
    let (now, later) = (Instant::now(), Instant::now() + Duration::from_secs(3600));
    expected.set(&[1], Expect::Offered, Duration::from_secs(1));
    expected.set(&[2], Expect::Withheld, Duration::from_secs(1));
    expected.allow_lock_loss("b");
    expected.observe("a", Lookup::Dns, now, [2].into());
    expected.observe("a", Lookup::Dns, later, [1, 3].into());
    expected.observe_lock("b", later, false);
    assert_eq!(expected.results(), (2, Vec::new()));
    expected.observe("a", Lookup::Dns, later, [2].into());
    expected.observe_lock("a", later, false);
    assert_eq!(expected.results().1.len(), 3);
}
