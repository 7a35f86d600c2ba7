//! Requests to gateways: the initial fetch, the watch for the next change, and retries.
//!
//! A change is not delivered until the next watch has reached the remote gateway. That takes half a round trip after a
//! response, and 2.5 round trips when an old watch is replaced, which needs a new stream.

use alloc::format;
use alloc::string::{String, ToString};
use core::time::Duration;

use bytes::Bytes;

use super::Border;
use super::entry::{CachedResponse, EntryId, Phase};
use crate::collections::hash;
use crate::interface::time::Time;
use crate::registry::service::Text;
use crate::requests::{REQUEST_TIME_MAX, RequestError, SILENCE_MAX};
use crate::standalone::federation::attempt::Attempt;
use crate::standalone::federation::message::{Fetch, Fetched, Mode, Outcome, digest};
use crate::standalone::federation::reading::{BorderError, BorderOutput, Reading, SendId};

/// A cached response is kept fresh for this long after its last read, and then dropped.
const IDLE_MAX: Duration = Duration::from_secs(10 * 60);
/// A watch is replaced after this time, before its request would time out.
const WATCH_MAX: Duration = Duration::from_secs(10 * 60);
const _: () = assert!(WATCH_MAX.as_secs() < REQUEST_TIME_MAX.as_secs());
/// The first pause between attempts. It doubles [`DOUBLINGS`] times, and up to half is added as jitter.
const PAUSE: Duration = Duration::from_millis(500);
const DOUBLINGS: u32 = 3;
/// If watches keep failing sooner than this, the gateway is rejecting them, and fetching again immediately would be a
/// busy loop.
const LASTING: Duration = Duration::from_secs(1);

/// Why a request got no usable response.
struct Failure {
    reason: String,
    /// How long ago contact may have been lost.
    age: Duration,
    /// Whether the query may have been executed anyway.
    is_uncertain: bool,
}

impl Border {
    /// Handles the result of a [`BorderOutput::Send`].
    pub fn handle_response(&mut self, now: Time, send: SendId, result: Result<Bytes, RequestError>) {
        let Some((id, gateway)) = self.sends.remove(&send) else { return };
        let Some(entry) = self.entries.get_mut(&id) else { return };
        entry.sends.retain(|open| *open != send);
        let failure = |reason, age, is_uncertain| Failure { reason, age, is_uncertain };
        let failure = match result.map(|bytes| Fetched::decode(&bytes)) {
            Ok(Ok(Fetched { datacenter, outcome })) if datacenter != entry.datacenter => {
                self.stats.misdirected += 1;
                let reason = format!(
                    "gateway {gateway:?} answers for datacenter {datacenter:?}, not {:?}",
                    entry.datacenter
                );
                failure(reason, Duration::ZERO, !matches!(outcome, Outcome::Unavailable { .. }))
            }
            Ok(Ok(Fetched { outcome, .. })) => match outcome {
                Outcome::Answer(body) if entry.mode.is_copied() => {
                    return self.on_answer(now, id, gateway, body);
                }
                Outcome::Answer(body) | Outcome::Transient(body) => {
                    return self.finish(now, id, &Ok(Reading { body, index: None, age: Duration::ZERO }));
                }
                Outcome::Unavailable { reason, age } => failure(reason, age, false),
                Outcome::Unknown(reason) => failure(reason, Duration::ZERO, true),
            },
            Ok(Err(error)) => failure(
                format!("cannot decode the response from gateway {gateway:?}: {error}"),
                Duration::ZERO,
                true,
            ),
            Err(error) => failure(error.to_string(), SILENCE_MAX, error.may_have_executed()),
        };
        self.stats.failures += 1;
        self.on_failure(now, id, failure);
    }

