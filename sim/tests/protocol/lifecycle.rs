//! Leaves, restarts and property TTLs. Scripts cannot set properties, so these scenarios also show the planted bugs.

use tidings_core::testing::bugs::Bug;
use tidings_core::{Command, CommandError, Event, Reply, Seeds, Status};
use tidings_sim::{Checks, Cluster, FaultKind, HostId, Latency, Pick, Violation, address};

use crate::protocol::{draw, ms, node, secs};
use crate::support::each_seed;

type Scenario = fn(&mut Cluster, u64) -> Result<(), Violation>;

/// Each scenario, and the bug that it shows.
pub(crate) const SCENARIOS: [(Bug, Scenario); 5] = [
    (Bug::SkipsHandover, leave_after_a_burst),
    (Bug::LeavesWhileJoining, leave_during_a_join),
    (Bug::HidesRestarts, restart_with_wrong_clocks),
    (Bug::TrustsPeerClocks, clock_jump_at_a_peer),
    (Bug::RestartsTtls, restarts_after_the_owner_has_crashed),
];
const MEMBERS: usize = 4;
/// A host that has not joined.
const NEWCOMER: HostId = MEMBERS;

pub(crate) fn start(seed: u64, bug: Option<Bug>) -> Cluster {
    let plan =
        Cluster::lan(MEMBERS + 1).seed(seed).registry().traced().alone().latency(Latency::Constant(ms(10)));
    let plan = plan
        .configure(|_, config| (config.bugs, config.registry.durable) = (bug.into_iter().collect(), false));
    let mut cluster = plan.start();
    cluster.watch_from_now(Checks::new());
    (1..MEMBERS).for_each(|host| _ = cluster.join(host, &[0]));
    cluster.run(secs(10));
    cluster
}

fn set(key: impl ToString, value: Option<&str>) -> Command {
    Command::SetProperty { key: key.to_string(), value: value.map(Into::into) }
}

fn seek(host: HostId) -> Command {
    Command::Seek(Seeds::new([address(host).to_string()], secs(1)))
}

fn readers(cluster: &Cluster, key: &str) -> usize {
    cluster.living().into_iter().filter(|host| node(cluster, *host).property("n0", key).is_some()).count()
}

/// Leaves, and exits as soon as that has succeeded.
fn leave(cluster: &mut Cluster, host: HostId) -> Result<(), Violation> {
    let token = cluster.leave(host);
    while cluster.reply(host, token).is_none() {
        cluster.try_run(ms(10))?;
    }
    assert_eq!(cluster.reply(host, token), Some(&Ok(Reply::Done)));
    cluster.crash(host).try_run(ms(0))
}

fn leave_after_a_burst(cluster: &mut Cluster, _: u64) -> Result<(), Violation> {
    cluster.command(0, set("deleted", Some("")));
    cluster.try_run(secs(1))?;
    (0..1000).for_each(|key| _ = cluster.command(0, set(key, Some(&"x".repeat(1000)))));
    cluster.command(0, set("deleted", None));
    leave(cluster, 0)?;
    assert!((1..MEMBERS).all(|host| node(cluster, host).list_properties("n0", "").count() == 1000));
    Ok(())
}

fn leave_during_a_join(cluster: &mut Cluster, seed: u64) -> Result<(), Violation> {
    cluster.command(NEWCOMER, seek(0));
    cluster.try_run(ms(5 + 10 * (seed % 8)))?;
    leave(cluster, NEWCOMER)?;
    cluster.try_run(secs(120))?;
    assert!((0..MEMBERS).all(|host| matches!(cluster.status(host, NEWCOMER), None | Some(Status::Left))));
    Ok(())
}

fn restart_with_wrong_clocks(cluster: &mut Cluster, _: u64) -> Result<(), Violation> {
    let members = || Pick::These(vec![0]);
    cluster.crash(NEWCOMER);
    for run in 0..4 {
        let fault = match run {
            0 => FaultKind::ClockJump { members: members(), by: secs(86_400) },
            _ => FaultKind::ClockBack { members: members(), by: secs(3600) },
        };
        cluster.crash(0).trouble(ms(100), fault).try_run(ms(200))?;
        cluster.restart(0).command(0, set(run, Some("")));
        cluster.try_run(secs(10))?;
        for host in 1..MEMBERS {
            let events = cluster.host(host).events().iter();
            assert_eq!(events.filter(|(_, it)| matches!(it, Event::Restarted { .. })).count(), run + 1);
            assert!(node(cluster, host).list_properties("n0", "").eq([(&*run.to_string(), "")]));
        }
    }
    Ok(())
}

