//! Partitions, restarts and addresses that change hands.

use tidings_core::{Command, Config, Event, MemberEventKind, State, Status};
use tidings_sim::{Cluster, HostId, Start, address, run, script};

use crate::protocol::{assert_never_reported, assert_reported_once, force_leave, held, ms, secs};
use crate::support::each_seed;

/// Whether all of one side hold all of the other failed.
fn have_given_up(cluster: &Cluster, side: &[HostId], other: &[HostId]) -> bool {
    side.iter().all(|at| other.iter().all(|of| cluster.status(*at, *of) == Some(Status::Failed)))
}

#[test]
fn both_sides_of_a_partition_give_each_other_up_and_find_each_other_again() {
    let mut cluster = Cluster::lan(6).start();
    let (left, right) = ([0, 1, 2], [3, 4, 5]);
    cluster.partition(&left);
    cluster.eventually(secs(90), |c| have_given_up(c, &left, &right) && have_given_up(c, &right, &left));
    // Longer than gossip to dead members lasts: only reconnecting can heal it.
    cluster.run(secs(60));
    cluster.heal();
    cluster.forget_events();
    cluster.eventually(secs(240), |c| c.converged());
    cluster.run(secs(60));
    cluster.assert(|c| c.converged());
    for a in left {
        for b in right {
            assert_reported_once(&cluster, &[a], MemberEventKind::Join, b);
            assert_reported_once(&cluster, &[b], MemberEventKind::Join, a);
        }
    }
    assert_never_reported(&cluster, MemberEventKind::Failed);
}

#[test]
fn one_forced_out_while_unreachable_comes_back() {
    for seed in 0..100 {
        let mut cluster = Cluster::lan(6).seed(seed).start();
        cluster.partition(&[5]);
        cluster.eventually(secs(60), |c| c.all_hold(5, Some(Status::Failed)));
        force_leave(&mut cluster, 0, "n5", false).unwrap();
        cluster.run(secs(60));
        cluster.assert(|c| c.all_hold(5, Some(Status::Left)));
        cluster.heal();
        // No member dials one that left; n5 dials those it thinks failed.
        cluster.eventually(secs(300), |c| c.converged());
        cluster.run(secs(120));
        cluster.assert(|c| c.converged());
    }
}

#[test]
fn events_of_the_other_side_arrive_after_the_partition() {
    let mut cluster = Cluster::lan(6).start();
    cluster.partition(&[0, 1, 2]);
    cluster.run(secs(60));
    cluster.event(0, "meanwhile", b"");
    cluster.run(secs(5));
    assert!(cluster.user_events(4, "meanwhile").is_empty());
    cluster.heal();
    cluster.eventually(secs(300), |c| (0..6).all(|h| c.user_events(h, "meanwhile").len() == 1));
}

/// Of a cut of one second there is time to refute. After one of two seconds, half of what a suspicion takes here, one in
/// fifty still fails a member for a moment.
#[test]
fn a_short_partition_fails_no_member() {
    let mut cluster = Cluster::lan(6).start();
    for _ in 0..5 {
        cluster.partition(&[0, 1, 2]);
        cluster.run(secs(1));
        cluster.heal();
        cluster.run(secs(20));
    }
    assert_never_reported(&cluster, MemberEventKind::Failed);
    cluster.assert(|c| c.converged());
}

#[test]
fn reconnecting_is_announced() {
    let mut cluster = Cluster::lan(2).start();
    cluster.crash(1);
    cluster.run(secs(120));
    let tried = cluster.host(0).events().iter();
    let tried = tried.filter(|(_, e)| matches!(e, Event::Reconnecting { member } if member.name() == "n1"));
    assert!(tried.count() >= 2, "one of one failed is always tried, every 30 s");
}

#[test]
fn an_unnoticed_restart_is_no_failure() {
    let mut cluster = Cluster::lan(5).start();
    cluster.crash(4);
    cluster.run(ms(300));
    cluster.restart(4);
    cluster.run(secs(30));
    cluster.assert(|c| c.converged());
    assert_never_reported(&cluster, MemberEventKind::Failed);
}

#[test]
fn a_restart_outbids_what_the_others_remember() {
    let mut cluster = Cluster::lan(4).start();
    for round in 1..=3 {
        cluster.crash(3);
        cluster.eventually(secs(60), |c| c.all_hold(3, Some(Status::Failed)));
        let before = cluster.member(0, 3).unwrap().incarnation();
        cluster.forget_events();
        cluster.start(3, Start::Fresh);
        assert_eq!(cluster.member(3, 3).unwrap().incarnation(), 1, "it does not remember");
        cluster.join(3, &[0]);
        cluster.eventually(secs(10), |c| c.converged());
        cluster.run(secs(5));
        for host in 0..4 {
            let member = cluster.member(host, 3).unwrap();
            assert!(member.incarnation() > before, "round {round} at n{host}: {member:?}");
        }
        assert_reported_once(&cluster, &[0, 1, 2], MemberEventKind::Join, 3);
    }
}

