//! The connections of clients. When there is no room for another one, an idle one is closed.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::ops::Deref;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::mutex::lock;

/// All clients that are connected, by host.
#[derive(Default)]
pub struct Clients(Mutex<HashMap<String, Vec<Arc<Client>>>>);

pub struct Client {
    /// The client's name for the log: `10.0.0.7:50123`, or `process 4711`.
    pub from: String,
    /// When the client became idle; `None` during a request.
    idle: Mutex<Option<Instant>>,
    evicted: Notify,
}

/// A connected client's slot, freed on drop.
pub struct ClientSlot {
    clients: Arc<Clients>,
    client: Arc<Client>,
}

/// The host part of a [`Client::from`].
fn host(from: &str) -> &str {
    from.rsplit_once(':').map_or(from, |(host, _)| host)
}

impl Clients {
    pub fn count(&self) -> usize {
        lock(&self.0).values().map(Vec::len).sum()
    }

    pub fn add(self: &Arc<Self>, from: String) -> ClientSlot {
        let client = Client { from, idle: Mutex::new(Some(Instant::now())), evicted: Notify::new() };
        let client = Arc::new(client);
        lock(&self.0).entry(client.host().to_owned()).or_default().push(Arc::clone(&client));
        ClientSlot { clients: Arc::clone(self), client }
    }

    /// Evicts the client that has been idle longest, on the host with the most idle clients, so that no host crowds out
    /// the others. With `beside`, only that client's host is considered. Returns `None` if none was idle for
    /// `at_least`.
    pub fn evict_idle(&self, beside: Option<&str>, at_least: Duration) -> Option<Arc<Client>> {
        let (mut all, now) = (lock(&self.0), Instant::now());
        let hosts = all.iter().filter(|(name, _)| beside.is_none_or(|from| host(from) == **name));
        let chosen = hosts.filter_map(|(name, clients)| {
            let idle = clients.iter().enumerate().filter_map(|(nth, client)| {
                let since = (*lock(&client.idle))?;
                (now.duration_since(since) >= at_least).then_some((since, nth))
            });
            let idle: Vec<(Instant, usize)> = idle.collect();
            let (since, nth) = idle.iter().min()?;
            Some((idle.len(), Reverse(*since), name.clone(), *nth))
        });
        let (.., name, nth) = chosen.max()?;
        let clients = all.get_mut(&name)?;
        let client = clients.swap_remove(nth);
        if clients.is_empty() {
            all.remove(&name);
        }
        client.evicted.notify_one();
        Some(client)
    }

    fn remove(&self, client: &Arc<Client>) {
        let mut all = lock(&self.0);
        let Some(clients) = all.get_mut(client.host()) else { return };
        if let Some(nth) = clients.iter().position(|it| Arc::ptr_eq(it, client)) {
            clients.swap_remove(nth);
        }
        if clients.is_empty() {
            all.remove(client.host());
        }
    }
}

impl Client {
    fn host(&self) -> &str {
        host(&self.from)
    }

    /// Records a request or response; `is_busy`: a request is in flight.
    pub fn on_activity(&self, is_busy: bool) {
        *lock(&self.idle) = (!is_busy).then(Instant::now);
    }

    /// Waits until the connection is evicted.
    pub async fn evicted(&self) {
        self.evicted.notified().await;
    }
}

impl ClientSlot {
    /// The client, for tasks that may outlive its connection.
    pub fn client(&self) -> Arc<Client> {
        Arc::clone(&self.client)
    }
}

impl Deref for ClientSlot {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl Drop for ClientSlot {
    fn drop(&mut self) {
        self.clients.remove(&self.client);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_that_is_idle_longest_is_closed_where_most_are_idle() {
        let (clients, now) = (Arc::new(Clients::default()), Instant::now());
        let all: Vec<ClientSlot> = [
            ("10.0.0.1:1", Some(6)),
            ("10.0.0.2:1", None),
            ("10.0.0.2:2", Some(1)),
            ("10.0.0.2:3", Some(4)),
            ("10.0.0.3:1", Some(3)),
            ("process 7", Some(2)),
        ]
        .map(|(from, idle)| {
            let client = clients.add(from.to_owned());
            *lock(&client.idle) = idle.map(|secs| now.checked_sub(Duration::from_secs(secs)).unwrap());
            client
        })
        .into();
        assert_eq!(clients.count(), 6);
        let from = |client: Arc<Client>| client.from.clone();
        let beside = |at_least| clients.evict_idle(Some("10.0.0.3:9"), Duration::from_secs(at_least));
        assert_eq!(beside(5).map(from), None, "it may have a request on its way");
        assert_eq!(beside(2).map(from), Some("10.0.0.3:1".to_owned()));
        let rest = std::iter::from_fn(|| clients.evict_idle(None, Duration::ZERO).map(from));
        assert_eq!(rest.collect::<Vec<_>>(), ["10.0.0.2:3", "10.0.0.1:1", "process 7", "10.0.0.2:2"]);
        assert_eq!(clients.count(), 1, "a request under way is carried out");
        drop(all);
        assert!(lock(&clients.0).is_empty());
    }
}
