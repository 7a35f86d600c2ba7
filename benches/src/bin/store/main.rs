//! `store [SECONDS] [--consul PATH] [--etcd PATH]`: KV throughput on the store host and through another agent, next to a
//! follower of three Consul servers and a follower of three etcd members.
//!
//! Each client has a persistent connection and its own key, whose value of 100 bytes changes with every write. All
//! clusters run at the same time and write to the same disk. The measurements take turns, SECONDS (default 2) each, and
//! the table shows the median of three rounds.

mod clusters;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clusters::{Endpoint, Target};
use tidings_benches::fleet::{self, Directory, Failure, Options, Spread};
use tidings_benches::web::Connection;
use tidings_net::etcd::messages::{PutRequest, RangeRequest, RangeResponse};
use tidings_net::etcd::{Client, EtcdConfig, EtcdSettings, RetryPolicy};
use tokio::task::JoinSet;

const ROUNDS: usize = 3;
/// The name of a row, its number of clients, and whether they write. Writes come first, so that reads find their keys.
const ROWS: [(&str, usize, bool); 4] = [
    ("Writes, 1 client", 1, true),
    ("Writes, 64 clients", 64, true),
    ("Consistent reads, 1 client", 1, false),
    ("Consistent reads, 64 clients", 64, false),
];

fn main() -> ExitCode {
    let mut words: Vec<String> = std::env::args().skip(1).collect();
    let mut path = |flag: &str| {
        let at = words.windows(2).position(|pair| pair[0] == flag)?;
        words.drain(at..at + 2).next_back().map(PathBuf::from)
    };
    let (consul, etcd) = (path("--consul"), path("--etcd"));
    fleet::measure_with(words, Duration::from_secs(900), &[2], |options| compare(options, consul, etcd))
}

async fn compare(options: Options, consul: Option<PathBuf>, etcd: Option<PathBuf>) -> Result<(), Failure> {
    let span = Duration::from_secs(options.numbers[0].clamp(1, 10) as u64);
    let dir = Directory::new("store")?;
    let (_agents, mut targets) = clusters::tidings(&options, dir.path()).await?;
    let mut servers = Vec::new();
    if let Some(program) = consul {
        targets.push(clusters::consul(&program, dir.path(), &mut servers).await?);
    }
    if let Some(program) = etcd {
        targets.push(clusters::etcd(&program, dir.path(), &mut servers).await?);
    }
    for (column, Target { name, .. }) in ('A'..).zip(&targets) {
        println!("{column}: {name}");
    }
    let heading: String = ('A'..).take(targets.len()).map(|column| format!("{column:>9}")).collect();
    println!("{:<30}{heading}", "Requests per second");
    for (what, clients, writes) in ROWS {
        let mut rates = vec![Vec::new(); targets.len()];
        for _ in 0..ROUNDS {
            for (target, rates) in targets.iter().zip(&mut rates) {
                let rate = rate(target.endpoint, clients, writes, span).await;
                rates.push(rate.map_err(|error| format!("{}: {error}", target.name))?);
            }
        }
        let cells: String =
            rates.into_iter().map(|rates| format!("{:>9}", Spread::of(rates).median)).collect();
        println!("{what:<30}{cells}");
    }
    Ok(())
}

async fn rate(endpoint: Endpoint, clients: usize, writes: bool, span: Duration) -> Result<u64, Failure> {
    let mut connected = Vec::new();
    for number in 0..clients {
        let mut client = KvClient::connect(endpoint, number).await?;
        // Outside the measured time, because etcd's client connects at its first request.
        client.write(0).await?;
        connected.push(client);
    }
    let (start, mut running) = (Instant::now(), JoinSet::new());
    for mut client in connected {
        running.spawn(async move {
            let mut count = 0;
            while start.elapsed() < span {
                count += 1;
                if writes { client.write(count).await? } else { client.read().await? }
            }
            Ok::<u64, Failure>(count)
        });
    }
    let count: u64 = running.join_all().await.into_iter().sum::<Result<_, _>>()?;
    Ok((count as f64 / start.elapsed().as_secs_f64()) as u64)
}

/// A client and its key.
enum KvClient {
    Http(Connection, String),
    Etcd(Client, String),
}

impl KvClient {
    async fn connect(endpoint: Endpoint, number: usize) -> Result<KvClient, Failure> {
        Ok(match endpoint {
            Endpoint::Http(addr) => {
                let connection = Connection::open(addr, number).await.map_err(|error| error.to_string())?;
                KvClient::Http(connection, format!("/v1/kv/bench/{number}"))
            }
            Endpoint::Etcd(addr) => {
                let config = EtcdConfig::new(&format!("etcd://{addr}"), &EtcdSettings::default())?;
                KvClient::Etcd(Client::new(config, |_| {}), format!("bench/{number}"))
            }
        })
    }

    async fn write(&mut self, count: u64) -> Result<(), Failure> {
        let value = format!("{count:0100}");
        match self {
            KvClient::Http(connection, path) => call(connection, "PUT", path, &value).await,
            KvClient::Etcd(client, key) => {
                let put = PutRequest { key: key.clone().into(), value: value.into(), lease: 0 };
                client
                    .unary("/etcdserverpb.KV/Put", &put, RetryPolicy::Once)
                    .await
                    .map_err(|error| error.to_string())
            }
        }
    }

    async fn read(&mut self) -> Result<(), Failure> {
        match self {
            KvClient::Http(connection, path) => {
                call(connection, "GET", &format!("{path}?consistent"), "").await
            }
            KvClient::Etcd(client, key) => {
                let range = RangeRequest { key: key.clone().into(), ..RangeRequest::default() };
                let found =
                    client.unary::<RangeResponse>("/etcdserverpb.KV/Range", &range, RetryPolicy::Once).await;
                let found = found.map_err(|error| error.to_string())?;
                if found.kvs.is_empty() { Err(format!("{key} was not found")) } else { Ok(()) }
            }
        }
    }
}

async fn call(connection: &mut Connection, method: &str, path: &str, body: &str) -> Result<(), Failure> {
    match connection.call(method, path, body).await.map_err(|error| error.to_string())?.status {
        200 => Ok(()),
        status => Err(format!("{method} {path} failed with status {status}")),
    }
}
