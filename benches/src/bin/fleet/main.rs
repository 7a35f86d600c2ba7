//! `fleet [AGENTS] [INSTANCES] [RATE] [SECONDS] [--consul PATH]`: what catalog changes cost a whole cluster.
//!
//! Three of the agents are replicas, or Consul servers. Every agent has a data directory, and serves HTTP and DNS. One
//! client registers the instances of 100 services as fast as it can, each with a TTL check, on one agent after another.
//! It then makes `RATE` replacements a second: it registers an instance on one agent, and deregisters the oldest one on
//! another. This runs twice, the second time with clients on every host that each watch 10 services. In the other phases,
//! only one host has such clients, to measure the delay.
//!
//! CPU time and traffic are sums over all agents, less what they use in the same time when idle. Traffic is counted on the
//! loopback interface, so it includes the clients' requests. After each phase, every agent must list exactly the
//! registered instances.

mod client;
mod watchers;

use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use tidings_benches::cluster::{Cluster, Product, SERVERS, take_flag};
use tidings_benches::fleet::{self, Failure, Options};
use tidings_benches::results::{record, record_time};
use tidings_benches::usage;
use tokio::time::sleep;

use crate::client::Client;
use crate::watchers::Watchers;

/// Each phase includes this much time after its last change, for repairs and deferred work.
const SETTLE: Duration = Duration::from_secs(3);

fn main() -> ExitCode {
    fleet::raise_open_files();
    let mut words: Vec<String> = std::env::args().skip(1).collect();
    let consul = take_flag(&mut words, "--consul").map(PathBuf::from);
    fleet::measure_with(words, Duration::from_secs(3600), &[50, 5_000, 20, 20], async |options| {
        if !(SERVERS..=fleet::AGENTS_MAX).contains(&options.numbers[0]) || options.numbers.contains(&0) {
            return Err(format!("use {SERVERS} to {} agents, and no number below 1", fleet::AGENTS_MAX));
        }
        run(Product::Tidings(&options), &options).await?;
        match &consul {
            Some(program) => run(Product::Consul(program), &options).await,
            None => Ok(()),
        }
    })
}

async fn run(product: Product<'_>, options: &Options) -> Result<(), Failure> {
    let [agents, instances, rate, seconds] = [0, 1, 2, 3].map(|i| options.numbers[i]);
    let cluster = Cluster::start(product, agents).await?;
    println!("{product}, {agents} agents");
    // Joins are still being gossiped.
    sleep(2 * SETTLE).await;
    let meter = Meter::read(&cluster)?;
    sleep(Duration::from_secs(seconds as u64)).await;
    let (idle, span) = meter.used(&cluster)?;
    let client = Client::new(agents);
    let mut bench = Bench { system: product.to_string(), cluster, client, idle: idle.per(span), live: 0..0 };
    bench.print("idle, per second", bench.idle, "")?;

    let one_host = agents - 1..agents;
    bench.phase(&format!("registering {instances} instances"), instances, None, one_host.clone()).await?;
    let period = Some(Duration::from_secs(1) / rate as u32);
    bench.phase("per replacement", rate * seconds, period, one_host).await?;
    bench.phase("per watched replacement", rate * seconds, period, 0..agents).await
}

struct Bench {
    system: String,
    cluster: Cluster,
    client: Client,
    /// Per second.
    idle: Cost,
    /// The numbers of the registered instances.
    live: Range<usize>,
}

impl Bench {
    /// Registers `count` instances. With a `period`, each of them replaces another.
    async fn phase(
        &mut self,
        name: &str,
        count: usize,
        period: Option<Duration>,
        watching: Range<usize>,
    ) -> Result<(), Failure> {
        let watchers = Watchers::start(watching).await?;
        self.client.connect().await?;
        let meter = Meter::read(&self.cluster)?;
        for step in 0..count {
            if let Some(period) = period {
                tokio::time::sleep_until((meter.at + period * step as u32).into()).await;
            }
            watchers.expect(self.live.end, self.client.host_of(self.live.end));
            self.client.register(self.live.end).await?;
            self.live.end += 1;
            if period.is_some() {
                self.client.deregister(self.live.start).await?;
                self.live.start += 1;
            }
        }
        let took = meter.at.elapsed();
        let delays = watchers.finish().await?;
        sleep(SETTLE).await;
        let (used, span) = meter.used(&self.cluster)?;
        let net =
            Cost { cpu_ms: used.cpu_ms - self.idle.cpu_ms * span, kib: used.kib - self.idle.kib * span };
        let cost = net.per(if period.is_some() { count as f64 } else { 1.0 });
        self.print(name, cost, &format!(", {delays}, sent in {took:.1?}"))?;
        if let Some(delay) = delays.median() {
            record_time(&self.system, &format!("{name}: delay"), delay);
        }
        self.client.verify(&self.live).await
    }

    fn print(&self, name: &str, cost: Cost, more: &str) -> Result<(), Failure> {
        let memory = self.cluster.usage()?.anonymous >> 20;
        println!(
            "  {name:28} CPU {:8.1} ms, traffic {:8.1} KiB, private memory {memory:4} MiB{more}",
            cost.cpu_ms, cost.kib
        );
        record(&self.system, &format!("{name}: CPU time"), cost.cpu_ms, "ms");
        record(&self.system, &format!("{name}: traffic"), cost.kib, "KiB");
        record(&self.system, &format!("{name}: private memory"), memory as f64, "MiB");
        Ok(())
    }
}

#[derive(Clone, Copy)]
struct Cost {
    cpu_ms: f64,
    kib: f64,
}

impl Cost {
    fn per(self, count: f64) -> Cost {
        Cost { cpu_ms: self.cpu_ms / count, kib: self.kib / count }
    }
}

/// The counters at one moment.
struct Meter {
    at: Instant,
    cpu: Duration,
    bytes: u64,
}

impl Meter {
    fn read(cluster: &Cluster) -> Result<Meter, Failure> {
        let bytes = usage::loopback().ok_or("cannot read the traffic of the loopback interface")?;
        Ok(Meter { cpu: cluster.usage()?.cpu, bytes, at: Instant::now() })
    }

    /// What the cluster has used since then, and in how many seconds.
    fn used(&self, cluster: &Cluster) -> Result<(Cost, f64), Failure> {
        let now = Meter::read(cluster)?;
        let cpu_ms = now.cpu.saturating_sub(self.cpu).as_secs_f64() * 1000.0;
        Ok((Cost { cpu_ms, kib: (now.bytes - self.bytes) as f64 / 1024.0 }, (now.at - self.at).as_secs_f64()))
    }
}
