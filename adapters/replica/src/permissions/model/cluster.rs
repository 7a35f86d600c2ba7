//! The state of the model, and what the real decision functions make of it.

use std::collections::BTreeMap;
use std::rc::Rc;

use openraft::raft::{AppendEntriesRequest, VoteRequest};

use super::released;
use crate::evidence::history::{History, Timeline};
use crate::evidence::notes::{Name, Notes};
use crate::evidence::report::{Report, Voters};
use crate::journal::Lost;
use crate::message::{Envelope, Request, Stamp};
use crate::permissions::doubt::{Bound, Doubt};
use crate::permissions::names::Attempts;
use crate::permissions::{Evidence, Permissions, Search, Standing, Witness, decide};
use crate::types::{LogId, Membership, StoredMembership, Vote, log_id};

/// The hosts before this one start as voters.
pub(super) const SPARE: usize = 3;
pub(super) const CLONE: usize = 4;
pub(super) const HOSTS: usize = 5;
/// The term of every election. It is above those in the logs.
const TERM: u64 = 9;

/// A committed entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Entry {
    pub(super) term: u64,
    pub(super) nonce: u64,
    /// The voters from this entry on, each with its node.
    pub(super) voters: BTreeMap<u64, String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Disk {
    pub(super) replica: u64,
    pub(super) notes: Notes,
    pub(super) log: Vec<Rc<Entry>>,
    pub(super) lost: Lost,
    /// Its doubt is due to a damaged record. The replica does not know this.
    pub(super) is_damaged: bool,
}

/// What a restart loses. Each bound is the term and the position of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Process {
    pub(super) attempts: Attempts,
    pub(super) accepted: BTreeMap<u64, (u64, u64)>,
    pub(super) bound: Option<(u64, u64)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Host {
    pub(super) node: String,
    pub(super) renamed_from: Option<String>,
    /// It runs version 0.5.0.
    pub(super) is_old: bool,
    pub(super) is_down: bool,
    pub(super) is_full: bool,
    /// Hosts reach each other if they agree in this.
    pub(super) is_cut_off: bool,
    pub(super) disk: Disk,
    pub(super) process: Process,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Cluster {
    /// `None` for a host without a replica.
    pub(super) hosts: [Option<Rc<Host>>; HOSTS],
    pub(super) was_rolled_back: bool,
    pub(super) has_used_spare: bool,
    /// An operator has vouched for an outdated copy.
    pub(super) has_false_assertion: bool,
}

/// The name with which a replica has joined.
pub(super) fn first_name(replica: u64) -> String {
    format!("a{replica}")
}

pub(super) fn bound((term, position): (u64, u64)) -> Bound {
    Bound { term, last: Some(log_id(term, position)) }
}

impl Entry {
    pub(super) fn membership(&self) -> Membership {
        Membership::new(vec![self.voters.keys().copied().collect()], self.voters.clone()).unwrap()
    }
}

impl Disk {
    /// That of one of the first voters, with an entry in each of these terms.
    pub(super) fn new(replica: u64, terms: u64) -> Disk {
        let entry =
            |term| Rc::new(Entry { term, nonce: 0, voters: (0..3).map(|id| (id, first_name(id))).collect() });
        Disk { replica, log: (1..=terms).map(entry).collect(), ..Disk::default() }
    }

    pub(super) fn last(&self) -> &Entry {
        self.log.last().unwrap()
    }

    pub(super) fn end(&self) -> (u64, u64) {
        (self.last().term, self.log.len() as u64)
    }

    fn last_id(&self) -> Option<LogId> {
        bound(self.end()).last
    }

    pub(super) fn own_name(&self) -> Name {
        let first = || Name { node: first_name(self.replica), generation: 0 };
        self.notes.names.get(&self.replica).cloned().unwrap_or_else(first)
    }

    /// Where it sends the messages for a voter.
    pub(super) fn node_of(&self, replica: u64) -> Option<&str> {
        let listed = self.last().voters.get(&replica)?;
        Some(self.notes.names.get(&replica).map_or(listed, |name| &name.node))
    }

    fn generation_of(&self, replica: u64) -> u64 {
        self.notes.names.get(&replica).map_or(0, |name| name.generation)
    }

    pub(super) fn history(&self) -> History {
        let mut timeline = Timeline::default();
        (1..).zip(&self.log).for_each(|(at, it)| timeline.record(&log_id(it.term, at), Some(it.nonce)));
        History { timeline, committed: self.end().1, last: self.end().1 }
    }

    fn report(&self) -> Report {
        let at = self.log.iter().position(|it| it.voters.keys().eq(self.last().voters.keys())).unwrap();
        let voters = Voters {
            membership: self.last().membership(),
            since: Some(log_id(self.log[at].term, at as u64 + 1)),
        };
        Report {
            history: self.history(),
            voters,
            generation: self.generation_of(self.replica),
            ..Report::default()
        }
    }
}

impl Host {
    pub(super) fn doubt(&self) -> Doubt {
        Doubt { lost: self.disk.lost, bound: self.process.bound.map(bound) }
    }

    pub(super) fn restart(&mut self) -> &mut Host {
        (self.is_down, self.process) = (false, Process::default());
        self
    }
}

impl Cluster {
    /// The voters in `old` run version 0.5.0.
    pub(super) fn new(old: &[usize]) -> Cluster {
        let voter = |at: usize| {
            let (node, disk) = (first_name(at as u64), Disk::new(at as u64, 2));
            Rc::new(Host { node, disk, is_old: old.contains(&at), ..Host::default() })
        };
        Cluster { hosts: std::array::from_fn(|at| (at < SPARE).then(|| voter(at))), ..Cluster::default() }
    }

    pub(super) fn host(&self, at: usize) -> &Host {
        self.hosts[at].as_ref().unwrap()
    }

    pub(super) fn host_mut(&mut self, at: usize) -> &mut Host {
        Rc::make_mut(self.hosts[at].as_mut().unwrap())
    }

    pub(super) fn replicas(&self) -> impl Iterator<Item = usize> + Clone {
        (0..HOSTS).filter(|at| self.hosts[*at].is_some())
    }

    pub(super) fn running(&self) -> impl Iterator<Item = usize> + Clone {
        self.replicas().filter(|at| !self.host(*at).is_down)
    }

    pub(super) fn neighbors(&self, of: usize) -> impl Iterator<Item = usize> + Clone {
        self.running().filter(move |at| *at != of && self.host(*at).is_cut_off == self.host(of).is_cut_off)
    }
}

/// The permissions of all running hosts.
pub(super) struct View<'a> {
    pub(super) cluster: &'a Cluster,
    reports: [Report; HOSTS],
    pub(super) permissions: [Permissions; HOSTS],
}

