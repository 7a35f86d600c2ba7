//! Clients work while random faults happen.

use std::hash::{Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use tidings_replica::{Bug, Level, ProposalFate};
use tidings_sim::{Purpose, SeededRng, each_seed_parallel};
use tidings_test_support::linear::{self, Returned};

use crate::replicas::clients::{Client, Hold, Record};
use crate::replicas::world::{World, secs};
use crate::replicas::{converted, single_store};

const FAULT_TIME: Duration = secs(25);
const HISTORIES: usize = 3;

/// What a run has exercised.
#[derive(Debug)]
pub(crate) struct Summary {
    digest: u64,
    successes: usize,
    holds: usize,
}

struct Faults {
    rng: SeededRng,
    /// A second disk is not wiped before the first one has been replaced.
    has_wiped: bool,
}

impl Faults {
    fn inject(&mut self, world: &mut World) {
        let (rng, nodes) = (&mut self.rng, world.len());
        let node = world.leader().filter(|_| rng.chance(0.6)).unwrap_or_else(|| rng.index(nodes));
        let other = (node + 1 + rng.index(nodes - 1)) % nodes;
        match rng.below(14) {
            0 | 1 => world.crash(node),
            2 => {
                // A power failure, while the disks are slow enough to have unsynced writes.
                (0..nodes)
                    .for_each(|node| world.disk(node, |disk| disk.extra_delay = Duration::from_millis(400)));
                world.run(secs(1));
                (0..nodes).for_each(|node| world.crash(node));
            }
            3 => world.isolate(&[node]),
            4 => world.isolate(&[node, other]),
            5 => world.shared.lock().cut.extend([(node, other), (other, node)]),
            6 => {
                let is_deaf = rng.chance(0.5);
                let links = (0..nodes)
                    .filter(|it| *it != node)
                    .map(|it| if is_deaf { (it, node) } else { (node, it) });
                world.shared.lock().cut.extend(links);
            }
            7 => world.shared.lock().loss = 0.2 * rng.unit(),
            8 => world.process(node).into_iter().for_each(|process| process.is_paused = true),
            9 => world.process(node).into_iter().for_each(|process| process.rate = 0.95 + 0.1 * rng.unit()),
            10 => world.disk(node, |disk| disk.extra_delay = rng.between(Duration::ZERO, secs(1))),
            11 => world.stop(node),
            12 => {
                let late = ProposalFate::Late(rng.between(Duration::ZERO, secs(1)));
                world.shared.lock().fates.push_back(if rng.chance(0.5) {
                    late
                } else {
                    ProposalFate::Rejected
                });
            }
            _ if !self.has_wiped && world.healthy_voters().is_some() => {
                self.has_wiped = true;
                world.wipe(node);
            }
            _ => {}
        }
    }
}

/// Ends all faults except clock drift.
fn repair(world: &mut World) {
    world.heal();
    world.shared.lock().loss = 0.0;
    world.start_all();
    for node in 0..world.len() {
        world.disk(node, |disk| disk.extra_delay = Duration::ZERO);
        world.process(node).into_iter().for_each(|process| process.is_paused = false);
    }
}

/// Runs one seed. An error starts with the name of the check that has failed.
pub(crate) fn run(seed: u64, bug: Option<Bug>) -> Result<Summary, String> {
    let voters = if seed % 3 == 2 { 5 } else { 3 };
    let spares = usize::from(seed.is_multiple_of(4));
    let mut world = World::new(seed, usize::from(voters) + spares, voters, bug);
    single_store(&world, 0);
    world.start_all();
    // Half of the runs have faults while the store is still growing.
    if seed.is_multiple_of(2) {
        world.converge(secs(10))?;
    }
    let (record, end) = (Record::new(HISTORIES), world.shared.now() + FAULT_TIME);
    for number in 0..2 * HISTORIES + 2 {
        let rng = SeededRng::of(seed, Purpose::Work, 1 + number as u64);
        let client = Client { shared: world.shared.clone(), record: Arc::clone(&record), rng, node: 0, end };
        match number / 2 {
            HISTORIES => world.clients.spawn(client.contend()),
            history => world.clients.spawn(client.use_keys(history)),
        };
    }
    let mut faults = Faults { rng: SeededRng::of(seed, Purpose::Script, 0), has_wiped: false };
    while world.shared.now() < end {
        for _ in 0..=faults.rng.below(2) {
            faults.inject(&mut world);
            world.run(faults.rng.between(Duration::ZERO, Duration::from_millis(2500)));
        }
        repair(&mut world);
        world.run(faults.rng.between(Duration::ZERO, secs(3)));
    }
    world.shared.lock().fates.clear();
    world.run(secs(3));
    // A planned stop may have ended after the last repair.
    world.start_all();
    check(&mut world, &record).map_err(|wrong| format!("{wrong}\n{}", world.report()))
}

fn check(world: &mut World, record: &Record) -> Result<Summary, String> {
    let mut successes = 0;
    for calls in &record.histories {
        let calls = calls.lock().unwrap();
        linear::check(&calls)
            .and_then(|()| linear::check_indexes(&calls))
            .map_err(|wrong| format!("order: {wrong}"))?;
        successes += calls
            .iter()
            .filter(|call| call.answer.as_ref().is_some_and(|it| *it != Returned::Failed))
            .count();
    }
    let mut holds: Vec<Hold> =
        record.holds.lock().unwrap().iter().filter(|hold| hold.from < hold.until).cloned().collect();
    holds.sort_by_key(|hold| hold.from);
    if let Some(pair) =
        holds.windows(2).find(|pair| pair[1].from < pair[0].until || pair[1].token <= pair[0].token)
    {
        return Err(format!("lock: two holders, or a token that has not increased: {pair:?}"));
    }
    // A learner that has missed its start is removed after a minute.
    let dump = world.converge(secs(90))?;
    converted(&dump)?;
    if let Some(error) = world.logged(Level::Error).first() {
        return Err(format!("error: {error}"));
    }
    let mut digest = world.shared.lock().digest.clone();
    format!("{dump:?}").hash(&mut digest);
    Ok(Summary { digest: digest.finish(), successes, holds: holds.len() })
}

#[test]
fn keys_and_locks_survive_random_faults() {
    let totals = std::sync::Mutex::new((0, 0, 0, 0));
    each_seed_parallel(0..12, |seed| {
        let summary = run(seed, None).unwrap_or_else(|wrong| panic!("{wrong}"));
        let (runs, successes, holds, digest) = &mut *totals.lock().unwrap();
        *digest ^= summary.digest;
        (*runs, *successes, *holds) = (*runs + 1, *successes + summary.successes, *holds + summary.holds);
    });
    let (runs, successes, holds, digest) = totals.into_inner().unwrap();
    println!("{runs} runs, {successes} successful calls, {holds} holders of the lock, digest {digest:016x}");
    assert!(
        runs < 10 || successes > 50 * runs && holds > runs,
        "the faults leave the clients too little to do"
    );
}

#[test]
fn a_seed_gives_the_same_result_in_two_processes() {
    const CHILD: &str = "TIDINGS_PRINT_DIGESTS";
    let digests = format!("digests: {:?}", [1, 2].map(|seed| run(seed, None).unwrap().digest));
    if std::env::var_os(CHILD).is_some() {
        return println!("{digests}");
    }
    let mut child = std::process::Command::new(std::env::current_exe().unwrap());
    child
        .args(["--exact", "replicas::random::a_seed_gives_the_same_result_in_two_processes", "--nocapture"])
        .env(CHILD, "1");
    let output = String::from_utf8(child.output().unwrap().stdout).unwrap();
    assert!(output.contains(&digests), "{digests}, but the other process printed {output}");
}
