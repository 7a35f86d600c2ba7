//! Locks with several holders, as `consul lock -n` takes them: each contender has a key of its own, which is deleted with
//! its session, and one more key lists the holders.
//!
//! The list does not record when a session ended, and the lock-delay is on the key that it held. So a contender removes
//! another holder from the list only once it can lock that one's key itself.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use super::Agent;
use super::elections::{Condition, RETRY, Seat, is_lock};
use crate::consul::KvEntry;
use crate::discovery::error::Error;

/// Consul's flags for the keys of a semaphore.
pub(super) const FLAGS: u64 = 16_210_313_421_097_356_768;

/// The list of holders, as it is stored.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Holders {
    limit: usize,
    holders: Option<BTreeMap<String, bool>>,
}

/// The holders, and the index of the list's last change; 0: there is no list.
#[derive(Debug, Default)]
struct List {
    limit: usize,
    holders: BTreeSet<String>,
    index: u64,
}

impl List {
    fn of(entry: &KvEntry) -> List {
        let value = STANDARD.decode(entry.value.as_deref().unwrap_or_default()).unwrap_or_default();
        // A malformed list has no holders.
        let Holders { limit, holders } = serde_json::from_slice(&value).unwrap_or_default();
        let holders = holders.unwrap_or_default().into_keys().collect();
        List { limit, holders, index: entry.modify_index }
    }
}

impl Seat {
    /// The prefix of all contender keys.
    fn prefix(&self) -> &str {
        self.key.strip_suffix(".lock").unwrap_or(&self.key)
    }

    fn contender(&self, session: &str) -> String {
        format!("{}{session}", self.prefix())
    }
}

/// The other holders on the list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Others {
    /// Some hold the lock.
    living: bool,
    /// The sessions of some have ended, and their commands may still be ending.
    ending: bool,
}

impl Agent {
    /// Waits until the contender is among the holders, and returns its fencing token.
    ///
    /// The token is the index of a write to its own key after it was listed. That of the list will not do: a second holder
    /// may change the list before the first one reads it, and both would have the same token.
    pub(super) async fn wait_for_slot(&self, seat: &Seat, limit: usize) -> Result<u64, Error> {
        let own = seat.contender(&seat.session);
        self.write_own(seat, b"").await?;
        let mut after = None;
        loop {
            let (entries, version) = self.entries(seat.prefix(), true, after).await?;
            let found = entries.iter().find(|entry| entry.key == seat.key);
            if let Some(entry) = found.filter(|entry| entry.flags != FLAGS) {
                self.begin_list(seat, entry, limit).await?;
                after = None;
                continue;
            }
            let mut list = found.map(List::of).unwrap_or_default();
            if list.holders.contains(&seat.session) {
                let is_marked = |entry: &&KvEntry| {
                    entry.key == own && entry.holder() == Some(&seat.session) && entry.value.is_some()
                };
                if let Some(entry) = entries.iter().find(is_marked) {
                    return Ok(entry.modify_index);
                }
                self.write_own(seat, b"holder").await?;
                after = None;
                continue;
            }
            let others = self.remove_ended(seat, &entries, &mut list).await?;
            if list.holders.is_empty() || list.limit == limit && list.holders.len() < limit {
                list.holders.insert(seat.session.clone());
                // The next read shows whether the write succeeded.
                self.write_list(seat, list, limit).await?;
                after = None;
            } else if others.living && list.limit != limit {
                return Err(self.differs(list.limit, limit));
            } else if others.ending {
                self.hosts.sleep(RETRY).await;
                after = None;
            } else {
                after = Some(version);
            }
        }
    }

    /// Locks and writes the contender's own key.
    ///
    /// # Errors
    /// [`Error::Gone`] if that is refused: the key is in lock-delay or another's only after its session has ended.
    async fn write_own(&self, seat: &Seat, value: &[u8]) -> Result<(), Error> {
        let (key, acquire) = (seat.contender(&seat.session), Condition::Acquire(&seat.session));
        if self.write(&key, FLAGS, acquire, value).await? { Ok(()) } else { Err(Error::Gone) }
    }

