//! `watches [AGENTS] [KEYS]`: AGENTS (default 50) agents each watch the same KEYS (default 1,000) keys on a store host.
//!
//! The watches start in four steps, and the program prints the memory after each. It then changes one key at a time, and
//! measures the time from sending the write until the last of the key's watchers has its response. Any error response
//! fails the run. Each agent's clients run in a process of their own, because one process may not open so many sockets.

use std::net::SocketAddr;
use std::ops::Range;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidings_benches::fleet::{self, Agent, Directory, Failure, Options, Process, Spread};
use tidings_benches::results::{record, record_time};
use tidings_benches::web::Connection;
use tokio::net::UdpSocket;
use tokio::task::JoinSet;

const STEPS: usize = 4;
const CHANGES: usize = 100;
const TIME_MAX: Duration = Duration::from_secs(600);
const REPORT_TIME: Duration = Duration::from_secs(30);
const READY: &str = "ready";

fn main() -> ExitCode {
    fleet::raise_open_files();
    let words: Vec<String> = std::env::args().skip(1).collect();
    match &words[..] {
        [flag, agent, parent, keys @ ..] if flag == "--client" => {
            // A client starts no agent, so it must not look for one next to this program.
            let words = keys.iter().cloned().chain(["--agent".to_owned(), String::new()]);
            fleet::measure_with(words, TIME_MAX, &[0, 0], async |Options { numbers, .. }| {
                watch(agent.parse().map_err(text)?, parent, numbers[0]..numbers[1]).await
            })
        }
        _ => fleet::measure_with(words, TIME_MAX, &[50, 1000], run),
    }
}

async fn run(options: Options) -> Result<(), Failure> {
    let (count, keys) = (options.numbers[0].clamp(1, 200), options.numbers[1].clamp(STEPS, 10_000));
    let dir = Directory::new("watches")?;
    let agents = fleet::start_with_store(&options, count + 1, dir.path()).await?;
    let mut writer = Connection::open(fleet::address(0, 8500), 0).await.map_err(text)?;
    for key in 0..keys {
        write(&mut writer, key, 0).await?;
    }
    let reports = UdpSocket::bind("127.0.0.1:0").await.map_err(text)?;
    println!("{:>8} {:>16} {:>24}", "watches", "store host, MiB", "other agents, mean MiB");
    print_memory(&agents, 0).await?;
    let mut clients = Vec::new();
    for step in 0..STEPS {
        let (first, end) = (keys * step / STEPS, keys * (step + 1) / STEPS);
        for i in 1..=count {
            let mut command = Command::new(std::env::current_exe().map_err(text)?);
            command
                .arg("--client")
                .args([fleet::address(i, 8500), reports.local_addr().map_err(text)?].map(text));
            clients.push(Process::spawn(command.args([first, end].map(text)))?);
            expect(&reports, READY).await?;
        }
        print_memory(&agents, count * end).await?;
    }
    // On a busy machine, the agent has closed the idle connection by now.
    writer = Connection::open(fleet::address(0, 8500), 0).await.map_err(text)?;
    let mut times = Vec::new();
    for change in 1..=CHANGES {
        let (key, start) = (change * 7919 % keys, Instant::now());
        write(&mut writer, key, change).await?;
        for _ in 0..count {
            expect(&reports, &key.to_string()).await?;
        }
        times.push(start.elapsed());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let times = Spread::of(times);
    println!("a change wakes its {count} watchers in {times}");
    record_time("", &format!("Time until a write has woken its {count} watchers, median"), times.median);
    Ok(())
}

async fn write(connection: &mut Connection, key: usize, value: usize) -> Result<(), Failure> {
    let response = connection.call("PUT", &format!("/v1/kv/{key}"), &format!("{value:0100}")).await;
    match response.map_err(text)?.status {
        200 => Ok(()),
        status => Err(format!("a write failed with status {status}")),
    }
}

/// Waits for the next report of a client process.
async fn expect(reports: &UdpSocket, expected: &str) -> Result<(), Failure> {
    let mut buffer = [0; 1024];
    let received = tokio::time::timeout(REPORT_TIME, reports.recv(&mut buffer)).await;
    let len = received.map_err(|_| format!("no client has reported {expected:?}"))?.map_err(text)?;
    let report = String::from_utf8_lossy(&buffer[..len]);
    if report == expected {
        Ok(())
    } else {
        Err(format!("expected {expected:?} from a client, but got: {report}"))
    }
}

async fn print_memory(agents: &[Agent], watches: usize) -> Result<(), Failure> {
    // The last watches are still on their way to the store host.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let mib: Vec<f64> =
        fleet::usage(agents)?.iter().map(|it| it.resident as f64 / f64::from(1 << 20)).collect();
    let (host, others) = (mib[0], mib[1..].iter().sum::<f64>() / (mib.len() - 1) as f64);
    println!("{watches:>8} {host:>16.1} {others:>24.1}");
    record("", &format!("Resident memory with {watches} watches: store host"), host, "MiB");
    record("", &format!("Resident memory with {watches} watches: each other agent"), others, "MiB");
    Ok(())
}

/// Watches keys at one agent, and reports each change and any failure to the parent process.
async fn watch(agent: SocketAddr, parent: &str, keys: Range<usize>) -> Result<(), Failure> {
    let reports = Arc::new(UdpSocket::bind("127.0.0.1:0").await.map_err(text)?);
    reports.connect(parent).await.map_err(text)?;
    let mut watchers = JoinSet::new();
    let watching = async {
        for key in keys {
            let mut connection = Connection::open(agent, key).await.map_err(text)?;
            connection.send("GET", &format!("/v1/kv/{key}"), "").await.map_err(text)?;
            watch_again(&mut connection, key).await?;
            let reports = Arc::clone(&reports);
            watchers.spawn(async move {
                loop {
                    watch_again(&mut connection, key).await?;
                    reports.send(key.to_string().as_bytes()).await.map_err(text)?;
                }
            });
        }
        reports.send(READY.as_bytes()).await.map_err(text)?;
        watchers.join_next().await.ok_or("there are no keys")?.map_err(text)?
    };
    let Err(failure): Result<std::convert::Infallible, Failure> = watching.await;
    reports.send(failure.as_bytes()).await.map_err(text)?;
    Err(failure)
}

/// Waits for a response, and starts a blocking query for the next change.
async fn watch_again(connection: &mut Connection, key: usize) -> Result<(), Failure> {
    let response = connection.answer().await.map_err(text)?;
    if response.status != 200 {
        return Err(format!("a read failed with status {}", response.status));
    }
    connection.send("GET", &format!("/v1/kv/{key}?index={}&wait=10m", response.index), "").await.map_err(text)
}

fn text(value: impl ToString) -> String {
    value.to_string()
}
