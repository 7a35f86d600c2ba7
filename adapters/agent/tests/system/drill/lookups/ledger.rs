//! Records what owners published and what clients were offered, and compares the two afterward.
//!
//! A client must see each change within [`DEADLINE`], or the change is *late*. From then until the instance's next change,
//! every other answer is *wrong*. So is an offer of an instance that has not been healthy yet.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::drill::expectations::{Lookup, Port};

pub(super) const DEADLINE: Duration = Duration::from_secs(3);
/// Number of examples that are printed from each list.
const SHOWN: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Instance {
    pub(super) service: &'static str,
    pub(super) owner: usize,
    /// Identifies the instance in the whole cluster.
    pub(super) port: Port,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Client {
    pub(super) host: usize,
    pub(super) lookup: Lookup,
    pub(super) service: &'static str,
}

pub(super) struct Change {
    /// Just before the owner got the request.
    pub(super) at: Instant,
    pub(super) is_healthy: bool,
}

pub(super) struct Answer {
    pub(super) received: Instant,
    pub(super) offered: BTreeSet<Port>,
}

#[derive(Default)]
pub(super) struct Ledger {
    /// An instance is unhealthy until its first change. Its changes must be more than [`DEADLINE`] apart.
    pub(super) changes: BTreeMap<Instance, Vec<Change>>,
    pub(super) answers: BTreeMap<Client, Vec<Answer>>,
    /// The client of each request that failed.
    pub(super) failures: Vec<Client>,
}

#[derive(Default)]
struct Results {
    wrong: Vec<String>,
    delays: Vec<(Duration, String)>,
}

impl Ledger {
    /// Whether the last answer of every client has exactly the healthy instances.
    pub(super) fn is_settled(&self) -> bool {
        self.answers.iter().all(|(client, answers)| {
            let healthy = self.changes.iter().filter(|(instance, changes)| {
                instance.service == client.service && changes.last().is_some_and(|it| it.is_healthy)
            });
            let ports: BTreeSet<Port> = healthy.map(|(instance, _)| instance.port).collect();
            answers.last().is_some_and(|it| it.offered == ports)
        })
    }

    /// Prints the results, and returns whether all answers were right and in time.
    pub(super) fn report(&self, title: &str, start: Instant) -> bool {
        let (mut results, end) = (Results::default(), Instant::now());
        for (client, answers) in &self.answers {
            for (instance, changes) in self.changes.iter().filter(|(it, _)| it.service == client.service) {
                let (Instance { service, owner, port }, Client { host, lookup, .. }) = (instance, client);
                let describe = |what: &str, at: Instant| {
                    format!(
                        "{lookup:?} on h{host}: {service}:{port} of h{owner} {what} at {:.2?}",
                        at - start
                    )
                };
                results.compare(*port, changes, answers, end, describe);
            }
        }
        let Results { wrong, mut delays } = results;
        delays.sort_by_key(|(delay, _)| Reverse(*delay));
        let late = delays.partition_point(|(delay, _)| *delay > DEADLINE);
        println!(
            "{title}: {} answers, {} wrong, {} failed; {} deliveries of changes, {late} late, median {:.2?}",
            self.answers.values().map(Vec::len).sum::<usize>(),
            wrong.len(),
            self.failures.len(),
            delays.len(),
            delays[delays.len() / 2].0
        );
        delays.iter().take(SHOWN).for_each(|(delay, what)| println!("  slowest: {delay:.2?}, {what}"));
        wrong.iter().step_by(wrong.len() / SHOWN + 1).for_each(|what| println!("  wrong: {what}"));
        self.failures.iter().take(SHOWN).for_each(|client| println!("  failed: {client:?}"));
        wrong.is_empty() && late == 0 && self.failures.is_empty()
    }
}

impl Results {
    /// Compares the answers of one client with the changes of one instance.
    fn compare(
        &mut self,
        port: Port,
        changes: &[Change],
        answers: &[Answer],
        end: Instant,
        describe: impl Fn(&str, Instant) -> String,
    ) {
        let time_of = |nth: usize| changes.get(nth).map_or(end, |it| it.at);
        let before = |nth: usize| answers.partition_point(|it| it.received < time_of(nth));
        let early = answers[..before(0)].iter().filter(|it| it.offered.contains(&port));
        self.wrong.extend(early.map(|it| describe("had never been healthy, but was offered", it.received)));
        for (nth, change) in changes.iter().enumerate() {
            let is_right = |answer: &&Answer| answer.offered.contains(&port) == change.is_healthy;
            // This client missed the previous change, which already counts as late.
            if answers[..before(nth)].last().is_some_and(|it| is_right(&it)) {
                continue;
            }
            let (changed, mistake) = if change.is_healthy {
                ("became healthy", "was healthy, but missing")
            } else {
                ("became unhealthy", "was unhealthy, but offered again")
            };
            let mut rest = answers[before(nth)..before(nth + 1)].iter();
            let what = describe(changed, change.at);
            self.delays.push(match rest.find(is_right) {
                Some(first) => (first.received - change.at, what),
                None => (time_of(nth + 1) - change.at, format!("{what} (never seen)")),
            });
            self.wrong.extend(rest.filter(|it| !is_right(it)).map(|it| describe(mistake, it.received)));
        }
    }
}
