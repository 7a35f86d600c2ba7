//! `churn [REPLACEMENTS] [LIMIT] [RATE] [--only KIND] [--consul PATH]`: the memory of agents whose data keeps being replaced.
//!
//! Three servers and a client keep 200 things of one kind alive, and replace them under names that never repeat. Instances
//! are replaced `REPLACEMENTS` times (default: a million). Keys, sessions, tokens and events get a tenth of that, and members
//! a hundredth. Each kind has its own cluster. Consul runs only a fiftieth of the instances, because it is slower.
//!
//! There are at most `RATE` replacements a second (default: 500), so that the result does not depend on the machine's speed.
//!
//! Afterward, a new client joins. Both clients must then list exactly what is alive.
//!
//! The figures are peaks of private memory, which is sampled every 10 ms. The run fails if either Tidings client reaches
//! `LIMIT` MiB (default: 15).

mod members;
mod workload;

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tidings_benches::cluster::{Cluster, Product, SERVERS, take_flag};
use tidings_benches::fleet::{self, Directory, Failure, Options};
use tidings_benches::results::record;
use tokio::task::LocalSet;
use tokio::time::sleep;

use crate::workload::{KINDS, Kind};

/// The first host that is not a server.
const CLIENT: usize = SERVERS;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);
/// A new agent repeats its first sync a few times, which this covers.
const AFTER_JOIN: Duration = Duration::from_secs(20);

fn main() -> ExitCode {
    fleet::raise_open_files();
    let mut words: Vec<String> = std::env::args().skip(1).collect();
    let consul = take_flag(&mut words, "--consul").map(PathBuf::from);
    let only = take_flag(&mut words, "--only");
    fleet::measure_with(words, Duration::from_secs(6 * 3600), &[1_000_000, 15, 500], async |options| {
        if options.numbers.contains(&0) {
            return Err("use no number below 1".into());
        }
        let is_selected = |kind: &Kind| only.as_ref().is_none_or(|name| name == kind.name());
        let kinds = Vec::from_iter(KINDS.into_iter().filter(is_selected));
        if kinds.is_empty() {
            return Err(format!("--only takes one of: {}", KINDS.map(Kind::name).join(", ")));
        }
        LocalSet::new().run_until(run_all(&options, &kinds, consul.as_deref())).await
    })
}

async fn run_all(options: &Options, kinds: &[Kind], consul: Option<&Path>) -> Result<(), Failure> {
    let [replacements, limit, rate] = [0, 1, 2].map(|i| options.numbers[i]);
    let mut too_large = Vec::new();
    for &kind in kinds {
        let (dir, mut options) = (Directory::new("churn")?, options.clone());
        let config = dir.path().join("agent.hcl");
        std::fs::write(&config, kind.config())
            .map_err(|error| format!("cannot write {config:?}: {error}"))?;
        options.flags.push(format!("-config-file={}", config.display()));
        if run(Product::Tidings(&options), kind, replacements, rate).await? >= limit as f64 {
            too_large.push(kind.name());
        }
    }
    if let Some(program) = consul {
        run(Product::Consul(program), Kind::Instances, replacements / 50, rate).await?;
    }
    if too_large.is_empty() {
        Ok(())
    } else {
        Err(format!("a client reached {limit} MiB with: {}", too_large.join(", ")))
    }
}

/// Returns the peak of both clients, in MiB.
async fn run(product: Product<'_>, kind: Kind, replacements: usize, rate: usize) -> Result<f64, Failure> {
    let mut cluster = Cluster::start(product, CLIENT + 1).await?;
    let (count, done, start) = (kind.count(replacements), Rc::new(Cell::new(0)), Instant::now());
    let mut peaks = Peaks::default();
    let report = |row: &str, mib: f64| {
        println!("  {row:56} {mib:6.1} MiB");
        record(&product.to_string(), row, mib, "MiB");
    };
    println!("{product}, {count} {}", kind.name());
    peaks.sample(&cluster)?;
    if kind == Kind::Instances {
        report("A fresh client", peaks.of(CLIENT));
    }

    let mut next_line = 0;
    let progress = |peaks: &Peaks| {
        if done.get() >= next_line {
            let (client, server) = (peaks.of(CLIENT), peaks.of_servers());
            println!(
                "  {:>9} after {:6.0?}: client {client:.1}, server {server:.1}",
                done.get(),
                start.elapsed()
            );
            next_line += count.div_ceil(10).max(1);
        }
    };
    let alive = peaks.during(&cluster, progress, kind.replace(count, rate, Rc::clone(&done))).await?;
    peaks.during(&cluster, |_| (), kind.verify(CLIENT, &alive)).await?;

    cluster.add(product)?;
    let joining = async {
        kind.verify(CLIENT + 1, &alive).await?;
        sleep(AFTER_JOIN).await;
        Ok(())
    };
    peaks.during(&cluster, |_| (), joining).await?;
    let what = format!("Replacing {}", kind.name());
    report(&format!("{what}: client"), peaks.of(CLIENT));
    report(&format!("{what}: client that joins afterward"), peaks.of(CLIENT + 1));
    report(&format!("{what}: server"), peaks.of_servers());
    Ok(peaks.of(CLIENT).max(peaks.of(CLIENT + 1)))
}

/// The greatest private memory of each host so far, in bytes.
#[derive(Default)]
struct Peaks([u64; CLIENT + 2]);

impl Peaks {
    fn of(&self, host: usize) -> f64 {
        self.0[host] as f64 / f64::from(1 << 20)
    }

    fn of_servers(&self) -> f64 {
        (0..SERVERS).map(|host| self.of(host)).fold(0.0, f64::max)
    }

    fn sample(&mut self, cluster: &Cluster) -> Result<(), Failure> {
        for (host, process) in cluster.processes().iter().enumerate() {
            match process.usage()?.anonymous {
                0 => {
                    return Err(format!(
                        "host {host} has exited, or the kernel does not report private memory"
                    ));
                }
                bytes => self.0[host] = self.0[host].max(bytes),
            }
        }
        Ok(())
    }

    async fn during<T>(
        &mut self,
        cluster: &Cluster,
        mut on_sample: impl FnMut(&Peaks),
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let sampling = async {
            loop {
                sleep(SAMPLE_INTERVAL).await;
                self.sample(cluster)?;
                on_sample(self);
            }
        };
        tokio::select! {
            result = work => result,
            failure = sampling => failure,
        }
    }
}
