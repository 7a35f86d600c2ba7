//! Workloads: what applications do during a run.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidings_core::{Command, QueryParams, Token};

use crate::faults::Pick;
use crate::net::HostId;
use crate::registry::RegistryTask;
use crate::rng::{Purpose, SeededRng};
use crate::selector::Selector;
use crate::streams;
use crate::util::defaults::is_default;

/// A workload: a [`Task`], such as sending a user event, that simulated members perform once or repeatedly.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Work {
    /// When the task first runs, measured from the start of the run.
    #[serde(with = "crate::span")]
    pub at: Duration,
    /// The time between repetitions. Required if `times` is greater than 1.
    #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
    pub every: Option<Duration>,
    /// How many times the task runs. Default: 1.
    #[serde(default = "once", skip_serializing_if = "is_once")]
    pub times: u32,
    /// A number that, together with the run's seed, determines the task's random choices, such as which members perform
    /// it. By default, the number is derived from the task's kind and start time ([`at`](Self::at)). Set it to keep the
    /// same choices when you change the start time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<u64>,
    /// The task to perform. In a TOML script, this field is named `do`.
    #[serde(rename = "do")]
    pub what: Task,
}

const fn once() -> u32 {
    1
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "as serde calls it")]
const fn is_once(times: &u32) -> bool {
    *times == once()
}

pub(crate) fn one() -> Pick {
    Pick::Random(1)
}

/// An action that simulated applications perform as part of a workload ([`Work`]). Each variant's `members` field
/// selects the members that the action applies to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[allow(missing_docs, reason = "the fields are explained with their variant")]
pub enum Task {
    /// Each selected member sends a user event. `name` is the event's name. `bytes` is the size to which the generated
    /// payload is padded.
    Event {
        #[serde(default = "one")]
        members: Pick,
        name: String,
        #[serde(default, skip_serializing_if = "is_default")]
        bytes: usize,
    },
    /// Each selected member sends a query. `name` is the query's name. `to` selects the recipients (default: all
    /// members). `relay` is the number of other members that forward an extra copy of each response, in case the direct
    /// copy is lost.
    Query {
        #[serde(default = "one")]
        members: Pick,
        name: String,
        #[serde(default, skip_serializing_if = "is_default")]
        relay: u8,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<Pick>,
    },
    /// Each selected member sets one of its tags to a newly generated value. `key` is the tag's name.
    Tags {
        #[serde(default = "one")]
        members: Pick,
        key: String,
    },
    /// Each selected member joins or rejoins the cluster. `via` selects the hosts to contact for the join.
    Join {
        members: Pick,
        #[serde(default = "one")]
        via: Pick,
    },
    /// Each selected member leaves the cluster gracefully. Its process exits 15 seconds later.
    Leave {
        #[serde(default = "one")]
        members: Pick,
    },
    /// Marks failed members as having left, by sending a force-leave command to the first running host. `members`
    /// selects the failed members. If `prune` is true, they are also deleted from every member list.
    ForceLeave {
        members: Pick,
        #[serde(default, skip_serializing_if = "is_default")]
        prune: bool,
    },
    /// Starts each selected member that is not running, and makes it join the cluster. `via` selects the hosts to
    /// contact for the join.
    ///
    /// If an earlier process saved service registrations on the member's simulated disk, the member reloads the disk's
    /// contents. Otherwise, the member starts as a new node.
    Start {
        members: Pick,
        #[serde(default = "one")]
        via: Pick,
    },
    /// Makes two hosts claim the same member name. For each selected member that is running, a second host starts with
    /// the same name at another address, and joins the cluster. `via` selects the hosts to contact for the join.
    Double {
        #[serde(default = "one")]
        members: Pick,
        #[serde(default = "one")]
        via: Pick,
    },
    /// An operation on the service registry, such as registering a service. In a script, write for example
    /// `do.registry.register = { service = "web" }`.
    Registry(RegistryTask),
}

/// Time from a leave until the process ends. This is the longest that a leave needs to spread.
pub(crate) const LEAVE_TIME: Duration = Duration::from_secs(15);

/// A step of a task, performed by an application or its operator.
#[derive(Debug)]
pub(crate) enum Action {
    /// Sends a command to the host's node.
    Command(HostId, Command),
    /// The host leaves, and its process ends [`LEAVE_TIME`] later.
    Leave(HostId),
    /// If the host's process is not running, it starts and joins through `via`.
    Start(HostId, Rc<[HostId]>),
    /// A second host starts with this host's name, and joins through `via`.
    Double(HostId, Rc<[HostId]>),
}

impl Task {
    /// The task's host selections: the members that perform it, and the members that it targets.
    pub(crate) fn picks(&mut self) -> Vec<&mut Pick> {
        match self {
            Self::Event { members, .. }
            | Self::Tags { members, .. }
            | Self::Leave { members }
            | Self::ForceLeave { members, .. } => vec![members],
            Self::Query { members, to, .. } => std::iter::once(members).chain(to).collect(),
            Self::Join { members, via } | Self::Start { members, via } | Self::Double { members, via } => {
                vec![members, via]
            }
            Self::Registry(task) => vec![task.members_mut()],
        }
    }

