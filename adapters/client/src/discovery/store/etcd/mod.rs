//! etcd, by version 3 of its API.
//!
//! | URL | instances | elections |
//! |---|---|---|
//! | `etcd://HOST:2379,HOST:2379/PREFIX` | `/PREFIX/SERVICE/ID`, a [record](super::record) | `PREFIX/NAME/LEASE`, as `etcdctl elect PREFIX/NAME` |
//! | without `PREFIX` | `/discovery/SERVICE/ID` | `discovery/NAME/LEASE` |
//! | `?layout=reception` | `/SERVICE/ID`, or with a prefix as above | `NAME/LEASE` |
//! | `?layout=discoverd` | `/discover/services/SERVICE/HOST:PORT`, the attributes alone | `discover/services/NAME/LEASE` |
//!
//! A leader also writes two keys next to its election, which [`handover`] describes.
//!
//! `etcds://` is the same over TLS, with `ca`, `cert` and `key` as names of PEM files; `user:password@` precedes the
//! hosts. Keys written through the v2 API are not visible.

mod elections;
mod handover;
mod layout;

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use tidings_net::etcd::calls::{one, prefix, put, txn};
use tidings_net::etcd::messages::{KeyValue, RangeRequest, WatchCreate, WatchResponse};
use tidings_net::etcd::{Client, EtcdConfig, EtcdError, EtcdSettings, RetryPolicy};
use tokio::time::{sleep, timeout};

use self::layout::Layout;
use super::turns::Turns;
use super::{Boxed, Elections, Lease, Store, Version};
use crate::discovery::address::Address;
use crate::discovery::error::Error;
use crate::discovery::instance::Instance;

/// Includes retries. Shorter than the caller's 4 s, so that the caller gets the cause of a failure.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(3500);
/// How long a change is awaited.
const WAIT: Duration = Duration::from_secs(55);
/// Pause after a member has ended a watch.
const PAUSE: Duration = Duration::from_millis(50);

/// Maximum concurrent registrations and removals.
const WRITES_MAX: usize = 32;
/// Removals are hedged only while at most this many writes are pending.
const HEDGED_REMOVALS_MAX: usize = 8;

/// Instances and elections in etcd.
pub(crate) struct Etcd {
    client: Client,
    layout: Layout,
    /// Its URL without secrets.
    url: String,
    /// `host:port` of the first member.
    first: String,
    writes: Turns,
}

impl Etcd {
    /// The etcd behind a URL. Nothing is sent yet.
    ///
    /// # Errors
    /// [`Error::Invalid`] with what is wrong with the URL.
    pub(crate) fn open(mut address: Address) -> Result<Etcd, Error> {
        let url = address.to_string();
        let mut take = |key: &str| address.take(key).unwrap_or_default();
        let (ca_file, cert_file, key_file) = (take("ca"), take("cert"), take("key"));
        let layout = Layout::new(address.take("layout").as_deref(), &address.path)?;
        address.done(&["layout", "ca", "cert", "key"])?;
        if address.hosts.is_empty() {
            return Err(Error::Invalid(format!("{url} is missing a host: use etcd://HOST:2379")));
        }
        if cert_file.is_empty() != key_file.is_empty() {
            return Err(Error::Invalid(format!("{url} must set both cert= and key=, or neither")));
        }
        let scheme = if address.scheme == "etcds" { "https://" } else { "" };
        let settings = EtcdSettings {
            endpoints: address.hosts.iter().map(|host| format!("{scheme}{host}")).collect(),
            user: address.user,
            password: address.password,
            ca_file,
            cert_file,
            key_file,
            prefix: String::new(),
        };
        let mut config = EtcdConfig::new("", &settings).map_err(Error::Invalid)?;
        config.patience = REQUEST_TIMEOUT;
        let first = config.endpoints[0].clone();
        Ok(Etcd { client: Client::new(config, |_| {}), layout, url, first, writes: Turns::new(WRITES_MAX) })
    }

