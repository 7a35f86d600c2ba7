//! The actor on the front pages keeps counting while all of its members are replaced.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

use futures_util::future::join_all;
use tidings_sim::each_seed_parallel;
use tidings_tokio::{ActorHandle, Options};
use turmoil::Sim;

use crate::actors::hits::Hits;
use crate::turmoil::{block_on, builder, config, run_for};

/// Starts member `n`, which joins the member before it.
fn start(sim: &mut Sim<'_>, n: u64, dir: &Path, seed: u64) -> ActorHandle<Hits> {
    let (sender, mut started) = tokio::sync::mpsc::unbounded_channel();
    let name = format!("n{n}");
    let (mut config, mut options) = (config(&name), Options::default());
    config.tags.insert("app", "hits");
    options.actor_storage = Some(dir.join(&name));
    sim.host(name, move || {
        let (sender, config, options) = (sender.clone(), config.clone(), options.clone());
        async move {
            let hits = Hits { size: 3, ..Hits::default() };
            sender.send(tidings_tokio::turmoil::spawn_actor(config, options, hits, seed)?)?;
            std::future::pending().await
        }
    });
    let member = block_on(sim, started.recv()).unwrap();
    if n > 0 {
        block_on(sim, member.join(vec![format!("n{}", n - 1)], false)).unwrap();
    }
    run_for(sim, 3);
    member
}

/// Hits each of ten pages once.
fn hit(sim: &mut Sim<'_>, member: &ActorHandle<Hits>) -> Vec<Option<u64>> {
    let calls = (0..10).map(|page| member.call(format!("/{page}")));
    block_on(sim, join_all(calls)).into_iter().map(Result::unwrap).collect()
}

#[test]
fn every_member_counts_every_page_after_each_replacement() {
    each_seed_parallel(0..4, |seed| {
        let (dir, sim) = (tempfile::tempdir().unwrap(), &mut builder(seed).build());
        let mut members: VecDeque<_> = (0..3).map(|n| start(sim, n, dir.path(), seed)).collect();
        let mut counts = BTreeMap::new();
        for n in 3..7 {
            let (old, crashes) = (members.pop_front().unwrap(), (seed + n) % 2 == 0);
            let name = format!("n{}", n - 3);
            if !crashes {
                block_on(sim, old.leave_and_shutdown()).unwrap();
                assert_eq!(hit(sim, &members[0]), [None; 10], "one member is missing");
            }
            sim.crash(name.as_str());
            run_for(sim, if seed < 2 { 10 } else { 45 });
            members.push_back(start(sim, n, dir.path(), seed));
            if crashes {
                for member in &members {
                    assert_eq!(hit(sim, member), [None; 10], "{name} has not been removed");
                }
                block_on(sim, members[0].remove(name, false)).unwrap();
                run_for(sim, 3);
            }
            let view = members[0].view();
            for member in &members {
                for (page, hits) in hit(sim, member).into_iter().enumerate() {
                    let owner = view.owner(format!("/{page}").as_bytes(), |_| true).unwrap();
                    let count = counts.entry((page, owner.name().to_owned())).or_insert(0);
                    *count += 1;
                    assert_eq!(hits, Some(*count), "/{page} at {}", member.config().name);
                }
            }
        }
    });
}
