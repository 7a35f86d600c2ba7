//! What replicas do by themselves. Each step is one durable change.

use std::rc::Rc;

use openraft::raft::VoteRequest;

use super::cluster::{Cluster, Disk, Entry, Host, SPARE, View, bound, first_name};
use super::{Event, Successors};
use crate::journal::Lost;
use crate::message::Request;
use crate::permissions::names::{self, Claim, Rename, Step};
use crate::permissions::refusal::Refusal;
use crate::types::{Vote, term_and_position};

pub(super) fn add(view: &View<'_>, next: &mut Successors<'_>) {
    let cluster = view.cluster;
    for at in cluster.running() {
        withdraw(view, at, next);
        if cluster.host(at).is_full {
            continue;
        }
        let permissions = &view.permissions[at];
        match &permissions.rename {
            _ if permissions.refusal == Some(Refusal::Outvoted) => {
                next.add(Event::Outvoted(at), |it| it.hosts[at] = None)
            }
            Some(Rename { step: Step::Yield(_), .. }) => {
                next.add(Event::SetAside(at), |it| it.hosts[at] = None)
            }
            Some(Rename { step: Step::Claim(it), former, .. }) => claim(view, at, it, former, next),
            Some(_) => {}
            None => repair(view, at, next),
        }
        for other in cluster.neighbors(at) {
            if let Some(name) = names::completed(view.witness(at), view.witness(other)) {
                let replica = cluster.host(other).disk.replica;
                next.add(Event::Adopt(at, other), |it| {
                    _ = it.host_mut(at).disk.notes.adopt_name(replica, name, |_| true)
                });
            }
            if view.is_quorum(at, other) {
                lead(view, at, other, next);
            }
        }
    }
}

fn neighbor(cluster: &Cluster, of: usize, node: &str) -> Option<usize> {
    cluster.neighbors(of).find(|at| cluster.host(*at).node == node)
}

fn claim(view: &View<'_>, at: usize, claim: &Claim, former: &str, next: &mut Successors<'_>) {
    let (cluster, host, name) = (view.cluster, view.cluster.host(at), &claim.name);
    let (me, running) = (host.disk.replica, Some((name.clone(), former.to_owned())));
    if host.process.attempts.running != running {
        return next.add(Event::Claim(at), |it| {
            let Host { disk, process, .. } = it.host_mut(at);
            disk.notes.begin_claim(name, former, disk.lost != Lost::Nothing);
            (process.attempts.running, process.accepted) = (running, Default::default());
        });
    }
    for voter in claim.voters.values().filter_map(|node| neighbor(cluster, at, node)) {
        let original = cluster.host(voter).disk.node_of(me).and_then(|node| neighbor(cluster, voter, node));
        let still_runs = original.is_some_and(|it| view.permissions[it].rename.is_none());
        if still_runs
            || cluster.host(voter).is_full
            || !view.delivers(at, voter, &Request::Claim(name.clone()))
        {
            continue;
        }
        next.add(Event::Accept(voter, at), |it| {
            let disk = &mut it.host_mut(voter).disk;
            let acceptance =
                disk.notes.accept_claim(me, name, |_| true).then_some((disk.replica, disk.end()));
            it.host_mut(at).process.accepted.extend(acceptance);
        });
    }
    let accepted = host.process.accepted.iter().map(|(id, end)| (*id, bound(*end))).collect();
    if let Some(doubt) = claim.complete(&accepted, host.doubt()) {
        next.add(Event::Complete(at), |it| {
            let Host { disk, process, .. } = it.host_mut(at).restart();
            disk.notes.complete_claim(me, name, |_| true);
            (disk.lost, process.bound) =
                (doubt.lost, doubt.bound.and_then(|it| it.last).as_ref().map(term_and_position));
        });
    }
}

