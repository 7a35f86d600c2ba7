//! Counts the members whose clients fail or whose certificates expire soon, for the metrics of the servers.
//!
//! Prometheus can reach only the servers of a cluster from `setup`, and nothing on a server shows that a client has a bad token
//! or certificate. So each scrape makes the server ask some members to check themselves, as `doctor` does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::Status;
use tokio::time::Instant;

use super::results::SelfCheck;
use super::self_check::{self, CLIENT_FAILURES};
use super::{bundles, members, store_tls};
use crate::control_api::operator::Operator;

/// Members that take their turn in one round, and failing members that are asked again. This bounds the load on the store.
const BATCH: usize = 64;
/// The shortest time from the end of a round to the next, however many scrapes there are.
const PAUSE: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct Survey(Mutex<State>);

#[derive(Default)]
struct State {
    is_running: bool,
    ended: Option<Instant>,
    /// Members take turns in the order of their names. This is the last one that did.
    cursor: String,
    /// The value is true if the member has failed while this server worked, so that the fault is the member's own.
    failing: BTreeMap<String, bool>,
    expiring: BTreeSet<String>,
    /// Whether this server passed its own check in the last round.
    has_worked: bool,
}

/// Numbers of members.
pub(crate) struct Counts {
    pub(crate) failing: usize,
    pub(crate) expiring: usize,
}

fn has_finding(check: &SelfCheck, kinds: &[&str]) -> bool {
    check.findings.iter().any(|it| kinds.contains(&&*it.trouble))
}

impl State {
    /// The members to ask in the next round.
    fn next_batch(&mut self, mut alive: Vec<&str>) -> BTreeSet<String> {
        alive.sort_unstable();
        let next = alive.partition_point(|name| *name <= &*self.cursor);
        alive.rotate_left(next);
        let (turn, rest) = alive.split_at(BATCH.min(alive.len()));
        self.cursor = turn.last().copied().unwrap_or_default().to_owned();
        // Otherwise, a brief failure in a large cluster would count until that member's next turn.
        let again = rest.iter().filter(|name| self.failing.contains_key(**name)).take(BATCH);
        turn.iter().chain(again).map(|name| (*name).to_owned()).collect()
    }

    /// Records a round, which has this server's own check and the responses of the other members.
    fn record<'a>(
        &mut self,
        own: (&'a str, &'a SelfCheck),
        others: impl Iterator<Item = (&'a str, &'a SelfCheck)>,
    ) {
        let works = !own.1.is_starting && !has_finding(own.1, &CLIENT_FAILURES);
        // Members notice the end of an outage a little later than a server does.
        let is_own_fault = std::mem::replace(&mut self.has_worked, works) && works;
        for (name, check) in others.chain([own]) {
            // Only a member's own word ends its failure.
            if has_finding(check, &CLIENT_FAILURES) {
                *self.failing.entry(name.to_owned()).or_default() |= is_own_fault;
            } else if !check.is_starting {
                self.failing.remove(name);
            }
            if has_finding(check, &[store_tls::EXPIRING, store_tls::INVALID]) {
                self.expiring.insert(name.to_owned());
            } else {
                self.expiring.remove(name);
            }
        }
    }

    /// A member with its own fault still counts once it is down, because its clients are no better off. One that went down
    /// during an outage of the whole cluster is like any other failed member. One that has left was stopped on purpose.
    fn forget_absent(&mut self, status: impl Fn(&str) -> Option<Status>) {
        self.failing.retain(|name, is_own_fault| match status(name) {
            None | Some(Status::Left) => false,
            Some(Status::Failed) => *is_own_fault,
            Some(_) => true,
        });
        self.expiring.retain(|name| status(name) == Some(Status::Alive));
    }
}

/// The results so far. Also starts the next round if it is due.
///
/// `None` until the first round has ended, and on any agent but a server from `setup`.
pub(crate) fn counts(operator: &Operator) -> Option<Counts> {
    if !bundles::is_server_from_setup(&operator.control) {
        return None;
    }
    let mut state = lock(&operator.local.survey.0);
    if !state.is_running && state.ended.is_none_or(|at| at.elapsed() >= PAUSE) {
        state.is_running = true;
        task::spawn(round(operator.clone()));
    }
    state.ended.map(|_| Counts { failing: state.failing.len(), expiring: state.expiring.len() })
}

async fn round(operator: Operator) {
    let (node, state) = (operator.control.node(), &operator.local.survey.0);
    let batch = {
        let view = node.view();
        let alive = view.iter().filter(|it| it.status() == Status::Alive).map(|it| it.name());
        lock(state).next_batch(alive.collect())
    };
    let (own, others) = tokio::join!(
        self_check::try_requests(&operator),
        members::ask_some(node, |name| batch.contains(name))
    );
    let (view, mut state) = (node.view(), lock(state));
    let responses = others.iter().filter_map(|(name, result)| Some((&**name, result.as_ref().ok()?)));
    state.record((&node.config().name, &own), responses);
    state.forget_absent(|name| view.get(name).map(|it| it.status()));
    (state.is_running, state.ended) = (false, Some(Instant::now()));
}

#[cfg(test)]
mod tests {
    use super::super::finding::Finding;
    use super::*;

    fn check(kind: Option<&str>) -> SelfCheck {
        let findings = Vec::from_iter(kind.map(|kind| Finding::new(kind, Vec::new(), "", "")));
        SelfCheck { findings, ..SelfCheck::default() }
    }

    #[test]
    fn a_member_that_goes_down_keeps_counting_only_if_it_failed_while_the_server_worked() {
        // Each round says whether the server and the client fail.
        let (healthy, outage, client_only) = ((false, false), (true, true), (false, true));
        for (rounds, expected) in [
            (&[healthy, client_only][..], 1),
            (&[healthy, client_only, outage], 1),
            (&[outage, client_only, client_only], 1),
            (&[healthy, outage, outage], 0),
            (&[healthy, outage, client_only], 0),
            (&[healthy, client_only, healthy, outage], 0),
        ] {
            let mut state = State::default();
            for round in rounds {
                let [server, client] =
                    [round.0, round.1].map(|fails| check(fails.then_some(self_check::STORE_REQUESTS)));
                state.record(("server", &server), [("client", &client)].into_iter());
            }
            state.record(("server", &check(None)), [].into_iter());
            state.forget_absent(|_| Some(Status::Alive));
            assert_eq!(state.failing.len(), 1, "{rounds:?}");
            state.forget_absent(|_| Some(Status::Failed));
            assert_eq!(state.failing.len(), expected, "{rounds:?}");
        }
    }

    #[test]
    fn every_member_gets_a_turn_and_failing_ones_are_asked_in_every_round() {
        let names = Vec::from_iter((0..10 * BATCH).rev().map(|number| format!("host{number}")));
        let mut state = State { failing: [("host99".to_owned(), true)].into(), ..State::default() };
        for _ in 0..2 {
            let mut asked = BTreeSet::new();
            for _ in 0..10 {
                let batch = state.next_batch(names.iter().map(String::as_str).collect());
                assert!(batch.contains("host99") && batch.len() <= BATCH + 1);
                asked.extend(batch);
            }
            assert_eq!(asked.len(), names.len());
        }
    }
}
