//! `tidings lock` and `tidings elect` as processes: three of each contend for one job, and begin again when they have ended.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::schedule::Draw;
use super::worker::{self, Work, now};
use crate::support::{Host, Process, tidings};

/// Work that few may do at a time.
pub(crate) struct Job {
    pub(crate) name: &'static str,
    /// How many.
    pub(crate) holders: usize,
    /// After this time without its holder another one has the lock.
    pub(crate) ttl: Duration,
    /// The subcommand and its flags.
    line: String,
}

impl Job {
    /// `etcd`: the URL of a store that is no agent.
    pub(crate) fn all(etcd: Option<&str>) -> Vec<Job> {
        let job = |name, holders, ttl, line: &str| Job {
            name,
            holders,
            ttl: Duration::from_secs(ttl),
            line: line.to_owned(),
        };
        let mut jobs = vec![
            job("lock", 1, 20, "lock -shell=false"),
            job("two", 2, 20, "lock -n=2 -shell=false"),
            job("elect", 1, 10, "elect -ttl=10s"),
        ];
        if let Some(url) = etcd {
            jobs.push(job("etcd", 1, 10, &format!("elect -ttl=10s -store={url}")));
        }
        jobs
    }
}

/// One command after the other at one agent.
struct Contender {
    job: usize,
    host: Host,
    draw: Draw,
    process: Option<Process>,
    /// When the next one is started.
    next: u64,
}

pub(crate) struct Commands {
    pub(crate) jobs: Vec<Job>,
    contenders: Vec<Contender>,
    /// For the lock holders' work logs.
    dir: PathBuf,
    /// How often a command has ended so: its job and its exit status.
    pub(crate) ends: BTreeMap<(&'static str, Option<i32>), usize>,
    /// What they have printed, for the report.
    pub(crate) output: String,
}

impl Commands {
    pub(crate) fn new(jobs: Vec<Job>, hosts: &[Host], dir: &Path, seed: u64) -> Commands {
        let all = (0..jobs.len()).flat_map(|job| hosts.iter().map(move |host| (job, host)));
        let contenders = all.enumerate().map(|(number, (job, host))| {
            let draw = Draw::new(seed, 1000 + number as u64);
            Contender { job, host: host.clone(), draw, process: None, next: 0 }
        });
        let contenders = contenders.collect();
        Commands { jobs, contenders, dir: dir.to_owned(), ends: BTreeMap::new(), output: String::new() }
    }

    /// Starts those that have ended again.
    pub(crate) fn tend(&mut self) {
        for contender in &mut self.contenders {
            let job = &self.jobs[contender.job];
            if let Some(process) = contender.process.take_if(|process| !process.is_running()) {
                let id = process.id();
                let output = process.end();
                let status = output.status;
                *self.ends.entry((job.name, status)).or_default() += 1;
                for line in output.stdout.lines() {
                    self.output += &format!("{} {} {id} {status:?}: {line}\n", now(), job.name);
                }
                contender.next = now() + contender.draw.pick(&[0, 100, 1000]) * 1_000_000;
            }
            if contender.process.is_none() && now() >= contender.next {
                contender.process = Some(contender.start(job, &self.dir));
            }
        }
    }

    /// The contenders that work now or did so a moment ago.
    fn holders(&self, job: &str) -> Vec<Work> {
        let mut works = worker::notes(&self.dir);
        let running = self.contenders.iter().filter_map(|it| it.process.as_ref());
        let running: Vec<u32> = running.map(Process::id).collect();
        works.retain(|work| {
            let is_recent = now().saturating_sub(work.last()) < 300_000_000;
            work.job == job && is_recent && running.contains(&work.parent.cast_unsigned())
        });
        works
    }

    /// Sends a signal to a command that holds this lock, or else to what it runs, which does not end by itself then.
    pub(crate) fn signal(&self, job: &str, signal: Signal, holder: bool) -> Option<Pid> {
        let work = self.holders(job).into_iter().next()?;
        worker::stay(&self.dir, work.id);
        let id = Pid::from_raw(if holder { work.parent } else { work.id });
        kill(id, signal).ok().map(|()| id)
    }

    /// Keeps the holders of this lock working until they are stopped. Returns whether there are any.
    pub(crate) fn keep_working(&self, job: &str) -> bool {
        let holders = self.holders(job);
        holders.iter().for_each(|work| worker::stay(&self.dir, work.id));
        !holders.is_empty()
    }

    /// Whether a client has had the lock since.
    pub(crate) fn has_worked(&self, job: &str, since: u64) -> bool {
        worker::notes(&self.dir).iter().any(|work| work.job == job && work.last() >= since)
    }

    /// Kills all of them, and returns what was noted. Each takes along what it runs.
    pub(crate) fn end(&mut self) -> Vec<Work> {
        self.contenders.clear();
        worker::notes(&self.dir)
    }
}

impl Contender {
    fn start(&mut self, job: &Job, dir: &Path) -> Process {
        // Odd numbers are for commands that ignore the signal to end.
        let millis = self.draw.pick(&[300, 501, 1000, 1501, 3000, 5001, 20_000, 20_001]);
        tidings(&job.line)
            .arg(job.name)
            .arg(std::env::current_exe().unwrap())
            .line("--exact consistency::worker::work --ignored --nocapture")
            .env("TIDINGS_HTTP_ADDR", self.host.addr(8500).to_string())
            .env(worker::ROLE, format!("{} {} {millis} {}", dir.display(), job.name, now()))
            .on(&self.host)
            .dir(dir)
            .merged()
            .spawn()
    }
}
