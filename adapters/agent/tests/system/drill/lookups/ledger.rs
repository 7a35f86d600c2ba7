//! Compares what clients were offered with what they had to be offered. All times are since the start of the run.
//!
//! The expectations come from [`truth`](super::truth). A lookup that starts after a period's deadline must meet the period's
//! expectation, or it has a *dead* or a *missing* instance. An instance that changes back in a client's answers *flaps*. A
//! lookup that gets no answer has *failed*, and so has a client that takes no samples.

mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::counts::{Counts, Exemption};
use crate::drill::expectations::{Lookup, Port};

/// The longest time between two samples of a client, which is more than a pause and a timeout.
const GAP_MAX: Duration = Duration::from_secs(8);
/// How long after its deadline an error is [overdue](Counts::overdue).
pub(super) const OVERDUE: Duration = Duration::from_secs(10);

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

/// What the clients on one host must see of one instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expect {
    /// It is offered, at an address that leads to it.
    Offered,
    Withheld,
    /// It may be missing, but an offered address must lead to it. Without an exemption, its usual address does not.
    Optional(Option<Exemption>),
    /// Any answer is excused. The flag is whether an agent that knew everything would offer the instance.
    Anything(Exemption, bool),
    /// The host is not running.
    Nothing,
}

impl Expect {
    /// The exemption, and what would be expected without it.
    const fn exemption(self) -> Option<(Exemption, Expect)> {
        match self {
            Expect::Optional(Some(it)) | Expect::Anything(it, true) => Some((it, Expect::Offered)),
            Expect::Anything(it, false) => Some((it, Expect::Withheld)),
            _ => None,
        }
    }
}

/// Whether the agent of a host must answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    Answer,
    Exempt(Exemption),
    Off,
}

/// A time in which one expectation applies. It ends when the next period begins.
#[derive(Clone, Debug)]
pub(super) struct Period<T> {
    pub(super) expect: T,
    /// Just before the drill acted.
    pub(super) begin: Duration,
    pub(super) due: Duration,
    /// Whether a single change is on its way, so that a client must not go back even before the deadline.
    pub(super) is_direct: bool,
    pub(super) cause: String,
}

#[derive(Default)]
pub(super) struct Expectations {
    /// By the client's host. An instance must not be offered before its first period.
    pub(super) instances: BTreeMap<(usize, Instance), Vec<Period<Expect>>>,
    pub(super) duties: BTreeMap<usize, Vec<Period<Duty>>>,
}

pub(super) struct Sample {
    pub(super) sent: Duration,
    pub(super) received: Duration,
    /// When the last attempt to connect ended.
    pub(super) checked: Duration,
    /// For each offered instance, whether it responded with its ID at the offered address. `None` if the lookup failed.
    pub(super) offered: Option<BTreeMap<Port, bool>>,
}

pub(super) struct Samples {
    pub(super) since: Duration,
    /// In the order in which they were received.
    pub(super) list: Vec<Sample>,
}

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) clients: BTreeMap<Client, Samples>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Mark {
    Dead,
    Missing,
    Flap,
    Failed,
    Gap,
    Overdue,
    /// The lookup was made while this exemption applied.
    Exempt(Exemption),
    /// The answer is wrong or the lookup has failed, but an exemption excuses that.
    Excused,
}

/// The errors of one kind that have the same cause.
#[derive(Default)]
struct Group {
    times: Vec<Duration>,
    hosts: BTreeSet<usize>,
    lookups: BTreeSet<Lookup>,
    ports: BTreeSet<Port>,
    due: Duration,
}

#[derive(Default)]
pub(super) struct Findings {
    pub(super) counts: Counts,
    /// By cause, the longest time until a client's answers were right for good.
    pub(super) slowest: BTreeMap<String, Duration>,
    groups: BTreeMap<(Duration, String, Mark), Group>,
    /// The marks of the current client's samples.
    marks: BTreeSet<(usize, Mark)>,
}

impl Ledger {
    pub(super) fn add(&mut self, client: Client, sample: Sample) {
        let list = &mut self.clients.get_mut(&client).unwrap().list;
        list.insert(list.partition_point(|it| it.received <= sample.received), sample);
    }

    /// Whether the last answer of every client has exactly the instances that must be offered.
    pub(super) fn is_settled(&self, expected: &Expectations) -> bool {
        self.clients.iter().all(|(client, samples)| {
            let is_offered =
                |periods: &[Period<Expect>]| periods.last().is_some_and(|it| it.expect == Expect::Offered);
            let ports: BTreeSet<Port> = expected
                .of(*client)
                .filter(|(_, periods)| is_offered(periods))
                .map(|(port, _)| port)
                .collect();
            samples.list.last().and_then(|it| it.offered.as_ref()).is_some_and(|it| it.keys().eq(&ports))
        })
    }