#[test]
fn a_restart_with_other_tags_is_an_update() {
    let mut cluster = Cluster::lan(4).start();
    cluster.crash(3);
    cluster.reconfigure(3, |config| config.tags.insert("version", "2"));
    cluster.restart(3);
    cluster.run(secs(10));
    cluster.assert(|c| c.converged());
    let tags = cluster.host(3).config().tags.clone();
    for host in 0..4 {
        assert_eq!(cluster.member(host, 3).unwrap().tags(), tags, "n{host}");
    }
    assert_reported_once(&cluster, &[0, 1, 2], MemberEventKind::Update, 3);
}

/// The simulator's mixed faults, held to its invariants: whatever happened, the cluster heals, and events reach every
/// member once.
#[test]
fn the_cluster_heals_whatever_happened() {
    each_seed(0..10, |seed| assert_eq!(run::run(&script::mixed(7), seed).violation, None));
}

/// Restarts host 3 of 4 at another address, after `end` ended its earlier run.
fn moved(end: impl Fn(&mut Cluster), edit: impl Fn(&mut Config)) -> Cluster {
    let mut cluster = Cluster::lan(4).configure(|_, config| edit(config)).start();
    end(&mut cluster);
    cluster.reconfigure(3, |config| config.advertise = address(77));
    cluster.forget_events();
    cluster.restart(3);
    cluster.run(secs(10));
    cluster
}

#[test]
fn one_that_left_may_return_at_another_address() {
    let mut cluster = moved(
        |c| {
            c.ask(3, Command::Leave).unwrap();
            c.crash(3).run(secs(2));
        },
        |_| {},
    );
    cluster.assert(|c| c.converged());
    for host in 0..3 {
        assert_eq!(cluster.member(host, 3).unwrap().addr(), address(77));
    }
    assert_reported_once(&cluster, &[0, 1, 2], MemberEventKind::Join, 3);
}

#[test]
fn one_that_failed_may_as_well() {
    let mut cluster = moved(
        |c| {
            c.crash(3);
            c.eventually(secs(60), |c| c.all_hold(3, Some(Status::Failed)));
        },
        |_| {},
    );
    cluster.assert(|c| c.converged());
    for host in 0..4 {
        assert_eq!(cluster.member(host, 3).unwrap().addr(), address(77), "n{host}");
    }
}

#[test]
fn one_that_failed_may_after_the_reclaim_time() {
    let mut cluster = moved(
        |c| {
            c.crash(3);
            c.eventually(secs(60), |c| c.all_hold(3, Some(Status::Failed)));
            c.run(secs(6));
        },
        |config| config.members.dead_reclaim = secs(5),
    );
    cluster.assert(|c| c.converged());
}

#[test]
fn another_name_may_take_the_address_of_the_dead() {
    let mut cluster = Cluster::lan(4).start();
    cluster.crash(3);
    cluster.eventually(secs(60), |c| c.all_hold(3, Some(Status::Failed)));
    cluster.reconfigure(3, |config| config.name = "heir".into());
    cluster.restart(3);
    cluster.run(secs(20));
    for host in 0..4 {
        assert_eq!(cluster.status(host, 3), Some(Status::Alive), "n{host}");
        let dead = held(&cluster, host, "n3").map(|member| member.status());
        assert_ne!(dead, Some(Status::Alive), "n{host}");
    }
    cluster.run(secs(90));
    for host in 0..4 {
        assert_eq!(cluster.state(host, 3), Some(State::Alive), "n{host}");
        let dead = held(&cluster, host, "n3").map(|member| member.status());
        assert_ne!(dead, Some(Status::Alive), "n{host}");
    }
}

/// Three nodes and a fourth that claims the name of the first and joins through the second.
fn contested(resolve: bool) -> Cluster {
    let mut cluster = Cluster::lan(4)
        .configure(|i, config| {
            config.members.resolve_conflicts = resolve;
            if i == 3 {
                config.name = "n0".into();
            }
        })
        .alone()
        .start();
    cluster.join(1, &[0]);
    cluster.join(2, &[0]);
    cluster.run(secs(5));
    cluster.forget_events();
    cluster.join(3, &[1]);
    cluster.run(secs(10));
    cluster
}

fn lost(cluster: &Cluster, host: usize) -> Vec<(usize, usize)> {
    let events = cluster.host(host).events().iter();
    let lost = events.filter_map(|(_, event)| match event {
        Event::NameLost { matching, responses } => Some((*matching, *responses)),
        _ => None,
    });
    lost.collect()
}

#[test]
fn the_newcomer_loses_the_vote_about_a_name() {
    let cluster = contested(true);
    assert_eq!(lost(&cluster, 3), [(0, 2)]);
    assert_eq!(lost(&cluster, 0), [], "the first has the majority");
    for host in 0..3 {
        assert_eq!(cluster.member(host, 0).unwrap().addr(), address(0), "n{host}");
        assert_eq!(cluster.status(host, 0), Some(Status::Alive));
    }
    for host in [1, 2] {
        assert_eq!(lost(&cluster, host), [], "it is not their name");
    }
    let conflicts = cluster.host(1).events().iter().filter(|(_, e)| matches!(e, Event::Conflict { .. }));
    assert!(conflicts.count() > 0, "its seed noticed");
}

#[test]
fn without_votes_no_member_loses_a_name() {
    let cluster = contested(false);
    for host in 0..4 {
        assert_eq!(lost(&cluster, host), []);
    }
    for host in 0..3 {
        assert_eq!(cluster.member(host, 0).unwrap().addr(), address(0), "n{host}");
    }
}
