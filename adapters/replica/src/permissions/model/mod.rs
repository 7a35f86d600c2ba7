//! Visits every state that three voters, a spare and a clone can reach with a few faults.
//!
//! Raft is reduced to one rule: two voters commit if their permissions allow it. The permissions, the checks of messages and
//! the changes to the notes are the real ones. Each state must have two properties.
//!
//! **There are never two quorums,** under any partition, and even if no report arrives. The exceptions are a disk that was
//! rolled back, and an outdated copy for which an operator has vouched.
//!
//! **An intact and connected majority gets a leader,** while all faults last. It may need the remedies in its status, and each
//! of them must work. A voter is not intact if its disk is full, its last record was damaged, or it is outvoted. In a mixed
//! cluster, the operator may also have to upgrade that majority, and a voter that version 0.5.0 has left in doubt
//! counts as damaged.
//!
//! A fault can strike between any two steps, and the steps of claims happen in every order. To keep the search small, replicas
//! catch up in a fixed order. Remedies, replacements and the ends of faults take long, so they wait until all else is done.
//!
//! The model has no checksums, uncommitted entries or clones with the same name. The agent's simulation covers the first two.

mod cluster;
mod faults;
mod released;
mod steps;

use std::collections::{HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher as _};

use self::cluster::{Cluster, View};
use super::refusal::Refusal;
use crate::evidence::renames::Renames;
use crate::journal::Lost;

/// Two copies can outbid each other forever, so states beyond these bounds are checked but not expanded.
const GENERATION_MAX: u64 = 3;
const LOG_MAX: usize = 5;
/// The steps and remedies after which a majority without a leader counts as stuck.
const RECOVERY_STEPS_MAX: usize = 60;

/// The numbers are hosts. The first one acts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    Crash(usize),
    FillDisk(usize),
    Damage(usize),
    Rename(usize),
    Clone(usize),
    CutOff([usize; 2]),
    RollBack([usize; 2]),
    Start(usize),
    Heal,
    Claim(usize),
    Accept(usize, usize),
    Complete(usize),
    Withdraw(usize, usize),
    Adopt(usize, usize),
    Repair(usize),
    SetAside(usize),
    Outvoted(usize),
    Commit(usize, usize),
    Replace(usize, usize),
    UseOldName(usize),
    Vouch(usize),
    ChooseSide(usize),
    Upgrade,
}

/// The states that follow one state, and differ from it.
struct Successors<'a> {
    of: &'a Cluster,
    found: Vec<(Event, Cluster)>,
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Successors<'_> {
    fn collect(of: &Cluster, add: impl FnOnce(&mut Successors<'_>)) -> Vec<(Event, Cluster)> {
        let mut successors = Successors { of, found: Vec::new() };
        add(&mut successors);
        successors.found
    }

    fn add(&mut self, event: Event, change: impl FnOnce(&mut Cluster)) {
        let mut next = self.of.clone();
        change(&mut next);
        for host in next
            .hosts
            .iter_mut()
            .flatten()
            .filter(|it| it.is_old && it.disk.notes.renames != Renames::default())
        {
            std::rc::Rc::make_mut(host).disk.notes.renames = Renames::default();
        }
        if next != *self.of {
            self.found.push((event, next));
        }
    }
}

fn has_two_quorums(cluster: &Cluster) -> bool {
    if cluster.was_rolled_back || cluster.has_false_assertion || cluster.running().count() < 4 {
        return false;
    }
    let (view, hosts) = (View::new(cluster, false), cluster.running());
    let pairs = hosts.clone().flat_map(|a| hosts.clone().map(move |b| [a, b]));
    let quorums = Vec::from_iter(pairs.filter(|[a, b]| view.is_quorum(*a, *b)));
    quorums.iter().any(|one| quorums.iter().any(|other| !one.iter().any(|host| other.contains(host))))
}

/// Two intact hosts that reach each other, and are voters in the longest log of their history.
fn intact_majority(cluster: &Cluster) -> Option<[usize; 2]> {
    // A clone gives way to a copy that it reaches, even to one that cannot vote.
    let is_intact = |at: &usize| {
        let hosts = cluster.neighbors(*at).chain([*at]).map(|it| cluster.host(it));
        let mut copies = hosts.filter(|it| it.disk.replica == cluster.host(*at).disk.replica);
        !copies.any(|it| it.is_full || it.disk.is_damaged || it.is_old && it.disk.lost != Lost::Nothing)
    };
    let intact = cluster.running().filter(is_intact);
    intact.flat_map(|a| cluster.neighbors(a).filter(is_intact).map(move |b| [a, b])).find(|pair| {
        let [a, b] = pair.map(|at| &cluster.host(at).disk);
        let mut later =
            cluster.replicas().map(|at| &cluster.host(at).disk).filter(|it| it.log.starts_with(&a.log));
        a.replica != b.replica
            && a.log.starts_with(&b.log)
            && later.all(|it| [a, b].iter().all(|disk| it.last().voters.contains_key(&disk.replica)))
    })
}

