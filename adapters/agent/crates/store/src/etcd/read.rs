//! Reads and blocking queries.

use std::time::Duration;

use tidings_net::etcd::calls::{one, prefix};
use tidings_net::etcd::messages::{RangeRequest, WatchCreate, WatchResponse};
use tidings_net::etcd::{EtcdError, RetryPolicy};
use tokio::time::{Instant, sleep, timeout_at};

use super::Backend;
use super::records::{read_entry, read_lock, read_name, read_session};
use crate::types::{PAGE_BYTES, ReadResult, ReadTarget, WaitOptions, page_size};

/// Maximum pause before a broken watch is reopened.
const PAUSE: Duration = Duration::from_millis(100);
/// Values of a page that are read at once. etcd limits a response by count alone, and each may be large.
const VALUES_AT_ONCE: usize = 64;

enum Wait {
    Changed,
    /// etcd no longer has the history: it was compacted, or lost in a restore.
    Unknown,
    Over,
}

pub(super) struct IndexedRead {
    pub(super) reading: ReadResult,
    pub(super) revision: i64,
    /// The index belongs to a single record, and changes only with it.
    is_exact: bool,
}

impl Backend {
    /// Reads. With `since` it first waits for a higher index.
    pub(super) async fn read(
        &self,
        target: &ReadTarget,
        since: Option<WaitOptions>,
        stale: bool,
    ) -> Result<ReadResult, EtcdError> {
        let policy = if stale { RetryPolicy::Stale } else { RetryPolicy::Repeatable };
        let range = self.range(target);
        let Some(WaitOptions { index, end }) = since else {
            return self.read_now(target, &range, policy).await.map(|seen| seen.reading);
        };
        let mut from = i64::try_from(index).unwrap_or(i64::MAX - 1) + 1;
        // A single record's index reveals a change; a range needs a watch.
        if matches!(target, ReadTarget::Key(_) | ReadTarget::Session(_)) {
            let seen = self.read_now(target, &range, policy).await?;
            if seen.is_exact {
                if seen.reading.index > index {
                    return Ok(seen.reading);
                }
                from = from.max(seen.revision + 1);
            }
        }
        loop {
            let wait = self.wait(&range, from, end).await?;
            let mut seen = self.read_now(target, &range, policy).await?;
            match wait {
                // A lagging etcd member may not have the change yet: watch for it again.
                Wait::Changed if seen.reading.index <= index => from = from.max(seen.revision + 1),
                Wait::Changed | Wait::Unknown => return Ok(seen.reading),
                Wait::Over => {
                    if !seen.is_exact {
                        // Writes outside the range must not advance the index.
                        seen.reading.index = seen.reading.index.min(index);
                    }
                    return Ok(seen.reading);
                }
            }
        }
    }

    fn range(&self, target: &ReadTarget) -> RangeRequest {
        match target {
            ReadTarget::Key(key) => one(self.layout.key(key)),
            ReadTarget::Prefix(start) => prefix(self.layout.key(start)),
            ReadTarget::Names(start) => RangeRequest { keys_only: true, ..prefix(self.layout.key(start)) },
            ReadTarget::Page { prefix: start, from } => {
                RangeRequest { key: self.layout.key(start.max(from)), ..prefix(self.layout.key(start)) }
            }
            ReadTarget::Locks => RangeRequest { keys_only: true, ..prefix(self.layout.holds()) },
            ReadTarget::Session(id) => one(self.layout.session(*id)),
            ReadTarget::Sessions => prefix(self.layout.sessions()),
        }
    }

    async fn read_now(
        &self,
        target: &ReadTarget,
        range: &RangeRequest,
        policy: RetryPolicy,
    ) -> Result<IndexedRead, EtcdError> {
        if matches!(target, ReadTarget::Page { .. }) {
            return self.read_page(range.clone(), policy).await;
        }
        // Lock holders read their key with each renewal. A prefix may be too large to request twice.
        let is_small = matches!(target, ReadTarget::Key(_) | ReadTarget::Session(_));
        let client = if is_small { &self.client.hedged() } else { &self.client };
        let found = client.ranges(vec![range.clone()], policy).await?;
        let (mut entries, mut sessions) = (Vec::new(), Vec::new());
        for kv in found.ranges.iter().flatten() {
            match target {
                ReadTarget::Names(_) => entries.push(read_name(&self.layout, kv)),
                ReadTarget::Locks => entries.extend(read_lock(&self.layout, kv)),
                ReadTarget::Key(_) | ReadTarget::Prefix(_) | ReadTarget::Page { .. } => {
                    entries.push(read_entry(&self.layout, kv)?)
                }
                ReadTarget::Session(_) | ReadTarget::Sessions => {
                    sessions.push(read_session(&self.layout, kv)?.session)
                }
            }
        }
        if *target == ReadTarget::Locks {
            // etcd sorts these records by session first.
            entries.sort_by(|a, b| a.key.cmp(&b.key));
        }
        let own = match target {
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
    pub(super) async fn read_page(
        &self,
        mut rest: RangeRequest,
        policy: RetryPolicy,
    ) -> Result<IndexedRead, EtcdError> {
        let (mut entries, mut size, mut limit) = (Vec::new(), 0, VALUES_AT_ONCE as i64);
        'page: loop {
            let keys = RangeRequest { keys_only: true, limit, ..rest.clone() };
            let listed = self.client.ranges(vec![keys], policy).await?;
            if rest.revision == 0 {
                rest.revision = listed.revision;
            }
            for keys in listed.ranges[0].chunks(VALUES_AT_ONCE) {
                let range_end = [&keys[keys.len() - 1].key[..], &[0]].concat().into();
                let values = RangeRequest { range_end, ..rest.clone() };
                rest.key = values.range_end.clone();
                for kv in &self.client.ranges(vec![values], policy).await?.ranges[0] {
                    let entry = read_entry(&self.layout, kv)?;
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
                // etcd was restored or replaced: the watch would be silent until the revision catches up.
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
                    // The connection is lost: resume on a new one.
                    Ok(Ok(None) | Err(_)) => break,
                    Err(_) => return Ok(Wait::Over),
                }
            }
            sleep(PAUSE.mul_f64(fastrand::f64())).await;
        }
        Ok(Wait::Over)
    }

    /// The latest revision. The one in a watch response may come from a lagging member, or be invented by a proxy.
    pub(super) async fn revision(&self) -> Result<i64, EtcdError> {
        let own = RangeRequest { keys_only: true, ..one(self.layout.node(&self.node)) };
        Ok(self.client.ranges(vec![own], RetryPolicy::Repeatable).await?.revision)
    }
}

fn outcome(response: &WatchResponse) -> Option<Wait> {
    if response.canceled {
        return Some(Wait::Unknown);
    }
    (!response.events.is_empty()).then_some(Wait::Changed)
}
