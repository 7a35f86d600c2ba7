//! The state of one query: its last response, its readers, and the progress of its refresh.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::interface::time::Time;
use crate::registry::service::Text;
use crate::standalone::federation::attempt::Attempt;
use crate::standalone::federation::message::{Fetch, Mode};
use crate::standalone::federation::reading::{BorderError, Read, ReaderId, Reading, SendId};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EntryId(pub(super) u64);

#[derive(Clone, Copy, Debug)]
pub(super) struct Reader {
    pub(super) id: ReaderId,
    /// Whether the reader is another member, which is sent a `Fetched`, rather than a client of this agent.
    pub(super) is_member: bool,
}

/// What ends a reader's wait.
#[derive(Clone, Copy, Debug)]
pub(super) enum Need {
    Client(Read),
    /// A current response with a different digest. Losing contact also ends the wait, because the member's own cached
    /// response is then stale too.
    OtherThan(u64),
}

#[derive(Debug)]
pub(super) enum Phase {
    /// The current response is being requested.
    Fetching(Attempt),
    /// A blocking query is waiting at this gateway for the next change.
    Watching { gateway: Text, since: Time },
    /// Backing off between attempts. `error` is why the last attempt failed, or `None` if it got a response.
    Paused { until: Time, error: Option<BorderError> },
}

#[derive(Debug)]
pub(super) struct CachedResponse {
    pub(super) body: Bytes,
    pub(super) digest: u64,
    pub(super) index: u64,
    /// The last time at which the response is known to have been current.
    pub(super) contact: Time,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) datacenter: Text,
    pub(super) question: Bytes,
    /// Always `Current` for a cache entry.
    pub(super) mode: Mode,
    pub(super) answer: Option<CachedResponse>,
    pub(super) phase: Phase,
    pub(super) sends: Vec<SendId>,
    pub(super) readers: BTreeMap<ReaderId, (Reader, Need)>,
    /// When the entry was last read.
    pub(super) used: Time,
    /// The time under which the entry is stored in `Border::deadlines`.
    pub(super) deadline: Time,
    /// Number of pauses since a watch last stayed open or delivered a change. Sets the backoff.
    pub(super) pauses: u32,
}

impl Entry {
    pub(super) fn new(now: Time, fetch: &Fetch) -> Entry {
        Entry {
            datacenter: fetch.datacenter.clone(),
            question: fetch.question.clone(),
            mode: if fetch.mode.is_copied() { Mode::Current } else { fetch.mode },
            answer: None,
            phase: Phase::Paused { until: now, error: None },
            sends: Vec::new(),
            readers: BTreeMap::new(),
            used: now,
            deadline: Time::MAX,
            pauses: 0,
        }
    }

    /// Bytes counted toward the size limit. Forwarded queries count as zero, because the requests that carry them
    /// already bound their size.
    pub(super) fn bytes(&self) -> usize {
        let answer = self.answer.as_ref().map_or(0, |it| it.body.len());
        if self.mode.is_copied() { self.question.len() + answer } else { 0 }
    }

    pub(super) const fn is_current(&self) -> bool {
        matches!(self.phase, Phase::Watching { .. })
    }

    pub(super) fn age(&self, now: Time) -> Duration {
        self.answer.as_ref().filter(|_| !self.is_current()).map_or(Duration::ZERO, |it| now.since(it.contact))
    }

    /// The result for a reader, or `None` if the reader must keep waiting.
    pub(super) fn result_for(&self, now: Time, need: Need) -> Option<Result<Reading, BorderError>> {
        let answer = self.answer.as_ref()?;
        let is_met = match need {
            Need::Client(Read::Last) => true,
            Need::Client(Read::Change(index)) => index != answer.index,
            Need::Client(Read::Current) => self.is_current(),
            Need::OtherThan(digest) => self.is_current() && digest != answer.digest,
        };
        match &self.phase {
            _ if is_met => {
                Some(Ok(Reading { body: answer.body.clone(), index: Some(answer.index), age: self.age(now) }))
            }
            Phase::Paused { error: Some(error), .. } if !matches!(need, Need::Client(Read::Change(_))) => {
                Some(Err(error.clone()))
            }
            _ => None,
        }
    }
}