fn is_outbidding(cluster: &Cluster, at: usize) -> bool {
    let claimed =
        |at| cluster.host(at).process.attempts.running.as_ref().map(|_| cluster.host(at).disk.replica);
    claimed(at).is_some() && cluster.neighbors(at).any(|other| claimed(other) == claimed(at))
}

#[derive(Default)]
struct Search {
    may_upgrade: bool,
    /// The states from which a majority is known to get a leader.
    recovering: HashSet<u64>,
}

impl Search {
    /// Runs the replicas until they can do no more, and then tries each remedy. If the majority gets no leader, this returns
    /// the state in which it is stuck, and `trace` has the events that lead there.
    fn recover(&mut self, view: &View<'_>, trace: &mut Vec<Event>, steps_left: usize) -> Result<(), Cluster> {
        let cluster = view.cluster;
        let Some(majority @ [first, _]) = intact_majority(cluster) else {
            // No other step or remedy may ruin a majority.
            let is_excused = match trace.last() {
                Some(Event::Complete(at)) => cluster.host(*at).is_old,
                last => matches!(last, Some(Event::Outvoted(_))),
            };
            return if steps_left == RECOVERY_STEPS_MAX || is_excused {
                Ok(())
            } else {
                Err(cluster.clone())
            };
        };
        let mut side = cluster.neighbors(first).chain([first]);
        if side.any(|a| cluster.neighbors(a).any(|b| view.is_quorum(a, b)))
            || self.recovering.contains(&hash(cluster))
        {
            return Ok(());
        }
        let mut next = Successors::collect(cluster, |next| steps::add(view, next));
        // The operator does not wait for two copies that outbid each other.
        next.retain(|(event, _)| !matches!(event, Event::Claim(at) if is_outbidding(cluster, *at)));
        next.truncate(1);
        if next.is_empty() {
            next = Successors::collect(cluster, |next| {
                majority.iter().for_each(|at| faults::add_remedies(view, *at, next))
            });
        }
        if next.is_empty() && self.may_upgrade {
            let old = majority.into_iter().filter(|at| cluster.host(*at).is_old);
            let upgrade = |it: &mut Cluster| old.for_each(|at| it.host_mut(at).restart().is_old = false);
            next = Successors::collect(cluster, |next| next.add(Event::Upgrade, upgrade));
        }
        if next.is_empty() || steps_left == 0 {
            return Err(cluster.clone());
        }
        for (event, next) in next {
            trace.push(event);
            self.recover(&View::new(&next, true), trace, steps_left - 1)?;
            trace.pop();
        }
        self.recovering.insert(hash(cluster));
        Ok(())
    }
}

fn successors_without_fault(view: &View<'_>) -> Vec<(Event, Cluster)> {
    let (cluster, mut is_first) = (view.cluster, true);
    let (mut slow, mut quick): (Vec<_>, Vec<_>) = Successors::collect(cluster, |next| steps::add(view, next))
        .into_iter()
        .partition(|it| matches!(it.0, Event::Replace(..)));
    quick.retain(|(event, _)| {
        !matches!(event, Event::Adopt(..) | Event::Repair(_) | Event::Commit(..))
            || std::mem::take(&mut is_first)
    });
    if !quick.is_empty() {
        return quick;
    }
    slow.extend(Successors::collect(cluster, |next| {
        faults::add_ends(cluster, next);
        cluster.running().for_each(|at| faults::add_remedies(view, at, next));
    }));
    slow
}