    /// Compares all samples with the expectations of a run that ended at `end`.
    pub(super) fn compare(&self, expected: &Expectations, end: Duration) -> Findings {
        let mut findings = Findings::default();
        for (&client, samples) in &self.clients {
            for (period, end) in with_ends(&expected.duties[&client.host], end) {
                findings.check_duty(client, samples, period, end);
            }
            let instances: BTreeMap<Port, &[Period<Expect>]> = expected.of(client).collect();
            findings.check_unknown(client, &samples.list, &instances);
            for (port, periods) in instances {
                for (period, end) in with_ends(periods, end) {
                    findings.check_instance(client, port, &samples.list, period, end);
                }
            }
            findings.count_marks();
        }
        findings
    }
}

impl Expectations {
    fn of(&self, client: Client) -> impl Iterator<Item = (Port, &[Period<Expect>])> {
        let instances = self.instances.iter();
        instances
            .filter(move |((host, instance), _)| *host == client.host && instance.service == client.service)
            .map(|((_, instance), periods)| (instance.port, periods.as_slice()))
    }
}

fn with_ends<T>(periods: &[Period<T>], end: Duration) -> impl Iterator<Item = (&Period<T>, Duration)> {
    periods.iter().zip(periods.iter().skip(1).map(|it| it.begin).chain([end]))
}

/// The samples that were received in a stretch of time, with their indexes.
fn between(samples: &[Sample], begin: Duration, end: Duration) -> impl Iterator<Item = (usize, &Sample)> {
    let first = samples.partition_point(|it| it.received < begin);
    (first..).zip(&samples[first..]).take_while(move |(_, it)| it.received < end)
}

impl Findings {
    /// One line for each kind of error and cause.
    pub(super) fn errors(&self) -> impl Iterator<Item = String> {
        self.groups.iter().map(|((begin, cause, mark), Group { times, hosts, lookups, ports, due })| {
            let (first, last) = (times.iter().min().unwrap(), times.iter().max().unwrap());
            let ports: Vec<&Port> = ports.iter().take(12).collect();
            format!(
                "{mark:?} from {first:.1?} to {last:.1?}, {} times: {ports:?} on hosts {hosts:?} by {lookups:?}, \
                 after \"{cause}\" at {begin:.1?}, due at {due:.1?}",
                times.len()
            )
        })
    }

    fn note<T>(&mut self, mark: Mark, client: Client, port: Option<Port>, period: &Period<T>, at: Duration) {
        let group = self.groups.entry((period.begin, period.cause.clone(), mark)).or_default();
        group.times.push(at);
        group.hosts.insert(client.host);
        group.lookups.insert(client.lookup);
        group.ports.extend(port);
        group.due = group.due.max(period.due);
    }

    fn mark_exempt(&mut self, index: usize, exemption: Exemption, is_wrong: bool) {
        self.marks.insert((index, Mark::Exempt(exemption)));
        self.marks.extend(is_wrong.then_some((index, Mark::Excused)));
    }

    fn check_duty(&mut self, client: Client, samples: &Samples, period: &Period<Duty>, end: Duration) {
        if period.expect == Duty::Off {
            return;
        }
        let mut times = vec![period.due.max(samples.since)];
        for (index, sample) in between(&samples.list, period.begin, end) {
            self.counts.lookups += 1;
            times.extend(Some(sample.received).filter(|it| *it > period.due));
            match period.expect {
                _ if sample.sent < period.due => {}
                Duty::Exempt(exemption) => self.mark_exempt(index, exemption, sample.offered.is_none()),
                _ if sample.offered.is_some() => {}
                _ => {
                    self.marks.insert((index, Mark::Failed));
                    self.note(Mark::Failed, client, None, period, sample.received);
                }
            }
        }
        times.push(end);
        for gap in times.windows(2).filter(|it| period.expect == Duty::Answer && it[1] > it[0] + GAP_MAX) {
            self.counts.failed += 1;
            self.note(Mark::Gap, client, None, period, gap[1]);
        }
    }

