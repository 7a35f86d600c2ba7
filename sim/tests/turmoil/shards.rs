//! The `shards` example keeps working while all of its members are replaced.

#[allow(dead_code, reason = "the example's own main is not run")]
#[path = "../../../adapters/tokio/examples/shards.rs"]
pub(super) mod example;

use std::collections::BTreeMap;

use example::{Cache, shard_of};
use futures_util::future::join_all;
use tidings_core::Status;
use tidings_sim::{Purpose, SeededRng, each_seed_parallel};
use tidings_tokio::turmoil::spawn;
use turmoil::Sim;

use crate::turmoil::{block_on, builder, config, run_for};

/// Adds a host that runs the example, and waits until it has started.
pub(super) fn start(sim: &mut Sim<'_>, name: &str, join: Option<&String>, seed: u64) -> Cache {
    let (sender, mut started) = tokio::sync::mpsc::unbounded_channel();
    let (config, seeds) = (config(name), Vec::from_iter(join.cloned()));
    sim.host(name, move || {
        let (sender, config, seeds) = (sender.clone(), config.clone(), seeds.clone());
        async move {
            sender
                .send(Cache::start(config, seeds, |config, options| spawn(config, options, seed)).await?)?;
            std::future::pending().await
        }
    });
    block_on(sim, started.recv()).unwrap()
}

struct Service {
    sim: Sim<'static>,
    seed: u64,
    running: BTreeMap<String, Cache>,
    /// A member that has crashed and has not been removed yet.
    failed: Option<String>,
    /// Each key's owner at the last check, and the value that it was given then.
    written: BTreeMap<String, (String, String)>,
}

impl Service {
    fn add(&mut self, name: String) {
        let cache = start(&mut self.sim, &name, self.running.keys().next_back(), self.seed);
        self.running.insert(name, cache);
        self.check();
    }

    /// Checks that all members agree on owners, values and holdings, and gives every reachable key a new value.
    fn check(&mut self) {
        let Service { sim, running, failed, written, .. } = self;
        run_for(sim, 3);
        let first = running.values().next().unwrap();
        let keys = (0..32).map(|n| format!("key{n}"));
        let owners: Vec<_> = keys.map(|key| (first.owner(&shard_of(&key)).unwrap(), key)).collect();
        let is_down = |owner| Some(owner) == failed.as_ref();
        for (name, cache) in &*running {
            let values = block_on(sim, join_all(owners.iter().map(|(_, key)| cache.get(key))));
            for ((owner, key), value) in owners.iter().zip(values) {
                assert_eq!(cache.owner(&shard_of(key)).as_ref(), Some(owner), "{key} at {name}");
                if is_down(owner) {
                    assert!(value.is_err(), "{key} at {name}");
                } else {
                    let kept = written.get(key).filter(|(earlier, _)| earlier == owner);
                    assert_eq!(value.unwrap().as_ref(), kept.map(|(_, value)| value), "{key} at {name}");
                }
            }
        }

        let value = format!("{:?}", sim.elapsed());
        let mut counts = BTreeMap::<_, BTreeMap<_, u32>>::new();
        let mut puts = Vec::new();
        for ((owner, key), cache) in owners.iter().filter(|it| !is_down(&it.0)).zip(running.values().cycle())
        {
            puts.push(cache.put(key, &value));
            written.insert(key.clone(), (owner.clone(), value.clone()));
            *counts.entry(owner).or_default().entry(shard_of(key)).or_default() += 1;
        }
        block_on(sim, join_all(puts)).into_iter().for_each(Result::unwrap);
        run_for(sim, 3);
        let holdings = first.holdings();
        assert_eq!(holdings.len(), running.len() + failed.iter().len());
        assert!(failed.iter().all(|name| !holdings[name].is_empty()), "a failed member keeps its shards");
        for (name, cache) in &*running {
            assert_eq!(cache.holdings(), holdings, "at {name}");
            let held = counts.remove(name).into_iter().flatten().map(|(shard, n)| (shard, n.to_string()));
            assert_eq!(holdings[name], Vec::from_iter(held), "of {name}");
        }
    }
}

#[test]
fn old_and_new_members_agree_while_all_are_replaced() {
    each_seed_parallel(0..6, |seed| {
        let (running, written) = Default::default();
        let mut service = Service { sim: builder(seed).build(), seed, running, failed: None, written };
        (0..4).for_each(|n| service.add(format!("n{n}")));
        // Gossip about a departed member ends after 30 seconds.
        let mut steps = [(false, 0), (false, 45), (true, 0), (true, 45)];
        SeededRng::of(seed, Purpose::Fault, 0).shuffle(&mut steps);
        for ((crashes, pause), n) in steps.into_iter().zip(4..) {
            let (name, old) = service.running.pop_first().unwrap();
            if crashes {
                service.failed = Some(name.clone());
            } else {
                block_on(&mut service.sim, old.node.leave_and_shutdown()).unwrap();
            }
            service.sim.crash(name.as_str());
            service.check();
            run_for(&mut service.sim, pause);
            service.add(format!("n{n}"));
            if service.failed.take().is_some() {
                let remover = service.running.values().nth(seed as usize % 4).unwrap();
                let report = block_on(&mut service.sim, remover.node.remove(name, seed % 3 == 2)).unwrap();
                assert!(matches!(report.status, Status::Left | Status::None), "{report:?}");
                service.check();
            }
        }
    });
}

#[test]
fn the_example_has_fewer_than_200_lines() {
    assert!(include_str!("../../../adapters/tokio/examples/shards.rs").lines().count() < 200);
}
