//! M14: a helper whose indirect probe fails sends a nack: once per request, on time, and never after it has
//! forwarded an ack.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use tidings_core::Time;
use tidings_core::wire::message::Message;

use super::place::CheckContext;
use super::recent::ExpiringMap;
use crate::decode::Decoder;
use crate::host::Host;
use crate::net::HostId;
use crate::watch::Violation;

const NAME: &str = "M14 nack timing";
/// How late a timer may be.
const ALLOWANCE: Duration = Duration::from_millis(1);

/// Packets are remembered for longer than this. One that is replayed later is not recognised as a request.
const KNOWN: Duration = Duration::from_secs(30);

/// An indirect probe request: the reply address, and the prober's sequence number.
type Request = (SocketAddr, u32);

/// Recent indirect probe requests.
#[derive(Clone, Debug, Default)]
pub(super) struct Nacks {
    decoder: Decoder,
    /// What each helper did.
    requests: ExpiringMap<Request, BTreeMap<HostId, Help>>,
}

/// One helper's handling of a request.
#[derive(Clone, Copy, Debug, Default)]
struct Help {
    /// When the request first arrived, in local time.
    since: Time,
    /// Requests received (packets may be duplicated), and acks forwarded.
    asks: u32,
    acks: u32,
    nacks: u32,
}

/// The requests that a host has to answer, oldest first, each with the host's time at which it came.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingNacks(VecDeque<(Time, Request)>);

impl PendingNacks {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Drops the requests that the host has just refused.
    pub(super) fn refused(&mut self, place: CheckContext<'_>) {
        self.0.retain(|(since, _)| *since != place.local);
    }
}

impl Nacks {
    /// Records a request that a host sends.
    ///
    /// A restarted process numbers its probes from 1 again, while its earlier requests may still be in
    /// flight. So the counts are not reset.
    pub(super) fn asks<R>(&mut self, place: CheckContext<'_>, host: &Host<R>, seq: u32) {
        self.requests.put((host.addr(), seq), place.world_time);
    }

    /// Records the requests in a packet that a host is about to handle.
    pub(super) fn on_arrival<R>(
        &mut self,
        place: CheckContext<'_>,
        host: &Host<R>,
        owed: &mut PendingNacks,
        from: SocketAddr,
        payload: &[u8],
    ) {
        let config = host.config();
        let Nacks { decoder, requests, .. } = self;
        decoder.read(config, payload, |message| {
            let Ok(Message::IndirectPing(asked)) = message else { return };
            // The helper reads in the packet whom to answer, and the packet may be damaged.
            let request = (asked.source.socket().unwrap_or(from), asked.seq);
            let Some(helpers) = requests.get_mut(&request) else { return };
            let fresh = Help { since: place.local, ..Help::default() };
            helpers.entry(place.host).or_insert(fresh).asks += 1;
            // A forwarded ack differs from the helper's own only by the missing coordinate.
            if asked.nack && config.coordinates {
                owed.0.push_back((place.local, request));
            }
        });
    }

    /// Records a forwarded ack.
    pub(super) fn acks(&mut self, place: CheckContext<'_>, to: SocketAddr, seq: u32) {
        if let Some(helpers) = self.requests.get_mut(&(to, seq)) {
            helpers.entry(place.host).or_default().acks += 1;
        }
    }

    /// Checks a nack that a host sends.
    pub(super) fn nacks<R>(
        &mut self,
        place: CheckContext<'_>,
        host: &Host<R>,
        to: SocketAddr,
        seq: u32,
    ) -> Option<Violation> {
        let help = self.requests.get_mut(&(to, seq))?.get_mut(&place.host)?;
        help.nacks += 1;
        let Help { since, asks, acks, nacks } = *help;
        let passed = place.local.since(since);
        if asks == 0 || passed > KNOWN {
            return None;
        }
        if nacks > asks {
            let what = format!("{nacks} nacks of probe {seq}, asked for {asks} times");
            return place.violation(NAME, "", what);
        }
        if acks >= asks {
            return place.violation(NAME, "", format!("a nack after the ack of probe {seq}"));
        }
        let least = host.config().probe.nack_after();
        // Only of a single request is it certain when it came.
        let late = asks == 1 && passed > least + ALLOWANCE && place.was_on_time(host, passed);
        if passed >= least && !late {
            return None;
        }
        place.violation(NAME, "", format!("a nack {passed:?} after it was asked for, not {least:?}"))
    }

    /// Checks that a host has answered its oldest request in time.
    #[inline]
    pub(super) fn overdue<R>(
        &mut self,
        place: CheckContext<'_>,
        host: &Host<R>,
        owed: &mut PendingNacks,
    ) -> Option<Violation> {
        let (since, request) = *owed.0.front()?;
        let passed = place.local.since(since);
        if passed <= host.config().probe.nack_after() + ALLOWANCE {
            return None;
        }
        owed.0.pop_front();
        let Help { acks, nacks, .. } = *self.requests.get_mut(&request)?.get(&place.host)?;
        if acks + nacks > 0 || !place.was_on_time(host, passed) {
            return None;
        }
        let what = format!("neither ack nor nack of probe {}, asked for {passed:?} ago", request.1);
        place.violation(NAME, "", what)
    }
}
