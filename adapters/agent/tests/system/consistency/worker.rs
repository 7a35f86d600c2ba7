//! The program that runs under a lock or as the leader: this test as a child of `tidings`. It notes when it works.
//!
//! It works from one look at the clock to the next. If these are far apart it was stopped, and counts again from the second
//! one. No time-out can keep a stopped process from what it does before that.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use nix::unistd::{getpid, getppid};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

/// The directory for notes, the job, how long to work in milliseconds, and when its command was started.
pub(crate) const ROLE: &str = "TIDINGS_TEST_ROLE";
const LOOK: Duration = Duration::from_millis(10);
/// It was stopped if this is between two looks.
const STOPPED: u64 = 100_000_000;

/// How long it works at most if it is [to stay](stay).
const LONG: u64 = 50_000_000_000;

/// Nanoseconds on a clock that all processes share.
pub(crate) fn now() -> u64 {
    let now = Duration::from(clock_gettime(ClockId::CLOCK_MONOTONIC).unwrap());
    now.as_nanos().try_into().expect("a machine that is not that old")
}

/// What one process has noted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Work {
    pub(crate) job: String,
    pub(crate) token: u64,
    /// When the command was started that has started it. It could not have the lock before.
    pub(crate) stood: u64,
    /// Its process, and that of the command.
    pub(crate) id: i32,
    pub(crate) parent: i32,
    /// From when to when it has worked.
    pub(crate) spans: Vec<(u64, u64)>,
}

impl Work {
    pub(crate) fn last(&self) -> u64 {
        self.spans.last().map_or(0, |span| span.1)
    }

    fn read(text: &str) -> Option<Work> {
        let mut lines = text.lines();
        let head: Vec<&str> = lines.next()?.split(' ').collect();
        let [job, token, stood, id, parent] = head[..] else { return None };
        let span = |line: &str| {
            let (from, to) = line.split_once(' ')?;
            Some((from.parse().ok()?, to.parse().ok()?))
        };
        Some(Work {
            job: job.to_owned(),
            token: token.parse().ok()?,
            stood: stood.parse().ok()?,
            id: id.parse().ok()?,
            parent: parent.parse().ok()?,
            spans: lines.map_while(span).collect(),
        })
    }
}

/// All notes in a directory.
pub(crate) fn notes(dir: &Path) -> Vec<Work> {
    let files = fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
    let works = files.filter_map(|file| Work::read(&fs::read_to_string(file).ok()?));
    works.filter(|work| !work.spans.is_empty()).collect()
}

fn stays(dir: &Path, id: i32) -> PathBuf {
    dir.join(format!("stay.{id}"))
}

/// Has a process go on working instead of ending in time: something is about to happen to its lock.
pub(crate) fn stay(dir: &Path, id: i32) {
    fs::write(stays(dir, id), "").unwrap();
}

#[tokio::test]
#[ignore = "commands under a lock run it as a process"]
async fn work() {
    let begun = now();
    let Ok(role) = std::env::var(ROLE) else { return };
    let [dir, job, millis, stood] = role.split(' ').collect::<Vec<_>>()[..] else { panic!("{role}") };
    let time = millis.parse::<u64>().unwrap() * 1_000_000;
    // Some ignore the signal to end.
    let _stubborn = (time % 2_000_000 == 1_000_000).then(|| signal(SignalKind::terminate()).unwrap());
    let token = ["TIDINGS_LOCK_TOKEN", "TIDINGS_ELECTION_TOKEN"].map(|name| std::env::var(name).ok());
    let token = token.into_iter().flatten().next().expect("a fencing token");
    let (dir, id, parent) = (Path::new(dir), getpid().as_raw(), getppid());
    let file = File::create(dir.join(format!("{job}.{id}.{token}"))).unwrap();
    let head = format!("{job} {token} {stood} {id} {parent}\n");
    file.write_all_at(head.as_bytes(), 0).unwrap();
    let (mut at, mut from, mut last) = (head.len() as u64, begun, begun);
    loop {
        let now = now();
        let line = |from: u64| format!("{from:020} {now:020}\n");
        if now - last > STOPPED {
            at += line(from).len() as u64;
            from = now;
        }
        last = now;
        file.write_all_at(line(from).as_bytes(), at).unwrap();
        if now - begun > LONG || now - begun > time && !stays(dir, id).exists() {
            return;
        }
        sleep(LOOK).await;
    }
}
