//! Exhibitor, which knows the servers of a ZooKeeper: `exhibitor://host:8080/exhibitor/v1/cluster/list`.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::Method;
use serde::Deserialize;
use tidings_net::http::Client;
use tokio::time::Instant;

use super::zookeeper::with_port;
use crate::discovery::address::Address;
use crate::discovery::error::Error;

const PORT: u16 = 8080;
/// Short enough to leave time for connecting with the cached list.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Age at which the list is fetched again.
const REFRESH_AFTER: Duration = Duration::from_secs(60);
/// Bytes of an answer: thousands of servers.
const ANSWER_MAX: usize = 256 << 10;

/// One Exhibitor, or several that know the same servers.
#[derive(Clone)]
pub(super) struct Exhibitor(Arc<Inner>);

struct Inner {
    clients: Vec<Client>,
    path: String,
    known: Mutex<ServerList>,
}

#[derive(Default)]
struct ServerList {
    /// The last good list.
    servers: Vec<String>,
    /// When it was last requested.
    fetched: Option<Instant>,
}

#[derive(Deserialize)]
struct List {
    servers: Vec<String>,
    port: u16,
}

impl Exhibitor {
    pub(super) fn new(address: &Address) -> Result<Exhibitor, Error> {
        if !address.user.is_empty() {
            return Err(Error::Invalid("exhibitor:// URLs do not accept a user or password".to_owned()));
        }
        let client = |host: &String| Ok(Client::new(with_port(host, PORT)?, None, ANSWER_MAX));
        let clients = address.hosts.iter().map(client).collect::<Result<Vec<_>, Error>>()?;
        if clients.is_empty() || address.path.is_empty() {
            return Err(Error::Invalid(
                "an exhibitor:// URL must point to the server list, as in \
                 exhibitor://HOST:8080/exhibitor/v1/cluster/list"
                    .to_owned(),
            ));
        }
        let path = format!("/{}", address.path);
        Ok(Exhibitor(Arc::new(Inner { clients, path, known: Mutex::default() })))
    }

    /// `host:port` of the first one.
    pub(super) fn addr(&self) -> &str {
        self.0.clients.first().map_or("", Client::addr)
    }

    /// Fetches the ZooKeeper servers; falls back to the cached list.
    pub(super) async fn fetch(&self) -> Result<Vec<String>, Error> {
        self.known().fetched = Some(Instant::now());
        let mut last = None;
        for client in &self.0.clients {
            match self.fetch_one(client).await {
                Ok(servers) => {
                    self.known().servers.clone_from(&servers);
                    return Ok(servers);
                }
                Err(error) => last = last.or(Some(error)),
            }
        }
        let servers = self.known().servers.clone();
        match last {
            Some(error) if servers.is_empty() => Err(error),
            _ => Ok(servers),
        }
    }

    /// Refreshes an old list in the background: Exhibitor may be unavailable when it is needed.
    pub(super) fn refresh(&self) {
        let mut known = self.known();
        if known.fetched.is_none_or(|fetched| fetched.elapsed() >= REFRESH_AFTER) {
            known.fetched = Some(Instant::now());
            let exhibitor = self.clone();
            tokio::spawn(async move { exhibitor.fetch().await });
        }
    }

    async fn fetch_one(&self, client: &Client) -> Result<Vec<String>, Error> {
        let path = &self.0.path;
        let url = format!("http://{}{path}", client.addr());
        let reply = client.send(Method::GET, path, "", REQUEST_TIMEOUT).await;
        let reply = reply.map_err(|error| Error::unreachable(&*url, error.to_string()))?;
        if !reply.status.is_success() {
            let reason = format!("it returned {}", reply.status);
            let is_final = reply.status.is_client_error();
            return Err(if is_final { Error::refused(url, reason) } else { Error::unreachable(url, reason) });
        }
        let list: List = serde_json::from_slice(&reply.body)
            .map_err(|error| Error::refused(&*url, format!("the response is not a server list: {error}")))?;
        let servers: Vec<_> = list.servers.iter().flat_map(|host| with_port(host, list.port)).collect();
        if servers.is_empty() {
            return Err(Error::unreachable(url, "it currently lists no ZooKeeper servers"));
        }
        Ok(servers)
    }

    fn known(&self) -> MutexGuard<'_, ServerList> {
        self.0.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
