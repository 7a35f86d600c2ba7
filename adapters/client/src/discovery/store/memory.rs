//! An in-memory store for tests, with fault injection: partitions, hangs and data loss.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::{Boxed, Elections, Leader, Lease, Store, Version};
use crate::discovery::error::Error;
use crate::discovery::instance::Instance;
use crate::discovery::latest;

/// How long a read waits for a change.
const WAIT: Duration = Duration::from_secs(55);

/// An in-memory [`Store`] for tests. Clones share their data, so you can simulate several programs using one store.
///
/// The store uses tokio's clock, so a test that pauses the clock does not have to wait for TTLs in real time. Such a
/// test also replays exactly, including generated IDs and the jitter of retries.
///
/// ```
/// use std::time::Duration;
/// use tidings_client::discovery::{Discovery, Registration, store::memory::Memory};
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let store = Memory::new();
/// let web = Discovery::with_store(store.clone()).register(Registration::new("web", 80).host("web-1"))?;
/// let mut seen = Discovery::with_store(store.clone()).watch("web");
/// seen.wait_for_instances(1, Duration::from_secs(10)).await?;
/// store.forget();
/// // It is registered again within five seconds. Check with a new watch, which has no earlier view to fall back on.
/// let mut seen = Discovery::with_store(store.clone()).watch("web");
/// seen.wait_for_instances(1, Duration::from_secs(6)).await?;
/// # drop(web);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Memory {
    state: Arc<Mutex<State>>,
    /// Something has changed.
    changed: Arc<latest::Sender<()>>,
    seeds: Arc<AtomicU64>,
}

#[derive(Debug, Default)]
struct State {
    version: u64,
    /// Number of restarts. A restart fails the reads in flight.
    restarts: u64,
    /// By service and ID.
    records: BTreeMap<(String, String), Record>,
    /// Candidates of all elections, by their tokens.
    seats: BTreeMap<u64, Seat>,
    link: LinkState,
    delay: Duration,
}

#[derive(Debug)]
struct Record {
    instance: Instance,
    lease: Lease,
    ttl: Duration,
    until: Instant,
}

#[derive(Debug)]
struct Seat {
    election: String,
    proposal: Vec<u8>,
    ttl: Duration,
    until: Instant,
}

#[derive(Clone, Debug, Default)]
enum LinkState {
    #[default]
    Up,
    /// Requests fail.
    Cut,
    /// Requests have no answer.
    Silent,
    /// Requests are refused.
    Closed(String),
}

impl Default for Memory {
    fn default() -> Self {
        Memory { state: Arc::default(), changed: Arc::new(latest::Sender::new(())), seeds: Arc::default() }
    }
}

impl Memory {
    /// Creates an empty store.
    #[must_use]
    pub fn new() -> Memory {
        Memory::default()
    }

    /// Makes the store unreachable until [`heal`](Self::heal): requests fail, including those in flight.
    pub fn cut(&self) {
        self.set(|state| state.link = LinkState::Cut);
    }

    /// Makes requests hang, without an error, until [`heal`](Self::heal).
    pub fn hang(&self) {
        self.set(|state| state.link = LinkState::Silent);
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `hang`")]
    pub fn silence(&self) {
        self.hang()
    }

    /// Makes all requests fail with [`Error::Refused`] until you call [`heal`](Self::heal). `words` is the text for the
    /// error's `reason` field.
    pub fn refuse(&self, words: &str) {
        self.set(|state| state.link = LinkState::Closed(words.to_owned()));
    }

    /// Adds `delay` to the round-trip time of every future request. Pass zero to remove the delay.
    pub fn slow(&self, delay: Duration) {
        self.set(|state| state.delay = delay);
    }

    /// Undoes [`cut`](Self::cut), [`hang`](Self::hang) or [`refuse`](Self::refuse). A delay set with
    /// [`slow`](Self::slow) remains.
    pub fn heal(&self) {
        self.set(|state| state.link = LinkState::Up);
    }

    /// Expires all service registrations and election candidates immediately, as if their TTLs had run out.
    pub fn expire(&self) {
        self.set(|state| {
            state.version += 1;
            state.records.clear();
            state.seats.clear();
        });
    }

    /// Simulates a restart in which the store loses all of its data. The counters for data [`Version`]s and leaders'
    /// [fencing tokens](Leader::token) start over. A new leader can then be elected while the old leader still believes
    /// that it leads.
    pub fn forget(&self) {
        self.set(|state| {
            let (link, delay, restarts) = (state.link.clone(), state.delay, state.restarts + 1);
            *state = State { link, delay, restarts, ..State::default() };
        });
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.lock());
        self.changed.send_replace(());
    }

