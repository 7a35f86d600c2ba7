//! Rounds of a random run in which disks return to an earlier moment of that run.

use std::time::Duration;

use tidings_agent_runtime::util::mutex::lock;

use super::faults::repair;
use super::lasting::follow_remedy;
use super::progress::{RECOVERY_MAX, await_service};
use super::{HEALTHY_WITHIN, Run};
use crate::harness::{World, millis, secs};

fn store_id(world: &World, host: usize) -> Option<String> {
    Some(world.status(host)?.advert.store?.id)
}

/// One host is rolled back. The others hold every write, so the clients must not notice anything.
pub(super) fn roll_back_one(Run { world, rng, record, expected_errors, .. }: &mut Run) -> Result<(), String> {
    let (hosts, leader) = (world.all(), world.leader().ok_or("the store is not healthy")?);
    // Only the first host has been the only voter, or a single store.
    let host = if rng.chance(0.5) { hosts[0] } else { hosts[rng.index(hosts.len())] };
    let moments: Vec<_> = world.moments().iter().filter(|it| it.images.contains_key(&host)).collect();
    if moments.is_empty() {
        return Ok(());
    }
    let moment = moments[rng.index(moments.len()).min(rng.index(moments.len()))];
    let (time, image, store) = (moment.time, moment.images[&host].clone(), store_id(world, leader));
    let others: Vec<usize> = hosts.iter().copied().filter(|it| *it != host).collect();
    // Its own clients can get wrong responses while it is cut off.
    lock(record).agents.clone_from(&others);
    world.note(&format!("rolling {} back to {time:?}", world.hosts[host].name));
    expected_errors.extend(["because its history contradicts", "replica.log is damaged", "is missing"]);
    world.restore(host, &image);
    if host == leader {
        await_service(world, &others, RECOVERY_MAX)?;
    }
    if rng.chance(0.5) {
        world.note("it is cut off");
        world.isolate(&[host]);
        world.start(host);
        world.run(rng.between(Duration::ZERO, secs(40)));
        let _ = world.write(host, "cut-off", "lost");
        world.heal();
    }
    world.start(host);
    await_service(world, &others, RECOVERY_MAX)?;
    if store_id(world, host).is_some_and(|id| Some(id) != store) {
        world.note("it has converted itself again, and the operator empties its disk");
        world.run(rng.between(Duration::ZERO, secs(10)));
        world.wipe(host);
        world.start(host);
    }
    let result = await_return(world, host);
    // After the host was replaced, the voters can all be copies of one replica, which cannot outvote it.
    let is_former_voter = world.healthy_voters().is_some_and(|voters| !voters.contains(&host));
    if result.is_err()
        && is_former_voter
        && world.status(host).is_some_and(|it| it.advert.is_disputed && it.advert.leads.is_none())
    {
        world.note("it has stopped, and the operator empties its disk");
        world.wipe(host);
        world.start(host);
        return await_return(world, host);
    }
    result
}

fn await_return(world: &mut World, host: usize) -> Result<(), String> {
    world.run_until(HEALTHY_WITHIN, "the host follows the store again", |world| {
        world.run(millis(200));
        // Until gossip has found it again, it may still lead alone.
        let is_back = world
            .status(host)
            .is_none_or(|it| it.advert.store.is_none() || !it.is_lagging && it.voters.len() > 1);
        world.healthy_voters().is_some() && is_back
    })
}

/// A majority of the voters is rolled back while the others are frozen or down. Writes since that moment may be lost, but later
/// ones must stay, and all voters must agree again.
pub(super) fn roll_back_majority(Run { world, rng, .. }: &mut Run) -> Result<(), String> {
    world.run_until(HEALTHY_WITHIN, "all voters are current", |world| world.healthy_voters().is_some())?;
    let (mut voters, ids) = (world.healthy_voters().unwrap(), world.voter_ids());
    // Disks from before a change of the voters would not be a majority of one membership.
    let moments: Vec<_> = world.moments().iter().filter(|it| it.voters == ids).cloned().collect();
    if moments.is_empty() {
        return Ok(());
    }
    rng.shuffle(&mut voters);
    let (restored, ahead) = voters.split_at(voters.len() / 2 + 1);
    // Otherwise a spare would make a copy while the others are away.
    for host in world.all().into_iter().filter(|host| !voters.contains(host)) {
        world.crash(host);
    }
    for host in ahead {
        if rng.chance(0.5) { world.set_paused(*host, true) } else { world.crash(*host) }
    }
    for host in restored {
        let moment = &moments[rng.index(moments.len())];
        // The replica may have been on another host, or under another name.
        let replica = world.status(*host).ok_or("a voter is not running")?.advert.replica;
        let source = moment.voter_hosts[&replica];
        world
            .note(&format!("rolling {} back to {:?}, with a majority", world.hosts[*host].name, moment.time));
        world.restore(*host, &moment.images[&source]);
    }
    restored.iter().for_each(|host| world.start(*host));
    world.run_until(secs(60), "the restored voters take a write", |world| {
        world.run(millis(200));
        restored.iter().for_each(|host| follow_remedy(world, *host));
        let leader =
            restored.iter().find(|host| world.status(**host).is_some_and(|it| it.advert.leads.is_some()));
        leader.is_some_and(|leader| world.write(*leader, "after-rollback", "kept").is_ok())
    })?;
    world.run(rng.between(Duration::ZERO, secs(3)));
    repair(world);
    let (_, entries, _) = world.converge(HEALTHY_WITHIN)?;
    if !entries.iter().any(|entry| entry.key == "after-rollback") {
        return Err("durable: a write after the rollback of a majority is lost".to_owned());
    }
    world.compare_replicas()
}
