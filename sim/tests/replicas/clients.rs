//! Clients that record what they observe: some read and write a few keys, and others contend for a lock with a TTL.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::store::{Condition, Entry, Operation, Session, SessionId};
use tidings_replica::{Error, Replica};
use tidings_sim::SeededRng;
use tidings_test_support::linear::{Call, FENCED, KEYS, LOCK, Request, Returned, Version};
use tokio::time::{sleep, timeout};

use crate::replicas::host::Shared;
use crate::replicas::world::secs;

/// Clients stop once their history has this many calls.
const CALLS_MAX: usize = 120;
const TIMEOUT: Duration = secs(2);
/// A session expires after twice its TTL.
const TTL: Duration = secs(1);
/// A holder relies on its lock for this long after it has sent a renewal. The rest of the lease allows for clock drift.
const LEASE: Duration = Duration::from_millis(1800);

/// A time in which a client relied on holding the lock.
#[derive(Clone, Debug)]
pub(crate) struct Hold {
    pub(crate) from: Duration,
    pub(crate) until: Duration,
    pub(crate) token: u64,
}

#[derive(Default)]
pub(crate) struct Record {
    /// Each is about its own keys, because the checker takes only short histories.
    pub(crate) histories: Vec<Mutex<Vec<Call>>>,
    pub(crate) holds: Mutex<Vec<Hold>>,
    /// For values and sessions.
    last_number: AtomicU32,
}

impl Record {
    pub(crate) fn new(histories: usize) -> Arc<Record> {
        Arc::new(Record {
            histories: (0..histories).map(|_| Mutex::default()).collect(),
            ..Record::default()
        })
    }

    fn number(&self) -> u32 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }
}

pub(crate) struct Client {
    pub(crate) shared: Shared,
    pub(crate) record: Arc<Record>,
    pub(crate) rng: SeededRng,
    /// The node that has responded last.
    pub(crate) node: usize,
    pub(crate) end: Duration,
}

pub(crate) fn session_id(number: u32) -> SessionId {
    SessionId::from_bytes(u128::from(number).to_be_bytes())
}

impl Client {
    /// Tries each node at most once.
    async fn send<T: Send + 'static, F: Future<Output = Result<T, Error>> + Send + 'static>(
        &mut self,
        request: impl FnOnce(Replica) -> F + Clone + Send + 'static,
    ) -> Result<T, Error> {
        let nodes = self.shared.lock().nodes.len();
        // As behind a load balancer, so that clients also find a new leader while the old one still responds.
        if self.rng.chance(0.5) {
            self.node = self.rng.index(nodes);
        }
        for _ in 0..nodes {
            let (request, reached) = (request.clone(), Arc::new(AtomicU32::new(0)));
            let count = Arc::clone(&reached);
            let response = self.shared.request(self.node, move |replica| {
                count.fetch_add(1, Ordering::Relaxed);
                request(replica)
            });
            let result = match timeout(TIMEOUT, response).await {
                Ok(Ok(Ok(value))) => return Ok(value),
                Ok(Ok(Err(error))) => error,
                // The connection was refused.
                Ok(Err(_)) if reached.load(Ordering::Relaxed) == 0 => Error::NotLeader,
                _ => Error::Unknown,
            };
            self.node = (self.node + 1) % nodes;
            if result == Error::Unknown {
                return Err(result);
            }
        }
        Err(Error::NotLeader)
    }

    pub(crate) async fn use_keys(mut self, history: usize) {
        let (record, mut known) = (Arc::clone(&self.record), [Version::default(); KEYS.len()]);
        let (calls, mut session) = (&record.histories[history], None);
        while self.shared.now() < self.end && calls.lock().unwrap().len() < CALLS_MAX {
            // Most requests are sent while two nodes believe that they lead, because such moments are short.
            let due = self.shared.now() + self.rng.between(Duration::ZERO, secs(1));
            sleep(Duration::from_millis(20)).await;
            while self.shared.now() < due && !self.shared.lock().has_two_leaders() {
                sleep(Duration::from_millis(20)).await;
            }
            let number = record.number();
            let request = match (session, self.rng.below(12)) {
                (None, 0..2) => Request::Begin(number),
                (Some(session), 0) => Request::Lock(session, number),
                (Some(session), 1) => Request::Fenced(session, number),
                (Some(session), 2) => Request::Unlock(session, number),
                (_, 0..7) => Request::Read(self.rng.index(2)),
                (_, 7) => Request::ReadAll,
                (_, 8) => Request::Swap(vec![(0, known[0], number), (1, known[1], number)]),
                (_, 9) => Request::Swap(vec![(0, known[0], number)]),
                _ => Request::Write(vec![(self.rng.index(2), number)]),
            };
            let (sent, copy) = (self.shared.now().as_nanos() as u64, request.clone());
            let result = self.send(move |replica| execute(replica, history, copy)).await;
            match (&request, &result) {
                (Request::Begin(id), Ok(_)) => session = Some(*id),
                (Request::Read(key), Ok(Returned::Read(version, _))) => known[*key] = *version,
                (_, Ok(Returned::All(all))) => known = *all,
                _ => {}
            }
            let answer = result
                .or_else(|error| if error == Error::NotLeader { Ok(Returned::Failed) } else { Err(error) })
                .ok();
            let answered = answer.as_ref().map(|_| self.shared.now().as_nanos() as u64);
            calls.lock().unwrap().push(Call { request, sent, reached: true, answer, answered });
        }
    }