    /// Whether the contender is among the holders.
    pub(super) async fn is_listed(&self, seat: &Seat) -> Result<bool, Error> {
        Ok(self.list(seat).await?.holders.contains(&seat.session))
    }

    /// Removes the contender from the list, deletes the list if it is empty, then deletes the contender's key.
    pub(super) async fn leave_list(&self, seat: &Seat) -> Result<(), Error> {
        loop {
            let mut list = self.list(seat).await?;
            let is_done = !list.holders.remove(&seat.session)
                || if list.holders.is_empty() {
                    self.delete(&seat.key, Some(list.index)).await?
                } else {
                    let limit = list.limit;
                    self.write_list(seat, list, limit).await?
                };
            if is_done {
                return self.delete(&seat.contender(&seat.session), None).await.map(drop);
            }
        }
    }

    /// Converts a semaphore's key into that of a plain lock. `true`: no holders were left, and it is converted.
    pub(super) async fn end_list(&self, seat: &Seat, entry: &KvEntry, flags: u64) -> Result<bool, Error> {
        let mut list = List::of(entry);
        let (entries, _) = self.entries(seat.prefix(), true, None).await?;
        if self.remove_ended(seat, &entries, &mut list).await?.living {
            return Err(self.differs(list.limit, 1));
        }
        Ok(list.holders.is_empty() && self.write(&seat.key, flags, Condition::Index(list.index), b"").await?)
    }

    /// Converts a plain lock's key into that of a semaphore, after the lock-delay of an invalidated holder.
    async fn begin_list(&self, seat: &Seat, entry: &KvEntry, limit: usize) -> Result<(), Error> {
        if entry.holder().is_some_and(|holder| holder != seat.session) {
            return Err(self.differs(1, limit));
        }
        if !is_lock(entry) {
            return Err(self.no_lock(&seat.key));
        }
        if !self.write(&seat.key, FLAGS, Condition::Acquire(&seat.session), b"").await? {
            self.hosts.sleep(RETRY).await;
            return Ok(());
        }
        let empty = written(&List::default(), limit)?;
        self.write(&seat.key, FLAGS, Condition::Release(&seat.session), &empty).await.map(drop)
    }

    /// Removes holders whose session and lock-delay have both ended.
    async fn remove_ended(&self, seat: &Seat, entries: &[KvEntry], list: &mut List) -> Result<Others, Error> {
        let living: BTreeSet<&str> = entries.iter().filter_map(KvEntry::holder).collect();
        let (living, ended): (Vec<_>, Vec<_>) =
            list.holders.iter().cloned().partition(|holder| living.contains(holder.as_str()));
        let mut others = Others { living: !living.is_empty(), ending: false };
        for holder in ended {
            let key = seat.contender(&holder);
            if self.write(&key, FLAGS, Condition::Acquire(&seat.session), b"").await? {
                self.delete(&key, None).await?;
                list.holders.remove(&holder);
            } else {
                others.ending = true;
            }
        }
        Ok(others)
    }

    async fn list(&self, seat: &Seat) -> Result<List, Error> {
        let (entries, _) = self.entries(&seat.key, false, None).await?;
        Ok(entries.first().filter(|entry| entry.flags == FLAGS).map(List::of).unwrap_or_default())
    }

    /// Writes the list, unless it has changed meanwhile.
    async fn write_list(&self, seat: &Seat, list: List, limit: usize) -> Result<bool, Error> {
        self.write(&seat.key, FLAGS, Condition::Index(list.index), &written(&list, limit)?).await
    }

    fn differs(&self, found: usize, limit: usize) -> Error {
        self.refused(format!(
            "other clients use this lock with a limit of {found} (-n={found}), but this client uses -n={limit}; all \
             clients must use the same limit"
        ))
    }
}

fn written(list: &List, limit: usize) -> Result<Vec<u8>, Error> {
    let holders = list.holders.iter().map(|holder| (holder.clone(), true)).collect();
    serde_json::to_vec(&Holders { limit, holders: Some(holders) })
        .map_err(|error| Error::Invalid(error.to_string()))
}
