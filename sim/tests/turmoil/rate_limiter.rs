//! The `rate_limiter` example keeps its limit, and its counts where it promises to, under faults and as real processes.

#[allow(dead_code, reason = "the example's own main is not run")]
#[path = "../../../adapters/tokio/examples/rate_limiter.rs"]
mod example;

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use example::Limiter;
use futures_util::future::{BoxFuture, FutureExt as _, join_all};
use tempfile::TempDir;
use tidings_sim::{Purpose, SeededRng, each_seed_parallel};
use tidings_test_support::loopback::own_addr;
use tokio::sync::{mpsc, oneshot};
use turmoil::Sim;

use crate::turmoil::{block_on, builder, config, run_for};

type Job = Box<dyn FnOnce(Limiter) -> BoxFuture<'static, ()> + Send>;

struct Service {
    sim: Sim<'static>,
    seed: u64,
    dir: TempDir,
    /// Each run of a host sends the channel on which it takes jobs.
    runs: BTreeMap<String, mpsc::UnboundedReceiver<mpsc::UnboundedSender<Job>>>,
    running: BTreeMap<String, mpsc::UnboundedSender<Job>>,
    rounds: usize,
}

impl Service {
    /// A host's seed is the newest member at its first start, and may be long gone at a restart.
    fn start(&mut self, name: &str) {
        if self.runs.contains_key(name) {
            self.sim.bounce(name);
        } else {
            let (runs, receiver) = mpsc::unbounded_channel();
            self.runs.insert(name.into(), receiver);
            let seeds = vec![self.running.keys().next_back().map_or(name, |it| it).to_owned()];
            let (config, dir, seed) = (config(name), self.dir.path().join(name), self.seed);
            self.sim.host(name, move || {
                let (runs, config, dir, seeds) = (runs.clone(), config.clone(), dir.clone(), seeds.clone());
                async move {
                    let spawn = |config, options| tidings_tokio::turmoil::spawn(config, options, seed);
                    let limiter = Limiter::start(config, dir, seeds, spawn).await.unwrap();
                    let (sender, mut jobs) = mpsc::unbounded_channel::<Job>();
                    runs.send(sender).unwrap();
                    while let Some(job) = jobs.recv().await {
                        job(limiter.clone()).await;
                    }
                    std::future::pending().await
                }
            });
        }
        let jobs = block_on(&mut self.sim, self.runs.get_mut(name).unwrap().recv()).unwrap();
        self.running.insert(name.into(), jobs);
    }

    fn on<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &mut self,
        name: &str,
        job: impl FnOnce(Limiter) -> F + Send + 'static,
    ) -> T {
        let (sender, result) = oneshot::channel();
        let job: Job = Box::new(|limiter| job(limiter).map(|it| _ = sender.send(it)).boxed());
        self.running[name].send(job).unwrap();
        block_on(&mut self.sim, result).unwrap()
    }

    fn stop(&mut self, name: &str, drains: bool) {
        if drains {
            self.on(name, async |limiter| limiter.drain().await.unwrap());
        }
        self.running.remove(name);
        self.sim.crash(name);
    }

    fn names(&self) -> Vec<String> {
        self.running.keys().cloned().collect()
    }

    /// Takes one request for each key of this round, and returns how many were allowed.
    fn take_all(&mut self, name: &str) -> usize {
        let keys = Vec::from_iter((0..12).map(|key| format!("key {} {key}", self.rounds)));
        self.on(name, async move |limiter| {
            let results = join_all(keys.iter().map(|key| limiter.take(key))).await;
            results.into_iter().map(Result::unwrap).filter(|is_allowed| *is_allowed).count()
        })
    }

    /// Starts a round with new keys, and uses up their limit through all members in turn.
    #[track_caller]
    fn exhaust(&mut self, limit: usize) {
        self.rounds += 1;
        for (index, name) in self.names().iter().cycle().take(limit + 3).enumerate() {
            assert_eq!(self.take_all(name), if index < limit { 12 } else { 0 }, "request {index} at {name}");
        }
    }
}