    /// Takes the lock again and again, and keeps it for a while. It never releases the lock, so every handover is an expiry.
    pub(crate) async fn contend(mut self) {
        while self.shared.now() < self.end {
            sleep(self.rng.between(Duration::ZERO, Duration::from_millis(300))).await;
            let (id, sent) = (session_id(self.record.number()), self.shared.now());
            let Ok(Some(token)) = self.send(move |replica| acquire(replica, id, TTL)).await else { continue };
            let mut hold = Hold { from: self.shared.now(), until: sent + LEASE, token };
            let end = self.end.min(hold.from + self.rng.between(Duration::ZERO, secs(15)));
            while self.shared.now() < hold.until.min(end) {
                sleep(Duration::from_millis(200)).await;
                let sent = self.shared.now();
                if let Ok(Some(_)) = self.send(move |replica| async move { replica.renew(id).await }).await {
                    hold.until = sent + LEASE;
                }
            }
            self.record.holds.lock().unwrap().push(hold);
        }
    }
}

/// Creates a session and takes the lock `leader` with it, if that is free. Returns the fencing token.
pub(crate) async fn acquire(replica: Replica, id: SessionId, ttl: Duration) -> Result<Option<u64>, Error> {
    let is_held =
        replica.read(|it| async move { it.store().get(b"leader").is_some_and(|it| it.session.is_some()) });
    if is_held.await? {
        return Ok(None);
    }
    replica
        .write(|store, now| ((), store.create_session(now, Session { ttl, ..Session::new(id) }).ok()))
        .await?;
    let lock = Operation::Put {
        key: "leader".into(),
        value: Bytes::new(),
        flags: 0,
        condition: Condition::Lock(id),
    };
    Ok(replica
        .write(|store, now| store.transact(now, &[lock]))
        .await?
        .ok()
        .map(|entries| entries[0].modify_index))
}

async fn execute(replica: Replica, history: usize, request: Request) -> Result<Returned, Error> {
    let key = move |key: usize| Bytes::from(format!("{history}/{}", KEYS[key]));
    let put = |at, value: u32, condition| Operation::Put {
        key: key(at),
        value: value.to_be_bytes().to_vec().into(),
        flags: 0,
        condition,
    };
    let version = |entry: Option<&Entry>| {
        let value = |entry: &Entry| u32::from_be_bytes(entry.value[..].try_into().unwrap());
        entry
            .map_or_else(Version::default, |entry| Version { value: value(entry), index: entry.modify_index })
    };
    let operations = match request {
        Request::Read(at) => {
            let read = replica.read(|it| async move {
                Returned::Read(version(it.store().get(&key(at))), Some(it.store().index_of(&key(at))))
            });
            return read.await;
        }
        Request::ReadAll => {
            return replica
                .read(|it| async move {
                    Returned::All(std::array::from_fn(|at| version(it.store().get(&key(at)))))
                })
                .await;
        }
        Request::Begin(id) => {
            return replica
                .write(|store, now| {
                    (Returned::Done(0), store.create_session(now, Session::new(session_id(id))).ok())
                })
                .await;
        }
        Request::Write(writes) => {
            writes.iter().map(|(at, value)| put(*at, *value, Condition::Always)).collect()
        }
        Request::Swap(swaps) => {
            swaps.iter().map(|(at, known, value)| put(*at, *value, Condition::Index(known.index))).collect()
        }
        Request::Lock(id, value) => vec![put(LOCK, value, Condition::Lock(session_id(id)))],
        Request::Unlock(id, value) => vec![put(LOCK, value, Condition::Unlock(session_id(id)))],
        Request::Fenced(id, value) => {
            vec![
                Operation::CheckSession { key: key(LOCK), session: session_id(id) },
                put(FENCED, value, Condition::Always),
            ]
        }
        Request::Renew(_) | Request::End(_) => unreachable!("these clients keep their sessions"),
    };
    let outcome = replica.write(|store, now| store.transact(now, &operations)).await?;
    Ok(outcome.map_or(Returned::Refused, |entries| Returned::Done(entries[entries.len() - 1].modify_index)))
}
