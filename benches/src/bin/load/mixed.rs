//! The latency of DNS queries and small KV reads while one client repeats a large read.

use std::time::{Duration, Instant};

use tidings_benches::fleet::Failure;
use tidings_benches::srv;
use tidings_benches::web::Connection;
use tokio::net::UdpSocket;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;

use crate::report::Row;
use crate::server::{Program, Server};
use crate::{Bench, CLIENTS, broken, service};

const KEYS: usize = 100_000;
const VALUE_BYTES: usize = 500;
const INSTANCES: usize = 20_000;
/// Time between a small response and the next request.
const PAUSE: Duration = Duration::from_millis(4);
/// The filter selects one instance in a hundred.
const LOADS: [(&str, Option<&str>); 3] = [
    ("no large read", None),
    ("reading all keys", Some("/v1/kv/?recurse")),
    ("filtered health lookup", Some("/v1/health/service/large?filter=Service.Meta.shard==7")),
];

pub(crate) async fn run(program: &Program, span: Duration) -> Result<Vec<Row>, Failure> {
    let bench = Bench { server: Server::start(program, 0, &[service("small", "small", 80)]).await?, span };
    bench.connect(0).await?.fill(KEYS, VALUE_BYTES).await.map_err(broken)?;
    register(&bench).await?;
    // Lets compactions finish.
    sleep(Duration::from_secs(3)).await;
    let mut rows = Vec::new();
    for (load, path) in LOADS {
        let (http, end) = (bench.server.http, Instant::now() + span);
        // On its own thread, so that reading the large responses does not delay the measuring clients.
        let large = spawn_blocking(move || {
            let Some(path) = path else { return Ok(Vec::new()) };
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(broken)?.block_on(
                async {
                    let mut client = Connection::open(http, 1).await.map_err(broken)?;
                    // The parameter defeats the response cache.
                    time(end, Duration::ZERO, async |n| get(&mut client, &format!("{path}&n={n}")).await)
                        .await
                },
            )
        });
        let mut client = bench.connect(0).await?;
        let reads = time(end, PAUSE, async |_| get(&mut client, "/v1/kv/service/7/config").await);
        let (queries, reads) = tokio::try_join!(time_dns(&bench, end), reads)?;
        let large = large.await.map_err(|error| error.to_string())??;
        for (request, times) in [("DNS", queries), ("KV read", reads), ("large read", large)] {
            for (name, percent) in [("median", 50), ("p99", 99)] {
                rows.extend(times.get(times.len() * percent / 100).map(|time| Row {
                    what: format!("{load}: {request}, {name}").leak(),
                    measured: time.as_micros() as f64,
                    unit: "us",
                    each: None,
                }));
            }
        }
    }
    Ok(rows)
}

/// The durations of the requests until `end`, sorted.
async fn time(
    end: Instant,
    pause: Duration,
    mut request: impl AsyncFnMut(usize) -> Result<(), Failure>,
) -> Result<Vec<Duration>, Failure> {
    let mut times = Vec::new();
    while Instant::now() < end {
        let start = Instant::now();
        request(times.len()).await?;
        times.push(start.elapsed());
        if !pause.is_zero() {
            sleep(pause).await;
        }
    }
    times.sort_unstable();
    Ok(times)
}

async fn get(client: &mut Connection, path: &str) -> Result<(), Failure> {
    match client.download(path, Duration::ZERO).await.map_err(broken)? {
        response if response.status == 200 && response.bytes > VALUE_BYTES => Ok(()),
        _ => Err(format!("unexpected response to {path}: {}", String::from_utf8_lossy(client.last()))),
    }
}

async fn time_dns(bench: &Bench, end: Instant) -> Result<Vec<Duration>, Failure> {
    let socket = UdpSocket::bind("127.0.0.1:0").await.map_err(broken)?;
    let (query, mut response) = (srv::query("small.service.consul"), [0; 512]);
    time(end, PAUSE, async |_| {
        socket.send_to(&query, bench.server.dns).await.map_err(broken)?;
        socket.recv(&mut response).await.map_err(broken)?;
        if response[6..8] == [0, 1] { Ok(()) } else { Err("the DNS response lacks the instance".to_owned()) }
    })
    .await
}

/// Registers the instances of the service `large`, a hundred on each external node.
async fn register(bench: &Bench) -> Result<(), Failure> {
    let mut clients = JoinSet::new();
    for first in 0..CLIENTS {
        let mut client = bench.connect(first).await?;
        clients.spawn(async move {
            for n in (first..INSTANCES).step_by(CLIENTS) {
                let (id, node, shard) =
                    (format!("large-{n}"), format!("node-{}", n / 100), (n % 100).to_string());
                let body = serde_json::json!({
                    "Node": node,
                    "Address": "10.1.2.3",
                    "Service": {"ID": id, "Service": "large", "Port": 1 + n, "Meta": {"shard": shard}},
                    "Check": {"CheckID": id, "Name": id, "ServiceID": id, "Status": "passing"},
                });
                if client.call("PUT", "/v1/catalog/register", &body.to_string()).await.map_err(broken)?.status
                    != 200
                {
                    return Err(format!("a registration failed: {}", String::from_utf8_lossy(client.last())));
                }
            }
            Ok(())
        });
    }
    clients.join_all().await.into_iter().collect()
}
