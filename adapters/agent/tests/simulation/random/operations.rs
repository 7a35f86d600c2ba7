//! Rounds of a random run in which an operator changes the hosts. Each starts from a healthy store, and loses no write.

use std::time::Duration;

use tidings_agent_daemon::agent::signals::AgentSignal;
use tidings_agent_runtime::util::mutex::lock;

use super::Run;
use super::progress::{RECOVERY_MAX, await_service};
use super::scenarios::Scenario;
use crate::harness::{World, millis, secs};

pub(super) const ALL: [Scenario; 4] = [clone_voter, rename_hosts, resize, skip_write];

/// A difference must have been reported by then.
const DETECTION_MAX: Duration = secs(60);

/// The first host serves clients as a single store, and then becomes a replica. The other replicas have not started yet.
pub(super) fn convert(Run { world, rng, .. }: &mut Run) -> Result<(), String> {
    let voters = std::mem::replace(&mut world.hosts[0].config["store"], true.into());
    let agents: Vec<usize> =
        world.all().into_iter().filter(|host| !world.hosts[*host].config["store"].is_number()).collect();
    agents.iter().for_each(|host| world.start(*host));
    await_service(world, &agents, RECOVERY_MAX)?;
    world.note("converting");
    world.stop(0, AgentSignal::Terminate);
    world.hosts[0].config["store"] = voters;
    world.start(0);
    world.run(rng.between(Duration::ZERO, secs(3)));
    Ok(())
}

/// A copy of a voter starts under a new name, in a partition with some of the other hosts.
fn clone_voter(run: &mut Run) -> Result<(), String> {
    let Run { world, rng, .. } = run;
    let voters = world.healthy_voters().ok_or("the store is not healthy")?;
    let original = voters[rng.index(voters.len())];
    let mut side: Vec<usize> =
        world.all().into_iter().filter(|it| *it != original && rng.chance(0.7)).collect();
    let clone = world.clone_host(original, &format!("clone{}", world.hosts.len()));
    let replica = world.status(original).unwrap().advert.replica;
    side.push(clone);
    world.run(rng.between(Duration::ZERO, secs(2)));
    world.note(&format!("cloning {}, next to the hosts {side:?}", world.hosts[original].name));
    if rng.chance(0.8) {
        world.isolate(&side);
    }
    world.start(clone);
    lock(&run.record).agents = world.all();
    world.run(rng.between(secs(1), secs(10)));
    world.heal();
    let holds = |world: &World, host| world.status(host).is_some_and(|it| it.advert.replica == replica);
    world.run_until(secs(60), "only one host holds the replica", |world| {
        world.run(millis(100));
        !(holds(world, original) && holds(world, clone))
    })
}

/// One, some or all hosts with a replica come back under new names, and some of them at new addresses.
fn rename_hosts(Run { world, rng, record, .. }: &mut Run) -> Result<(), String> {
    let mut hosts = world.healthy_voters().ok_or("the store is not healthy")?;
    rng.shuffle(&mut hosts);
    hosts.truncate(1 + rng.index(hosts.len()));
    for host in &mut hosts {
        let name = format!("{}r", world.hosts[*host].name);
        world.note(&format!("renaming {} to {name}", world.hosts[*host].name));
        if rng.chance(0.5) {
            world.crash(*host)
        } else {
            world.stop(*host, AgentSignal::Terminate)
        }
        if rng.chance(0.5) { *host = world.move_disk(*host, &name) } else { world.hosts[*host].name = name }
    }
    for host in hosts {
        world.start(host);
        world.run(rng.between(Duration::ZERO, secs(1)));
    }
    let agents = world.all();
    lock(record).agents.clone_from(&agents);
    await_service(world, &agents, RECOVERY_MAX)
}

/// The store grows or shrinks, and then returns to its size.
fn resize(run: &mut Run) -> Result<(), String> {
    let before = run.world.healthy_voters().ok_or("the store is not healthy")?;
    let (size, config) = (before.len(), run.world.hosts[before[0]].config.clone());
    let others: Vec<usize> = [1, 3, 5].into_iter().filter(|it| *it != size).collect();
    for wanted in [others[run.rng.index(2)], size] {
        let world = &mut run.world;
        world.note(&format!("resizing to {wanted}"));
        let has_flag = |world: &World, host: &usize| world.hosts[*host].config["store"].is_number();
        while world.all().iter().filter(|host| has_flag(world, host)).count() < wanted {
            world.launch(&format!("n{}", world.hosts.len()), config.clone());
        }
        // On a host that has never held a replica, -store=1 would start a single store.
        let hosts = if wanted == 1 { before.clone() } else { world.all() };
        for host in hosts.into_iter().filter(|host| has_flag(world, host)).collect::<Vec<_>>() {
            world.hosts[host].config["store"] = wanted.into();
            world.stop(host, AgentSignal::Terminate);
            world.start(host);
            world.run(run.rng.between(millis(500), secs(3)));
        }
        run.recover()?;
        let found = run.world.healthy_voters().map(|voters| voters.len());
        if found != Some(wanted) {
            return Err(format!("size: the store has {found:?} voters instead of {wanted}"));
        }
    }
    Ok(())
}

/// A bug drops a write on one follower. Only the product's own comparison can find that.
fn skip_write(Run { world, rng, expected_errors, .. }: &mut Run) -> Result<(), String> {
    let mut followers = world.healthy_voters().ok_or("the store is not healthy")?;
    // A copy counts as a witness once the others have confirmed it.
    world.run(secs(5));
    followers.retain(|host| Some(*host) != world.leader());
    let follower = followers[rng.index(followers.len())];
    world.note(&format!("{} skips a write", world.hosts[follower].name));
    let reason = "because its data at log position";
    expected_errors.push(reason);
    world.skip_write(follower, "skipped")?;
    world.run_until(DETECTION_MAX, "the follower has set its files aside", |world| {
        world.run(millis(500));
        world.count_logged(follower, reason) > 0
    })
}