    /// Runs a request over the simulated link.
    async fn request<T>(&self, act: impl FnOnce(&mut State) -> Result<T, Error>) -> Result<T, Error> {
        self.reach().await?;
        let delay = self.lock().delay;
        sleep(delay / 2).await;
        let answer = {
            let mut state = self.lock();
            state.expire(Instant::now());
            let version = state.version;
            let answer = act(&mut state);
            if state.version != version {
                self.changed.send_replace(());
            }
            answer
        };
        sleep(delay - delay / 2).await;
        // The answer has to come back, too.
        self.reach().await?;
        answer
    }

    async fn reach(&self) -> Result<(), Error> {
        let mut changed = self.changed.subscribe();
        loop {
            let link = self.lock().link.clone();
            match link {
                LinkState::Up => return Ok(()),
                LinkState::Cut => return Err(Error::unreachable("memory://", "the connection was cut")),
                LinkState::Closed(words) => return Err(Error::refused("memory://", words)),
                LinkState::Silent => drop(changed.changed().await),
            }
        }
    }

    /// Waits until `inspect` returns another version than `after`.
    async fn follow<T: Send>(
        &self,
        after: Option<Version>,
        inspect: impl Fn(&State) -> (T, Version),
    ) -> Result<(T, Version), Error> {
        let end = Instant::now() + WAIT;
        let mut changed = self.changed.subscribe();
        let restarts = self.lock().restarts;
        loop {
            changed.mark_unchanged();
            let found = self.request(|state| {
                if state.restarts != restarts {
                    return Err(Error::unreachable("memory://", "the connection was cut"));
                }
                Ok((inspect(state), state.next_end()))
            });
            let ((value, version), next) = found.await?;
            if after != Some(version) || Instant::now() >= end {
                return Ok((value, version));
            }
            tokio::select! {
                biased;
                _ = changed.changed() => {}
                () = sleep_until(next.map_or(end, |next| next.min(end))) => {}
            }
        }
    }
}

impl State {
    fn expire(&mut self, now: Instant) {
        let before = (self.records.len(), self.seats.len());
        self.records.retain(|_, record| record.until > now);
        self.seats.retain(|_, seat| seat.until > now);
        if before != (self.records.len(), self.seats.len()) {
            self.version += 1;
        }
    }

    fn next_end(&self) -> Option<Instant> {
        let records = self.records.values().map(|record| record.until);
        records.chain(self.seats.values().map(|seat| seat.until)).min()
    }

    /// The record on a lease.
    fn on(&mut self, lease: &Lease) -> Result<((String, String), &mut Record), Error> {
        let key =
            lease.as_str().split_once(' ').and_then(|(_, key)| key.split_once('/')).ok_or(Error::Gone)?;
        let key = (key.0.to_owned(), key.1.to_owned());
        let record = self.records.get_mut(&key).ok_or(Error::Gone)?;
        if record.lease == *lease { Ok((key, record)) } else { Err(Error::Replaced) }
    }

    fn seat(&mut self, seat: &Lease) -> Result<(u64, &mut Seat), Error> {
        let token = seat.as_str().parse().map_err(|_| Error::Gone)?;
        self.seats.get_mut(&token).map(|seat| (token, seat)).ok_or(Error::Gone)
    }