fn set_lease(cluster: &mut Cluster, seconds: u64) {
    cluster.command(
        0,
        Command::SetPropertyWithTtl { key: "lease".into(), value: String::new(), ttl: secs(seconds) },
    );
}

fn clock_jump_at_a_peer(cluster: &mut Cluster, _: u64) -> Result<(), Violation> {
    set_lease(cluster, 200);
    cluster.try_run(secs(50))?;
    cluster
        .trouble(ms(1), FaultKind::ClockJump { members: Pick::These(vec![1]), by: secs(7200) })
        .try_run(secs(1))?;
    for _ in 0..148 {
        cluster.try_run(secs(1))?;
        assert_eq!(readers(cluster, "lease"), MEMBERS);
    }
    cluster.crash(0).try_run(secs(2))?;
    assert_eq!(readers(cluster, "lease"), 0);
    Ok(())
}

fn restarts_after_the_owner_has_crashed(cluster: &mut Cluster, seed: u64) -> Result<(), Violation> {
    set_lease(cluster, 60);
    let end = cluster.now() + secs(60);
    cluster.crash(NEWCOMER).try_run(secs(1))?;
    cluster.crash(0).try_run(draw(seed).between(secs(20), secs(35)))?;
    for host in 1..MEMBERS {
        cluster.crash(host).restart(host).try_run(secs(6))?;
    }
    let mut counts = Vec::new();
    for time in [end.since(cluster.now()) - secs(1), secs(2), secs(20)] {
        cluster.try_run(time)?;
        counts.push(readers(cluster, "lease"));
    }
    assert_eq!(counts, [MEMBERS - 1, 0, 0]);
    Ok(())
}

#[test]
fn leaves_restarts_and_ttls_keep_their_promises() {
    for (bug, scenario) in SCENARIOS {
        each_seed(0..8, |seed| {
            scenario(&mut start(seed, None), seed).unwrap_or_else(|found| panic!("{bug:?}: {found}"))
        });
    }
}

#[test]
fn a_peer_without_room_for_the_writes_does_not_confirm_a_leave() {
    for (records_max, expected) in [(10, Err(CommandError::LeaveUnconfirmed)), (100, Ok(Reply::Done))] {
        let plan = Cluster::lan(2)
            .registry()
            .alone()
            .configure(|_, config| config.registry.records_max = records_max);
        let mut cluster = plan.start();
        cluster.join(1, &[0]);
        (0..20).for_each(|key| _ = cluster.run(secs(1)).command(0, set(key, Some(""))));
        assert_eq!(cluster.ask(0, Command::Leave), expected);
    }
}

#[test]
fn a_leave_behind_a_partition_fails_in_bounded_time_if_it_loses_writes() {
    for (cut_for, has_writes) in [(0, true), (60, true), (0, false)] {
        let mut cluster = start(0, None);
        let begun = cluster.partition(&[0]).run(secs(cut_for)).now();
        cluster.command(0, set("done", has_writes.then_some("yes")));
        let expected = if has_writes { Err(CommandError::LeaveUnconfirmed) } else { Ok(Reply::Done) };
        for _ in 0..2 {
            assert_eq!(cluster.ask(0, Command::Leave), expected);
        }
        assert!(cluster.now().since(begun) < secs(8));
        assert_eq!(cluster.ask(0, set("late", Some(""))), Err(CommandError::SendAfterLeave));
        assert!(cluster.ask(0, seek(1)).unwrap_err().to_string().contains("start a new node"));
    }
}

