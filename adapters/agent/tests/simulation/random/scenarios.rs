//! Rounds of a random run that take several steps, and start from a healthy store.

use std::time::Duration;

use super::Run;
use super::faults::Fault;
use super::progress::{Holder, RECOVERY_MAX, REVIEW_MAX, await_service, await_slow_service};
use crate::harness::{millis, secs};

pub(super) type Scenario = fn(&mut Run) -> Result<(), String>;

pub(super) const ALL: [Scenario; 5] =
    [replace_voters, fail_over_slowly, fail_holder_with_leader, add_stray, damage_last_record];

/// Each voter leaves as soon as its successor has started, and takes its disk along. One of the spares is broken.
fn replace_voters(Run { world, rng, injected, .. }: &mut Run) -> Result<(), String> {
    let mut voters = world.healthy_voters().ok_or("the store is not healthy")?;
    let config = world.hosts[voters[0]].config.clone();
    let broken = world.launch(&format!("broken{}", world.hosts.len()), config.clone());
    Fault::FullDisk.inject(world, rng, broken);
    injected.push(Fault::FullDisk);
    rng.shuffle(&mut voters);
    for old in voters {
        world.note(&format!("replacing {}", world.hosts[old].name));
        world.launch(&format!("n{}", world.hosts.len()), config.clone());
        world.leave(old);
        world.retire(old);
    }
    world.retire(broken);
    Ok(())
}

/// All links or all disks are slow, and the leader fails.
fn fail_over_slowly(run: &mut Run) -> Result<(), String> {
    let is_distant = run.rng.chance(0.5);
    let time = run.rng.between(millis(100), millis(if is_distant { 250 } else { 700 }));
    run.world.note(&format!("a delay of {time:?}, on links: {is_distant}"));
    for host in run.world.all() {
        if is_distant {
            run.world.set_round_trip(host, time)
        } else {
            run.world.disk(host, |disk| disk.sync_time = time)
        }
    }
    let failed = run.inject(&[&[Fault::Crash, Fault::LoseHost]]);
    let healthy: Vec<usize> = run.world.all().into_iter().filter(|it| *it != failed).collect();
    await_slow_service(&mut run.world, &healthy, RECOVERY_MAX, secs(5))
}

fn fail_holder_with_leader(Run { world, rng, .. }: &mut Run) -> Result<(), String> {
    let leader = world.leader().ok_or("the store is not healthy")?;
    let others: Vec<usize> = world.all().into_iter().filter(|it| *it != leader).collect();
    let host = others[rng.index(others.len())];
    let holder = Holder::acquire(world, host)?;
    Fault::Crash.inject(world, rng, leader);
    world.run(rng.between(Duration::ZERO, secs(1)));
    holder.fail_check(world);
    holder.await_release(world, host, REVIEW_MAX).map(drop)
}

fn add_stray(run: &mut Run) -> Result<(), String> {
    run.inject(&[&[Fault::Stray]]);
    let agents = run.world.all();
    await_service(&mut run.world, &agents, RECOVERY_MAX)
}

fn damage_last_record(run: &mut Run) -> Result<(), String> {
    run.inject(&[&[Fault::DamageLastRecord]]);
    Ok(())
}
