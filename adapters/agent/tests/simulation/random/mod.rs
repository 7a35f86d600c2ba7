//! Clients use the voters, a spare and two other agents, while random faults and operations happen.

mod clients;
mod faults;
mod lasting;
mod operations;
pub(super) mod progress;
mod rollbacks;
mod scenarios;
mod stale;
mod tokens;

use std::hash::{Hash as _, Hasher as _};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;
use tidings_agent_runtime::util::mutex::lock;
use tidings_sim::{Purpose, SeededRng, each_seed_parallel};
use tidings_test_support::seeds::sample;

use self::clients::{Client, Record};
use self::faults::{Fault, repair};
use self::progress::{CHECK_RELEASE_MAX, HOST_RELEASE_MAX, Holder, RECOVERY_MAX, await_service};
use super::harness::hooks::Bug;
use super::harness::{World, millis, secs};
use super::replicas::{STORE_KEY, converted, replicas, single_store};

const ROUNDS: usize = 4;
/// A voter or learner that is gone is replaced after a minute.
const HEALTHY_WITHIN: Duration = secs(90);

/// What a run has exercised.
struct Summary {
    digest: u64,
    successes: usize,
    holds: usize,
}

struct Run {
    world: World,
    rng: SeededRng,
    record: Arc<Mutex<Record>>,
    injected: Vec<Fault>,
    /// Parts of the errors that the operations so far may cause.
    expected_errors: Vec<&'static str>,
}

/// Runs one seed. An error starts with the name of the check that has failed.
fn run(seed: u64, voters: u8, bug: Option<Bug>) -> Result<Summary, String> {
    let mut world = replicas(seed, usize::from(voters) + 1, voters, bug);
    let has_acls = seed % 2 == 1;
    if has_acls || seed.is_multiple_of(3) {
        world.hosts.iter_mut().for_each(|host| host.config["store_key"] = STORE_KEY.into());
    }
    if has_acls {
        let access = json!({"api": true, "token": {"anonymous": {"policies": ["global-management"]}}});
        world.defaults = json!({"access": access, "encrypt_key": crate::acls::GOSSIP_KEY});
    }
    ["a", "b"].into_iter().for_each(|name| _ = world.add(name, json!({})));
    single_store(&world, 0);
    world.start_recording(SeededRng::of(seed, Purpose::Script, 1));
    let mut run = Run {
        world,
        rng: SeededRng::of(seed, Purpose::Script, 0),
        record: Arc::default(),
        injected: Vec::new(),
        expected_errors: Vec::new(),
    };
    let result = run.perform();
    run.world.take_violation().and(result).map_err(|wrong| format!("{wrong}\n{}", run.world.report()))
}

impl Run {
    fn perform(&mut self) -> Result<Summary, String> {
        let mut clients: Vec<_> = (0..4).map(|_| self.start_client(Client::use_keys)).collect();
        clients.extend((0..2).map(|_| self.start_client(Client::contend)));
        let has_acls = !self.world.defaults["access"].is_null();
        if has_acls {
            clients.extend([
                self.start_client(tokens::issue),
                self.start_client(tokens::probe),
                self.start_client(tokens::look_up),
            ]);
        }
        if self.rng.chance(0.3) {
            operations::convert(self)?;
        }
        self.world.start_all();
        // Some runs have faults while the store is still growing.
        if self.rng.chance(0.3) {
            self.world.run(self.rng.between(millis(100), secs(2)));
            self.overlap_faults();
        }
        let [scenario_round, operation_round, rollback_round] = [(); 3].map(|()| self.rng.index(ROUNDS));
        for round in 0..ROUNDS {
            if round == scenario_round {
                self.recover()?;
                scenarios::ALL[self.rng.index(scenarios::ALL.len())](self)?;
            }
            if round == operation_round {
                self.recover()?;
                operations::ALL[self.rng.index(operations::ALL.len())](self)?;
            }
            if round == rollback_round {
                self.recover()?;
                rollbacks::roll_back_one(self)?;
            }
            self.recover()?;
            if self.rng.chance(0.5) { self.overlap_faults() } else { self.fail_one_host()? }
        }
        self.recover()?;
        stale::read_in_outage(self)?;
        self.recover()?;
        self.fail_holder()?;
        lock(&self.record).agents.clear();
        for client in clients {
            self.world.wait(2 * clients::TIMEOUT, client).ok_or("a client has failed")?;
        }
        let summary = self.check()?;
        if has_acls {
            lock(&self.record).tokens.check()?;
        }
        // It comes last, because it can lose writes that the clients have seen.
        if self.rng.chance(0.4) {
            rollbacks::roll_back_majority(self)?;
        } else {
            lasting::lose_minority(self)?;
        }
        Ok(summary)
    }