#[test]
fn members_that_leave_together_hand_their_writes_to_one_that_stays() {
    for leaving in [MEMBERS - 1, MEMBERS] {
        let mut cluster = start(0, None);
        let mut leave = |host| {
            (0..300).for_each(|key| _ = cluster.command(host, set(key, Some(&"x".repeat(1000)))));
            (host, cluster.leave(host))
        };
        for (host, token) in (0..leaving).map(&mut leave).collect::<Vec<_>>() {
            assert_eq!(cluster.answer(host, token), Ok(Reply::Done));
            assert!(
                (leaving..MEMBERS)
                    .all(|at| node(&cluster, at).list_properties(&format!("n{host}"), "").count() == 300)
            );
        }
    }
}

#[test]
fn a_node_that_is_its_own_only_seed_is_synced_unless_a_cluster_finds_it() {
    let mut cluster = start(0, None);
    cluster.command(NEWCOMER, seek(NEWCOMER));
    cluster.eventually(secs(6), |c| node(c, NEWCOMER).is_synced());

    cluster.command(0, set("old", Some("")));
    cluster.run(secs(1)).crash(1).start(1, tidings_sim::Start::Fresh);
    cluster.command(1, seek(1));
    cluster.eventually(secs(6), |c| node(c, 1).is_synced());
    assert!(node(&cluster, 1).property("n0", "old").is_some());
}

#[test]
fn two_sides_that_have_removed_each_other_merge_through_their_seeds() {
    let mut cluster = Cluster::lan(4).start();
    let seeds = Seeds::new((0..4).map(|host| address(host).to_string()), secs(1));
    (0..4).for_each(|host| _ = cluster.command(host, Command::Seek(seeds.clone())));
    cluster.partition(&[0, 1]).run(secs(120));
    for host in 0..4 {
        cluster.ask(3 - host, Command::Remove { node: format!("n{host}"), prune: true }).unwrap();
    }
    cluster.run(secs(120)).assert(|c| (0..4).all(|host| c.status(3 - host, host).is_none()));
    cluster.heal().eventually(secs(120), |c| (0..4).all(|host| c.all_hold(host, Some(Status::Alive))));
}

#[test]
fn a_newcomer_can_leave_while_a_former_member_owns_most_records() {
    let mut cluster = start(0, None);
    leave_after_a_burst(&mut cluster, 0).unwrap();
    cluster.command(NEWCOMER, seek(1));
    cluster.run(secs(1)).command(NEWCOMER, set("done", Some("yes")));
    leave(&mut cluster, NEWCOMER).unwrap();
}

#[test]
fn a_leave_finds_the_reachable_peers_among_silent_ones() {
    each_seed(0..20, |seed| {
        for is_frozen in [false, true] {
            let mut cluster = Cluster::lan(12).seed(seed).registry().start();
            cluster.run(secs(5));
            if is_frozen {
                (3..12).for_each(|host| _ = cluster.freeze(host));
            } else {
                cluster.partition(&[0, 1, 2]);
            }
            cluster.run(ms(500)).command(0, set("done", Some("yes")));
            leave(&mut cluster, 0).unwrap();
            assert!(readers(&cluster, "done") > 0);
        }
    });
}

#[test]
fn a_cluster_can_shut_down_after_a_failure_but_a_minority_reports_its_lost_writes() {
    for (leaving, expected) in [(6, Ok(Reply::Done)), (3, Err(CommandError::LeaveUnconfirmed))] {
        for gap in [ms(0), secs(60)] {
            let mut cluster = Cluster::lan(7).registry().start();
            cluster.partition(&(leaving..7).collect::<Vec<_>>()).run(secs(60));
            let mut tokens = Vec::new();
            for host in 0..leaving {
                cluster.run(gap).command(host, set("done", Some("yes")));
                tokens.push((host, cluster.leave(host)));
            }
            let results: Vec<_> =
                tokens.into_iter().map(|(host, token)| cluster.answer(host, token)).collect();
            assert_eq!(results.last(), Some(&expected));
            assert!(expected.is_err() || results.iter().all(Result::is_ok), "{results:?}");
        }
    }
}

#[test]
fn setting_the_same_seeds_again_does_not_keep_a_first_member_from_being_synced() {
    let mut cluster = start(0, None);
    (0..7).for_each(|_| _ = cluster.run(secs(1)).command(NEWCOMER, seek(NEWCOMER)));
    assert!(node(&cluster, NEWCOMER).is_synced());
}
