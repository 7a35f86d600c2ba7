//! The last round of a random run, whose faults never end.

use std::time::Duration;

use tidings_agent_daemon::agent::signals::AgentSignal;

use super::faults::Fault;
use super::{HEALTHY_WITHIN, Run};
use crate::harness::{World, millis, secs};

/// Restarts a host with the flag that its status names, if it names one.
pub(super) fn follow_remedy(world: &mut World, host: usize) {
    let waiting = world.status(host).and_then(|it| it.waiting).unwrap_or_default();
    let Some((_, former)) = waiting.split_once("-store-renamed-from=") else { return };
    if world.hosts[host].config["store_renamed_from"] != former {
        world.note(&format!("restarting {} with -store-renamed-from={former}", world.hosts[host].name));
        world.hosts[host].config["store_renamed_from"] = former.into();
        world.stop(host, AgentSignal::Terminate);
        world.start(host);
    }
}

/// A minority of the voters fails for good, before or while one of the others is renamed. The rest must serve all data.
pub(super) fn lose_minority(Run { world, rng, .. }: &mut Run) -> Result<(), String> {
    use Fault::*;
    world.run_until(HEALTHY_WITHIN, "all voters are current and a write succeeds", |world| {
        world.run(millis(200));
        let is_written = world.leader().is_some_and(|leader| world.write(leader, "lasting", "kept").is_ok());
        is_written && world.healthy_voters().is_some()
    })?;
    let mut voters = world.healthy_voters().unwrap();
    rng.shuffle(&mut voters);
    let (intact, lost) = voters.split_at(voters.len() / 2 + 1);
    // A simulated exit also cuts the power, and can precede the sync that a real agent waits for. With a damaged record, this
    // voter would not be intact.
    world.disk(intact[0], |disk| disk.writes_in_order = true);
    let restart_as = |world: &mut World, name: String| {
        world.note(&format!("renaming {} to {name}", world.hosts[intact[0]].name));
        world.stop(intact[0], AgentSignal::Terminate);
        world.hosts[intact[0]].name = name;
        world.start(intact[0]);
    };
    let old_name = world.hosts[intact[0]].name.clone();
    restart_as(world, format!("{old_name}x"));
    world.run(rng.between(Duration::ZERO, millis(700)));
    for host in lost {
        [Crash, LoseHost, Pause, Isolate, Deaf, Mute, FullDisk][rng.index(7)].inject(world, rng, *host);
    }
    world.run(secs(3));
    let waiting = world.status(intact[0]).and_then(|it| it.waiting).unwrap_or_default();
    let returns = waiting.contains(&format!("under the name {old_name},")) && rng.chance(0.5);
    if returns {
        restart_as(world, old_name);
    }
    let mut value = None;
    world.run_until(secs(40), "the intact majority serves", |world| {
        world.run(millis(500));
        intact.iter().filter(|_| !returns).for_each(|host| follow_remedy(world, *host));
        value = intact.iter().find_map(|host| {
            world.write(*host, "probe", "last").and_then(|_| world.read(*host, "lasting")).ok()
        });
        value.is_some()
    })?;
    match value.flatten().as_deref() {
        Some("kept") => Ok(()),
        other => Err(format!("durable: the last write before the lasting faults is now {other:?}")),
    }
}
