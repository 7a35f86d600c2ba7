//! A round in which the store loses its quorum, and every agent serves `?stale` reads from the copies that it can reach.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;

use super::Run;
use super::faults::Fault;
use crate::harness::http::Reply;
use crate::harness::{World, millis, secs};

const PREFIX: &str = "stale/";
/// Two keys, and the prefix of both.
const TARGETS: [&str; 3] = ["stale/0", "stale/1", PREFIX];

/// What an agent must know about a target without asking a replica.
#[derive(Clone, Copy, Debug)]
enum Seen {
    /// It has cached a response with this index.
    Cached(u64),
    /// It has forwarded a write since its last read.
    Written,
}

/// By host and target.
type History = BTreeMap<(usize, &'static str), Seen>;

pub(super) fn read_in_outage(run: &mut Run) -> Result<(), String> {
    let mut voters = run.world.healthy_voters().ok_or("the store is not healthy")?;
    run.rng.shuffle(&mut voters);
    let (survivors, lost) = voters.split_at(run.rng.index(voters.len() / 2 + 2).min(voters.len() / 2));
    let (mut history, mut agents) = (History::new(), run.world.all());
    read_and_write(run, &agents, &mut history);
    if let Some(behind) = survivors.iter().find(|it| Some(**it) != run.world.leader())
        && run.rng.chance(0.5)
    {
        Fault::Isolate.inject(&mut run.world, &mut run.rng, *behind);
        agents.retain(|host| host != behind);
        read_and_write(run, &agents, &mut history);
    }

    let Run { world, rng, .. } = run;
    world.heal();
    let fault = [Fault::Crash, Fault::LoseHost][rng.index(2)];
    lost.iter().for_each(|host| fault.inject(world, rng, *host));
    let agents = Vec::from_iter(world.all().into_iter().filter(|host| !lost.contains(host)));
    let cut_off = rng.chance(0.5).then(|| agents[rng.index(agents.len())]);
    cut_off.inspect(|host| Fault::Isolate.inject(world, rng, *host));
    world.run(rng.between(Duration::ZERO, secs(6)));

    let mut reads = Vec::new();
    for (host, target) in agents.iter().flat_map(|host| TARGETS.map(|target| (*host, target))) {
        let is_reachable = |it: &&usize| **it == host || cut_off.is_none_or(|off| off != host && off != **it);
        let newest =
            survivors.iter().filter(is_reachable).filter_map(|it| index_at(world, *it, target)).max();
        // A learner, even a removed one, may answer with a copy that the check cannot tell from the cache.
        let mut others = agents.iter().filter(is_reachable).filter(|it| !survivors.contains(it));
        if others.any(|it| index_at(world, *it, target).is_some())
            && matches!(history.get(&(host, target)), Some(Seen::Written))
        {
            history.remove(&(host, target));
        }
        reads.push((host, target, newest));
    }
    let pending = Vec::from_iter(reads.iter().map(|(host, target, _)| world.watch(*host, &path(target))));
    for ((host, target, newest), pending) in reads.into_iter().zip(pending) {
        let (reply, seen) = (world.reply(pending), history.get(&(host, target)).copied());
        check(&reply, newest, seen).map_err(|wrong| {
            let name = &world.hosts[host].name;
            format!("stale: {wrong}: {target} at {name} is {reply:?}; replicas: {newest:?}, agent: {seen:?}")
        })?;
    }
    Ok(())
}

/// `newest` is the highest index of the target among the replicas that the agent can reach.
fn check(reply: &Reply, newest: Option<u64>, seen: Option<Seen>) -> Result<(), &'static str> {
    let index = matches!(reply.status, 200 | 404).then(|| reply.index());
    match seen {
        _ if index < newest => Err("a reachable replica has a newer copy"),
        Some(Seen::Cached(cached)) if index < Some(cached) => Err("the cache has a newer copy"),
        Some(Seen::Written) if newest.is_none() && index.is_some() => Err("the cache has outlived a write"),
        _ => Ok(()),
    }
}

fn path(target: &str) -> String {
    format!("/v1/kv/{target}?stale{}", if target == PREFIX { "&recurse" } else { "" })
}

/// The index of a target in a replica's copy, if the replica serves stale reads.
fn index_at(world: &mut World, host: usize, target: &'static str) -> Option<u64> {
    let read = world.call(host, move |replica| async move {
        Ok(replica.staleness().and(replica.contents()).map(|contents| match target {
            PREFIX => contents.store().prefix_index(target.as_bytes()),
            key => contents.store().index_of(key.as_bytes()),
        }))
    });
    read.ok().flatten()
}

/// Fills the agents' caches at different moments, between writes through random agents.
fn read_and_write(Run { world, rng, .. }: &mut Run, agents: &[usize], history: &mut History) {
    for _ in 0..3 {
        for host in agents.iter().copied().filter(|_| rng.chance(0.6)) {
            for (target, pending) in TARGETS.map(|target| (target, world.watch(host, &path(target)))) {
                let reply = world.reply(pending);
                history.remove(&(host, target));
                // A leader reads its own copy, and caches nothing.
                if matches!(reply.status, 200 | 404) && world.leader().is_some_and(|it| it != host) {
                    history.insert((host, target), Seen::Cached(reply.index()));
                }
            }
        }
        let (host, key, value) = (agents[rng.index(agents.len())], TARGETS[rng.index(2)], rng.below(1 << 32));
        let set = json!([{"KV": {"Verb": "set", "Key": key, "Flags": value}}]);
        let (reply, written) = match rng.below(5) {
            0 => (world.request(host, "DELETE", &format!("/v1/kv/{PREFIX}?recurse"), ""), &TARGETS[..]),
            1 => (world.request(host, "DELETE", &format!("/v1/kv/{key}"), ""), &[key, PREFIX][..]),
            2 => (world.put(host, "/v1/txn", set), &[key, PREFIX][..]),
            _ => (world.put(host, &format!("/v1/kv/{key}"), value), &[key, PREFIX][..]),
        };
        for target in written {
            if reply.status == 200 || reply.is_unknown() {
                history.insert((host, target), Seen::Written);
            } else {
                history.remove(&(host, target));
            }
        }
        world.run(rng.between(Duration::ZERO, millis(200)));
    }
}
