//! Counts the members whose clients fail, for a metric of the servers.
//!
//! Prometheus can reach only the servers of a cluster from `setup`, and nothing on a server shows that a client has a bad token
//! or certificate. So each scrape makes the server ask some members to check themselves, as `doctor` does.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::Status;
use tokio::time::Instant;

use super::results::SelfCheck;
use super::self_check::{self, CLIENT_FAILURES};
use super::{bundles, members};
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
    failing: BTreeSet<String>,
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
        let again = rest.iter().filter(|name| self.failing.contains(**name)).take(BATCH);
        turn.iter().chain(again).map(|name| (*name).to_owned()).collect()
    }

    /// Only a member's own word ends its failure.
    fn record(&mut self, name: &str, check: &SelfCheck) {
        if check.findings.iter().any(|it| CLIENT_FAILURES.contains(&&*it.trouble)) {
            self.failing.insert(name.to_owned());
        } else if !check.is_starting {
            self.failing.remove(name);
        }
    }
}

/// The number of failing members so far. Also starts the next round if it is due.
///
/// `None` until the first round has ended, and on any agent but a server from `setup`.
pub(crate) fn failing_members(operator: &Operator) -> Option<usize> {
    if !bundles::is_server_from_setup(&operator.control) {
        return None;
    }
    let mut state = lock(&operator.local.survey.0);
    if !state.is_running && state.ended.is_none_or(|at| at.elapsed() >= PAUSE) {
        state.is_running = true;
        task::spawn(round(operator.clone()));
    }
    state.ended.map(|_| state.failing.len())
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
    state.record(&node.config().name, &own);
    others.iter().for_each(|(name, result)| result.iter().for_each(|check| state.record(name, check)));
    // A failed member stays, because its clients are no better off. One that has left was retired or stopped on purpose.
    state.failing.retain(|name| view.get(name).is_some_and(|it| it.status() != Status::Left));
    (state.is_running, state.ended) = (false, Some(Instant::now()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_member_gets_a_turn_and_failing_ones_are_asked_in_every_round() {
        let names = Vec::from_iter((0..10 * BATCH).rev().map(|number| format!("host{number}")));
        let mut state = State { failing: ["host99".to_owned()].into(), ..State::default() };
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
