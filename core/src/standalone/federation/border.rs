//! The cache of responses from remote datacenters. It speeds up reads, serves blocking queries, and keeps the last
//! response available during a WAN partition.
//!
//! ```text
//!  first read --> Fetching --response--> Watching --new response--> Watching
//!                  ^   | all gateways fail  | the request fails
//!                  |   v                    |
//!                  Paused <-----------------+ (if it fails early again; otherwise straight to Fetching)
//! ```
//!
//! A cached response is current only while its entry is `Watching`. A query that is forwarded without caching gets an
//! entry too, which is removed when `Fetching` ends.
//!
//! The watch goes to the gateway that responded, and counts as open for as long as its keep-alives arrive. When a
//! gateway is removed from the route, all requests to it are canceled, except for writes, and the responses that it
//! supplied are fetched again. A response that names the wrong datacenter counts as a failure. A response that clients
//! are waiting on is evicted last, and only if the cache exceeds its size limit.

mod entry;
mod renewal;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use self::entry::{Entry, EntryId, Need, Phase, Reader};
use super::message::{Fetch, Fetched, Mode};
use super::reading::{
    BorderError, BorderOutput, BorderStats, Limits, Read, ReaderId, Reading, SendId, outcome,
};
use super::routes::Routes;
use crate::interface::time::Time;
use crate::registry::service::Text;

/// Queries remote datacenters through gateways, and caches the responses.
///
/// Drive it like a node: pass in inputs with the time, drain [`poll_output`](Self::poll_output), and call
/// [`handle_timeout`](Self::handle_timeout) by [`poll_timeout`](Self::poll_timeout).
#[derive(Debug)]
pub struct Border {
    limits: Limits,
    routes: Routes,
    entries: BTreeMap<EntryId, Entry>,
    /// The cache entries, by datacenter and query. Entries for forwarded queries are not listed.
    copies: BTreeMap<(Text, Bytes), EntryId>,
    readers: BTreeMap<ReaderId, EntryId>,
    /// Requests in flight, each with its entry and gateway.
    sends: BTreeMap<SendId, (EntryId, Text)>,
    deadlines: BTreeSet<(Time, EntryId)>,
    outputs: VecDeque<BorderOutput>,
    /// The last ID given to an entry or a request.
    serial: u64,
    /// The index of the last change to any cached response.
    index: u64,
    stats: BorderStats,
}

impl Border {
    /// Creates a border without routes. Cached responses get indexes above `index`, which should exceed every index
    /// used by earlier runs of the agent.
    #[must_use]
    pub fn new(limits: Limits, index: u64) -> Border {
        Border {
            limits,
            routes: Routes::default(),
            entries: BTreeMap::new(),
            copies: BTreeMap::new(),
            readers: BTreeMap::new(),
            sends: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            outputs: VecDeque::new(),
            serial: 0,
            index,
            stats: BorderStats::default(),
        }
    }

    /// The routes in use.
    #[must_use]
    pub const fn routes(&self) -> &Routes {
        &self.routes
    }

    /// Replaces the routes. Cached responses from a datacenter that is no longer known are dropped.
    pub fn handle_routes(&mut self, now: Time, routes: Routes) {
        let before = core::mem::replace(&mut self.routes, routes);
        if before.has_gateways_of(&self.routes) {
            return;
        }
        for id in self.entries.keys().copied().collect::<Vec<_>>() {
            let entry = &self.entries[&id];
            let (old, new) = (before.gateways(&entry.datacenter), self.routes.gateways(&entry.datacenter));
            let is_known = self.routes.get(&entry.datacenter).is_some();
            match &entry.phase {
                _ if !is_known && entry.mode != Mode::Write => {
                    self.finish(now, id, &Err(BorderError::NoPath))
                }
                _ if old == new => {}
                Phase::Watching { gateway, .. } if new.contains(gateway) => {}
                Phase::Watching { .. } | Phase::Paused { .. } => self.fetch(now, id, false),
                Phase::Fetching(_) => self.reroute(now, id, old),
            }
        }
    }

    /// Handles a client's read from the cache, fetching the response on a miss. One [`BorderOutput::Reply`] follows,
    /// unless the read is [canceled](Self::handle_cancel).
    pub fn handle_read(&mut self, now: Time, id: ReaderId, datacenter: &str, question: Bytes, read: Read) {
        let fetch = Fetch { datacenter: datacenter.into(), question, mode: Mode::Current, is_urgent: false };
        self.admit(now, Reader { id, is_member: false }, Need::Client(read), fetch);
    }

    /// Forwards a client's query, whose mode must be one that is not [cached](Mode::is_copied). One
    /// [`BorderOutput::Reply`] follows, unless the query is canceled.
    pub fn handle_pass(&mut self, now: Time, id: ReaderId, fetch: Fetch) {
        self.admit(now, Reader { id, is_member: false }, Need::Client(Read::Current), fetch);
    }

    /// Handles a request that another member of the local cluster sent to this gateway. One [`BorderOutput::Respond`]
    /// follows, unless the request is canceled.
    pub fn handle_fetch(&mut self, now: Time, id: ReaderId, fetch: Fetch) {
        let need = match fetch.mode {
            Mode::Change(digest) => Need::OtherThan(digest),
            _ => Need::Client(Read::Current),
        };
        self.admit(now, Reader { id, is_member: true }, need, fetch);
    }

    /// Cancels a read because the reader has disconnected or timed out.
    pub fn handle_cancel(&mut self, now: Time, reader: ReaderId) {
        let Some(id) = self.readers.remove(&reader) else { return };
        let Some(entry) = self.entries.get_mut(&id) else { return };
        entry.readers.remove(&reader);
        entry.used = now;
        if !entry.mode.is_copied() {
            self.remove(id);
        }
    }

