//! What happens to the hosts: faults, their ends, and the remedies that operators apply.

use std::rc::Rc;

use super::cluster::{CLONE, Cluster, Disk, Host, SPARE, View, first_name};
use super::{Event, Successors};
use crate::journal::Lost;
use crate::permissions::refusal::Remedy;

/// Before the first fault, the voters differ only in their versions. So it is enough that this fault hits either host 0 or
/// both others.
pub(super) fn add(cluster: &Cluster, is_first: bool, next: &mut Successors<'_>) {
    for at in cluster.running().filter(|at| !is_first || *at == 0) {
        next.add(Event::Crash(at), |it| it.host_mut(at).restart().is_down = true);
        next.add(Event::FillDisk(at), |it| it.host_mut(at).is_full = true);
        next.add(Event::Damage(at), |it| {
            let disk = &mut it.host_mut(at).restart().disk;
            (disk.lost, disk.is_damaged, disk.notes.renames.former) = (Lost::Vote, true, None);
        });
        let Host { node, disk, .. } = cluster.host(at);
        let other =
            if node.starts_with('a') { format!("b{}", disk.replica) } else { first_name(disk.replica) };
        if at != CLONE {
            next.add(Event::Rename(at), |it| it.host_mut(at).restart().node = other);
        }
        let clone = format!("c{}", disk.replica);
        if cluster.hosts[CLONE].is_none() && *node != clone {
            // Whether it reaches its original is part of this fault.
            for is_cut_off in [false, true] {
                next.add(Event::Clone(at), |it| {
                    let mut host =
                        Host { node: clone.clone(), is_cut_off, is_full: false, ..cluster.host(at).clone() };
                    // The operator's assertion is only about the original.
                    host.restart().renamed_from = None;
                    it.hosts[CLONE] = Some(Rc::new(host));
                });
            }
        }
    }
    let pairs =
        cluster.replicas().flat_map(|a| cluster.replicas().filter(move |b| a <= *b).map(move |b| [a, b]));
    for pair in pairs.filter(|pair| !is_first || matches!(pair, [0, 0] | [1, 2])) {
        next.add(Event::CutOff(pair), |it| {
            cluster.replicas().for_each(|at| it.host_mut(at).is_cut_off = pair.contains(&at))
        });
        if cluster.was_rolled_back || pair[1] >= SPARE {
            continue;
        }
        for restores_name in [false, true] {
            next.add(Event::RollBack(pair), |it| {
                it.was_rolled_back = true;
                for at in pair {
                    let host = it.host_mut(at).restart();
                    host.disk = Disk::new(at as u64, 1);
                    if restores_name {
                        host.node = first_name(at as u64);
                    }
                }
            });
        }
    }
}

/// Crashes and partitions can end, but no check relies on that.
pub(super) fn add_ends(cluster: &Cluster, next: &mut Successors<'_>) {
    for at in cluster.replicas().filter(|at| cluster.host(*at).is_down) {
        next.add(Event::Start(at), |it| it.host_mut(at).is_down = false);
    }
    let cut_off = cluster.replicas().filter(|at| cluster.host(*at).is_cut_off);
    next.add(Event::Heal, |it| cut_off.for_each(|at| it.host_mut(at).is_cut_off = false));
}

/// Each remedy in the status of this host, except for starting other hosts and `store recover`.
pub(super) fn add_remedies(view: &View<'_>, at: usize, next: &mut Successors<'_>) {
    let (cluster, host) = (view.cluster, view.cluster.host(at));
    let others = || cluster.replicas().filter(|other| *other != at);
    let remove_copies = |it: &mut Cluster| {
        for copy in others().filter(|other| cluster.host(*other).disk.replica == host.disk.replica) {
            it.has_false_assertion |= cluster.host(copy).disk.end() > host.disk.end();
            it.hosts[copy] = None;
        }
    };
    match view.permissions[at].refusal.as_ref().map(|it| it.remedy()) {
        Some(Remedy::Vouch { former, may_return }) => {
            if may_return {
                next.add(Event::UseOldName(at), |it| {
                    remove_copies(it);
                    it.host_mut(at).restart().node = former.to_owned();
                });
            }
            if !host.is_old && host.renamed_from.as_deref() != Some(former) {
                next.add(Event::Vouch(at), |it| {
                    remove_copies(it);
                    it.host_mut(at).restart().renamed_from = Some(former.to_owned());
                });
            }
        }
        // The status of version 0.5.0 lacks this remedy.
        Some(Remedy::ChooseSide) if !host.is_old => next.add(Event::ChooseSide(at), |it| {
            let is_wrong =
                |other: &usize| cluster.host(*other).disk.history().contradicts(&host.disk.history());
            others().filter(is_wrong).for_each(|other| it.hosts[other] = None);
        }),
        _ => {}
    }
}
