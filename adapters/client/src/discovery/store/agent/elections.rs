//! Elections on the lock of `consul lock`, so that its holders and our leaders exclude each other.
//!
//! Each candidate has a session, and the one that holds the key leads. Tidings agents treat such a session as a lease: it
//! ends one TTL after its last renewal, and by nothing else. Consul may invalidate it at any moment, as when its node
//! leaves the cluster, and then after two TTLs at the latest; there the lock-delay keeps the next leader out until the
//! old one has stopped.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use serde_json::json;

use super::super::{Boxed, Elections, Leader, Lease, Version};
use super::records::written;
use super::{Agent, locked, plain, semaphore};
use crate::consul::{KvEntry, Session};
use crate::discovery::error::Error;

/// Consul's flags for the key of a lock with one holder.
const FLAGS: u64 = 3_304_740_253_564_472_344;
/// The minimum TTL of a session.
const TTL_MIN: Duration = Duration::from_secs(10);
/// The longest lock-delay, and so the longest time that Consul gives a leader to stop.
const LOCK_DELAY_MAX: Duration = Duration::from_secs(60);
const TTL_MAX: Duration = Duration::from_secs(90);
/// Bytes of a proposal: with the key it has to fit a value.
const PROPOSAL_MAX: usize = 500 << 10;
/// Pause before a key in lock-delay is retried. A blocking query does not report the end of the delay.
pub(super) const RETRY: Duration = Duration::from_millis(500);

/// The additional settings of `tidings lock`.
#[derive(Clone, Debug)]
pub(crate) struct Lock {
    /// How many may hold it at a time.
    pub(crate) holders: usize,
    /// Display name of the session.
    pub(crate) session: String,
}

/// The session, proposal and key of a candidate.
pub(super) struct Seat {
    pub(super) session: String,
    proposal: Vec<u8>,
    pub(super) key: String,
}

impl Seat {
    fn lease(&self) -> Lease {
        Lease::new(format!("{} {} {}", self.session, STANDARD.encode(&self.proposal), self.key))
    }

    fn parse(lease: &Lease) -> Result<Seat, Error> {
        let mut parts = lease.as_str().splitn(3, ' ');
        let mut next = || parts.next().ok_or(Error::Gone);
        let (session, proposal, key) = (next()?.to_owned(), next()?, next()?.to_owned());
        Ok(Seat { session, proposal: STANDARD.decode(proposal).map_err(|_| Error::Gone)?, key })
    }
}

/// Whether a key can be that of a lock with one holder. Writing to such a key clears its flags, but a key that was written only
/// once has never been locked.
pub(super) fn is_lock(entry: &KvEntry) -> bool {
    entry.flags == FLAGS || entry.holder().is_some() || entry.create_index != entry.modify_index
}