    /// Converts an etcd error, and adds advice.
    fn error(&self, error: EtcdError) -> Error {
        let is_full = error.is_full();
        match error {
            EtcdError::Refused(words) | EtcdError::TooLarge(words) => {
                let (services, elections) = (self.layout.services(), self.layout.elections());
                let advice = if words.contains("authentication failed") {
                    ": check the user name and password".to_owned()
                } else if words.contains("permission denied") {
                    format!(
                        ": the user needs readwrite permission on the key prefixes {services:?} and {elections:?}"
                    )
                } else if is_full {
                    format!(": {}", EtcdError::FULL_ADVICE)
                } else {
                    String::new()
                };
                Error::refused(&self.url, words + &advice)
            }
            EtcdError::Away(words) | EtcdError::Unknown(words) | EtcdError::Record(words) => {
                Error::unreachable(&self.url, words)
            }
            EtcdError::Contended => Error::unreachable(&self.url, error.to_string()),
        }
    }

    async fn read_range(&self, range: RangeRequest) -> Result<(Vec<KeyValue>, Version), Error> {
        let found = self.client.ranges(vec![range], RetryPolicy::Repeatable).await;
        let mut found = found.map_err(|error| self.error(error))?;
        Ok((found.ranges.remove(0), Version(found.revision.unsigned_abs())))
    }

    /// Waits until something in a range may have changed since a version, or a minute is nearly over.
    async fn changed(&self, range: &RangeRequest, since: Version) -> Result<(), Error> {
        let since = i64::try_from(since.0).unwrap_or(i64::MAX - 1);
        let create = WatchCreate {
            key: range.key.clone(),
            range_end: range.range_end.clone(),
            start_revision: since + 1,
        };
        let watched = async {
            let (mut response, mut answers) = self.client.watch(create).await?;
            while !signals_change(&response, since) {
                match answers.next().await {
                    Ok(Some(next)) => response = next,
                    // The member is stopping or has no leader; another may have newer data.
                    Ok(None) | Err(_) => {
                        sleep(PAUSE).await;
                        break;
                    }
                }
            }
            Ok(())
        };
        timeout(WAIT, watched).await.unwrap_or(Ok(())).map_err(|error| self.error(error))
    }

    /// A lease with this ID; 0: a new one.
    async fn grant(&self, id: u64, ttl: Duration) -> Result<i64, Error> {
        // etcd counts in seconds, and rounds 1 up to 2.
        let seconds = ttl.as_secs() + u64::from(ttl.subsec_nanos() > 0);
        let id = (id >> 1).cast_signed();
        let granted = self.client.grant_as(id, seconds.max(2).cast_signed()).await;
        granted.map_err(|error| self.error(error))
    }

    async fn write(&self, key: String, value: Bytes, lease: i64) -> Result<Lease, Error> {
        let text = format!("{lease:x} {key}");
        let written = txn(Vec::new(), vec![put(key.into(), value, lease)]);
        let written = self.client.txn(&written, RetryPolicy::Repeatable).await;
        written.map(|_| Lease::new(text)).map_err(|error| self.error(error))
    }

    /// Checks by a quorum read that a record is attached to its lease: otherwise [`Error::Gone`] or [`Error::Replaced`].
    async fn find(&self, lease: &Lease) -> Result<(), Error> {
        let (id, key) = parts(lease)?;
        let range = RangeRequest { keys_only: true, ..one(key.to_owned().into()) };
        let found = self.client.hedged().ranges(vec![range], RetryPolicy::Repeatable).await;
        match found.map_err(|error| self.error(error))?.ranges[0].first().map(|kv| kv.lease) {
            Some(found) if found == id => Ok(()),
            // A record without a lease has no owner.
            None | Some(0) => Err(Error::Gone),
            Some(_) => Err(Error::Replaced),
        }
    }

