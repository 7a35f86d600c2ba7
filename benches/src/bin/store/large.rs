//! Sends the largest requests to three replicas and another agent, while other clients read, write and hold a lock.
//!
//! It fails on a takeover, a suspicion, a lost lock or a failed request, and if slow readers take too much memory.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use tidings_benches::fleet::{self, Agent, Failure, Options};
use tidings_benches::results::record_time;
use tidings_benches::web::Connection;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::client::call;
use crate::clusters;
use crate::soak::{run_command, write_large_values};

pub(crate) const ALL: &str = "/v1/kv/service/?recurse";
const SLOW_READERS: usize = 8;
/// The counters that no step may change.
const COUNTERS: [&str; 2] = ["tidings_store_takeovers", "tidings_memberlist_msg_suspect"];

pub(crate) async fn run(options: &Options, dir: &Path, data: &str) -> Result<(), Failure> {
    if !["keys", "values"].contains(&data) {
        return Err("--large needs \"keys\" or \"values\"".to_owned());
    }
    let cluster = clusters::tidings(options, dir)?;
    let (leader, other) = (cluster.servers[cluster.roles().await?.0].addr, fleet::address(0, 8500));
    let mut joining = options.clone();
    joining.flags.extend([format!("-http-addr={other}"), format!("-join={}:7946", leader.ip())]);
    let agent = Agent::start(joining, 0).await?;
    let mut watch =
        Bystanders::start(other, cluster.servers.iter().map(|it| it.addr).chain([other]).collect()).await?;

    match data {
        "keys" => connect(leader).await?.fill(1_000_000, 100).await.map_err(|error| error.to_string())?,
        _ => write_large_values(&mut connect(leader).await?).await?,
    }
    watch.report("Writing the data").await?;
    let (data_bytes, response_bytes) =
        (metric(leader, "tidings_store_data_bytes").await?, download(leader, ALL, Duration::ZERO).await?);
    watch.report(&format!("Reading all {} MiB", data_bytes >> 20)).await?;
    let memory = || {
        cluster
            .servers
            .iter()
            .map(|it| it.process.usage())
            .chain([agent.usage()])
            .map(|usage| Ok(usage?.anonymous))
            .collect::<Result<Vec<u64>, Failure>>()
    };
    // A compaction would count toward the readers' memory.
    sleep(Duration::from_secs(10)).await;
    watch.report("Pausing").await?;
    for (addr, name) in [(leader, "the leader"), (other, "another agent")] {
        let (before, mut added) = (memory()?, 0);
        let mut readers: JoinSet<_> =
            (0..SLOW_READERS).map(|_| download(addr, ALL, Duration::from_millis(20))).collect();
        while !readers.is_empty() {
            sleep(Duration::from_millis(100)).await;
            added = added
                .max(memory()?.iter().zip(&before).map(|(now, before)| now.saturating_sub(*before)).sum());
            if let Some(bytes) = readers.try_join_next()
                && bytes.map_err(|error| error.to_string())?? < data_bytes
            {
                return Err("a response was incomplete".to_owned());
            }
        }
        watch.report(&format!("{SLOW_READERS} slow readers at {name}, adding {} MiB", added >> 20)).await?;
        if added >= data_bytes {
            return Err("the readers took more memory than a copy of the data".to_owned());
        }
    }
    download(other, "/v1/kv/?keys", Duration::ZERO).await?;
    watch.report("Listing the keys").await?;
    run_command(options, dir, other, "backup")?;
    watch.report("The backup").await?;
    call(&mut connect(other).await?, "DELETE", ALL, "").await?;
    watch.report("Deleting the prefix").await?;
    run_command(options, dir, other, "restore")?;
    watch.report("The restore").await?;
    if download(leader, ALL, Duration::ZERO).await? != response_bytes {
        return Err("the restored data has another size".to_owned());
    }
    sleep(Duration::from_secs(15)).await;
    watch.report("Reading again, and compacting").await
}

pub(crate) async fn connect(addr: SocketAddr) -> Result<Connection, Failure> {
    Connection::open(addr, 0).await.map_err(|error| error.to_string())
}

