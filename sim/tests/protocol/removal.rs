//! Removals: whatever gets in their way, all members agree in the end, and none stays `leaving`.

use std::collections::BTreeSet;

use tidings_core::{Command, CommandError, MemberEventKind, RemovalReport, Reply, Status};
use tidings_sim::{Cluster, HostId, address};

use crate::protocol::{assert_never_reported, cut_datagrams, draw, force_leave, ms, node, secs, wire};
use crate::support::each_seed;

fn removal(node: &str, prune: bool) -> Command {
    Command::Remove { node: node.into(), prune }
}

#[track_caller]
fn remove(cluster: &mut Cluster, by: HostId, node: &str, prune: bool) -> RemovalReport {
    match cluster.ask(by, removal(node, prune)) {
        Ok(Reply::Removed(report)) => *report,
        other => panic!("{other:?}"),
    }
}

/// Every status that a running host, the member itself left out, holds of a member.
fn held(cluster: &Cluster, of: HostId) -> BTreeSet<&'static str> {
    let others = cluster.living().into_iter().filter(|at| *at != of);
    others.map(|at| cluster.status(at, of).map_or("unknown", |status| status.as_str())).collect()
}

#[test]
fn a_removal_ends_when_all_agree_and_reports_it() {
    // What becomes of the fifth of five, whether it is pruned, how it is known then, and how soon.
    type Fate = fn(&mut Cluster);
    let fails: Fate = |c| {
        c.crash(4);
        c.eventually(secs(60), |c| c.all_hold(4, Some(Status::Failed)));
    };
    let leaves: Fate = |c| {
        c.ask(4, Command::Leave).unwrap();
        c.crash(4);
    };
    let has_just_died: Fate = |c| _ = c.crash(4);
    let lives: Fate = |_| {};
    for (fate, prune, status, most) in [
        (fails, false, Status::Left, 5),
        (fails, true, Status::None, 5),
        (leaves, false, Status::Left, 5),
        (leaves, true, Status::None, 5),
        (has_just_died, false, Status::Left, 45),
        (has_just_died, true, Status::None, 45),
        (lives, false, Status::Alive, 10),
        (lives, true, Status::Alive, 10),
    ] {
        let mut cluster = Cluster::lan(5).start();
        fate(&mut cluster);
        let start = cluster.now();
        let report = remove(&mut cluster, 1, "n4", prune);
        assert!(report.is_settled(), "{report:?}");
        assert_eq!((report.status, report.objected, report.asked), (status, status == Status::Alive, 4));
        let took = cluster.now().since(start);
        assert!(took <= secs(most), "{report:?} after {took:?}");
        let expected = Some(status).filter(|status| *status != Status::None);
        cluster.assert(|c| c.all_hold(4, expected));
        cluster.run(secs(120)).assert(|c| c.all_hold(4, expected));
        if status == Status::Alive {
            assert_never_reported(&cluster, MemberEventKind::Reap);
            assert_never_reported(&cluster, MemberEventKind::Leave);
        }
    }
}

#[test]
fn a_name_that_no_member_knows_is_an_error_and_one_that_others_know_is_not() {
    let mut cluster = Cluster::lan(4).configure(|host, config| config.gossip.rings = host != 2).start();
    let unknown = CommandError::UnknownMember("stranger".into());
    assert_eq!(cluster.ask(0, removal("stranger", true)), Err(unknown));
    // A new Serf-like member does not learn of those that departed before it joined.
    cluster.crash(3).eventually(secs(60), |c| c.all_hold(3, Some(Status::Failed)));
    cluster.crash(2).run(secs(60));
    cluster.restart(2).run(secs(10)).assert(|c| c.status(2, 3).is_none());
    let report = remove(&mut cluster, 2, "n3", true);
    assert!(report.is_settled() && report.status == Status::None, "{report:?}");
    cluster.assert(|c| c.all_hold(3, None));
}

#[test]
fn a_member_that_does_not_answer_is_reported() {
    let mut cluster = Cluster::lan(5).start();
    cluster.crash(4).eventually(secs(60), |c| c.all_hold(4, Some(Status::Failed)));
    let report = cluster.freeze(3).ask(0, removal("n4", false));
    // While it was awaited, it was found dead, and its answer no longer counts.
    let Ok(Reply::Removed(report)) = report else { panic!("{report:?}") };
    assert!(report.is_settled() && report.asked == 3, "{report:?}");
    cluster.thaw(3).eventually(secs(120), |c| c.all_hold(4, Some(Status::Left)) && c.converged());

    // The report names a member that is alive but answers no queries.
    cut_datagrams(&mut cluster, 3, 0);
    let Ok(Reply::Removed(report)) = cluster.ask(0, removal("n4", true)) else {
        panic!("it was not removed")
    };
    assert!(!report.is_settled() && report.agree == 3, "{report:?}");
    assert_eq!(report.silent, ["n3"]);
}

