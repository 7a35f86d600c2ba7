//! The store of keys, sessions and locks on a host that is killed, loses its power and runs out of disk, with clients
//! behind a network that loses, delays and parts. Whatever happens, each answer is true.
//!
//! `TIDINGS_SIM_SEEDS=0..5000 cargo test -p tidings-sim-tests --test simulator store::` tries more seeds.

mod client;
mod keeper;
mod paper;

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use tidings_sim::{
    Cluster, Fault, FaultKind, Latency, LinkPick, Pick, Purpose, RestartMode, SeededRng, Shape, address,
    each_seed,
};
use tidings_test_support::linear;

use self::client::Client;
use self::keeper::{Keeper, Mistake};
use self::linear::{Call, Request, Returned};
use self::paper::{LOCK_DELAY, Paper, Shared, Turn};
use crate::support::durable::DiskMistake;
use crate::support::roles::Role;

/// The store is on host 0.
const CLIENTS: usize = 3;
const TIME: Duration = Duration::from_secs(60);

/// What goes wrong, from the seed.
fn faults(seed: u64) -> Vec<Fault> {
    let mut draw = SeededRng::of(seed, Purpose::Script, 0);
    let (store, secs) = (Pick::These(vec![0]), Duration::from_secs);
    let mut faults = Vec::new();
    for _ in 0..2 + draw.index(7) {
        let client = Pick::These(vec![1 + draw.index(CLIENTS)]);
        let at = draw.between(Duration::ZERO, TIME);
        // Writes take so long, too.
        let service = draw.between(Duration::from_millis(5), Duration::from_millis(300));
        let slow = FaultKind::SlowCpu { members: store.clone(), service, queue_bytes: None };
        let (what, longest) = match draw.below(12) {
            0..4 => {
                // While something is being written.
                faults.push(Fault::new(at.saturating_sub(secs(3)), secs(4), slow));
                (FaultKind::PowerLoss { members: store.clone(), comes_back: RestartMode::WithState }, 5)
            }
            4 => {
                let comes_back = RestartMode::WithState;
                (FaultKind::Crash { members: store.clone(), comes_back, rolling: false }, 5)
            }
            5 => (slow, 20),
            6 => (FaultKind::FullDisk { members: store.clone() }, 10),
            7 => (FaultKind::Partition { shape: Shape::Apart(client) }, 20),
            8 => (FaultKind::Loss { rate: 0.3, links: LinkPick::default() }, 20),
            9 => {
                let (min, mean) = (Duration::from_millis(10), Duration::from_millis(800));
                (FaultKind::Delay { min, mean, links: LinkPick::default() }, 20)
            }
            _ => (FaultKind::Freeze { members: client }, 25),
        };
        faults.push(Fault::new(at, draw.between(Duration::from_millis(1), secs(longest)), what));
    }
    faults
}

/// Runs a scenario, and returns its violations.
fn story(seed: u64, mistake: Option<Mistake>) -> Result<Paper, String> {
    let paper = Shared::default();
    let shared = Rc::clone(&paper);
    let mut cluster = Cluster::lan(1 + CLIENTS)
        .seed(seed)
        .latency(Latency::Uniform { min: Duration::from_millis(1), max: Duration::from_millis(40) })
        .riding(move |host| match host {
            0 => Role::Store(Keeper::new(Rc::clone(&shared), mistake).into()),
            _ => {
                let draw = SeededRng::of(seed, Purpose::Work, host as u64);
                Role::Client(Client::new(Rc::clone(&shared), draw, address(0)).into())
            }
        })
        .start();
    for fault in faults(seed) {
        cluster.fault(fault);
    }
    cluster.run(TIME);
    drop(cluster);
    let paper = paper.take();
    if let Some(wrong) = &paper.wrong {
        return Err(format!("durable: {wrong}"));
    }
    linear::check_indexes(&paper.calls)?;
    for turns in paper.lock.windows(2) {
        if let [(freed, Turn::Freed), (taken, Turn::Taken)] = turns
            && taken.since(*freed) < LOCK_DELAY
        {
            return Err(format!("lock-delay: freed at {freed}, the lock was taken at {taken}"));
        }
    }
    linear::check(&paper.calls).map_err(|wrong| format!("order: {wrong}"))?;
    Ok(paper)
}

#[test]
fn every_answer_is_true() {
    // Refused writes of clients that had lost the lock, acquisitions, and calls that were lost.
    let (late, got, lost) = (Cell::new(0), Cell::new(0), Cell::new(0));
    let mut stories = 0;
    let add = |to: &Cell<usize>, more| to.set(to.get() + more);
    each_seed(0..60, |seed| {
        let paper = story(seed, None).unwrap_or_else(|wrong| panic!("seed {seed}: {wrong}"));
        let count = |what: fn(&Call) -> bool| paper.calls.iter().filter(|call| what(call)).count();
        stories += 1;
        add(
            &late,
            count(|it| matches!((&it.request, &it.answer), (Request::Fenced(..), Some(Returned::Refused)))),
        );
        add(&lost, count(|it| it.answered.is_none()));
        add(&got, paper.lock.iter().filter(|(_, turn)| *turn == Turn::Taken).count());
    });
    let told = [late, got, lost].map(Cell::into_inner);
    // A single seed may be a quiet one.
    assert!(stories < 50 || told.iter().all(|count| *count > 0), "nothing has happened: {told:?}");
}

#[test]
fn each_mistake_is_found() {
    for (mistake, check) in [
        (Mistake::Disk(DiskMistake::AnswersEarly), "durable"),
        (Mistake::Disk(DiskMistake::KeepsTorn), "durable"),
        (Mistake::Disk(DiskMistake::SplitsCommits), "order"),
        (Mistake::Disk(DiskMistake::KeepsRefused), "durable"),
        (Mistake::ForgetsDeletes, "index"),
        (Mistake::ForgetsDelay, "lock-delay"),
        (Mistake::ForgetsFence, "order"),
    ] {
        // Others may see it sooner.
        let found = (0..1000).find_map(|seed| {
            let wrong = story(seed, Some(mistake)).err().filter(|wrong| wrong.starts_with(check))?;
            Some(format!("seed {seed}: {wrong}"))
        });
        println!("{mistake:?}, {}", found.unwrap_or_else(|| panic!("{check} does not see {mistake:?}")));
    }
}
