//! Directed scenarios for the replicated store.

mod backups;
mod bugs;
mod clients;
mod crashes;
mod damage;
mod divergence;
mod force_leave;
mod large;
mod leaving;
mod lifecycle;
mod margins;
mod monitoring;
mod operator;
mod promotion;
mod renames;
mod servers;
mod sessions;
mod shrinking;
mod signals;
mod space;
mod stale;
mod strays;

use std::time::Duration;

use bytes::Bytes;
use serde_json::{Value, json};
use tidings_core::Time;
use tidings_core::store::{Condition, Operation, Session, SessionId, Store, log};
use tidings_replica::{Error, File, Replica};

use super::harness::hooks::Bug;
use super::harness::store::Dump;
use super::harness::{World, secs};

pub(super) const STORE_KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
/// The time for which a learner must be healthy before a store grows.
const STABILIZATION: Duration = secs(10);
/// The session that holds the key `old` in a [`single_store`].
const OLD_SESSION: u32 = u32::MAX;

/// Gives a node the data directory of a single store with one locked key.
pub(super) fn single_store(world: &World, node: usize) {
    let (mut store, id, mut file) = (Store::new(), session_id(OLD_SESSION), Vec::new());
    store.create_session(Time::ZERO, Session::new(id)).unwrap();
    let put =
        Operation::Put { key: "old".into(), value: "kept".into(), flags: 0, condition: Condition::Lock(id) };
    store.transact(Time::ZERO, &[put]).0.unwrap();
    log::start(&mut file, &store.to_commit(Time::ZERO));
    world.disk(node, |disk| disk.edit(|files| drop(files.insert(File::Store, file))));
}

/// Checks that a store still has the key and the lock of its [`single_store`].
pub(super) fn converted((_, entries, _): &Dump) -> Result<(), String> {
    let old = entries.iter().find(|entry| entry.key == "old");
    let is_kept = old.is_some_and(|old| old.value == "kept" && old.session == Some(session_id(OLD_SESSION)));
    if is_kept { Ok(()) } else { Err(format!("conversion: the old key is now {old:?}")) }
}

/// Three voters that have grown from a single store. Node 0 leads, and any further nodes have not been started.
fn three_voters(seed: u64, nodes: usize, bug: Option<Bug>) -> World {
    let mut world = replicas(seed, nodes, 3, bug);
    single_store(&world, 0);
    (0..3).for_each(|node| world.start(node));
    world.converge(STABILIZATION + secs(10)).unwrap();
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

/// Hosts with `-store=N` and empty disks, none of which is running.
pub(super) fn replicas(seed: u64, nodes: usize, voters: u8, bug: Option<Bug>) -> World {
    let mut world = World::new(seed, bug);
    (0..nodes).for_each(|node| _ = world.add(&format!("n{node}"), json!({"store": voters})));
    world
}

/// [`three_voters`], and an agent without a store that has written the key `x`.
fn with_client(seed: u64) -> (World, usize) {
    let mut world = three_voters(seed, 3, None);
    let client = world.launch("client", json!({}));
    world.set(client, "x", "kept");
    (world, client)
}

fn status(world: &mut World, host: usize) -> Value {
    world.get(host, "/v1/control/store-status").json()
}

/// The kinds of problems that `doctor` and the web UI report, each with its members.
fn problems(world: &mut World, host: usize) -> Vec<String> {
    let found = world.get(host, "/v1/agent/problems").json();
    let describe = |it: &Value| format!("{} {}", it["trouble"], it["members"]).replace('"', "");
    found.as_array().unwrap().iter().map(describe).collect()
}

#[track_caller]
fn metric(world: &mut World, host: usize, name: &str) -> u64 {
    let all = world.get(host, "/v1/agent/metrics?format=prometheus");
    all.text().lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok()).expect(name)
}

/// Starts a spare, and waits until it has joined.
fn add_spare(world: &mut World, name: &str) -> usize {
    let host = world.launch(name, json!({"store": 3}));
    world.eventually("it is ready", |world| world.get(host, "/v1/status/ready").status == 200);
    host
}

fn session_id(number: u32) -> SessionId {
    SessionId::from_bytes(u128::from(number).to_be_bytes())
}

/// Creates a session and takes the lock `leader` with it, if that is free. Returns the fencing token.
async fn acquire(replica: Replica, id: SessionId, ttl: Duration) -> Result<Option<u64>, Error> {
    let is_held = replica.read(|store| store.get(b"leader").is_some_and(|it| it.session.is_some()));
    if is_held.await? {
        return Ok(None);
    }
    replica
        .write(|store, now| ((), store.create_session(now, Session { ttl, ..Session::new(id) }).ok()))
        .await?;
    let lock = Operation::Put {
        key: "leader".into(),
        value: Bytes::new(),
        flags: 0,
        condition: Condition::Lock(id),
    };
    Ok(replica
        .write(|store, now| store.transact(now, &[lock]))
        .await?
        .ok()
        .map(|entries| entries[0].modify_index))
}