    async fn renew(&self, id: i64) -> Result<(), Error> {
        let is_there = self.client.hedged().keep_alive(id).await.map_err(|error| self.error(error))?;
        if is_there { Ok(()) } else { Err(Error::Gone) }
    }

    /// Revokes a lease and deletes its keys. A replaced record is no longer among them.
    async fn end(&self, id: i64) -> Result<(), Error> {
        self.client.hedged().revoke(id).await.map_err(|error| self.error(error))
    }
}

/// Whether a watch response shows a possible change since a revision.
fn signals_change(response: &WatchResponse, since: i64) -> bool {
    // etcd cancels a watch on a compacted revision. A member behind that revision lags, or has lost its data and would
    // stay silent for long.
    let is_behind = response.header.is_some_and(|header| header.revision < since);
    response.canceled || is_behind || !response.events.is_empty()
}

/// The number of a lease, and the key of what was written on it.
fn parts(lease: &Lease) -> Result<(i64, &str), Error> {
    let parts =
        lease.as_str().split_once(' ').and_then(|(id, key)| Some((i64::from_str_radix(id, 16).ok()?, key)));
    parts.ok_or(Error::Gone)
}

impl Store for Etcd {
    fn put<'a>(&'a self, instance: &'a Instance, ttl: Duration) -> Boxed<'a, Lease> {
        Box::pin(self.writes.run(&self.url, Some(ttl), async move {
            // Each attempt uses the same lease: a delayed write must not look like another program's.
            let lease = self.grant(instance.registration, ttl).await?;
            let (key, value) = self.layout.write(instance);
            self.write(key, value, lease).await
        }))
    }

    fn keep<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            let (id, _) = parts(lease)?;
            let (renewed, found) = tokio::join!(self.renew(id), self.find(lease));
            found.and(renewed)
        })
    }

    fn remove<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(self.writes.run(&self.url, None, async {
            let (id, _) = parts(lease)?;
            if self.writes.pending() > HEDGED_REMOVALS_MAX {
                // The burst itself makes the responses slow, and hedging would multiply it.
                return self.client.revoke(id).await.map_err(|error| self.error(error));
            }
            self.end(id).await
        }))
    }

    fn read<'a>(&'a self, service: &'a str, after: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)> {
        Box::pin(async move {
            let range = self.layout.service(service);
            if let Some(after) = after {
                self.changed(&range, after).await?;
            }
            let (found, version) = self.read_range(range).await?;
            Ok((found.iter().filter_map(|kv| self.layout.read(service, kv)).collect(), version))
        })
    }

    fn services(&self) -> Boxed<'_, Vec<String>> {
        Box::pin(async {
            let all = RangeRequest { keys_only: true, ..prefix(self.layout.services().into()) };
            let (found, _) = self.read_range(all).await?;
            let names = found.iter().filter_map(|kv| self.layout.names(&kv.key));
            let names: BTreeSet<String> = names.map(|(service, _)| service.to_owned()).collect();
            Ok(names.into_iter().collect())
        })
    }

    fn ballots(&self) -> Option<&dyn Elections> {
        Some(self)
    }

    fn check(&self, instance: &Instance) -> Result<(), Error> {
        self.layout.check(instance)
    }

    fn address(&self) -> Option<String> {
        Some(self.first.clone())
    }
}

#[cfg(test)]
mod tests {
    use tidings_net::etcd::messages::{Event, Header};

    use super::*;

    #[test]
    fn a_watch_ends_with_a_change_and_with_what_is_forgotten() {
        let at = |revision| WatchResponse { header: Some(Header { revision }), ..WatchResponse::default() };
        for (response, expected) in [
            (at(7), false),
            (at(9), false),
            (at(6), true),
            (WatchResponse { canceled: true, compact_revision: 9, ..at(9) }, true),
            (WatchResponse { events: vec![Event::default()], ..at(8) }, true),
        ] {
            assert_eq!(signals_change(&response, 7), expected, "{response:?}");
        }
    }
}
