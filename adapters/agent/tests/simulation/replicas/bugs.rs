//! Each scenario passes with the real code, and fails with its deliberate bug.

use std::time::Duration;

use tidings_core::store::Condition;
use tidings_replica::{Bug, Error, ProposalFate};

use super::{acquire, next_leader, session_id, three_voters};
use crate::harness::{World, secs};

type Scenario = fn(&mut World) -> Result<(), String>;

fn assert_detects(bug: Bug, check: &str, scenario: Scenario) {
    assert_eq!(scenario(&mut three_voters(1, 3, None)), Ok(()));
    let wrong = scenario(&mut three_voters(1, 3, Some(crate::harness::hooks::Bug::Replica(bug))))
        .expect_err("the bug goes unnoticed");
    assert!(wrong.starts_with(check), "{wrong}");
}

/// Cuts off and pauses the leader, so that it still believes that it leads when it continues.
fn depose_leader(world: &mut World) -> usize {
    world.isolate(&[0]);
    world.set_paused(0, true);
    next_leader(world, 0)
}

#[test]
fn a_deposed_leader_serves_no_read() {
    assert_detects(Bug::UnconfirmedRead, "stale", |world| {
        world.write(0, "key", "old").unwrap();
        let leader = depose_leader(world);
        world.write(leader, "key", "new").unwrap();
        world.set_paused(0, false);
        match world.read(0, "key") {
            Err(Error::NotLeader) => Ok(()),
            other => Err(format!("stale: {other:?}")),
        }
    });
}

/// No client writes, so nothing but the confirmation tells the old leader that it was deposed.
#[test]
fn a_deposed_leader_renews_no_session() {
    assert_detects(Bug::UnconfirmedRenewal, "lock", |world| {
        let (id, ttl) = (session_id(1), secs(5));
        let mut lease_end = world.shared.now() + ttl * 2;
        world.call(0, move |replica| acquire(replica, id, ttl)).unwrap().unwrap();
        let leader = depose_leader(world);
        world.run(secs(5));
        world.set_paused(0, false);
        let sent = world.shared.now();
        if let Ok(Some(_)) = world.call(0, move |replica| async move { replica.renew(id).await }) {
            lease_end = sent + ttl * 2;
        }
        world.run_until(secs(20), "the lock is free", |world| {
            matches!(world.call(leader, move |replica| acquire(replica, session_id(2), ttl)), Ok(Some(_)))
        })?;
        let now = world.shared.now();
        if now < lease_end {
            Err(format!("lock: taken at {now:?}, but held until {lease_end:?}"))
        } else {
            Ok(())
        }
    });
}

#[test]
fn a_proposal_from_before_a_takeover_is_skipped() {
    assert_detects(Bug::NoEpochCheck, "order", |world| {
        // The first piece of each epoch has the same sequence number, and the second, and so on.
        let old = world.write(0, "key", "old").unwrap().unwrap();
        world.shared.lock().fates.push_back(ProposalFate::Late(secs(2)));
        assert_eq!(
            world.write_if(0, "key", b"swapped", Condition::Index(old.modify_index)),
            Err(Error::Unknown)
        );
        world.run(secs(1));
        world.write(0, "other", "first piece").unwrap();
        world.write(0, "key", "new").unwrap();
        world.run(secs(2));
        match world.read(0, "key") {
            Ok(Some(value)) if value == "new" => Ok(()),
            other => Err(format!("order: a swap of the old value has replaced the new one: {other:?}")),
        }
    });
}

#[test]
fn a_commit_with_a_rejected_piece_has_no_effect() {
    assert_detects(Bug::NoSequenceCheck, "liveness", |world| {
        world.shared.lock().fates.extend([ProposalFate::Accepted, ProposalFate::Rejected]);
        assert_eq!(world.write_if(0, "large", &vec![7; 900_000], Condition::Always), Err(Error::Unknown));
        let (_, entries, _) = world.converge(secs(15))?;
        assert!(entries.iter().all(|entry| entry.key != "large"));
        Ok(())
    });
}

#[test]
fn an_empty_disk_joins_as_a_new_replica() {
    assert_detects(Bug::ReusesReplicaId, "liveness", |world| {
        world.wipe(2);
        world.start(2);
        world.run(secs(1));
        world.converge(secs(10)).map(drop)
    });
}

#[test]
fn an_acknowledged_write_survives_a_power_failure() {
    assert_detects(Bug::AcknowledgesBeforeSync, "durable", |world| {
        for round in 0..10 {
            (0..3).for_each(|node| world.disk(node, |disk| disk.sync_time = Duration::from_millis(300)));
            let (leader, value) = (world.leader().unwrap(), round.to_string());
            world.write(leader, "key", &value).unwrap();
            for node in 0..3 {
                world.crash(node);
                world.disk(node, |disk| disk.sync_time = Duration::ZERO);
            }
            world.start_all();
            let (_, entries, _) = world.converge(secs(10))?;
            if !entries.iter().any(|entry| entry.key == "key" && entry.value == value) {
                return Err(format!("durable: write {round} is lost"));
            }
        }
        Ok(())
    });
}

#[test]
fn a_new_leader_restarts_all_ttls() {
    assert_detects(Bug::KeepsTtls, "lock", |world| {
        let id = session_id(1);
        world.call(0, move |replica| acquire(replica, id, secs(2))).unwrap().unwrap();
        // The followers do not see these renewals.
        for _ in 0..5 {
            world.run(secs(1));
            world.call(0, move |replica| async move { replica.renew(id).await }).unwrap().unwrap();
        }
        world.crash(0);
        let leader = next_leader(world, 0);
        world.run(secs(1));
        match world.call(leader, move |replica| acquire(replica, session_id(2), secs(2))) {
            Ok(None) => Ok(()),
            other => Err(format!("lock: taken during its holder's lease: {other:?}")),
        }
    });
}