fn withdraw(view: &View<'_>, at: usize, next: &mut Successors<'_>) {
    let (cluster, disk) = (view.cluster, &view.cluster.host(at).disk);
    for names::Withdrawal { node, claim, .. } in &view.permissions[at].withdrawals {
        let Some(voter) = neighbor(cluster, at, node).filter(|it| !cluster.host(*it).is_full) else {
            continue;
        };
        next.add(Event::Withdraw(at, voter), |it| {
            if !it.host_mut(voter).disk.notes.withdraw_claim(disk.replica, claim, &disk.own_name()) {
                it.host_mut(at).process.attempts.irrevocable.insert(claim.clone());
            }
        });
    }
}

/// Asks all other voters how far their logs go, and ends the doubt once this log goes as far.
fn repair(view: &View<'_>, at: usize, next: &mut Successors<'_>) {
    let (cluster, Host { disk, process, .. }) = (view.cluster, view.cluster.host(at));
    if view.permissions[at].doubt.allows_log(bound(disk.end()).last) {
        if disk.lost != Lost::Nothing || disk.notes.renames.former.is_some() {
            next.add(Event::Repair(at), |it| {
                let Host { disk, process, .. } = it.host_mut(at);
                (disk.lost, disk.is_damaged, disk.notes.renames.former, process.bound) = Default::default();
            });
        }
        return;
    }
    let probe = Request::PreVote(VoteRequest::new(Vote::new(0, disk.replica), None));
    let ask = |id: &u64| {
        let voter = neighbor(cluster, at, disk.node_of(*id)?).filter(|it| view.delivers(at, *it, &probe))?;
        Some(cluster.host(voter).disk.end())
    };
    let ends: Option<Vec<_>> = disk.last().voters.keys().filter(|id| **id != disk.replica).map(ask).collect();
    if let Some(end) = ends.and_then(|it| it.into_iter().max()).filter(|_| process.bound.is_none()) {
        next.add(Event::Repair(at), |it| it.host_mut(at).process.bound = Some(end));
    }
}

/// The two hosts commit the leader's log. They can also give the third voter's place to the spare.
fn lead(view: &View<'_>, leader: usize, follower: usize, next: &mut Successors<'_>) {
    let (cluster, host) = (view.cluster, view.cluster.host(leader));
    let commit = |it: &mut Cluster, replaced: Option<u64>| {
        let (mut entry, mut log) = (Entry::clone(host.disk.last()), host.disk.log.clone());
        if cluster.was_rolled_back && entry.term < 3 {
            (entry.term, entry.nonce) = (3, host.disk.replica.min(cluster.host(follower).disk.replica));
        }
        while let Some((id, node)) = host.disk.notes.unlisted_name(&entry.membership(), replaced.is_some()) {
            entry.voters.insert(id, node);
        }
        if replaced.is_some_and(|id| entry.voters.remove(&id).is_some()) {
            entry.voters.insert(SPARE as u64, first_name(SPARE as u64));
        }
        log.extend((entry != *host.disk.last()).then(|| Rc::new(entry)));
        for at in [leader, follower].into_iter().filter(|at| cluster.host(*at).disk.log != log) {
            it.host_mut(at).disk.log.clone_from(&log);
        }
        log
    };
    next.add(Event::Commit(leader, follower), |it| drop(commit(it, None)));

    let works = |id| {
        cluster.neighbors(leader).any(|it| cluster.host(it).disk.replica == id && view.is_quorum(leader, it))
    };
    let mut voters = host.disk.last().voters.keys().filter(|_| !cluster.has_used_spare && !host.is_cut_off);
    if let Some(lost) = voters.find(|id| **id != host.disk.replica && !works(**id)) {
        next.add(Event::Replace(leader, follower), |it| {
            let disk = Disk { replica: SPARE as u64, log: commit(it, Some(*lost)), ..Disk::default() };
            let spare = Host { node: first_name(disk.replica), disk, is_old: host.is_old, ..Host::default() };
            (it.hosts[SPARE], it.has_used_spare) = (Some(Rc::new(spare)), true);
        });
    }
}
