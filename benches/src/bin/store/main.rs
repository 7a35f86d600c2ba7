//! `store [SECONDS [FAILOVERS]] [--consul PATH] [--etcd PATH]`: compares the single and the replicated store with three
//! Consul servers and three etcd members. It measures idle cost, throughput, and the pause in writes when the leader is
//! lost.
//!
//! Each client has a persistent connection and its own key, whose value of 100 bytes changes with every write. All
//! clusters run at the same time and write to the same disk. The throughput measurements take turns, SECONDS (default
//! 2) each, and the table shows the median of three rounds. Each kind of failover happens FAILOVERS times (default 5).
//!
//! `store --soak MINUTES` instead checks that load, snapshots and the largest restore cause no election.
//! `store --delete KEYS [--consul PATH]` measures the deletion of a tree.
//! `store --large keys` and `store --large values` check that no large request disturbs the cluster or its other clients.

mod client;
mod clusters;
mod deletes;
mod failover;
mod large;
mod soak;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clusters::{Cluster, Target};
use rustix::process::Signal;
use tidings_benches::fleet::{self, Directory, Failure, Options, Spread};
use tidings_benches::results::{record, record_time};
use tidings_benches::usage::Usage;

const ROUNDS: usize = 3;
/// The name of a row, its number of clients, and whether they write. Writes come first, so that reads find their keys.
const ROWS: [(&str, usize, bool); 4] = [
    ("Writes, 1 client", 1, true),
    ("Writes, 64 clients", 64, true),
    ("Consistent reads, 1 client", 1, false),
    ("Consistent reads, 64 clients", 64, false),
];
const SIGNALS: [(&str, Signal); 3] =
    [("SIGKILL", Signal::KILL), ("SIGSTOP", Signal::STOP), ("SIGTERM", Signal::TERM)];
const IDLE_TIME: Duration = Duration::from_secs(30);

fn main() -> ExitCode {
    let mut words: Vec<String> = std::env::args().skip(1).collect();
    let mut value = |flag: &str| {
        let at = words.windows(2).position(|pair| pair[0] == flag)?;
        words.drain(at..at + 2).next_back()
    };
    let (consul, etcd, soak) =
        (value("--consul").map(PathBuf::from), value("--etcd").map(PathBuf::from), value("--soak"));
    let (large, delete) = (value("--large"), value("--delete"));
    fleet::measure_with(words, Duration::from_secs(6 * 3600), &[2, 5], async |options| {
        let dir = Directory::new("store")?;
        if let Some(data) = large {
            return large::run(&options, dir.path(), &data).await;
        }
        if let Some(keys) = delete {
            let keys = keys.parse().map_err(|_| "--delete needs a number of keys")?;
            return deletes::run(&options, dir.path(), consul.as_deref(), keys).await;
        }
        let Some(minutes) = soak else { return compare(&options, dir.path(), consul, etcd).await };
        let minutes: u8 = minutes.parse().map_err(|_| "--soak needs a number of minutes, up to 255")?;
        soak::run(&options, dir.path(), Duration::from_secs(60) * minutes.into()).await
    })
}

async fn compare(
    options: &Options,
    dir: &Path,
    consul: Option<PathBuf>,
    etcd: Option<PathBuf>,
) -> Result<(), Failure> {
    let (_agents, mut targets) = clusters::single(options, dir).await?;
    let mut clusters = vec![clusters::tidings(options, dir)?];
    clusters.extend(consul.map(|program| clusters::consul(&program, dir)).transpose()?);
    clusters.extend(etcd.map(|program| clusters::etcd(&program, dir)).transpose()?);
    for cluster in &clusters {
        targets.push(cluster.target().await?);
    }
    idle(&clusters).await?;
    throughput(&targets, Duration::from_secs(options.numbers[0].clamp(1, 10) as u64)).await?;
    for (name, signal) in SIGNALS.into_iter().filter(|_| options.numbers[1] > 0) {
        println!("Pause in writes after {name} to the leader");
        for cluster in &mut clusters {
            let mut pauses = Vec::new();
            for _ in 0..options.numbers[1].min(20) {
                pauses.push(failover::pause(cluster, signal).await?);
            }
            let pauses = Spread::of(pauses);
            println!("  {}: {pauses}", cluster.version);
            record_time(cluster.name(), &format!("Pause in writes after {name}, median"), pauses.median);
            record_time(cluster.name(), &format!("Pause in writes after {name}, longest"), pauses.most);
        }
    }
    Ok(())
}

/// Prints the average of each cluster's servers, before they have any data.
async fn idle(clusters: &[Cluster]) -> Result<(), Failure> {
    let total = |cluster: &Cluster| {
        let mut all = cluster.servers.iter().map(|server| server.process.usage());
        all.try_fold(Usage::default(), |sum, usage| {
            usage.map(|it| Usage {
                cpu: sum.cpu + it.cpu,
                resident: sum.resident + it.resident,
                anonymous: sum.anonymous + it.anonymous,
            })
        })
    };
    let before: Vec<_> = clusters.iter().map(total).collect::<Result<_, _>>()?;
    tokio::time::sleep(IDLE_TIME).await;
    println!("An idle server");
    for (cluster, before) in clusters.iter().zip(before) {
        let Usage { cpu, resident, anonymous } = total(cluster)?;
        let percent = (cpu - before.cpu).div_duration_f64(IDLE_TIME) * 100.0 / 3.0;
        let [resident, private] = [resident, anonymous].map(|bytes| bytes as f64 / f64::from(3 << 20));
        println!(
            "  {}: {resident:.1} MiB resident, {private:.1} MiB private, {percent:.2}% of a core",
            cluster.version
        );
        record(cluster.name(), "Idle server: resident memory", resident, "MiB");
        record(cluster.name(), "Idle server: private memory", private, "MiB");
        record(cluster.name(), "Idle server: share of one core", percent, "%");
    }
    Ok(())
}

async fn throughput(targets: &[Target], span: Duration) -> Result<(), Failure> {
    for (column, Target { name, .. }) in ('A'..).zip(targets) {
        println!("{column}: {name}");
    }
    let heading: String = ('A'..).take(targets.len()).map(|column| format!("{column:>9}")).collect();
    println!("{:<30}{heading}", "Requests per second");
    for (what, clients, writes) in ROWS {
        let mut rates = vec![Vec::new(); targets.len()];
        for _ in 0..ROUNDS {
            for (target, rates) in targets.iter().zip(&mut rates) {
                let rate = client::rate(target.endpoint, clients, writes, span).await;
                rates.push(rate.map_err(|error| format!("{}: {error}", target.name))?);
            }
        }
        let mut cells = String::new();
        for (target, rates) in targets.iter().zip(rates) {
            let median = Spread::of(rates).median;
            cells += &format!("{median:>9}");
            record(target.column, what, median as f64, "/s");
        }
        println!("{what:<30}{cells}");
    }
    Ok(())
}