    /// Hedges slow requests, retries failed ones, replaces old watches, and drops idle cache entries.
    pub fn handle_timeout(&mut self, now: Time) {
        while let Some(&(at, id)) = self.deadlines.first()
            && at <= now
        {
            self.deadlines.pop_first();
            let Some(entry) = self.entries.get_mut(&id) else { continue };
            if !entry.readers.is_empty() {
                entry.used = now;
            }
            match &entry.phase {
                _ if entry.used + IDLE_MAX <= now => drop(self.remove(id)),
                Phase::Fetching(attempt) if attempt.hedge_at.is_some_and(|at| at <= now) => {
                    self.hedge(now, id)
                }
                Phase::Watching { gateway, since } if *since + WATCH_MAX <= now => {
                    let gateway = gateway.clone();
                    self.watch(now, id, gateway);
                }
                Phase::Paused { until, .. } if *until <= now => self.fetch(now, id, false),
                _ => self.schedule(id),
            }
        }
    }

    /// Starts an attempt to get the current response.
    pub(super) fn fetch(&mut self, now: Time, id: EntryId, is_urgent: bool) {
        self.cancel_sends(id);
        let Some(entry) = self.entries.get_mut(&id) else { return };
        if let (true, Some(answer)) = (entry.is_current(), &mut entry.answer) {
            answer.contact = now;
        }
        let mut attempt = match self.routes.usable(&entry.datacenter) {
            Ok(route) => Attempt::new(route, &entry.question),
            Err(error) => return self.pause(now, id, Some(error)),
        };
        let first = attempt.begin(now, matches!(entry.mode, Mode::Current | Mode::Read), is_urgent);
        let mode = entry.mode;
        entry.phase = Phase::Fetching(attempt);
        first.into_iter().for_each(|gateway| self.send(id, gateway, mode, is_urgent));
        self.schedule(id);
    }

