//! Reading, and waiting for changes.

use std::time::Duration;

use tidings_net::etcd::calls::{one, prefix};
use tidings_net::etcd::messages::{RangeRequest, WatchCreate, WatchResponse};
use tidings_net::etcd::{EtcdError, RetryPolicy};
use tokio::time::{Instant, sleep, timeout_at};

use super::Backend;
use super::records::{read_entry, read_name, read_session};
use crate::store::{PAGE_BYTES, ReadResult, ReadTarget, WaitOptions, page_size};

/// The longest pause before a watch that broke off is taken up again.
const PAUSE: Duration = Duration::from_millis(100);
/// Values of a page that are read at once. etcd limits a response by count alone, and each may be large.
const VALUES_AT_ONCE: usize = 64;

/// How a wait came to its end.
enum Wait {
    /// Something has changed.
    Changed,
    /// etcd cannot say what has changed since: it has forgotten it, or has lost it in a restore.
    Unknown,
    /// The time is over.
    Over,
}

/// What was read, and when.
struct IndexedRead {
    reading: ReadResult,
    revision: i64,
    /// The index is that of a record: as long as it stays, nothing has changed.
    is_exact: bool,
}

impl Backend {
    /// Reads, after it has waited for an index above that of `since` if it is given.
    pub(super) async fn read(
        &self,
        what: &ReadTarget,
        since: Option<WaitOptions>,
        stale: bool,
    ) -> Result<ReadResult, EtcdError> {
        let manner = if stale { RetryPolicy::Stale } else { RetryPolicy::Repeatable };
        let range = self.range(what);
        let Some(WaitOptions { index, end }) = since else {
            return self.look(what, &range, manner).await.map(|seen| seen.reading);
        };
        let mut from = i64::try_from(index).unwrap_or(i64::MAX - 1) + 1;
        // Of a single record its index tells what of a range only a watch does.
        if matches!(what, ReadTarget::Key(_) | ReadTarget::Session(_)) {
            let seen = self.look(what, &range, manner).await?;
            if seen.is_exact {
                if seen.reading.index > index {
                    return Ok(seen.reading);
                }
                from = from.max(seen.revision + 1);
            }
        }
        loop {
            let wait = self.wait(&range, from, end).await?;
            let mut seen = self.look(what, &range, manner).await?;
            match wait {
                // A member that lags may not know of it yet: then it is seen once more.
                Wait::Changed if seen.reading.index <= index => from = from.max(seen.revision + 1),
                Wait::Changed | Wait::Unknown => return Ok(seen.reading),
                Wait::Over => {
                    if !seen.is_exact {
                        // Nothing has changed, whatever was written elsewhere.
                        seen.reading.index = seen.reading.index.min(index);
                    }
                    return Ok(seen.reading);
                }
            }
        }
    }

    fn range(&self, what: &ReadTarget) -> RangeRequest {
        match what {
            ReadTarget::Key(key) => one(self.places.key(key)),
            ReadTarget::Prefix(start) => prefix(self.places.key(start)),
            ReadTarget::Names(start) => RangeRequest { keys_only: true, ..prefix(self.places.key(start)) },
            ReadTarget::Page { prefix: start, from } => {
                RangeRequest { key: self.places.key(start.max(from)), ..prefix(self.places.key(start)) }
            }
            ReadTarget::Session(id) => one(self.places.session(*id)),
            ReadTarget::Sessions => prefix(self.places.sessions()),
        }
    }