#[test]
fn a_prune_that_a_member_missed_is_made_up_for_by_others() {
    for originator_dies in [false, true] {
        let mut cluster = Cluster::lan(6).start();
        cluster.crash(5).eventually(secs(60), |c| c.all_hold(5, Some(Status::Failed)));
        cluster.partition(&[4]);
        force_leave(&mut cluster, 0, "n5", true).unwrap();
        cluster.run(secs(2)).assert(|c| (0..4).all(|at| c.status(at, 5).is_none()));
        if originator_dies {
            cluster.crash(0);
        }
        // Longer than the originator retries.
        cluster.run(secs(400)).assert(|c| c.status(4, 5) == Some(Status::Failed));
        cluster.heal();
        cluster.eventually(secs(400), |c| c.all_hold(5, None));
        cluster.run(secs(120)).assert(|c| c.all_hold(5, None));
    }
}

#[test]
fn a_pruned_member_that_another_still_takes_for_alive_does_not_come_back() {
    let mut cluster = Cluster::lan(6).start();
    // The fifth is frozen while the sixth dies and is pruned, and then gossips its old state.
    cluster.freeze(4).crash(5);
    cluster.run(secs(60)).assert(|c| (0..4).all(|at| c.status(at, 5) == Some(Status::Failed)));
    force_leave(&mut cluster, 0, "n5", true).unwrap();
    // SWIM has forgotten it, too.
    cluster.run(secs(120)).assert(|c| (0..4).all(|at| c.status(at, 5).is_none()));
    cluster.thaw(4);
    cluster.eventually(secs(600), |c| c.converged() && c.all_hold(5, None));
    cluster.run(secs(120)).assert(|c| c.all_hold(5, None));
}

#[test]
fn one_that_was_pruned_while_it_could_not_be_reached_is_a_member_again() {
    for prune_again in [false, true] {
        let mut cluster = Cluster::lan(5).start();
        cluster.partition(&[4]);
        cluster.eventually(secs(60), |c| (0..4).all(|at| c.status(at, 4) == Some(Status::Failed)));
        force_leave(&mut cluster, 0, "n4", true).unwrap();
        cluster.run(secs(60)).assert(|c| (0..4).all(|at| c.status(at, 4).is_none()));
        cluster.heal();
        cluster.eventually(secs(300), |c| c.converged());
        if prune_again {
            assert!(remove(&mut cluster, 1, "n4", true).objected);
        }
        cluster.run(secs(120)).assert(|c| c.converged());
        // It counts as any other: when it fails, that is shown.
        cluster.crash(4);
        cluster.eventually(secs(60), |c| c.all_hold(4, Some(Status::Failed)));
        cluster.run(secs(300)).assert(|c| c.all_hold(4, Some(Status::Failed)));
    }
}

#[test]
fn many_removals_at_once_take_their_turns() {
    const STAY: usize = 30;
    const GO: usize = 60;
    let mut cluster = Cluster::lan(STAY + GO).start();
    for host in STAY..STAY + GO {
        cluster.crash(host);
    }
    cluster.eventually(secs(300), |c| (STAY..STAY + GO).all(|of| c.all_hold(of, Some(Status::Failed))));
    let removals: Vec<_> =
        (STAY..STAY + GO).map(|of| cluster.command(0, removal(&format!("n{of}"), true))).collect();
    let received = |cluster: &Cluster| node(cluster, 0).metrics().datagrams_in;
    let mut most = 0;
    while removals.iter().any(|token| cluster.reply(0, *token).is_none()) {
        let before = received(&cluster);
        cluster.run(ms(50));
        most = most.max(received(&cluster) - before);
        assert!(cluster.now().since(tidings_core::Time::ZERO) < secs(900), "it takes too long");
    }
    for token in removals {
        let reply = cluster.reply(0, token);
        assert!(matches!(reply, Some(Ok(Reply::Removed(report))) if report.is_settled()), "{reply:?}");
    }
    cluster.assert(|c| (STAY..STAY + GO).all(|of| c.all_hold(of, None)));
    // All answers at once would be 1,800, and as many questions to pass on.
    assert!(most < 600, "{most} datagrams in 50 ms");
}