    fn first(&self, election: &str) -> Option<(u64, &Seat)> {
        self.seats.iter().find(|(_, seat)| seat.election == election).map(|(token, seat)| (*token, seat))
    }
}

impl Store for Memory {
    fn put<'a>(&'a self, instance: &'a Instance, ttl: Duration) -> Boxed<'a, Lease> {
        Box::pin(self.request(move |state| {
            state.version += 1;
            let (version, until) = (state.version, Instant::now() + ttl);
            let key = (instance.service.clone(), instance.id.clone());
            let number = if instance.registration == 0 { version } else { instance.registration };
            let lease = Lease::new(format!("{number} {}/{}", key.0, key.1));
            let created = state.records.get(&key).map_or(version, |record| record.instance.created);
            let instance = Instance { created, registration: 0, ..instance.clone() };
            state.records.insert(key, Record { instance, lease: lease.clone(), ttl, until });
            Ok(lease)
        }))
    }

    fn keep<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(self.request(|state| {
            let (_, record) = state.on(lease)?;
            record.until = Instant::now() + record.ttl;
            Ok(())
        }))
    }

    fn remove<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(self.request(|state| {
            if let Ok((key, _)) = state.on(lease) {
                state.records.remove(&key);
                state.version += 1;
            }
            Ok(())
        }))
    }

    fn read<'a>(&'a self, service: &'a str, after: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)> {
        Box::pin(self.follow(after, move |state| {
            let of_service = state.records.iter().filter(|((name, _), _)| name == service);
            (of_service.map(|(_, record)| record.instance.clone()).collect(), Version(state.version))
        }))
    }

    fn services(&self) -> Boxed<'_, Vec<String>> {
        Box::pin(self.request(|state| {
            let mut names: Vec<String> = state.records.keys().map(|(name, _)| name.clone()).collect();
            names.dedup();
            Ok(names)
        }))
    }

    fn next_seed(&self) -> Option<u64> {
        Some(self.seeds.fetch_add(1, Ordering::Relaxed))
    }

    fn ballots(&self) -> Option<&dyn Elections> {
        Some(self)
    }
}

impl Elections for Memory {
    fn stand<'a>(&'a self, election: &'a str, proposal: &'a [u8], ttl: Duration) -> Boxed<'a, Lease> {
        Box::pin(self.request(move |state| {
            state.version += 1;
            let (election, proposal, until) = (election.to_owned(), proposal.to_vec(), Instant::now() + ttl);
            state.seats.insert(state.version, Seat { election, proposal, ttl, until });
            Ok(Lease::new(state.version.to_string()))
        }))
    }

    fn turn<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, u64> {
        Box::pin(async move {
            let mut after = None;
            loop {
                let inspect = |state: &State| {
                    let token = seat.as_str().parse().ok();
                    let own = token.and_then(|token| state.seats.get(&token));
                    let first = own.and_then(|own| state.first(&own.election));
                    (own.is_some().then(|| first.map(|(first, _)| first) == token), Version(state.version))
                };
                match self.follow(after, inspect).await? {
                    (None, _) => return Err(Error::Gone),
                    (Some(true), _) => return seat.as_str().parse().map_err(|_| Error::Gone),
                    (Some(false), version) => after = Some(version),
                }
            }
        })
    }

    fn hold<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(self.request(|state| {
            let (_, seat) = state.seat(seat)?;
            seat.until = Instant::now() + seat.ttl;
            Ok(())
        }))
    }

    fn resign<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(self.request(|state| {
            let (token, _) = state.seat(seat)?;
            state.seats.remove(&token);
            state.version += 1;
            Ok(())
        }))
    }

    fn leader<'a>(
        &'a self,
        election: &'a str,
        after: Option<Version>,
    ) -> Boxed<'a, (Option<Leader>, Version)> {
        Box::pin(self.follow(after, move |state| {
            let leader = state.first(election);
            let leader = leader.map(|(token, seat)| Leader { proposal: seat.proposal.clone(), token });
            (leader, Version(state.version))
        }))
    }
}
