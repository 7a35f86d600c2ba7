//! Keys, locks and elections under faults, in the manner of Jepsen: three agents, with a store on the disk of one of
//! them, replicated across them, or in an etcd of three members, are killed, paused, cut off and run out of disk, and
//! etcd revokes live leases, while clients write and commands contend for locks. Then what was noted is checked.
//!
//! | variable | value |
//! |---|---|
//! | `TIDINGS_FAULT_SEEDS` | `7`, or `0..20`: they decide faults and requests |
//! | `TIDINGS_FAULT_SECS` | how long there are faults |
//! | `TIDINGS_FAULT_STORE` | `disk`, `replicated` or `etcd`; all by default |
//! | `TIDINGS_FAULTS` | these faults, as a run prints them, and no others |
//!
//! Not checked: transactions over keys of two [histories](clients), and what a command does that was stopped together with
//! all processes that guard it.

mod checks;
mod clients;
mod cluster;
mod commands;
mod requests;
mod revisions;
mod schedule;
pub(crate) mod worker;

use std::ops::Range;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use tidings_test_support::linear;
use tidings_test_support::skip::skipped;

use self::clients::{Clients, Record};
use self::cluster::Cluster;
use self::commands::{Commands, Job};
use self::linear::{Request, Returned};
use self::requests::LOCK_DELAY_SECS;
use self::schedule::{Backend, Fault};
use self::worker::{Work, now};
use crate::support::needs;
use crate::support::sandbox::{is_allowed, is_inside, passes_inside};

const SECS: u64 = 25;
const SEED: u64 = 1;
/// A lock has a holder again so long after its TTL: a contender that could not reach the store tries again after up to 4.2 s,
/// and a busy machine takes its time.
const RETRY: Duration = Duration::from_secs(15);
/// After this time without a stall of the machine the store has to answer.
const TIMEOUT: Duration = Duration::from_secs(90);
/// Limit for the recovery, including the time in which the machine stalls.
const BUSY: Duration = Duration::from_secs(300);
const TICK: Duration = Duration::from_millis(20);
/// A machine that does not run a waiting thread for so long is too busy for times to be kept.
const STALL: Duration = Duration::from_millis(700);

#[test]
fn keys_and_locks_on_an_agents_disk_survive_faults() {
    run(Backend::Disk, "consistency::keys_and_locks_on_an_agents_disk_survive_faults");
}

#[test]
fn keys_and_locks_in_a_replicated_store_survive_faults() {
    run(Backend::Replicated, "consistency::keys_and_locks_in_a_replicated_store_survive_faults");
}

#[test]
fn keys_and_locks_in_etcd_survive_faults() {
    needs!(ETCD, ETCDCTL);
    run(Backend::Etcd, "consistency::keys_and_locks_in_etcd_survive_faults");
}

pub(crate) fn seeds() -> Range<u64> {
    let Ok(text) = env::var("TIDINGS_FAULT_SEEDS") else { return SEED..SEED + 1 };
    let number = |text: &str| text.parse::<u64>().expect("TIDINGS_FAULT_SEEDS is 7 or 0..20");
    text.split_once("..").map_or_else(|| number(&text)..number(&text) + 1, |(a, b)| number(a)..number(b))
}

/// Runs all seeds, each within a sandbox if there can be one.
fn run(backend: Backend, test: &str) {
    let store = backend.name();
    if env::var("TIDINGS_FAULT_STORE").is_ok_and(|only| only != store) {
        return;
    }
    let enters_sandbox = !is_inside() && is_allowed();
    let mut failed = Vec::new();
    for seed in seeds() {
        if enters_sandbox {
            if !passes_inside(test, seed) {
                failed.push(seed);
            }
            continue;
        }
        if !is_inside() {
            skipped("namespaces", "partitions, full disks and clock changes are left out");
        }
        let wrong = Story::run(backend, seed);
        // A history of a hundred calls may be among them, which is in the file, too.
        let shown = wrong.iter().map(|wrong| wrong.chars().take(3000).collect::<String>());
        assert!(wrong.is_empty(), "seed {seed}, {store}: {}", shown.collect::<Vec<_>>().join("\n"));
    }
    assert!(failed.is_empty(), "{store}: seeds {failed:?} have failed, see above");
}