/// Members that stay, and those that are removed.
const STAY: usize = 6;
const GO: usize = 3;

/// What becomes of those that are removed, while they are, among losses and partitions.
fn stir(cluster: &mut Cluster, seed: u64) -> Vec<bool> {
    let mut luck = draw(seed);
    let mut lives = vec![true; STAY + GO];
    cluster.loss(0.2 * luck.unit());
    for _ in 0..8 + luck.index(8) {
        let of = STAY + luck.index(GO);
        match luck.index(8) {
            0 if lives[of] => {
                cluster.crash(of);
                lives[of] = false;
            }
            1 if lives[of] => {
                let _ = cluster.ask(of, Command::Leave);
                cluster.crash(of);
                lives[of] = false;
            }
            2 if !lives[of] => {
                cluster.restart(of);
                lives[of] = true;
            }
            3 => {
                let count = 1 + luck.index(STAY + GO - 2);
                let side = luck.choose(STAY + GO, count);
                cluster.heal().partition(&side);
            }
            4 => _ = cluster.heal().loss(0.2 * luck.unit()),
            _ => {
                let (by, node, prune) = (luck.index(STAY), format!("n{of}"), luck.chance(0.5));
                let old = luck.chance(0.5);
                let command = if old { Command::ForceLeave { node, prune } } else { removal(&node, prune) };
                cluster.command(by, command);
            }
        }
        let pause = luck.between(ms(0), secs(40));
        cluster.run(pause);
    }
    lives
}

#[test]
fn whatever_happens_all_members_agree_after_the_last_removal() {
    each_seed(0..20, |seed| {
        let mut cluster = Cluster::lan(STAY + GO).seed(seed).start();
        let lives = stir(&mut cluster, seed);
        // The last removals are made while some still cannot be reached, by a member that departs soon after.
        let mut luck = draw(seed + 1_000_000);
        let prune = luck.chance(0.5);
        let by = luck.index(STAY);
        for of in STAY..STAY + GO {
            cluster.command(by, Command::ForceLeave { node: format!("n{of}"), prune });
        }
        cluster.run(secs(15));
        let dies = luck.chance(0.3);
        if dies {
            cluster.crash(by);
        }
        cluster.heal();
        let settled = |c: &Cluster| {
            (STAY..STAY + GO).all(|of| {
                let held = held(c, of);
                let is_same = if lives[of] { held.contains("alive") } else { !held.contains("alive") };
                // A member that joined later does not know of members that had left.
                let others = !held.contains("leaving") && !held.contains("failed");
                is_same && others && (held.len() == 1 || !lives[of] && !prune)
            })
        };
        cluster.eventually(secs(900), settled);
        cluster.run(secs(120)).assert(settled);
    });
}

#[test]
fn a_prune_by_serf_takes_effect_while_a_removal_waits() {
    let mut cluster = Cluster::lan(4).start();
    cluster.crash(3).command(0, removal("n3", false));
    cluster.eventually(secs(60), |c| c.all_hold(3, Some(Status::Left)));
    // Serf knows only the time of the first intent, because the repeats went to the member itself.
    let time = cluster.member(1, 3).unwrap().status_ltime().0 + 1;
    cluster.inject(address(1), 0, &wire::leave_intent("n3", time, true));
    cluster.run(secs(60)).assert(|c| c.all_hold(3, None));
}

#[test]
fn repeating_a_removal_does_not_postpone_its_report() {
    for gap in [ms(500), secs(10)] {
        let mut cluster = Cluster::lan(4).start();
        cluster.crash(3).run(secs(10));
        // This member stays alive, but its responses never arrive.
        cut_datagrams(&mut cluster, 1, 0);
        let (token, end) = (cluster.command(0, removal("n3", false)), cluster.now() + secs(50));
        while cluster.now() < end {
            cluster.run(gap).command(0, Command::ForceLeave { node: "n3".into(), prune: false });
        }
        assert!(matches!(cluster.reply(0, token), Some(Ok(Reply::Removed(_)))), "{gap:?}");
    }
}

#[test]
fn a_removal_fails_if_the_table_of_queries_stays_full() {
    let mut cluster = Cluster::lan(3).configure(|_, config| config.queries.open_max = 1).start();
    let query = tidings_core::QueryParams { name: "slow".into(), timeout: secs(3600), ..Default::default() };
    cluster.crash(2).run(secs(10)).query(0, query);
    let token = cluster.command(0, removal("n2", false));
    assert_eq!(cluster.run(secs(45)).reply(0, token), Some(&Err(CommandError::TooManyQueries)));
}