    /// The actions of one repetition of the task, in order.
    pub(crate) fn actions<R>(
        &self,
        repetition: u32,
        selector: &Selector<'_, R>,
        mut draw: SeededRng,
    ) -> Vec<Action> {
        fn each(hosts: Vec<HostId>, action: impl Fn(HostId) -> Action) -> Vec<Action> {
            hosts.into_iter().map(action).collect()
        }
        let draw = &mut draw;
        match self {
            Self::Event { members, name, bytes } => each(selector.running(members, draw), |host| {
                // Each payload is unique.
                let mut payload = format!("{repetition}/{host}/{}", selector.now).into_bytes();
                payload.resize((*bytes).max(payload.len()), b'.');
                let (name, payload) = (name.clone(), Bytes::from(payload));
                Action::Command(host, Command::UserEvent { name, payload, coalesce: false })
            }),
            Self::Query { members, name, relay, to } => {
                let hosts = selector.running(members, draw).into_iter();
                let query = |host| {
                    let to = to.as_ref().map(|to| selector.picked(to, draw)).unwrap_or_default();
                    let nodes = to.into_iter().map(|host| selector.hosts[host].name().to_owned()).collect();
                    let (name, relay_factor) = (name.clone(), *relay);
                    let params =
                        QueryParams { name, relay_factor, nodes, ack: true, ..QueryParams::default() };
                    Action::Command(host, Command::Query(Box::new(params)))
                };
                hosts.map(query).collect()
            }
            Self::Tags { members, key } => each(selector.running(members, draw), |host| {
                let set = vec![(key.clone(), format!("{repetition}-{}", selector.now.as_nanos()))];
                Action::Command(host, Command::UpdateTags { delete: Vec::new(), set, replace: false })
            }),
            Self::Join { members, via } => {
                let via = selector.picked(via, draw);
                each(selector.running(members, draw), |host| Action::Command(host, selector.join(host, &via)))
            }
            Self::Leave { members } => each(selector.running(members, draw), Action::Leave),
            Self::ForceLeave { members, prune } => {
                let departed = selector.picked(members, draw);
                let Some(by) = selector.running(&Pick::All, draw).first().copied() else { return Vec::new() };
                each(departed, |host| {
                    let node = selector.hosts[host].name().to_owned();
                    Action::Command(by, Command::ForceLeave { node, prune: *prune })
                })
            }
            Self::Start { members, via } => {
                let via: Rc<[HostId]> = selector.picked(via, draw).into();
                each(selector.picked(members, draw), |host| Action::Start(host, Rc::clone(&via)))
            }
            Self::Double { members, via } => {
                let via: Rc<[HostId]> = selector.picked(via, draw).into();
                each(selector.running(members, draw), |host| Action::Double(host, Rc::clone(&via)))
            }
            Self::Registry(task) => {
                let command = |(host, command)| Action::Command(host, Command::Registry(Box::new(command)));
                task.commands(repetition, selector, draw).into_iter().map(command).collect()
            }
        }
    }
}

/// A scheduled task and the number of times it has run.
#[derive(Clone, Debug)]
struct Job {
    work: Work,
    /// The number of the job's RNG stream.
    stream: u64,
    done: u32,
    /// The commands that the job has issued.
    commands: Vec<(HostId, Token)>,
}

/// All jobs of a run, indexed by job number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Jobs(Vec<Job>);

/// One repetition of a job.
pub(crate) struct Occurrence {
    pub(crate) what: Task,
    pub(crate) repetition: u32,
    pub(crate) draw: SeededRng,
    /// The delay until the next repetition, if there is one.
    pub(crate) again: Option<Duration>,
}

impl Jobs {
    /// Adds a job; returns its number.
    pub(crate) fn add(&mut self, work: Work) -> usize {
        let taken: Vec<u64> = self.0.iter().map(|other| other.stream).collect();
        let usual = || streams::own(streams::usual(&work.what, work.at), &taken);
        let stream = work.stream.unwrap_or_else(usual);
        self.0.push(Job { work, stream, done: 0, commands: Vec::new() });
        taken.len()
    }

    /// All work, as it was scheduled.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Work> {
        self.0.iter().map(|job| &job.work)
    }

    /// The number of a job's RNG stream.
    pub(crate) fn stream(&self, number: usize) -> u64 {
        self.0[number].stream
    }

    pub(crate) fn note_command(&mut self, number: usize, command: (HostId, Token)) {
        self.0[number].commands.push(command);
    }

    /// The commands of each job.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &[(HostId, Token)]> {
        self.0.iter().map(|job| &*job.commands)
    }

    /// Cancels all pending work.
    pub(crate) fn end(&mut self) {
        for job in &mut self.0 {
            job.done = job.work.times;
        }
    }

    /// Counts and returns a job's next repetition, or returns `None` if the job is finished.
    pub(crate) fn next(&mut self, number: usize, seed: u64) -> Option<Occurrence> {
        let Job { work, stream, done, .. } = &mut self.0[number];
        if *done >= work.times {
            return None;
        }
        *done += 1;
        let draw = SeededRng::of(seed, Purpose::Work, *stream).part(u64::from(*done));
        let again = work.every.filter(|_| *done < work.times);
        Some(Occurrence { what: work.what.clone(), repetition: *done, draw, again })
    }
}