/// Notes when the machine stands still.
fn watch() -> Arc<Mutex<Vec<(u64, u64)>>> {
    let stalls = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::downgrade(&stalls);
    thread::spawn(move || {
        let mut last = now();
        while let Some(stalls) = noted.upgrade() {
            thread::sleep(TICK);
            if u128::from(now() - last) > STALL.as_nanos() {
                stalls.lock().unwrap().push((last, now()));
            }
            last = now();
        }
    });
    stalls
}

struct Story {
    cluster: Cluster,
    commands: Commands,
    stalls: Arc<Mutex<Vec<(u64, u64)>>>,
}

impl Story {
    /// What was wrong.
    fn run(backend: Backend, seed: u64) -> Vec<String> {
        let store = backend.name();
        let secs = env::var("TIDINGS_FAULT_SECS").map_or(SECS, |secs| secs.parse().unwrap());
        let (dir, stalls) = (tempfile::tempdir().unwrap(), watch());
        let cluster = Cluster::start(dir.path(), backend);
        let jobs = Job::all(cluster.etcd().as_deref());
        let names: Vec<&str> = jobs.iter().map(|job| job.name).collect();
        let faults = env::var("TIDINGS_FAULTS")
            .map_or_else(|_| schedule::draw(seed, secs, backend, &names), |text| schedule::parse(&text));
        println!(
            "TIDINGS_FAULT_STORE={store} TIDINGS_FAULT_SEEDS={seed} TIDINGS_FAULT_SECS={secs} TIDINGS_FAULTS='{}'",
            schedule::written(&faults)
        );
        let notes = dir.path().join("work");
        fs::create_dir(&notes).unwrap();
        let commands = Commands::new(jobs, &cluster.hosts(), &notes, seed);
        let clients: &'static Clients = Box::leak(Box::default());
        let agents = cluster.http();
        let client_thread = thread::spawn(move || clients.run(&agents, seed));
        clients.wait_until_ready(&client_thread);
        let mut story = Story { cluster, commands, stalls };
        story.suffer(&faults, Duration::from_secs(secs));
        let mut wrong = story.recover(clients);
        clients.are_over.store(true, Ordering::Relaxed);
        // Commands that stand still go on at last, and must not work then.
        while !client_thread.is_finished() || !story.cluster.has_no_fault() {
            story.tick();
        }
        if client_thread.join().is_err() {
            wrong.push("the clients have failed".to_owned());
        }
        let works = story.commands.end();
        let record = clients.take();
        wrong.extend(story.check(&works, &record));
        story.report(&works, &record, (!wrong.is_empty()).then_some((store, seed)));
        wrong
    }

    fn tick(&mut self) {
        self.cluster.tend(false);
        self.commands.tend();
        thread::sleep(TICK);
    }

    /// Lets all faults happen.
    fn suffer(&mut self, faults: &[Fault], time: Duration) {
        let (begun, mut next) = (Instant::now(), faults.iter().peekable());
        while begun.elapsed() < time {
            while let Some(fault) = next.next_if(|fault| fault.at <= begun.elapsed().as_secs_f64()) {
                self.cluster.begin(fault, &self.commands);
            }
            self.cluster.revoke_leases(&self.commands);
            self.tick();
        }
        self.cluster.tend(true);
    }

