//! What must keep working during the replica drill: a client that writes keys, `tidings lock`, and Patroni.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::net::SocketAddr;
use std::process::{Child, ChildStdout, Stdio};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};
use std::{env, mem, thread};

use super::site::{CLIENT, DATABASE, Site};
use crate::drill::expectations::time_of_day;
use crate::support::wait::{TIMEOUT, poll};
use crate::support::{Command, Http as _, Process};

const WRITE_INTERVAL: Duration = Duration::from_millis(50);
/// Patroni's TTL, which is longer than that of `tidings lock`.
const LONGEST_LEASE: Duration = Duration::from_secs(30);

pub(super) struct Applications {
    writes: Arc<Mutex<Writes>>,
    lock: Process,
    patroni: Patroni,
}

impl Applications {
    pub(super) fn start(site: &Site) -> Applications {
        let token = site.token("application");
        let patroni = Patroni::start(site, &token);
        let lock = site.command(CLIENT, "lock job").arg("echo started; exec sleep infinity");
        let lock = lock.env("TIDINGS_HTTP_TOKEN", &token).env("SHELL", "/bin/sh").spawn();
        lock.wait_for("started", 1);
        let writes = Arc::default();
        let (agent, record) = (site[CLIENT].http(), Arc::downgrade(&writes));
        thread::spawn(move || write_keys(agent, &token, &record));
        Applications { writes, lock, patroni }
    }

    /// Asserts that the store accepts writes and has lost none, and that both holders still have their locks.
    pub(super) fn check(&mut self, site: &Site, situation: &str) {
        println!("{}   {situation}", time_of_day());
        self.check_holders();
        let before = self.writes.lock().unwrap().acknowledged.len();
        let (acknowledged, pause, errors) = poll(|| {
            let mut writes = self.writes.lock().unwrap();
            if writes.acknowledged.len() == before {
                return Err(format!("no write succeeds: {:?}", writes.errors.last()));
            }
            Ok((
                writes.acknowledged.clone(),
                mem::take(&mut writes.longest_pause),
                mem::take(&mut writes.errors),
            ))
        });
        let stored = site[CLIENT].get("/v1/kv/written/?keys").send().ok().json();
        let stored: BTreeSet<String> = serde_json::from_value(stored).unwrap();
        let lost: Vec<_> = acknowledged.difference(&stored).collect();
        assert!(lost.is_empty(), "acknowledged writes are lost: {lost:?}");
        println!("    All {} writes are stored. The longest pause was {pause:.2?}", acknowledged.len());
        if let Some(first) = errors.first() {
            println!("    {} failed, starting with: {first}", errors.len());
        }
    }

    fn check_holders(&mut self) {
        self.patroni.assert_primary();
        // The command exits when it loses its lock.
        assert!(self.lock.is_running(), "`tidings lock` has exited: {}", self.lock.printed());
    }

    /// Watches the holders until they would have given up if they could not renew their sessions.
    pub(super) fn outlast_leases(&mut self) {
        let start = Instant::now();
        while start.elapsed() < LONGEST_LEASE {
            self.check_holders();
        }
    }

    pub(super) fn finish(mut self) {
        self.outlast_leases();
        self.patroni.finish();
    }
}

#[derive(Default)]
struct Writes {
    /// Each write creates a key, so a later write cannot hide the loss of an earlier one.
    acknowledged: BTreeSet<String>,
    /// The longest time between two acknowledgments since the last check.
    longest_pause: Duration,
    /// The failures since the last check.
    errors: Vec<String>,
}

/// Runs until the record is dropped.
#[tokio::main(flavor = "current_thread")]
async fn write_keys(agent: SocketAddr, token: &str, record: &Weak<Mutex<Writes>>) {
    let mut last_success = Instant::now();
    for number in 0_u64.. {
        tokio::time::sleep(WRITE_INTERVAL).await;
        let key = format!("written/{number}");
        let outcome = agent.put(&format!("/v1/kv/{key}?token={token}"), "value").attempt(TIMEOUT).await;
        let Some(record) = record.upgrade() else { return };
        let mut writes = record.lock().unwrap();
        match outcome {
            Ok(response) if response.status == 200 => {
                writes.acknowledged.insert(key);
                writes.longest_pause = writes.longest_pause.max(last_success.elapsed());
                last_success = Instant::now();
            }
            Ok(response) => writes.errors.push(format!("{} {}", response.status, response.text())),
            Err(error) => writes.errors.push(format!("{error:?}")),
        }
    }
}

/// A primary and a standby, which `clients/failover.py` runs.
struct Patroni {
    script: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Patroni {
    fn start(site: &Site, token: &str) -> Patroni {
        let python = env::var("TIDINGS_PATRONI").expect("TIDINGS_PATRONI is set");
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/clients/failover.py");
        let (agent, http) = (&site[DATABASE], site[DATABASE].http().to_string());
        let command = Command::new(python)
            .args(["-B", script, "--stay", &http, &http])
            .envs([("ADDRESSES", "127.0.0.2 127.0.0.3"), ("PATRONI_CONSUL_TOKEN", token)])
            .on(&agent.host)
            .dir(agent.dir());
        let mut script = command.to_std().stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(script.stdout.take().unwrap()).lines();
        let mut patroni = Patroni { script, lines };
        patroni.expect_line("ready");
        patroni
    }

    fn expect_line(&mut self, expected: &str) {
        assert_eq!(self.lines.next().map(Result::unwrap).as_deref(), Some(expected), "Patroni has failed");
    }

    /// Waits until the primary has reached the store again, and inserts a row.
    fn assert_primary(&mut self) {
        writeln!(self.script.stdin.as_mut().unwrap()).unwrap();
        self.expect_line("still primary");
    }

    /// At the end of its input, the script verifies that the primary was never demoted.
    fn finish(mut self) {
        self.script.stdin = None;
        self.expect_line("done");
    }
}

impl Drop for Patroni {
    /// Lets the script delete its databases before the sandbox ends.
    fn drop(&mut self) {
        let _ = self.script.wait();
    }
}