    /// The next thing for the driver to do.
    pub fn poll_output(&mut self) -> Option<BorderOutput> {
        self.outputs.pop_front()
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Time> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// Returns counters and sizes. Runs in time proportional to the number of entries.
    #[must_use]
    pub fn stats(&self) -> BorderStats {
        let stale = self.entries.values().filter(|it| it.answer.is_some() && !it.is_current()).count();
        BorderStats { copies: self.copies.len(), stale, ..self.stats }
    }

    fn admit(&mut self, now: Time, reader: Reader, need: Need, fetch: Fetch) {
        self.stats.reads += 1;
        let key = (fetch.datacenter.clone(), fetch.question.clone());
        let known = self.copies.get(&key).copied().filter(|_| fetch.mode.is_copied());
        let id = match known.map_or_else(|| self.insert(now, &fetch), Ok) {
            Ok(id) => id,
            Err(error) => return self.outputs.push_back(reply(reader, &key.0, Err(error), Duration::ZERO)),
        };
        let Some(entry) = self.entries.get_mut(&id) else { return };
        entry.used = now;
        if let Some(result) = entry.result_for(now, need) {
            return self.outputs.push_back(reply(reader, &entry.datacenter, result, entry.age(now)));
        }
        entry.readers.insert(reader.id, (reader, need));
        self.readers.insert(reader.id, id);
        if known.is_none() {
            self.fetch(now, id, fetch.is_urgent);
        } else if fetch.is_urgent {
            self.hedge(now, id);
        }
    }

    fn insert(&mut self, now: Time, fetch: &Fetch) -> Result<EntryId, BorderError> {
        self.routes.usable(&fetch.datacenter)?;
        let is_copy = fetch.mode.is_copied();
        if is_copy && fetch.question.len() > self.limits.bytes_max {
            return Err(self.busy());
        }
        let count = if is_copy { self.copies.len() } else { self.entries.len() - self.copies.len() };
        if count >= self.limits.copies_max {
            let oldest = self.oldest().filter(|id| is_copy && self.entries[id].readers.is_empty());
            self.evict(now, oldest.ok_or_else(|| self.busy())?);
        }
        self.serial += 1;
        let (id, entry) = (EntryId(self.serial), Entry::new(now, fetch));
        if is_copy {
            self.copies.insert((entry.datacenter.clone(), entry.question.clone()), id);
        }
        self.stats.bytes += entry.bytes();
        self.entries.insert(id, entry);
        self.make_room(now);
        // The new entry has no reader yet, so `make_room` evicts it first if all other entries have readers.
        if self.entries.contains_key(&id) { Ok(id) } else { Err(self.busy()) }
    }

    /// The best cache entry to evict: the least recently used one, preferring entries without readers.
    fn oldest(&self) -> Option<EntryId> {
        self.copies
            .values()
            .copied()
            .min_by_key(|id| (!self.entries[id].readers.is_empty(), self.entries[id].used))
    }

    fn make_room(&mut self, now: Time) {
        while self.stats.bytes > self.limits.bytes_max
            && let Some(oldest) = self.oldest()
        {
            self.evict(now, oldest);
        }
    }

    fn evict(&mut self, now: Time, id: EntryId) {
        self.stats.evicted += 1;
        self.finish(now, id, &Err(self.busy()));
    }

    const fn busy(&self) -> BorderError {
        BorderError::Busy(self.limits.copies_max, self.limits.bytes_max >> 20)
    }

    /// Replies to each reader that the entry can now satisfy, or that must get an error.
    fn wake(&mut self, now: Time, id: EntryId) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        for (reader, need) in core::mem::take(&mut entry.readers).into_values() {
            entry.used = now;
            match entry.result_for(now, need) {
                Some(result) => {
                    self.readers.remove(&reader.id);
                    self.outputs.push_back(reply(reader, &entry.datacenter, result, entry.age(now)));
                }
                None => drop(entry.readers.insert(reader.id, (reader, need))),
            }
        }
    }

    /// Removes an entry and sends the same result to all its readers.
    fn finish(&mut self, now: Time, id: EntryId, result: &Result<Reading, BorderError>) {
        let Some(entry) = self.remove(id) else { return };
        for (reader, _) in entry.readers.values() {
            self.readers.remove(&reader.id);
            self.outputs.push_back(reply(*reader, &entry.datacenter, result.clone(), entry.age(now)));
        }
    }

    fn remove(&mut self, id: EntryId) -> Option<Entry> {
        self.cancel_sends(id);
        let entry = self.entries.remove(&id)?;
        if entry.mode.is_copied() {
            self.copies.remove(&(entry.datacenter.clone(), entry.question.clone()));
        }
        self.deadlines.remove(&(entry.deadline, id));
        self.stats.bytes -= entry.bytes();
        Some(entry)
    }

    fn cancel_sends(&mut self, id: EntryId) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        for send in entry.sends.drain(..) {
            self.sends.remove(&send);
            self.outputs.push_back(BorderOutput::Cancel(send));
        }
    }
}

fn reply(
    reader: Reader,
    datacenter: &Text,
    result: Result<Reading, BorderError>,
    age: Duration,
) -> BorderOutput {
    if reader.is_member {
        BorderOutput::Respond(
            reader.id,
            Fetched { datacenter: datacenter.clone(), outcome: outcome(result, age) },
        )
    } else {
        BorderOutput::Reply(reader.id, result)
    }
}
