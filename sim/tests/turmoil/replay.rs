//! An axum service and a tonic service on three members replay exactly, under partitions, crashes and restarts.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::time::Duration;

use tidings_core::Seeds;
use tidings_sim::history::{CallOutcome, History, Model};
use tidings_sim::{Digest, Purpose, SeededRng, Sometimes};
use tidings_tokio::Options;
use tokio::time::{sleep, timeout};
use turmoil::Sim;

use crate::actors::hits::Hits;
use crate::turmoil::services::{hit_by_grpc, hit_by_http, serve_grpc, serve_http};
use crate::turmoil::{builder, config, hash_in_flight, secs};

const HOSTS: [&str; 3] = ["a", "b", "c"];
const CLIENTS: [&str; 2] = ["http", "grpc"];
const PAGES: [&str; 3] = ["home", "about", "news"];
const SEEDS: u64 = 50;
/// Set in the two child processes, to the order in which each runs the seeds.
const ORDER: &str = "TIDINGS_TEST_SEED_ORDER";

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Counter(u64);

impl Model for Counter {
    type Call = &'static str;
    type Reply = Option<u64>;

    fn step(&self, _: &&str, reply: Option<&Option<u64>>) -> Option<Counter> {
        reply.is_none_or(|count| *count == Some(self.0 + 1)).then_some(Counter(self.0 + 1))
    }

    fn outcome(reply: &Option<u64>) -> CallOutcome {
        if reply.is_some() { CallOutcome::Known } else { CallOutcome::Unknown }
    }
}

#[derive(Default)]
struct Record {
    digest: Digest,
    history: History<&'static str, Option<u64>>,
    /// The responses that each client received.
    responses: BTreeMap<&'static str, Vec<String>>,
}

async fn run_member(name: &str, options: Options, seed: u64) -> turmoil::Result {
    let mut config = config(name);
    config.tags.insert("app", "hits");
    config.security.keys = vec![vec![7; 16].into()];
    let hits = Hits { size: HOSTS.len(), ..Hits::default() };
    let member = tidings_tokio::turmoil::spawn_actor(config, options, hits, seed)?;
    member.seek(Seeds::new(HOSTS, secs(1))).await?;
    tokio::try_join!(serve_http(member.clone()), serve_grpc(member)).map(drop)
}

async fn run_client(name: &'static str, mut rng: SeededRng, record: Rc<RefCell<Record>>) -> turmoil::Result {
    loop {
        sleep(rng.between(Duration::from_millis(200), secs(1))).await;
        let (host, page) = (HOSTS[rng.index(3)], PAGES[rng.index(3)]);
        let id = record.borrow_mut().history.start(name, turmoil::elapsed(), page);
        let request = async {
            if name == "http" { hit_by_http(host, page).await } else { hit_by_grpc(host, page).await }
        };
        let response = timeout(secs(3), request).await;
        let Record { digest, history, responses } = &mut *record.borrow_mut();
        digest.bytes(format!("{response:?}").as_bytes());
        if let Ok(Ok(body)) = response {
            history.finish(
                id,
                turmoil::elapsed(),
                body.split(' ').next().and_then(|count| count.parse().ok()),
            );
            responses.entry(name).or_default().push(body);
        }
    }
}

fn advance(sim: &mut Sim<'_>, time: Duration, record: &RefCell<Record>) {
    let until = sim.elapsed() + time;
    while sim.elapsed() < until {
        sim.step().expect("no host fails");
        hash_in_flight(sim, &mut record.borrow_mut().digest);
    }
}

fn run(seed: u64) -> Record {
    let (dir, record) = (tempfile::tempdir().unwrap(), Rc::new(RefCell::new(Record::default())));
    let mut rng = SeededRng::of(seed, Purpose::Fault, 0);
    let mut sim = builder(seed).build();
    for name in HOSTS {
        let mut options = Options::default();
        options.actor_storage = Some(dir.path().join(name));
        sim.host(name, move || run_member(name, options.clone(), seed));
    }
    for (name, part) in CLIENTS.into_iter().zip(0..) {
        sim.client(name, run_client(name, rng.part(part), record.clone()));
    }
    let mut is_crash = [true, false];
    rng.shuffle(&mut is_crash);
    for is_crash in is_crash {
        advance(&mut sim, rng.between(secs(2), secs(4)), &record);
        let victim = HOSTS[rng.index(3)];
        // Clients still reach a partitioned member. A crashed one is isolated first, because the order in which tokio
        // closes the connections of axum and tonic does not depend on the seed.
        let peers = || {
            HOSTS.into_iter().filter(|host| *host != victim).chain(CLIENTS.into_iter().filter(|_| is_crash))
        };
        peers().for_each(|peer| sim.partition(victim, peer));
        if is_crash {
            sim.crash(victim);
        }
        advance(&mut sim, rng.between(secs(1), secs(9)), &record);
        peers().for_each(|peer| sim.repair(victim, peer));
        if is_crash {
            sim.bounce(victim);
        }
    }
    advance(&mut sim, secs(4), &record);
    record.take()
}

/// Prints the hash of each seed, and checks that the runs do what they are meant to.
fn print_hashes(seeds: impl Iterator<Item = u64>) {
    let failure_is_seen = Sometimes::new("a response shows a failed member");
    let count_is_lost = Sometimes::new("a member cannot reach the owner of a page");
    for seed in seeds {
        let Record { digest, history, responses } = run(seed);
        println!("\nseed {seed:02} has the hash {digest}");
        if let Err(violation) = history.check_by_key(Counter(0), |page| page) {
            panic!("seed {seed}: {violation}");
        }
        for client in CLIENTS {
            assert!(
                responses[client].iter().any(|body| !body.starts_with('?')),
                "seed {seed}: {client} got no count"
            );
            failure_is_seen.record(responses[client].iter().any(|body| body.contains("Failed")));
            count_is_lost.record(responses[client].iter().any(|body| body.starts_with('?')));
        }
    }
}

/// The processes run the seeds in opposite orders, so a run must not depend on what its process did before.
#[test]
fn two_processes_produce_the_same_hashes() {
    let seeds = crate::support::sample(0..SEEDS);
    match std::env::var(ORDER).as_deref() {
        Ok("ascending") => return print_hashes(seeds),
        Ok(_) => return print_hashes(seeds.rev()),
        Err(_) => {}
    }
    let children = ["ascending", "descending"].map(|order| {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["turmoil::replay::two_processes_produce_the_same_hashes", "--exact", "--nocapture"]);
        command.env(ORDER, order).stdout(Stdio::piped()).spawn().unwrap()
    });
    let [first, second] = children.map(|child| child.wait_with_output().unwrap()).map(|output| {
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success(), "{text}");
        text.lines().filter(|line| line.starts_with("seed ")).map(str::to_owned).collect::<BTreeSet<_>>()
    });
    assert_eq!(first.symmetric_difference(&second).collect::<Vec<_>>(), Vec::<&String>::new());
    let hashes: BTreeSet<_> = first.iter().filter_map(|line| line.split(' ').next_back()).collect();
    assert_eq!(hashes.len() as u64, seeds.end, "each seed has its own hash");
}