/// What a write depends on.
#[derive(Clone, Copy)]
pub(super) enum Condition<'a> {
    /// The key is free, or this session's already.
    Acquire(&'a str),
    /// The key is this session's, and free afterwards.
    Release(&'a str),
    /// The key has not changed since this index; 0: it is not there.
    Index(u64),
}

impl Agent {
    fn key(&self, election: &str) -> String {
        let parts = [&*self.prefix, election, ".lock"];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/")
    }

    /// A consistent read of a key or, with `below`, of all keys with this prefix.
    pub(super) async fn entries(
        &self,
        key: &str,
        below: bool,
        after: Option<Version>,
    ) -> Result<(Vec<KvEntry>, Version), Error> {
        let recurse = if below { "&recurse=" } else { "" };
        let answer =
            self.hosts.read(&self.there(format!("{}?consistent={recurse}", path(key))), after).await?;
        let version = answer.version;
        if answer.status == StatusCode::NOT_FOUND {
            return Ok((Vec::new(), version));
        }
        Ok((self.hosts.json(answer)?, version))
    }

    async fn read_entry(
        &self,
        key: &str,
        after: Option<Version>,
    ) -> Result<(Option<KvEntry>, Version), Error> {
        let (mut entries, version) = self.entries(key, false, after).await?;
        Ok((entries.pop(), version))
    }

    /// Writes a key on a condition. `false`: it does not hold.
    pub(super) async fn write(
        &self,
        key: &str,
        flags: u64,
        condition: Condition<'_>,
        value: &[u8],
    ) -> Result<bool, Error> {
        let condition = match condition {
            Condition::Acquire(session) => format!("acquire={}", plain(session)),
            Condition::Release(session) => format!("release={}", plain(session)),
            Condition::Index(index) => format!("cas={index}"),
        };
        let path = format!("{}?flags={flags}&{condition}", path(key));
        let answer = self.hosts.request(http::Method::PUT, &self.there(path), value.to_vec()).await?;
        let is_error = answer.status == StatusCode::INTERNAL_SERVER_ERROR;
        if is_error && self.hosts.words(&answer).contains("invalid session") {
            return Err(Error::Gone);
        }
        self.hosts.json(answer)
    }

    /// Deletes a key; with an index, unless it has changed since.
    pub(super) async fn delete(&self, key: &str, index: Option<u64>) -> Result<bool, Error> {
        let condition = index.map(|index| format!("?cas={index}")).unwrap_or_default();
        let path = self.there(format!("{}{condition}", path(key)));
        let answer = self.hosts.request(http::Method::DELETE, &path, "").await?;
        self.hosts.json(answer)
    }

    async fn take_seat(&self, election: &str, proposal: &[u8], ttl: Duration) -> Result<Lease, Error> {
        if ttl > TTL_MAX {
            return Err(Error::Invalid(format!(
                "the election TTL must be at most {} s when using an agent, got {} s",
                TTL_MAX.as_secs(),
                ttl.as_secs_f64()
            )));
        }
        if proposal.len() > PROPOSAL_MAX {
            let size = proposal.len();
            return Err(Error::Invalid(format!(
                "the candidate's proposal is {size} bytes; at most {PROPOSAL_MAX} are allowed"
            )));
        }
        let key = self.key(election);
        if let Some(entry) = self.read_entry(&key, None).await?.0
            && self.lock.holders == 1
            && !is_lock(&entry)
            // The list of a semaphore is taken over once its holders have ended.
            && entry.flags != semaphore::FLAGS
        {
            return Err(self.no_lock(&key));
        }
        let name = match &*self.lock.session {
            "" => format!("Candidate for {election:?}"),
            name => name.to_owned(),
        };
        let session = json!({
            "Name": name,
            "Lease": written(ttl),
            // For Consul, which ends a session after twice its TTL.
            "TTL": written((ttl / 2).max(TTL_MIN)),
            "LockDelay": written(ttl),
            "NodeChecks": [],
            "Behavior": if self.lock.holders == 1 { "release" } else { "delete" },
        });
        let path = self.there("/v1/session/create".to_owned());
        let Session { id, .. } = self.hosts.json(self.put(&path, session.to_string()).await?)?;
        Ok(Seat { session: id, proposal: proposal.to_vec(), key }.lease())
    }

    async fn wait(&self, seat: &Seat) -> Result<u64, Error> {
        let mut after = None;
        loop {
            let (entry, version) = self.read_entry(&seat.key, after).await?;
            after = match entry.as_ref().and_then(|entry| Some((entry.holder()?, entry.modify_index))) {
                Some((holder, token)) if holder == seat.session => return Ok(token),
                Some(_) => Some(version),
                None => {
                    let several = entry.as_ref().filter(|entry| entry.flags == semaphore::FLAGS);
                    let is_free = match several {
                        Some(entry) => self.end_list(seat, entry, FLAGS).await?,
                        None => true,
                    };
                    let acquire = Condition::Acquire(&seat.session);
                    if !is_free || !self.write(&seat.key, FLAGS, acquire, &seat.proposal).await? {
                        self.hosts.sleep(RETRY).await;
                    }
                    None
                }
            };
        }
    }

    async fn confirm(&self, seat: &Seat) -> Result<(), Error> {
        let path = self.there(format!("/v1/session/renew/{}", plain(&seat.session)));
        let answer = self.put(&path, String::new()).await?;
        if answer.status == StatusCode::NOT_FOUND {
            return Err(Error::Gone);
        }
        self.hosts.success(answer)?;
        if !locked(&self.leading).contains(&seat.session) {
            return Ok(());
        }
        // A session may be alive whose key was freed or deleted by hand.
        let is_ours = match self.lock.holders {
            1 => self
                .read_entry(&seat.key, None)
                .await?
                .0
                .is_some_and(|entry| entry.holder() == Some(&seat.session)),
            _ => self.is_listed(seat).await?,
        };
        if is_ours { Ok(()) } else { Err(Error::Gone) }
    }

    async fn leave(&self, seat: &Seat) -> Result<(), Error> {
        // In this order: the end of a session that has the key begins a lock-delay.
        if self.lock.holders > 1 {
            self.leave_list(seat).await?;
        } else if self.write(&seat.key, FLAGS, Condition::Release(&seat.session), b"").await?
            && self.is_for_locks()
        {
            // Locks may have any number of names: their keys are not left behind.
            if let (Some(entry), _) = self.read_entry(&seat.key, None).await?
                && entry.holder().is_none()
            {
                self.delete(&seat.key, Some(entry.modify_index)).await?;
            }
        }
        let path = self.there(format!("/v1/session/destroy/{}", plain(&seat.session)));
        self.hosts.success(self.put(&path, String::new()).await?)?;
        locked(&self.leading).remove(&seat.session);
        Ok(())
    }

    pub(super) fn refused(&self, reason: String) -> Error {
        Error::refused(format!("the agent at {}", self.hosts.addr()), reason)
    }

    pub(super) fn no_lock(&self, key: &str) -> Error {
        self.refused(format!(
            "the key {key:?} already exists and is not a lock: delete it, or choose another name"
        ))
    }

    fn is_for_locks(&self) -> bool {
        !self.lock.session.is_empty()
    }
}

impl Elections for Agent {
    fn stand<'a>(&'a self, election: &'a str, proposal: &'a [u8], ttl: Duration) -> Boxed<'a, Lease> {
        Box::pin(self.take_seat(election, proposal, ttl))
    }

    fn turn<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, u64> {
        Box::pin(async {
            let seat = Seat::parse(seat)?;
            let token = match self.lock.holders {
                1 => self.wait(&seat).await?,
                limit => self.wait_for_slot(&seat, limit).await?,
            };
            locked(&self.leading).insert(seat.session);
            Ok(token)
        })
    }

    fn hold<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            let seat = Seat::parse(seat)?;
            let held = self.confirm(&seat).await;
            if held == Err(Error::Gone) {
                locked(&self.leading).remove(&seat.session);
            }
            held
        })
    }

    fn resign<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async { self.leave(&Seat::parse(seat)?).await })
    }

    fn safe_time(&self, ttl: Duration) -> Duration {
        ttl.min(LOCK_DELAY_MAX)
    }

    fn leader<'a>(
        &'a self,
        election: &'a str,
        after: Option<Version>,
    ) -> Boxed<'a, (Option<Leader>, Version)> {
        Box::pin(async move {
            let (entry, version) = self.read_entry(&self.key(election), after).await?;
            let leader = entry.filter(|entry| entry.holder().is_some()).map(|entry| {
                let proposal = STANDARD.decode(entry.value.unwrap_or_default()).unwrap_or_default();
                Leader { proposal, token: entry.modify_index }
            });
            Ok((leader, version))
        })
    }
}

/// The HTTP path of a key. Its slashes are not escaped.
fn path(key: &str) -> String {
    let parts: Vec<String> = key.split('/').map(plain).collect();
    format!("/v1/kv/{}", parts.join("/"))
}