    /// Waits until each lock has a holder again, and returns those that took too long. Their time begins when the store is
    /// there again: etcd may have to elect a leader first, which gives all leases their full time.
    fn recover(&mut self, clients: &Clients) -> Vec<String> {
        let (begun, agents, mut wrong) = (now(), self.cluster.http(), Vec::new());
        while !clients.are_answered(&agents, begun) {
            if self.calm_since(begun) > TIMEOUT {
                return vec![format!("the store has not answered {TIMEOUT:?} after all faults")];
            }
            if u128::from(now() - begun) > BUSY.as_nanos() {
                return vec![format!(
                    "the store has not answered within {BUSY:?}, on a machine that keeps stalling"
                )];
            }
            self.tick();
        }
        let healed = now();
        println!("the store answers {:.1?} after all faults", Duration::from_nanos(healed - begun));
        let mut waiting: Vec<(&str, Duration)> =
            self.commands.jobs.iter().map(|job| (job.name, job.ttl)).collect();
        while !waiting.is_empty() && u128::from(now() - begun) < BUSY.as_nanos() {
            for _ in 0..10 {
                self.tick();
            }
            let took = Duration::from_nanos(now() - healed);
            waiting.retain(|(job, ttl)| {
                if self.commands.has_worked(job, healed) {
                    println!("'{job}' has a holder {took:.1?} after that");
                    return false;
                }
                let is_late = self.calm_since(healed) > *ttl + RETRY;
                if is_late {
                    wrong.push(format!("'{job}' has no holder {took:.1?} after that"));
                }
                !is_late
            });
        }
        wrong.extend(waiting.iter().map(|(job, _)| format!("'{job}' has no holder within {BUSY:?}")));
        wrong
    }

    /// For how long the machine has not stood still, since a moment at most.
    fn calm_since(&self, moment: u64) -> Duration {
        let last = self.stalls.lock().unwrap().last().map_or(0, |stall| stall.1);
        Duration::from_nanos(now().saturating_sub(last.max(moment)))
    }

    fn check(&self, works: &[Work], record: &Record) -> Vec<String> {
        let stalls = self.stalls.lock().unwrap();
        let mut checks = Vec::new();
        for job in &self.commands.jobs {
            let works: Vec<Work> = works.iter().filter(|work| work.job == job.name).cloned().collect();
            checks.push(checks::check_holders(&works, job.holders, &stalls));
            checks.push(checks::check_tokens(&works, job.holders));
        }
        for calls in &record.histories {
            checks.push(linear::check(calls));
            checks.push(linear::check_indexes(calls));
            checks.push(checks::check_delay(calls, LOCK_DELAY_SECS * 1_000_000_000));
        }
        if let Some(member) = self.cluster.etcd.first() {
            let ended = revisions::check(member);
            println!("{ended:?} sessions have ended that held a key in etcd");
            checks.push(ended.map(drop));
        }
        checks.push(checks::check_final_reads(record.found.len(), self.cluster.http().len()));
        checks.extend(record.found.iter().map(|found| checks::check_marks(&record.marks, found)));
        checks.extend(record.unclear.iter().map(|unclear| Err(unclear.clone())));
        checks.into_iter().filter_map(Result::err).collect()
    }

    /// Prints what has happened, and writes all that is known of a run that has `failed` into a file.
    fn report(&mut self, works: &[Work], record: &Record, failed: Option<(&str, u64)>) {
        let calls: Vec<_> = record.histories.iter().flatten().collect();
        let answered = calls.iter().filter(|call| call.answered.is_some()).count();
        println!("{} requests, {answered} answered, {} keys written once", calls.len(), record.marks.len());
        println!("{} agents were read at the end", record.found.len());
        let count = |what: fn(&Request, &Returned) -> bool| {
            calls.iter().filter(|call| call.answer.as_ref().is_some_and(|it| what(&call.request, it))).count()
        };
        let locked =
            count(|request, answer| matches!((request, answer), (Request::Lock(..), Returned::Done(_))));
        let late =
            count(|request, answer| matches!((request, answer), (Request::Fenced(..), Returned::Refused)));
        println!("{locked} times a key was locked, {late} writes of those who had lost it");
        println!("{} times at work; exit statuses: {:?}", works.len(), self.commands.ends);
        println!("the machine stood still {} times", self.stalls.lock().unwrap().len());
        println!("answers: {:#?}", record.failures);
        println!("{}", self.cluster.log);
        if let Some((store, seed)) = failed {
            let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("faults-{store}-{seed}.log"));
            let (servers, histories) = (self.cluster.output(), &record.histories);
            let (faults, commands) = (&self.cluster.log, &self.commands.output);
            let text = format!("{faults}\n{commands}\n{works:#?}\n{histories:#?}\n{servers}");
            fs::write(&file, text).unwrap();
            println!("all that is known of it is in {}", file.display());
        }
    }
}
