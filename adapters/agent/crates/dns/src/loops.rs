//! Detects recursors that send the agent's queries back to the agent (`adapters/agent/docs/dns.md#forwarding-loops`).
//!
//! A returning query looks like any other client's, and dnsmasq does not even return it: dnsmasq waits for the response
//! to the identical query that it has already sent. So when a query is slow or keeps repeating, the agent sends the
//! recursor a probe, which is a query for a random name below the same name. If the probe arrives here, there is a loop.

use std::future::pending;
use std::iter::once;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tidings_agent_runtime::log::{Level, Log, RateLimitedLog};
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::uuid;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::maps::Map;
use super::name::Name;

/// The start of a probe's first label.
const PROBE_PREFIX: &str = "loop-check-";
/// With this many concurrent queries for one name, the probe is sent immediately.
const REPEATS: usize = 16;
/// How long a recursor is skipped for a name after a loop. This outlasts the recursor's retries.
const SKIP_TIME: Duration = Duration::from_secs(10);
/// Maximum number of loops that are remembered.
const LOOPS_MAX: usize = 1024;

/// A recursor, and a name in lower-case wire format.
type Key = (SocketAddr, Vec<u8>);

/// The recursor sends queries for this name back to the agent.
pub(super) struct Looped;

/// What the pending queries with one [`Key`] share.
#[derive(Default)]
struct Flight {
    /// The first label of the probe, once it has been sent.
    probe: OnceLock<String>,
    has_looped: watch::Sender<bool>,
}

#[derive(Default)]
struct State {
    /// Each flight, with the number of its queries.
    flights: Map<Key, (Arc<Flight>, usize)>,
    /// When each recent loop expires.
    loops: Map<Key, Instant>,
}

pub(super) struct LoopDetector {
    state: Mutex<State>,
    /// How long a query may be pending before a probe is sent.
    delay: Duration,
    log: RateLimitedLog,
}

/// Counts a query as part of its flight until it is dropped.
struct Pending<'a> {
    detector: &'a LoopDetector,
    key: Key,
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        let flights = &mut lock(&self.detector.state).flights;
        if let Some((_, count)) = flights.get_mut(&self.key) {
            *count -= 1;
            if *count == 0 {
                flights.remove(&self.key);
            }
        }
    }
}

/// The first label of a name, if the name is any agent's probe.
fn probe_label(name: &Name) -> Option<&[u8]> {
    let label = name.labels().next()?;
    label.get(..PROBE_PREFIX.len())?.eq_ignore_ascii_case(PROBE_PREFIX.as_bytes()).then_some(label)
}

/// `label` followed by `name`, or by the longest suffix of `name` that leaves room for the label.
fn probe_name(label: &str, name: &Name) -> Option<Name> {
    let without_first = |count| Name::of_labels(once(label.as_bytes()).chain(name.labels().skip(count)));
    (0..=name.labels().count()).find_map(without_first)
}

impl LoopDetector {
    pub(super) fn new(delay: Duration, log: Log) -> Self {
        LoopDetector {
            state: Mutex::default(),
            delay,
            log: RateLimitedLog::new(log, "dns", "forwarding loops"),
        }
    }

    /// Runs `query`, which asks `recursor` about `name`, unless that turns out to be a loop. `send_probe` queries the
    /// same recursor for another name.
    pub(super) async fn guard<T, P: Future>(
        &self,
        (recursor, name): (SocketAddr, &Name),
        query: impl Future<Output = T>,
        send_probe: impl FnOnce(Name) -> P,
    ) -> Result<T, Looped> {
        let key = (recursor, name.wire().to_ascii_lowercase());
        let (flight, count) = self.join(&key)?;
        let registration = Pending { detector: self, key };
        let probe = async {
            if count < REPEATS {
                sleep(self.delay).await;
            }
            if let Ok(label) = uuid::random().map(|random| format!("{PROBE_PREFIX}{random}"))
                && let Some(probe) = probe_name(&label, name)
                && flight.probe.set(label).is_ok()
            {
                send_probe(probe).await;
            }
            pending().await
        };
        let mut has_looped = flight.has_looped.subscribe();
        let result = tokio::select! {
            biased;
            _ = has_looped.wait_for(|has_looped| *has_looped) => Err(Looped),
            response = query => Ok(response),
            never = probe => never,
        };
        if result.is_err() {
            self.remember(&registration.key, name);
        }
        result
    }

    /// Adds a query to its flight. Returns the flight and the number of its queries.
    fn join(&self, key: &Key) -> Result<(Arc<Flight>, usize), Looped> {
        let mut state = lock(&self.state);
        if state.loops.get(key).is_some_and(|end| Instant::now() < *end) {
            return Err(Looped);
        }
        let (flight, count) = state.flights.entry(key.clone()).or_default();
        *count += 1;
        Ok((Arc::clone(flight), *count))
    }

    /// Records and logs a loop, unless another query of the flight already has.
    fn remember(&self, key: &Key, name: &Name) {
        let (mut state, now) = (lock(&self.state), Instant::now());
        state.loops.retain(|_, end| now < *end);
        if state.loops.contains_key(key) {
            return;
        }
        if state.loops.len() < LOOPS_MAX {
            state.loops.insert(key.clone(), now + SKIP_TIME);
        }
        let (recursor, _) = key;
        self.log.write(Level::Warn, format_args!(
            "Stopped a forwarding loop: recursor {recursor} sends queries for {name:?} back to this agent. Remove it \
             from 'recursors', or configure it not to forward such names to this agent"
        ));
    }

    /// Whether a client's query is a probe, which must not be forwarded: a late one would start another loop. If
    /// this agent sent the probe, the queries that it was sent for fail.
    pub(super) fn intercept_probe(&self, name: &Name) -> bool {
        let Some(label) = probe_label(name) else { return false };
        let state = lock(&self.state);
        let has_sent = |flight: &&Arc<Flight>| {
            flight.probe.get().is_some_and(|probe| probe.as_bytes().eq_ignore_ascii_case(label))
        };
        if let Some(flight) = state.flights.values().map(|(flight, _)| flight).find(has_sent) {
            flight.has_looped.send_replace(true);
        }
        true
    }
}