/// The size of the response.
async fn download(addr: SocketAddr, path: &str, pause: Duration) -> Result<u64, Failure> {
    match connect(addr).await?.download(path, pause).await {
        Ok(response) if response.status == 200 => Ok(response.bytes as u64),
        other => Err(format!("GET {path} failed: {other:?}")),
    }
}

async fn metric(addr: SocketAddr, name: &str) -> Result<u64, Failure> {
    let mut connection = connect(addr).await?;
    call(&mut connection, "GET", "/metrics", "").await?;
    let text = String::from_utf8_lossy(connection.last());
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.rsplit(' ').next()?.parse().ok())
        .ok_or(format!("{addr} does not report {name}"))
}

/// The sum of each of the [`COUNTERS`]. The last agent is not a replica.
async fn counters(agents: &[SocketAddr]) -> Result<[u64; 2], Failure> {
    let mut sums = [0; 2];
    for ((sum, name), agents) in sums.iter_mut().zip(COUNTERS).zip([&agents[..agents.len() - 1], agents]) {
        for addr in agents {
            *sum += metric(*addr, name).await?;
        }
    }
    Ok(sums)
}

/// Clients that repeat small requests, each on its own thread.
struct Bystanders {
    clients: [(&'static str, Receiver<Result<Duration, Failure>>); 3],
    agents: Vec<SocketAddr>,
    counters: [u64; 2],
    step_start: Instant,
}

impl Bystanders {
    async fn start(addr: SocketAddr, agents: Vec<SocketAddr>) -> Result<Bystanders, Failure> {
        let mut connection = connect(addr).await?;
        call(&mut connection, "PUT", "/v1/session/create", r#"{"Lease": "3s", "Behavior": "delete"}"#)
            .await?;
        let id = String::from_utf8_lossy(connection.last()).rsplit('"').nth(1).unwrap_or_default().to_owned();
        call(&mut connection, "PUT", &format!("/v1/kv/lock?acquire={id}"), "").await?;
        // If the lock is lost, its key is deleted.
        let clients = [
            ("read", repeat(addr, "GET", "/v1/kv/lock".to_owned())),
            ("renewal", repeat(addr, "PUT", format!("/v1/session/renew/{id}"))),
            ("write", repeat(addr, "PUT", "/v1/kv/small".to_owned())),
        ];
        Ok(Bystanders { clients, counters: counters(&agents).await?, agents, step_start: Instant::now() })
    }

    async fn report(&mut self, step: &str) -> Result<(), Failure> {
        print!("{step}: {:.1?}", self.step_start.elapsed());
        record_time("", step, self.step_start.elapsed());
        // A write that has waited for this step is about to return.
        sleep(Duration::from_millis(500)).await;
        for (name, results) in &self.clients {
            let slowest =
                results.try_iter().try_fold(Duration::ZERO, |max, time| time.map(|time| time.max(max)))?;
            print!(", slowest {name} {} ms", slowest.as_millis());
            record_time("", &format!("Slowest small {name}"), slowest);
        }
        println!();
        let now = counters(&self.agents).await?;
        self.step_start = Instant::now();
        if now == self.counters {
            Ok(())
        } else {
            Err(format!("{COUNTERS:?} went from {:?} to {now:?}", self.counters))
        }
    }
}

/// Sends a request every 20 ms, until the receiver is dropped.
pub(crate) fn repeat(
    addr: SocketAddr,
    method: &'static str,
    path: String,
) -> Receiver<Result<Duration, Failure>> {
    let (sender, results) = mpsc::channel();
    std::thread::spawn(move || {
        let requests = async {
            let mut connection = connect(addr).await?;
            for n in 0_u64.. {
                let (start, body) =
                    (Instant::now(), if method == "PUT" { n.to_string() } else { String::new() });
                call(&mut connection, method, &path, &body).await?;
                sender.send(Ok(start.elapsed())).map_err(|error| error.to_string())?;
                sleep(Duration::from_millis(20)).await;
            }
            Ok(Duration::ZERO)
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let _ = sender.send(runtime.map_err(|error| error.to_string()).and_then(|it| it.block_on(requests)));
    });
    results
}
