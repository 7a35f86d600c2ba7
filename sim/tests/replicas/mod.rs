//! The replicated store in virtual time, with the real consensus library and the real file formats.
//!
//! `TIDINGS_SIM_SEEDS=0..2000 cargo test --release -p tidings-sim-tests --test simulator replicas::random` tries more seeds.

mod bugs;
mod clients;
mod crashes;
mod host;
mod lifecycle;
mod random;
mod world;

use tidings_core::Time;
use tidings_core::store::{Condition, Operation, Session, Store, log};
use tidings_replica::{Bug, File};

use self::clients::session_id;
use self::world::{Dump, World, secs};

/// The session that holds the key `old` in a [`single_store`].
const OLD_SESSION: u32 = u32::MAX;

/// Gives a node the data directory of a single store with one locked key.
fn single_store(world: &World, node: usize) {
    let (mut store, id, mut file) = (Store::new(), session_id(OLD_SESSION), Vec::new());
    store.create_session(Time::ZERO, Session::new(id)).unwrap();
    let put =
        Operation::Put { key: "old".into(), value: "kept".into(), flags: 0, condition: Condition::Lock(id) };
    store.transact(Time::ZERO, &[put]).0.unwrap();
    log::start(&mut file, &store.to_commit(Time::ZERO));
    world.disk(node, |disk| disk.files.insert(File::Store, file));
}

/// Checks that a store still has the key and the lock of its [`single_store`].
fn converted((_, entries, _): &Dump) -> Result<(), String> {
    let old = entries.iter().find(|entry| entry.key == "old");
    let is_kept = old.is_some_and(|old| old.value == "kept" && old.session == Some(session_id(OLD_SESSION)));
    if is_kept { Ok(()) } else { Err(format!("conversion: the old key is now {old:?}")) }
}

/// Three voters that have grown from a single store. Node 0 leads, and any further nodes have not been started.
fn three_voters(seed: u64, nodes: usize, bug: Option<Bug>) -> World {
    let mut world = World::new(seed, nodes, 3, bug);
    single_store(&world, 0);
    (0..3).for_each(|node| world.start(node));
    world.converge(secs(10)).unwrap();
    assert_eq!(world.leader(), Some(0));
    world
}

/// Waits until another node than `old` serves, and returns it.
fn next_leader(world: &mut World, old: usize) -> usize {
    world
        .run_until(secs(10), "there is a new leader", |world| world.leader().is_some_and(|it| it != old))
        .unwrap();
    world.leader().unwrap()
}
