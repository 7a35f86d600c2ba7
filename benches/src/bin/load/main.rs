//! `load [SECONDS] [--consul PATH]`: throughput and memory of one agent with many services and clients.
//!
//! The agent serves HTTP and DNS on loopback. Clients with persistent connections send requests as fast as they get
//! responses, for SECONDS (default 2) per row. Clients and agent share the machine, so each row also shows the agent's CPU
//! time per response. With `--consul`, the same load then runs against a single Consul server. Both write to a data
//! directory.
//!
//! *Repeated* requests are identical, so the agent can cache its response. *Uncached* ones each have a unique parameter.
//! *While others register*, every hundredth request registers another service. The blocking queries all wait for one
//! service or key, which then changes once; the row shows the time until the last response.
//!
//! `load [SECONDS] --mixed` instead measures the latency of small requests while another client repeats a large one.

mod mixed;
mod report;
mod server;
mod store;
mod waiters;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use report::Row;
use server::{Program, Server};
use tidings_benches::fleet::{self, Failure, Options};
use tidings_benches::srv;
use tidings_benches::web::Connection;
use tokio::task::JoinSet;
use waiters::Change;

/// Concurrent clients.
const CLIENTS: usize = 16;
/// Number of services and of blocking queries in the large measurements.
const MANY: usize = 10_000;
/// Open files that the blocking queries need, on each side.
const FILES: u64 = 12_000;
pub(crate) const REGISTER: &str = "/v1/agent/service/register";

fn main() -> ExitCode {
    fleet::raise_open_files();
    let mut words: Vec<String> = std::env::args().skip(1).collect();
    let flag = words.windows(2).position(|pair| pair[0] == "--consul");
    let consul = flag.and_then(|at| words.drain(at..at + 2).next_back()).map(PathBuf::from);
    let is_mixed = words.extract_if(.., |word| word == "--mixed").count() > 0;
    fleet::measure_with(words, Duration::from_secs(600), &[2], |options| compare(options, consul, is_mixed))
}

async fn compare(options: Options, consul: Option<PathBuf>, is_mixed: bool) -> Result<(), Failure> {
    let span = Duration::from_secs(options.numbers[0].clamp(1, if is_mixed { 30 } else { 4 }) as u64);
    let run = async |program: &Program, span| {
        if is_mixed { mixed::run(program, span).await } else { run(program, span).await }
    };
    let mut results = vec![("Tidings", run(&Program::Tidings(options), span).await?)];
    if let Some(path) = consul {
        results.push(("Consul", run(&Program::Consul(path), span).await?));
    }
    report::print(&results);
    Ok(())
}

async fn run(program: &Program, span: Duration) -> Result<Vec<Row>, Failure> {
    let instances =
        |name: &'static str, count| (0..count).map(move |i| service(name, &format!("{name}-{i}"), 8000 + i));
    let services: Vec<_> = instances("ten", 10).chain(instances("hundred", 100)).collect();
    let bench = Bench { server: Server::start(program, 0, &services).await?, span };
    let mut rows = bench.health().await?;
    rows.push(bench.srv("SRV lookups, 10 instances", "ten.service.consul").await?);
    rows.push(bench.srv("SRV lookups, 100 instances", "hundred.service.consul").await?);
    let replace: MakeRequest = |client, n| {
        let id = format!("hundred-{}", (client * 6 + n) % 100);
        ("PUT", REGISTER.to_owned(), service("hundred", &id, n + 1))
    };
    rows.push(bench.rate("registrations, 100 instances", replace).await?);
    // Each has its own service, because Consul keeps a check's status when it is registered again.
    for (count, what) in [
        (100, "waking 100 blocking queries on a service"),
        (MANY, "waking 10,000 blocking queries on a service"),
    ] {
        let name = format!("watched-by-{count}");
        let change = Change {
            before: (REGISTER, &service(&name, &name, 1)),
            read: &format!("/v1/health/service/{name}"),
            change: (&format!("/v1/agent/check/fail/{name}-ttl"), ""),
        };
        rows.push(waiters::wake(&bench, count, what, &change).await?);
    }
    // A new process, so that its memory does not include what the blocking queries used.
    drop(bench);

    let services: Vec<_> = (10..MANY).map(|i| numbered_service(i, i)).chain(instances("ten", 10)).collect();
    let bench = Bench { server: Server::start(program, 1, &services).await?, span };
    rows.push(bench.memory("resident memory with 10,000 services")?);
    let replace: MakeRequest =
        |client, n| ("PUT", REGISTER.to_owned(), numbered_service((client * 625 + n) % MANY, n + 1));
    rows.push(bench.rate("registrations, 10,000 services", replace).await?);
    let mixed: MakeRequest = |client, n| match n % 100 {
        99 => ("PUT", REGISTER.to_owned(), numbered_service(client, n)),
        _ => health_of("ten", ""),
    };
    rows.push(bench.rate("health lookups during registrations", mixed).await?);
    drop(bench);

    let bench = Bench { server: Server::start(program, 2, &[]).await?, span };
    rows.extend(store::run(&bench).await?);
    Ok(rows)
}

