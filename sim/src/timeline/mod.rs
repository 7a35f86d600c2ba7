//! The timeline of a run with actors: what each actor received and did, in virtual time.

mod recorder;

use std::collections::BTreeMap;
use std::fmt;

use tidings_core::Time;

pub(crate) use self::recorder::{ActorStep, FAILURE_ENTRIES, HistoryCheck, TimelineRecorder, shorten};
use crate::net::HostId;

/// A chronological log of what the [actors](tidings_core::actor::Actor) (your application's state machines) did in a
/// simulated cluster. Get it from [`Cluster::timeline`](crate::Cluster::timeline), and print it with `{}`.
///
/// Each line shows the virtual time, the member and one event. The log covers calls to an actor and their replies,
/// requests between members, storage writes, node commands and [log lines](tidings_core::actor::Context::log). It also
/// shows the node's events and replies, and when processes and faults start and end. A timer appears only if it led to one of
/// these events. Requests are numbered, so that you can match the sender's lines with the receiver's.
///
/// ```text
///    2.000000s  n1  call 3: "/index"
///    2.000000s  n1  sends request 3 to n0: "/index"
///    2.001407s  n0  receives request 3 from n1: "/index"
///    2.001407s  n0  writes "/index" = "3"
///    2.002407s  n0  earlier writes are on disk
///    2.002407s  n0  responds to request 3: "3"
///    2.002500s      fault begins: partition shape apart n0
///    4.000000s  n1  request 3 fails (n0 responded at 2.002407s): node "n0" received the request, but ...
///    4.000000s  n1  replies to call 3: None
/// ```
///
/// A cluster keeps its last 10,000 events, and shortens long values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    pub(crate) entries: Vec<Entry>,
    /// Number of earlier events that are not included.
    pub(crate) omitted: u64,
    /// The timers that led to no other event. Only the HTML report has room for them.
    pub(crate) idle_timers: Vec<Entry>,
    /// For the HTML report: the last packets before a violation, and how members saw the services over time.
    pub(crate) packets: Vec<Entry>,
    pub(crate) services: ServiceViews,
}

/// For each service, what some members saw of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ServiceViews {
    /// The labels of the members.
    pub(crate) observers: Vec<String>,
    /// By service, then by step of the recording, and then by observer.
    pub(crate) services: BTreeMap<String, Vec<Vec<InstanceCounts>>>,
    pub(crate) has_more_services: bool,
}

/// The numbers of passing, warning and critical instances. `None` if the observer is down.
pub(crate) type InstanceCounts = Option<[u32; 3]>;

/// Connects two entries by a number that both have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Link {
    Sends(u64),
    Receives(u64),
    Call(u64),
    Reply(u64),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) at: Time,
    /// The host and its name at the time. `None` for a fault.
    pub(crate) member: Option<(HostId, String)>,
    pub(crate) kind: Kind,
    pub(crate) text: String,
    pub(crate) link: Option<Link>,
}

/// How an entry is highlighted in the HTML report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Normal,
    Timer,
    Log,
    Fault,
    Failure,
}

impl Entry {
    pub(crate) fn member_name(&self) -> &str {
        self.member.as_ref().map_or("", |(_, name)| name)
    }
}

impl Timeline {
    /// Keeps only the last `count` events.
    #[must_use]
    pub fn last(mut self, count: usize) -> Self {
        let excess = self.entries.len().saturating_sub(count);
        self.omitted += self.entries.drain(..excess).len() as u64;
        self
    }

    /// The events up to a violation. A test may date a wrong reply by its call, so such a reply is included.
    pub(crate) fn until(&self, violation: Time) -> Timeline {
        let (before, after) =
            self.entries.split_at(self.entries.partition_point(|entry| entry.at <= violation));
        let last = || before.iter().rev().take_while(|entry| entry.at == violation);
        let is_reply = |entry: &Entry| matches!(entry.link, Some(Link::Reply(id)) if last().any(|it| it.link == Some(Link::Call(id))));
        let end = before.len() + after.iter().rposition(is_reply).map_or(0, |index| index + 1);
        let last = self.entries[..end].last().map_or(violation, |entry| entry.at.max(violation));
        let idle_timers = self.idle_timers.iter().filter(|timer| timer.at <= last).cloned().collect();
        Timeline {
            entries: self.entries[..end].to_vec(),
            omitted: self.omitted,
            idle_timers,
            ..Timeline::default()
        }
    }

    /// Removes the events of all hosts that are not in `hosts`. The start and end of every fault are kept.
    #[must_use]
    pub fn of_hosts(mut self, hosts: &[HostId]) -> Self {
        self.entries.retain(|entry| entry.member.as_ref().is_none_or(|(host, _)| hosts.contains(host)));
        self
    }
}

impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.omitted > 0 {
            writeln!(f, "(earlier events omitted: {})", self.omitted)?;
        }
        let width = self.entries.iter().map(|entry| entry.member_name().len()).max().unwrap_or_default();
        for entry in &self.entries {
            writeln!(f, "{:>12}  {:width$}  {}", entry.at.to_string(), entry.member_name(), entry.text)?;
        }
        Ok(())
    }
}