impl<'a> View<'a> {
    /// Without `has_reports`, each host knows only its own disk, as it does right after a start or behind any partition.
    pub(super) fn new(cluster: &'a Cluster, has_reports: bool) -> View<'a> {
        let reports =
            cluster.hosts.each_ref().map(|it| it.as_ref().map(|it| it.disk.report()).unwrap_or_default());
        let mut view = View { cluster, reports, permissions: Default::default() };
        cluster.running().for_each(|at| view.review(at, has_reports));
        // The first round has shown who is renaming.
        let last = cluster.running().filter(|at| has_reports && view.reports[*at].is_renaming).last();
        cluster.running().filter(|at| Some(*at) < last).for_each(|at| view.review(at, has_reports));
        view
    }

    pub(super) fn witness(&self, at: usize) -> Witness<'_> {
        let host = self.cluster.host(at);
        Witness { node: &host.node, replica: host.disk.replica, report: &self.reports[at], is_recent: true }
    }

    fn review(&mut self, at: usize, has_reports: bool) {
        let (cluster, host) = (self.cluster, self.cluster.host(at));
        let neighbors = cluster.neighbors(at).filter(|_| has_reports);
        for other in neighbors.clone() {
            self.reports[other].asker = cluster.host(other).disk.notes.names.get(&host.disk.replica).cloned();
        }
        let Voters { membership, since } = self.reports[at].voters.clone();
        let evidence = Evidence {
            me: self.witness(at),
            others: &Vec::from_iter(neighbors.map(|it| self.witness(it))),
            name: host.disk.own_name(),
            notes: &host.disk.notes,
            attempts: &host.process.attempts,
            renamed_from: host.renamed_from.as_deref(),
            membership: &StoredMembership::new(since, membership),
            search: Search::Finished,
            doubt: host.doubt(),
            outvoted: None,
            may_set_aside: true,
        };
        self.permissions[at] = if host.is_old { released::decide(&evidence) } else { decide(&evidence) };
        self.reports[at].is_renaming = self.permissions[at].rename.is_some();
    }

    /// Whether both hosts permit this request.
    pub(super) fn delivers(&self, from: usize, to: usize, request: &Request) -> bool {
        let (Host { node, disk: sender, .. }, receiver) =
            (self.cluster.host(from), &self.cluster.host(to).disk);
        let stamp = Some(Stamp {
            generation: sender.generation_of(sender.replica),
            receiver_generation: sender.generation_of(receiver.replica),
            history: self.reports[from].history.clone(),
        });
        let envelope = Envelope { store: String::new(), from: sender.replica, to: receiver.replica, stamp };
        let log = (&self.reports[to].history, receiver.last_id());
        self.permissions[from].check_outgoing(request).is_ok()
            && self.permissions[to].check_incoming(log, node, &envelope, request).is_ok()
    }

    /// Whether the first host would be elected by the second, and commit with it, if it could reach it.
    pub(super) fn is_quorum(&self, leader: usize, follower: usize) -> bool {
        let [first, second] = [leader, follower].map(|at| self.cluster.host(at));
        let (id, last) = (first.disk.replica, first.disk.last_id());
        let vote = Vote::new_committed(TERM, id);
        let append =
            AppendEntriesRequest { vote, prev_log_id: last, entries: Vec::new(), leader_commit: last };
        self.permissions[leader].standing == Standing::Trusted
            && !(first.is_full || second.is_full || id == second.disk.replica)
            && first.disk.node_of(id).is_some()
            && first.disk.node_of(second.disk.replica) == Some(&second.node)
            && last >= second.disk.last_id()
            && self.delivers(leader, follower, &Request::Vote(VoteRequest::new(Vote::new(TERM, id), last)))
            && self.delivers(leader, follower, &Request::Append(append))
    }
}