    /// Finds offers of instances that the drill had not registered.
    fn check_unknown(
        &mut self,
        client: Client,
        samples: &[Sample],
        instances: &BTreeMap<Port, &[Period<Expect>]>,
    ) {
        let (begin, cause) = (Duration::ZERO, "not registered yet".to_owned());
        let period = Period { expect: (), begin, due: begin, is_direct: true, cause };
        for (index, sample) in samples.iter().enumerate() {
            for port in sample.offered.iter().flat_map(BTreeMap::keys) {
                if instances.get(port).is_none_or(|periods| sample.received < periods[0].begin) {
                    self.marks.insert((index, Mark::Dead));
                    self.note(Mark::Dead, client, Some(*port), &period, sample.received);
                }
            }
        }
    }

    fn check_instance(
        &mut self,
        client: Client,
        port: Port,
        samples: &[Sample],
        period: &Period<Expect>,
        end: Duration,
    ) {
        let offer_in = |sample: &Sample| sample.offered.as_ref().map(|offered| offered.get(&port).copied());
        let before = &samples[..samples.partition_point(|it| it.received < period.begin)];
        // A client that is right already has missed the previous change, which may still arrive.
        let is_direct = period.is_direct
            && before
                .iter()
                .rev()
                .find_map(offer_in)
                .is_some_and(|offer| mistake(period.expect, offer).is_some());
        // `last` is whether the previous answer was right, and whether it had the instance.
        let (mut last, mut reversals, mut right_since) = (None, 0_u32, None);
        for (index, sample) in between(samples, period.begin, end) {
            let (offer, is_due) = (offer_in(sample), sample.sent >= period.due);
            // The drill's next action may have broken the connection.
            if offer == Some(Some(false)) && sample.checked >= end && period.expect != Expect::Withheld {
                continue;
            }
            if let Some((exemption, ideal)) = period.expect.exemption().filter(|_| is_due) {
                self.mark_exempt(index, exemption, offer.is_none_or(|it| mistake(ideal, it).is_some()));
            }
            let Some(offer) = offer else { continue };
            let mistake = mistake(period.expect, offer);
            if let Some(mark) = mistake.filter(|_| is_due) {
                self.marks.insert((index, mark));
                self.marks.extend((sample.sent > period.due + OVERDUE).then_some((index, Mark::Overdue)));
                self.note(mark, client, Some(port), period, sample.received);
            }
            let flaps = match (period.expect, last) {
                (Expect::Offered | Expect::Withheld, Some((true, _))) => {
                    mistake.is_some() && (is_due || is_direct)
                }
                // An agent may change its mind about an optional instance, but not back and forth.
                (Expect::Optional(_), Some((_, was_offered))) if is_due && was_offered != offer.is_some() => {
                    reversals += 1;
                    reversals.is_multiple_of(2)
                }
                _ => false,
            };
            if flaps {
                self.counts.flaps += 1;
                self.note(Mark::Flap, client, Some(port), period, sample.received);
            }
            if mistake.is_some() {
                right_since = Some(end);
            } else if last.map_or(is_direct, |(was_right, _)| !was_right) {
                right_since = Some(sample.received);
            }
            last = Some((mistake.is_none(), offer.is_some()));
        }
        if let Some(time) = right_since {
            let slowest = self.slowest.entry(period.cause.clone()).or_default();
            *slowest = (time - period.begin).max(*slowest);
        }
    }

    fn count_marks(&mut self) {
        let (counts, marks) = (&mut self.counts, std::mem::take(&mut self.marks));
        for &(index, mark) in &marks {
            match mark {
                Mark::Dead => counts.dead += 1,
                Mark::Missing => counts.missing += 1,
                Mark::Flap => counts.flaps += 1,
                Mark::Failed | Mark::Gap => counts.failed += 1,
                Mark::Overdue => counts.overdue += 1,
                Mark::Excused => {}
                // Any mistake counts, or a system whose lookups fail altogether would look better.
                Mark::Exempt(exemption) => {
                    let mistakes = [Mark::Dead, Mark::Missing, Mark::Failed, Mark::Excused];
                    let share = counts.exempt.entry(exemption).or_default();
                    share.lookups += 1;
                    share.wrong += usize::from(mistakes.into_iter().any(|it| marks.contains(&(index, it))));
                }
            }
        }
    }
}

/// What is wrong with an answer. `offer` is whether the offered address led to the instance, if it was offered.
const fn mistake(expect: Expect, offer: Option<bool>) -> Option<Mark> {
    match (expect, offer) {
        (Expect::Withheld, Some(_)) | (Expect::Offered | Expect::Optional(_), Some(false)) => {
            Some(Mark::Dead)
        }
        (Expect::Offered, None) => Some(Mark::Missing),
        _ => None,
    }
}