/// Calls `on_outage` for each majority that is stuck, until it returns true. Returns the number of states.
fn explore(
    old: &[usize],
    faults_max: usize,
    allows: fn(Event) -> bool,
    mut on_outage: impl FnMut(&[Event], &Cluster) -> bool,
) -> usize {
    let (mut search, mut seen) = (Search { may_upgrade: old.len() < 3, ..Search::default() }, HashSet::new());
    let (mut queue, mut earlier) = (VecDeque::from([(Cluster::new(old), Vec::new())]), Vec::new());
    let mut enqueue = |queue: &mut VecDeque<_>, trace: &[Event], next: Vec<(Event, Cluster)>| {
        let new = next.into_iter().filter(|(event, it)| allows(*event) && seen.insert(hash(it)));
        queue.extend(new.map(|(event, it)| (it, [trace, &[event]].concat())));
    };
    'search: for faults in 0..=faults_max {
        while let Some((cluster, trace)) = queue.pop_front() {
            let (view, mut recovery) = (View::new(&cluster, true), trace.clone());
            assert!(!has_two_quorums(&cluster), "two quorums after {trace:?}\n{cluster:?}");
            for at in cluster.running().filter(|at| cluster.host(*at).disk.is_damaged) {
                assert!(
                    !view.permissions[at].doubt.is_resolved(),
                    "a damaged log is trusted after {trace:?}"
                );
            }
            if search
                .recover(&view, &mut recovery, RECOVERY_STEPS_MAX)
                .is_err_and(|stuck| on_outage(&recovery, &stuck))
            {
                break 'search;
            }
            let is_large = cluster.hosts.iter().flatten().any(|it| {
                it.disk.log.len() > LOG_MAX
                    || it.disk.notes.names.values().any(|it| it.generation > GENERATION_MAX)
            });
            if is_large {
                continue;
            }
            enqueue(&mut queue, &trace, successors_without_fault(&view));
            earlier.extend((faults < faults_max).then_some((cluster, trace)));
        }
        for (cluster, trace) in earlier.drain(..) {
            enqueue(
                &mut queue,
                &trace,
                Successors::collect(&cluster, |next| faults::add(&cluster, faults == 0, next)),
            );
        }
    }
    seen.len()
}

fn check(old: &[usize], faults_max: usize) {
    let mut outages = 0;
    let states = explore(
        old,
        faults_max,
        |_| true,
        |trace, _| {
            println!("no leader after {trace:?}");
            outages += 1;
            outages == 20
        },
    );
    assert_eq!(outages, 0);
    println!("{states} states with version 0.5.0 on the hosts {old:?}");
}

#[test]
fn two_faults_cause_neither_two_quorums_nor_a_lasting_outage() {
    check(&[], 2);
    check(&[0], 2);
}

#[test]
#[ignore = "takes minutes; .ci/long runs it"]
fn three_faults_cause_neither_two_quorums_nor_a_lasting_outage() {
    check(&[], 3);
}

#[test]
#[ignore = "takes minutes; .ci/long runs it"]
fn mixed_versions_cause_neither_two_quorums_nor_a_lasting_outage() {
    [&[0][..], &[1], &[0, 1], &[1, 2]].into_iter().for_each(|old| check(old, 2));
}

#[test]
fn the_search_finds_the_outages_of_the_released_rules() {
    let (mut half_rename, mut foreign_name) = (None, None);
    // Leaving out faults only makes the search faster.
    let allows =
        |event| !matches!(event, Event::Clone(_) | Event::Damage(_) | Event::CutOff(_) | Event::Replace(..));
    explore(&[0, 1, 2], 3, allows, |trace, stuck| {
        let view = View::new(stuck, true);
        let waits_under_old_name = |at: &usize| {
            matches!(view.permissions[*at].refusal, Some(Refusal::Renamed { may_return: false, .. }))
        };
        let Some(waiting) = stuck.running().find(waits_under_old_name) else { return false };
        let history = |at| stuck.host(at).disk.history();
        // The host with the full disk has died after the other voter has accepted the claim.
        if stuck.hosts.iter().flatten().any(|it| it.is_full && it.is_down)
            && trace.contains(&Event::UseOldName(waiting))
        {
            half_rename.get_or_insert_with(|| trace.to_vec());
        }
        // All voters run, but the one that knows a later name has another history.
        let host = stuck.host(waiting);
        let knows_name = |at| stuck.host(at).disk.node_of(host.disk.replica) != Some(&host.node);
        let others =
            stuck.neighbors(waiting).map(|it| (knows_name(it), history(it).contradicts(&history(waiting))));
        if HashSet::from_iter(others) == HashSet::from([(false, false), (true, true)]) {
            foreign_name.get_or_insert_with(|| trace.to_vec());
        }
        half_rename.is_some() && foreign_name.is_some()
    });
    println!("{:?}\n{:?}", half_rename.unwrap(), foreign_name.unwrap());
}
