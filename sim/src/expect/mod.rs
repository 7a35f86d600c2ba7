//! Expectations: what a script requires its members to see (`sim/docs/expectations.md`).

mod absent;
mod describe;
mod monitor;
mod observe;
mod streaks;
mod track;
mod values;

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use self::describe::{Reason, list, names};
pub(crate) use self::monitor::Monitor;
pub(crate) use self::track::{Excused, Finding};
pub(crate) use self::values::{Count, Hosts};
use crate::span;
use crate::util::defaults::is_default;

/// The name of the violation that an unmet expectation causes.
pub(crate) const INVARIANT: &str = "expectation";

/// An `[[expect]]` section. Exactly one of the last four fields is set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Expectation {
    /// Where the section starts in the script.
    #[serde(skip)]
    pub(crate) line: usize,
    #[serde(default, with = "crate::span", skip_serializing_if = "is_default")]
    pub(crate) at: Duration,
    #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
    pub(crate) within: Option<Duration>,
    /// Parsing fills in the default, so that it does not change when a script is shrunk.
    #[serde(default, rename = "for", with = "crate::span::option", skip_serializing_if = "Option::is_none")]
    pub(crate) lasts: Option<Duration>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) seen_by: Hosts,
    pub(crate) eventually: Option<Condition>,
    pub(crate) always: Option<Condition>,
    pub(crate) never: Option<Condition>,
    pub(crate) false_failures_max: Option<usize>,
}

/// Something that one member can see.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum Condition {
    Membership {
        members: Hosts,
        status: MemberStatus,
    },
    Service {
        name: String,
        instances: Option<Count>,
        healthy: Option<Count>,
    },
    Health {
        service: String,
        members: Hosts,
        status: InstanceStatus,
    },
    Event {
        name: String,
        #[serde(default, skip_serializing_if = "is_default")]
        count: Count,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum MemberStatus {
    Alive,
    Suspect,
    Failed,
    Leaving,
    Left,
    Absent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum InstanceStatus {
    Passing,
    Warning,
    Critical,
    Absent,
}

/// A name that must occur in the run, or else an expectation about it would prove nothing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    Service(String),
    Event(String),
}

impl Expectation {
    /// The conditions that are set, with their keys.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = (&'static str, &Condition)> {
        let all = [("eventually", &self.eventually), ("always", &self.always), ("never", &self.never)];
        all.into_iter().filter_map(|(key, condition)| Some((key, condition.as_ref()?)))
    }

    fn condition(&self) -> Option<&Condition> {
        self.conditions().next().map(|(_, condition)| condition)
    }

    /// The deadline, or the end of the period.
    pub(crate) fn end(&self) -> Duration {
        self.at + self.within.or(self.lasts).unwrap_or_default()
    }
}

impl Condition {
    pub(crate) const fn members(&self) -> Option<&Hosts> {
        match self {
            Self::Membership { members, .. } | Self::Health { members, .. } => Some(members),
            Self::Service { .. } | Self::Event { .. } => None,
        }
    }

    pub(crate) const fn needs_catalog(&self) -> bool {
        matches!(self, Self::Service { .. } | Self::Health { .. })
    }

    /// Whether the condition requires more healthy instances than registered ones.
    pub(crate) fn is_impossible(&self) -> bool {
        matches!(self, Self::Service { instances: Some(all), healthy: Some(healthy), .. } if all.is_below(*healthy))
    }

    pub(crate) fn topic(&self) -> Option<Topic> {
        match self {
            Self::Membership { .. } => None,
            Self::Service { name, .. } | Self::Health { service: name, .. } => {
                Some(Topic::Service(name.clone()))
            }
            Self::Event { name, .. } => Some(Topic::Event(name.clone())),
        }
    }
}

/// A status as scripts spell it.
fn word(status: impl fmt::Debug) -> String {
    format!("{status:?}").to_lowercase()
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Membership { members, status } => write!(f, "see {members} as {}", word(status)),
            Self::Health { service, members, status } => {
                write!(f, "see {service:?} on {members} as {}", word(status))
            }
            Self::Service { name, instances, healthy } => {
                let counts = [(instances, "registered"), (healthy, "healthy")];
                let counts =
                    counts.iter().filter_map(|(count, kind)| Some(format!("{} {kind}", count.as_ref()?)));
                write!(f, "see {} instances of {name:?}", Vec::from_iter(counts).join(" and "))
            }
            Self::Event { name, count } => write!(f, "receive {count} of the {name:?} events"),
        }
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (who, at, end) = (&self.seen_by, span::format(self.at), span::format(self.end()));
        match (self.conditions().next(), self.within) {
            (Some((_, condition)), Some(within)) => {
                write!(f, "{who} must {condition} within {} after {at}", span::format(within))
            }
            (Some((when, condition)), None) => write!(f, "{who} must {when} {condition} from {at} to {end}"),
            (None, _) => {
                let most = self.false_failures_max.unwrap_or_default();
                write!(f, "{who} must see at most {most} false failures from {at} to {end}")
            }
        }
    }
}