    fn start_client<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        work: fn(Client) -> F,
    ) -> tokio::sync::oneshot::Receiver<()> {
        lock(&self.record).agents = self.world.all();
        let rng = SeededRng::of(self.rng.u64(), Purpose::Work, 1);
        self.world.clients.spawn(work(Client {
            shared: self.world.shared.clone(),
            record: Arc::clone(&self.record),
            rng,
        }))
    }

    /// Injects one of these faults while writes are in flight, most often at the leader. Returns the host.
    fn inject(&mut self, faults: &[&[Fault]]) -> usize {
        for _ in 0..6 {
            drop(self.start_client(Client::create_once));
            self.world.run(self.rng.between(Duration::ZERO, millis(10)));
        }
        let (faults, hosts) = (faults.concat(), self.world.all());
        let fault = faults[self.rng.index(faults.len())];
        let host = self
            .world
            .leader()
            .filter(|_| self.rng.chance(0.6))
            .unwrap_or_else(|| hosts[self.rng.index(hosts.len())]);
        fault.inject(&mut self.world, &mut self.rng, host);
        self.injected.push(fault);
        host
    }

    /// The store may lose its quorum, so only its safety is checked.
    fn overlap_faults(&mut self) {
        for _ in 0..2 + self.rng.below(2) {
            self.inject(&[Fault::OF_ONE_HOST, Fault::OF_SEVERAL_HOSTS]);
            self.world.run(self.rng.between(Duration::ZERO, millis(2500)));
        }
    }

    /// A healthy majority remains, so the store must make progress while the fault lasts.
    fn fail_one_host(&mut self) -> Result<(), String> {
        let failed = self.inject(&[Fault::OF_ONE_HOST, Fault::DESTRUCTIVE]);
        let healthy: Vec<usize> = self.world.all().into_iter().filter(|it| *it != failed).collect();
        await_service(&mut self.world, &healthy, RECOVERY_MAX)?;
        let host = healthy[self.rng.index(healthy.len())];
        let holder = Holder::acquire(&mut self.world, host)?;
        holder.fail_check(&mut self.world);
        holder.await_release(&mut self.world, host, CHECK_RELEASE_MAX).map(drop)
    }

    /// Ends all faults, and waits until every voter is current and every agent serves.
    fn recover(&mut self) -> Result<(), String> {
        // A leader that was paused gets some of these before it finds out that it was deposed.
        (0..6).for_each(|_| drop(self.start_client(Client::read_once)));
        self.world.run(millis(5));
        repair(&mut self.world);
        let agents = self.world.all();
        await_service(&mut self.world, &agents, RECOVERY_MAX)?;
        self.world.run_until(HEALTHY_WITHIN, "all voters are current", |world| {
            world.run(millis(200));
            world.healthy_voters().is_some()
        })
    }

    /// Takes away the host of a lock's holder.
    fn fail_holder(&mut self) -> Result<(), String> {
        let mut hosts = self.world.all();
        let leader = self.world.leader();
        hosts.retain(|host| Some(*host) != leader);
        self.rng.shuffle(&mut hosts);
        let holder = Holder::acquire(&mut self.world, hosts[0])?;
        [Fault::Crash, Fault::LoseHost, Fault::Leave][self.rng.index(3)].inject(
            &mut self.world,
            &mut self.rng,
            hosts[0],
        );
        holder.await_release(&mut self.world, hosts[1], HOST_RELEASE_MAX)?;
        repair(&mut self.world);
        Ok(())
    }

    fn check(&mut self) -> Result<Summary, String> {
        let dump = self.world.converge(HEALTHY_WITHIN)?;
        self.world.compare_replicas()?;
        let mut record = lock(&self.record);
        let (successes, holds) = record.check(&dump)?;
        converted(&dump)?;
        let expected = [
            (Fault::FullDisk, "no storage space"),
            (Fault::Damage, "files were set aside"),
            (Fault::DamageSnapshot, "store.log is damaged"),
            (Fault::SmallDisk, "no storage space"),
            (Fault::SmallDisk, "its disk is full"),
        ];
        let is_expected = |error: &str| {
            expected.iter().any(|(fault, text)| self.injected.contains(fault) && error.contains(text))
                || self.expected_errors.iter().any(|text| error.contains(text))
        };
        if let Some(error) = self.world.store_errors().iter().find(|error| !is_expected(error)) {
            return Err(format!("error: {error}"));
        }
        let mut digest = self.world.shared.lock().digest.clone();
        format!("{dump:?} {record:?}").hash(&mut digest);
        Ok(Summary { digest: digest.finish(), successes, holds })
    }
}