    async fn look(
        &self,
        what: &ReadTarget,
        range: &RangeRequest,
        manner: RetryPolicy,
    ) -> Result<IndexedRead, EtcdError> {
        if matches!(what, ReadTarget::Page { .. }) {
            return self.read_page(range.clone(), manner).await;
        }
        let found = self.client.ranges(vec![range.clone()], manner).await?;
        let (mut entries, mut sessions) = (Vec::new(), Vec::new());
        for kv in found.ranges.iter().flatten() {
            match what {
                ReadTarget::Names(_) => entries.push(read_name(&self.places, kv)),
                ReadTarget::Key(_) | ReadTarget::Prefix(_) | ReadTarget::Page { .. } => {
                    entries.push(read_entry(&self.places, kv)?)
                }
                ReadTarget::Session(_) | ReadTarget::Sessions => {
                    sessions.push(read_session(&self.places, kv)?.session)
                }
            }
        }
        let own = match what {
            ReadTarget::Key(_) => entries.first().map(|entry| entry.modify_index),
            ReadTarget::Session(_) => sessions.first().map(|session| session.modify_index),
            _ => None,
        };
        let index = own.unwrap_or(found.revision.unsigned_abs());
        Ok(IndexedRead {
            reading: ReadResult { index, entries, sessions },
            revision: found.revision,
            is_exact: own.is_some(),
        })
    }

    /// Reads the first page of a range, at one revision. etcd walks the whole range for each request, whatever its limit: so
    /// keys are listed in few, growing steps, and values are read by short ranges.
    async fn read_page(&self, mut rest: RangeRequest, manner: RetryPolicy) -> Result<IndexedRead, EtcdError> {
        let (mut entries, mut size, mut limit) = (Vec::new(), 0, VALUES_AT_ONCE as i64);
        'page: loop {
            let keys = RangeRequest { keys_only: true, limit, ..rest.clone() };
            let listed = self.client.ranges(vec![keys], manner).await?;
            if rest.revision == 0 {
                rest.revision = listed.revision;
            }
            for keys in listed.ranges[0].chunks(VALUES_AT_ONCE) {
                let range_end = [&keys[keys.len() - 1].key[..], &[0]].concat().into();
                let values = RangeRequest { range_end, ..rest.clone() };
                rest.key = values.range_end.clone();
                for kv in &self.client.ranges(vec![values], manner).await?.ranges[0] {
                    let entry = read_entry(&self.places, kv)?;
                    size += page_size(&entry);
                    entries.push(entry);
                }
                if size >= PAGE_BYTES {
                    break 'page;
                }
            }
            if (listed.ranges[0].len() as i64) < limit {
                break;
            }
            limit *= 4;
        }
        let reading = ReadResult { index: rest.revision.unsigned_abs(), entries, sessions: Vec::new() };
        Ok(IndexedRead { reading, revision: rest.revision, is_exact: false })
    }

    /// Waits until something in the range has changed at this revision or later.
    async fn wait(&self, range: &RangeRequest, from: i64, end: Instant) -> Result<Wait, EtcdError> {
        while Instant::now() < end {
            let create = WatchCreate {
                key: range.key.clone(),
                range_end: range.range_end.clone(),
                start_revision: from,
            };
            let Ok(opened) = timeout_at(end, self.client.watch(create)).await else { break };
            let (mut response, mut answers) = opened?;
            if outcome(&response).is_none() {
                let Ok(revision) = timeout_at(end, self.revision()).await else { break };
                // It was restored from a backup, or is another one, and would be silent until it has come so far again.
                if revision? < from - 1 {
                    return Ok(Wait::Unknown);
                }
            }
            loop {
                if let Some(wait) = outcome(&response) {
                    return Ok(wait);
                }
                match timeout_at(end, answers.next()).await {
                    Ok(Ok(Some(next))) => response = next,
                    // The connection is lost: another one takes over where it was.
                    Ok(Ok(None) | Err(_)) => break,
                    Err(_) => return Ok(Wait::Over),
                }
            }
            sleep(self.dice.jitter(PAUSE)).await;
        }
        Ok(Wait::Over)
    }

    /// The newest revision. What a watch says of it may be that of a member that lags, and a proxy makes it up.
    pub(super) async fn revision(&self) -> Result<i64, EtcdError> {
        let own = RangeRequest { keys_only: true, ..one(self.places.node(&self.node)) };
        Ok(self.client.ranges(vec![own], RetryPolicy::Repeatable).await?.revision)
    }
}

fn outcome(response: &WatchResponse) -> Option<Wait> {
    if response.canceled {
        return Some(Wait::Unknown);
    }
    (!response.events.is_empty()).then_some(Wait::Changed)
}
