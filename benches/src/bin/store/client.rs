//! The clients of all products.

use std::time::{Duration, Instant};

use tidings_benches::fleet::Failure;
use tidings_benches::web::Connection;
use tidings_net::etcd::messages::{PutRequest, RangeRequest, RangeResponse};
use tidings_net::etcd::{Client, EtcdConfig, EtcdSettings, RetryPolicy};
use tokio::task::JoinSet;

use crate::clusters::Endpoint;

/// Requests per second. It stops at the first request that fails.
pub(crate) async fn rate(
    endpoint: Endpoint,
    clients: usize,
    writes: bool,
    span: Duration,
) -> Result<u64, Failure> {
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
    let mut count = 0;
    while let Some(finished) = running.join_next().await {
        let result = finished.map_err(|error| error.to_string())?;
        count += result.map_err(|error| format!("after {:.1?}: {error}", start.elapsed()))?;
    }
    Ok((count as f64 / start.elapsed().as_secs_f64()) as u64)
}

/// A client and its key.
pub(crate) enum KvClient {
    Http(Connection, String),
    Etcd(Client, String),
}

impl KvClient {
    pub(crate) async fn connect(endpoint: Endpoint, number: usize) -> Result<KvClient, Failure> {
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

    pub(crate) async fn write(&mut self, count: u64) -> Result<(), Failure> {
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

pub(crate) async fn call(
    connection: &mut Connection,
    method: &str,
    path: &str,
    body: &str,
) -> Result<(), Failure> {
    match connection.call(method, path, body).await.map_err(|error| error.to_string())?.status {
        200 => Ok(()),
        _ => Err(format!("{method} {path} failed: {}", String::from_utf8_lossy(connection.last()))),
    }
}