fn run_seeds(seeds: std::ops::Range<u64>, voters: u8) {
    let totals = Mutex::new((0, 0, 0, 0));
    each_seed_parallel(seeds, |seed| {
        let summary = run(seed, voters, None).unwrap_or_else(|wrong| panic!("{wrong}"));
        let (runs, successes, holds, digest) = &mut *lock(&totals);
        *digest ^= summary.digest;
        (*runs, *successes, *holds) = (*runs + 1, *successes + summary.successes, *holds + summary.holds);
    });
    let (runs, successes, holds, digest) = totals.into_inner().unwrap();
    println!("{runs} runs, {successes} successful calls, {holds} holders of the lock, digest {digest:016x}");
    assert!(
        runs < 4 || successes > 50 * runs && holds > runs,
        "the faults leave the clients too little to do"
    );
}

#[test]
fn three_voters_survive_random_faults() {
    run_seeds(sample(0..4), 3);
}

#[test]
fn five_voters_survive_random_faults() {
    run_seeds(0..1, 5);
}

#[test]
fn a_seed_gives_the_same_result_in_two_processes() {
    const CHILD: &str = "TIDINGS_PRINT_DIGEST";
    let digest = format!("digest: {:016x}", run(7, 3, None).unwrap().digest);
    if std::env::var_os(CHILD).is_some() {
        return println!("{digest}");
    }
    let mut child = std::process::Command::new(std::env::current_exe().unwrap());
    child.args(["a_seed_gives_the_same_result_in_two_processes", "--nocapture"]).env(CHILD, "1");
    let output = String::from_utf8(child.output().unwrap().stdout).unwrap();
    assert!(output.contains(&digest), "{digest}, but the other process printed {output}");
}

fn assert_found(bug: Bug, check: &str) {
    let found = (0..200).find(|seed| run(*seed, 3, Some(bug)).is_err_and(|wrong| wrong.starts_with(check)));
    println!("{bug:?} is found by seed {}", found.unwrap_or_else(|| panic!("no run finds {bug:?}")));
}

#[test]
fn resending_a_write_with_an_unknown_outcome_fails_a_seed() {
    assert_found(Bug::ResendsWrites, "once");
}

#[test]
#[ignore = "takes minutes without optimization; .ci/long runs it"]
fn random_runs_find_bugs_in_the_replica() {
    assert_found(Bug::Replica(tidings_replica::Bug::KeepsTtls), "lock");
    assert_found(Bug::Replica(tidings_replica::Bug::UnconfirmedRead), "order");
}