#[test]
fn the_limit_survives_replacements_a_partition_and_a_full_restart() {
    each_seed_parallel(0..4, |seed| {
        let (dir, mut rng) = (tempfile::tempdir().unwrap(), SeededRng::of(seed, Purpose::Fault, 0));
        let (sim, (runs, running, rounds)) = (builder(seed).tcp_capacity(4096).build(), Default::default());
        let mut service = Service { sim, seed, dir, runs, running, rounds };
        ["n0", "n1", "n2"].into_iter().for_each(|name| service.start(name));
        run_for(&mut service.sim, 10);
        service.on("n0", async |limiter| limiter.set_limit(2).await.unwrap());
        run_for(&mut service.sim, 2);

        let crashing = rng.index(3);
        for index in 0..3 {
            service.exhaust(2);
            let new = format!("n{}", index + 3);
            service.start(&new);
            run_for(&mut service.sim, 5);
            assert_eq!(service.take_all(&new), 0, "the counts have moved to the new member");
            service.stop(&format!("n{index}"), index != crashing);
            if index == crashing {
                run_for(&mut service.sim, 15);
            } else {
                assert_eq!(service.take_all(&new), 0, "the counts have left the drained member");
            }
        }

        // Both sides change the limit. The member that started later wins.
        ["n3", "n4"].into_iter().for_each(|name| service.sim.partition(name, "n5"));
        service.on("n5", async |limiter| limiter.set_limit(3).await.unwrap());
        service.on("n3", async |limiter| limiter.set_limit(1).await.unwrap());
        run_for(&mut service.sim, 30);
        ["n3", "n4"].into_iter().for_each(|name| service.sim.repair(name, "n5"));
        run_for(&mut service.sim, 70);
        service.exhaust(3);

        // The limit's author does not come back.
        service.stop("n5", true);
        let mut names = service.names();
        for name in &names {
            service.stop(name, rng.chance(0.5));
            run_for(&mut service.sim, 20);
        }
        rng.shuffle(&mut names);
        names.iter().for_each(|name| service.start(name));
        run_for(&mut service.sim, 20);
        service.exhaust(3);
    });
}

#[test]
fn a_member_that_restarts_alone_serves_and_keeps_its_change() {
    // The first member is its own seed. The second has only the first.
    for (survivor, other) in [("n0", "n1"), ("n1", "n0")] {
        let (sim, (runs, running, rounds)) = (builder(0).tcp_capacity(4096).build(), Default::default());
        let mut service = Service { sim, seed: 0, dir: tempfile::tempdir().unwrap(), runs, running, rounds };
        ["n0", "n1"].into_iter().for_each(|name| service.start(name));
        run_for(&mut service.sim, 10);
        service.stop(survivor, true);
        for limit in [5, 6] {
            service.on(other, async move |limiter| limiter.set_limit(limit).await.unwrap());
        }
        service.stop(other, true);
        service.start(survivor);
        run_for(&mut service.sim, 35);
        service.exhaust(10);
        service.on(survivor, async |limiter| limiter.set_limit(3).await.unwrap());
        service.start(other);
        run_for(&mut service.sim, 60);
        service.exhaust(3);
    }
}

const PROCESS_TEST: &str = "turmoil::rate_limiter::real_processes_share_a_limit_across_restarts";

struct Process(Child, BufReader<ChildStdout>);

impl Process {
    fn start(arguments: [&str; 4]) -> Process {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args([PROCESS_TEST, "--exact", "--nocapture", "--quiet"])
            .env("TIDINGS_TEST_LIMITER", arguments.join("\n"));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        output
            .by_ref()
            .lines()
            .find(|line| line.as_ref().unwrap().starts_with("running 1 test"))
            .unwrap()
            .unwrap();
        Process(child, output)
    }

    fn ask(&mut self, line: &str) -> String {
        writeln!(self.0.stdin.as_ref().unwrap(), "{line}").unwrap();
        self.1.by_ref().lines().next().unwrap().unwrap()
    }

    #[track_caller]
    fn until(&mut self, line: &str, expected: &str) {
        let deadline = Instant::now() + Duration::from_secs(60);
        while self.ask(line) != expected {
            assert!(Instant::now() < deadline, "{line}: {}", self.ask(line));
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the members are real processes")]
fn real_processes_share_a_limit_across_restarts() {
    if let Ok(arguments) = std::env::var("TIDINGS_TEST_LIMITER") {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        return runtime.block_on(example::run(&Vec::from_iter(arguments.lines().map(String::from)))).unwrap();
    }
    let (dir, addresses) = (tempfile::tempdir().unwrap(), [(); 3].map(|()| own_addr().to_string()));
    let start = |host: usize, seed: usize| {
        let name = format!("n{host}");
        Process::start([&name, &addresses[host], dir.path().join(&name).to_str().unwrap(), &addresses[seed]])
    };
    let (mut a, mut b) = (start(0, 0), start(1, 0));
    a.until("limit 1", "changed");
    b.until("limit", "1 per minute");
    b.until("take first", "denied");
    // The end of its input drains a member.
    drop(a.0.stdin.take());
    assert!(a.0.wait().unwrap().success());
    let mut c = start(2, 1);
    c.until("limit", "1 per minute");
    drop((b, c));

    // The seed is gone, and both were killed.
    for member in &mut [start(1, 0), start(2, 0)] {
        member.until("take second", "denied");
        assert_eq!(member.ask("limit"), "1 per minute");
    }
}
