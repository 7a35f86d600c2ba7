//! Clients that follow services with blocking queries, and time the arrival of new instances.

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tidings_benches::cluster::{call, connect};
use tidings_benches::fleet::Failure;
use tokio::task::JoinSet;

use crate::client::SERVICES;

const SERVICES_PER_HOST: usize = 10;
/// A change that takes longer fails the benchmark.
const TIMEOUT: Duration = Duration::from_secs(60);

struct Watcher {
    host: usize,
    service: usize,
    /// Quoted instance IDs, with the time at which the registration was sent.
    expected: Vec<(String, Instant)>,
    delays: Vec<Duration>,
}

pub(crate) struct Watchers {
    all: Arc<Mutex<Vec<Watcher>>>,
    tasks: JoinSet<Result<(), Failure>>,
}

impl Watchers {
    pub(crate) async fn start(hosts: Range<usize>) -> Result<Watchers, Failure> {
        let mut watchers = Watchers { all: Arc::default(), tasks: JoinSet::new() };
        for (slot, number) in (hosts.start * SERVICES_PER_HOST..hosts.end * SERVICES_PER_HOST).enumerate() {
            let (host, service) = (number / SERVICES_PER_HOST, number * 11 % SERVICES);
            let (all, path) =
                (Arc::clone(&watchers.all), format!("/v1/health/service/service-{service}?passing"));
            all.lock().unwrap().push(Watcher { host, service, expected: Vec::new(), delays: Vec::new() });
            let mut connection = connect(host).await?;
            let mut index = call(&mut connection, "GET", &path, "").await?.index;
            watchers.tasks.spawn(async move {
                loop {
                    index = call(&mut connection, "GET", &format!("{path}&index={index}"), "").await?.index;
                    let (now, body) = (Instant::now(), connection.body());
                    let Watcher { expected, delays, .. } = &mut all.lock().unwrap()[slot];
                    delays.extend(
                        expected.extract_if(.., |(id, _)| body.contains(&**id)).map(|(_, sent)| now - sent),
                    );
                }
            });
        }
        Ok(watchers)
    }

    /// An instance is about to be registered on this host.
    pub(crate) fn expect(&self, instance: usize, host: usize) {
        let mut all = self.all.lock().unwrap();
        for watcher in all.iter_mut().filter(|it| it.service == instance % SERVICES && it.host != host) {
            watcher.expected.push((format!("\"instance-{instance}\""), Instant::now()));
        }
    }

    /// Waits until every watcher has seen every instance.
    pub(crate) async fn finish(mut self) -> Result<Delays, Failure> {
        let deadline = Instant::now() + TIMEOUT;
        while self.all.lock().unwrap().iter().any(|it| !it.expected.is_empty()) {
            if let Some(ended) = self.tasks.try_join_next() {
                ended.map_err(|error| error.to_string())??;
            }
            if Instant::now() > deadline {
                return Err(format!("a watcher did not see a new instance within {TIMEOUT:?}"));
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let mut delays: Vec<Duration> =
            self.all.lock().unwrap().iter().flat_map(|it| it.delays.clone()).collect();
        delays.sort_unstable();
        Ok(Delays(delays))
    }
}

/// In ascending order.
pub(crate) struct Delays(Vec<Duration>);

impl Delays {
    pub(crate) fn median(&self) -> Option<Duration> {
        self.0.get(self.0.len() / 2).copied()
    }
}

impl fmt::Display for Delays {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.0.len();
        match self.median().zip(self.0.get(count * 99 / 100)) {
            Some((median, slow)) => write!(f, "delay {median:.1?} (median of {count}; 99%: {slow:.1?})"),
            None => f.write_str("no watched service changed"),
        }
    }
}