/// The registration of an instance with a check.
fn service(name: &str, id: &str, port: usize) -> String {
    format!(
        r#"{{"ID":"{id}","Name":"{name}","Port":{port},"Address":"10.1.2.3","Tags":["primary","v1"],"Meta":{{"version":"1.2.3"}},"Check":{{"CheckID":"{id}-ttl","TTL":"1h","Status":"passing"}}}}"#
    )
}

fn numbered_service(number: usize, port: usize) -> String {
    let name = format!("service-{number}");
    service(&name, &name, port)
}

/// The request that load balancers send.
fn health_of(name: &str, more: &str) -> (&'static str, String, String) {
    ("GET", format!("/v1/health/service/{name}?passing{more}"), String::new())
}

/// Builds the method, path and body of a client's `n`-th request.
pub(crate) type MakeRequest = fn(client: usize, n: usize) -> (&'static str, String, String);

/// A server under load.
pub(crate) struct Bench {
    pub(crate) server: Server,
    /// How long each rate is measured.
    span: Duration,
}

impl Bench {
    async fn health(&self) -> Result<Vec<Row>, Failure> {
        let requests: [(_, MakeRequest); 4] = [
            ("health lookups, 10 instances, repeated", |_, _| health_of("ten", "")),
            ("health lookups, 10 instances, uncached", |client, n| {
                health_of("ten", &format!("&x={client}-{n}"))
            }),
            ("health lookups, 100 instances, repeated", |_, _| health_of("hundred", "")),
            ("health lookups, 100 instances, uncached", |client, n| {
                health_of("hundred", &format!("&x={client}-{n}"))
            }),
        ];
        let mut rows = Vec::new();
        for (what, request) in requests {
            rows.push(self.rate(what, request).await?);
        }
        Ok(rows)
    }

    /// Measures HTTP responses per second.
    pub(crate) async fn rate(
        &self,
        what: &'static str,
        send: impl Fn(usize, usize) -> (&'static str, String, String) + Clone + Send + 'static,
    ) -> Result<Row, Failure> {
        let mut clients = Vec::new();
        for i in 0..CLIENTS {
            clients.push(self.connect(i).await?);
        }
        let before = self.server.usage()?.cpu;
        let start = Instant::now();
        let end = start + self.span;
        let mut callers = JoinSet::new();
        for (i, mut client) in clients.into_iter().enumerate() {
            let send = send.clone();
            callers.spawn(async move {
                let mut responses = 0_u32;
                while Instant::now() < end {
                    let (method, path, body) = send(i, responses as usize);
                    let status = client.call(method, &path, &body).await.map_err(broken)?.status;
                    if status != 200 {
                        return Err(format!("{method} {path} failed with status {status}"));
                    }
                    responses += 1;
                }
                Ok::<_, Failure>(responses)
            });
        }
        let mut responses = 0;
        while let Some(counted) = callers.join_next().await {
            responses += counted.map_err(|error| error.to_string())??;
        }
        let measured = f64::from(responses) / start.elapsed().as_secs_f64();
        let each = self.server.usage()?.cpu.saturating_sub(before) / responses.max(1);
        Ok(Row { what, measured, unit: "/s", each: Some(each) })
    }

    /// Measures SRV responses per second.
    async fn srv(&self, what: &'static str, name: &'static str) -> Result<Row, Failure> {
        let before = self.server.usage()?.cpu;
        let (server, span) = (self.server.dns, self.span);
        let counting = tokio::task::spawn_blocking(move || srv::count(server, name, span));
        let counted = counting.await.map_err(|error| error.to_string())?.map_err(broken)?;
        let responses = u32::try_from(counted.answers).unwrap_or(u32::MAX);
        let each = self.server.usage()?.cpu.saturating_sub(before) / responses.max(1);
        Ok(Row { what, measured: counted.answers as f64 / span.as_secs_f64(), unit: "/s", each: Some(each) })
    }

    /// The server's resident memory.
    pub(crate) fn memory(&self, what: &'static str) -> Result<Row, Failure> {
        let measured = self.server.usage()?.resident as f64 / f64::from(1 << 20);
        Ok(Row { what, measured, unit: "MiB", each: None })
    }

    pub(crate) async fn connect(&self, i: usize) -> Result<Connection, Failure> {
        Connection::open(self.server.http, i).await.map_err(broken)
    }
}

pub(crate) fn broken(error: std::io::Error) -> Failure {
    format!("a request to the server failed: {error}")
}