    /// Sends the query to additional gateways, if the attempt allows hedging.
    pub(super) fn hedge(&mut self, now: Time, id: EntryId) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let mode = entry.mode;
        if let Phase::Fetching(attempt) = &mut entry.phase
            && attempt.hedge_at.is_some()
        {
            for gateway in attempt.hedge(now) {
                self.stats.hedged += 1;
                self.send(id, gateway, mode, true);
            }
            self.schedule(id);
        }
    }

    /// Moves an attempt from the gateways `before` to those of a new route. A gateway that was removed from the route may
    /// belong to another cluster, and one that was added may be the only one that responds.
    pub(super) fn reroute(&mut self, now: Time, id: EntryId, before: &[Text]) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let gateways = self.routes.gateways(&entry.datacenter);
        if let Phase::Fetching(attempt) = &mut entry.phase {
            attempt.restrict(gateways);
            if matches!(entry.mode, Mode::Current | Mode::Read) {
                gateways.iter().filter(|it| !before.contains(it)).for_each(|it| attempt.add(now, it.clone()));
            }
        }
        // A write may be in flight, and only its own request can tell whether it was applied.
        if entry.mode == Mode::Write {
            return;
        }
        let (valid, obsolete) = entry.sends.iter().partition(|send| gateways.contains(&self.sends[send].1));
        entry.sends = valid;
        for send in obsolete {
            self.sends.remove(&send);
            self.outputs.push_back(BorderOutput::Cancel(send));
        }
        if entry.sends.is_empty() {
            self.fetch(now, id, true);
        } else {
            self.schedule(id);
        }
    }

    fn on_answer(&mut self, now: Time, id: EntryId, gateway: Text, body: Bytes) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        if entry.question.len() + body.len() > self.limits.bytes_max {
            // The entry alone exceeds the limit, so evicting other entries would not help.
            return self.evict(now, id);
        }
        let digest = digest(&body);
        let unchanged = entry.answer.as_ref().filter(|it| it.digest == digest).map(|it| it.index);
        if entry.is_current() {
            if unchanged.is_some() {
                // The gateway ended the watch without a change. Back off to avoid a busy loop.
                entry.answer.iter_mut().for_each(|answer| answer.contact = now);
                return self.pause(now, id, None);
            }
            entry.pauses = 0;
        }
        self.index += u64::from(unchanged.is_none());
        self.stats.bytes -= entry.bytes();
        entry.answer =
            Some(CachedResponse { body, digest, index: unchanged.unwrap_or(self.index), contact: now });
        self.stats.bytes += entry.bytes();
        self.watch(now, id, gateway);
        self.wake(now, id);
        self.make_room(now);
    }

    /// Sends a blocking query for the next change to `gateway`.
    fn watch(&mut self, now: Time, id: EntryId, gateway: Text) {
        self.cancel_sends(id);
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let Some(digest) = entry.answer.as_ref().map(|answer| answer.digest) else { return };
        entry.phase = Phase::Watching { gateway: gateway.clone(), since: now };
        self.send(id, gateway, Mode::Change(digest), false);
        self.schedule(id);
    }

    fn on_failure(&mut self, now: Time, id: EntryId, failure: Failure) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let mode = entry.mode;
        match &mut entry.phase {
            _ if mode == Mode::Write && failure.is_uncertain => {
                self.finish(now, id, &Err(BorderError::Unknown(failure.reason)));
            }
            Phase::Fetching(attempt) => match attempt.replace() {
                Some(next) => self.send(id, next, mode, false),
                None if entry.sends.is_empty() => {
                    self.pause(now, id, Some(BorderError::Unavailable(failure.reason)));
                }
                None => {}
            },
            Phase::Watching { since, .. } => {
                let has_lasted = now.since(*since) >= LASTING;
                if let Some(answer) = &mut entry.answer {
                    answer.contact = answer.contact.max(now.before(failure.age));
                }
                entry.phase = Phase::Paused { until: now, error: None };
                // Every change starts a new watch, so a single early failure does not mean that watches are being
                // rejected.
                if has_lasted || entry.pauses == 0 {
                    entry.pauses = u32::from(!has_lasted);
                    self.fetch(now, id, false);
                } else {
                    self.pause(now, id, None);
                }
            }
            Phase::Paused { .. } => {}
        }
    }

    /// Ends an attempt and backs off. An entry without a cached response is removed, because it has nothing to refresh.
    fn pause(&mut self, now: Time, id: EntryId, error: Option<BorderError>) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        if entry.answer.is_none() {
            return self.finish(now, id, &Err(error.unwrap_or(BorderError::NoPath)));
        }
        let pause = PAUSE * (1 << entry.pauses.min(DOUBLINGS));
        // Hashing the time spreads out different agents, and hashing the ID spreads out the entries of one agent.
        let jitter = pause / 512 * u32::from(hash::mix(now.as_nanos(), id.0) as u8);
        entry.pauses = entry.pauses.saturating_add(1);
        entry.phase = Phase::Paused { until: now + pause + jitter, error };
        self.schedule(id);
        self.wake(now, id);
    }

    fn send(&mut self, id: EntryId, gateway: Text, mode: Mode, is_urgent: bool) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        self.serial += 1;
        self.stats.requests += 1;
        let send = SendId(self.serial);
        let (datacenter, question) = (entry.datacenter.clone(), entry.question.clone());
        entry.sends.push(send);
        self.sends.insert(send, (id, gateway.clone()));
        let body = Fetch { datacenter, question, mode, is_urgent }.encode();
        self.outputs.push_back(BorderOutput::Send { id: send, gateway, body });
    }

    /// Sets the entry's deadline. Reads do not move the deadline. Instead, a timeout that finds the entry in use
    /// schedules the next one.
    fn schedule(&mut self, id: EntryId) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let due = match &entry.phase {
            Phase::Fetching(attempt) => attempt.hedge_at.unwrap_or(Time::MAX),
            Phase::Watching { since, .. } => *since + WATCH_MAX,
            Phase::Paused { until, .. } => *until,
        };
        self.deadlines.remove(&(entry.deadline, id));
        entry.deadline = due.min(entry.used + IDLE_MAX);
        self.deadlines.insert((entry.deadline, id));
    }
}
