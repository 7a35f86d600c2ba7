//! M14: a helper whose indirect probe fails sends a nack: once per request, on time, and never after it has
//! forwarded an ack.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use tidings_core::Time;
use tidings_core::wire::message::Message;

use super::context::CheckContext;
use super::support::expiring_map::ExpiringMap;
use crate::decode::Decoder;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::watch::{Violation, exercised};

const NAME: &str = invariant!(M14);
/// How late a timer may fire.
const ALLOWANCE: Duration = Duration::from_millis(1);

/// Requests are remembered for at least this long. A packet that is replayed later is not recognized as a request.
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
    received: u32,
    acks: u32,
    nacks: u32,
}

/// The requests that a host must answer, oldest first, each with its local arrival time.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingNacks(VecDeque<(Time, Request)>);

impl PendingNacks {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Drops the requests that the host has just rejected.
    pub(super) fn refused(&mut self, cx: CheckContext<'_>) {
        self.0.retain(|(since, _)| *since != cx.local);
    }
}

impl Nacks {
    /// Records a request that a host sends.
    ///
    /// A restarted process numbers its probes from 1 again, while its earlier requests may still be in
    /// flight. So the counts are not reset.
    pub(super) fn on_request<R>(&mut self, cx: CheckContext<'_>, host: &Host<R>, seq: u32) {
        self.requests.put((host.addr(), seq), cx.world_time);
    }

    /// Records the requests in a packet that a host is about to handle.
    pub(super) fn on_arrival<R>(
        &mut self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        pending_nacks: &mut PendingNacks,
        from: SocketAddr,
        payload: &[u8],
    ) {
        let config = host.config();
        let Nacks { decoder, requests, .. } = self;
        decoder.read(config, payload, |message| {
            let Ok(Message::IndirectPing(ping)) = message else { return };
            // The helper takes the reply address from the packet, which may be corrupted.
            let request = (ping.source.socket().unwrap_or(from), ping.seq);
            let Some(helpers) = requests.get_mut(&request) else { return };
            let initial = Help { since: cx.local, ..Help::default() };
            helpers.entry(cx.host).or_insert(initial).received += 1;
            // A forwarded ack differs from the helper's own only by the missing coordinate.
            if ping.nack && config.coordinates {
                pending_nacks.0.push_back((cx.local, request));
            }
        });
    }

    /// Records a forwarded ack.
    pub(super) fn on_ack(&mut self, cx: CheckContext<'_>, to: SocketAddr, seq: u32) {
        if let Some(helpers) = self.requests.get_mut(&(to, seq)) {
            helpers.entry(cx.host).or_default().acks += 1;
        }
    }

    /// Checks a nack that a host sends.
    pub(super) fn on_nack<R>(
        &mut self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        to: SocketAddr,
        seq: u32,
    ) -> Option<Violation> {
        let help = self.requests.get_mut(&(to, seq))?.get_mut(&cx.host)?;
        help.nacks += 1;
        let Help { since, received, acks, nacks } = *help;
        let passed = cx.local.since(since);
        if received == 0 || passed > KNOWN {
            return None;
        }
        exercised!(cx, M14);
        if nacks > received {
            let what = format!(
                "the node sent {nacks} nacks for probe {seq}, which is more than the number of indirect ping requests \
                 that it received for that probe ({received})"
            );
            return cx.violation(NAME, "", what);
        }
        if acks >= received {
            return cx.violation(
                NAME,
                "",
                format!(
                    "the node sent a nack for probe {seq}, although it had already relayed the target's ack"
                ),
            );
        }
        let least = host.config().probe.nack_after();
        // The arrival time is certain only if the request was received exactly once.
        let late = received == 1 && cx.is_overdue(NAME, host, passed, least + ALLOWANCE);
        if passed >= least && !late {
            return None;
        }
        cx.violation(
            NAME,
            "",
            format!(
                "the node sent a nack {passed:?} after it received the indirect ping request, but should have \
                 waited {least:?}"
            ),
        )
    }

    /// Checks that a host has answered its oldest request in time.
    #[inline]
    pub(super) fn overdue<R>(
        &mut self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        pending_nacks: &mut PendingNacks,
    ) -> Option<Violation> {
        let (since, request) = *pending_nacks.0.front()?;
        let passed = cx.local.since(since);
        let most = host.config().probe.nack_after() + ALLOWANCE;
        if passed <= most {
            return None;
        }
        let help = self.requests.get_mut(&request).and_then(|helpers| helpers.get(&cx.host));
        let is_open = help.is_some_and(|Help { acks, nacks, .. }| acks + nacks == 0);
        // A host that is only late still has to respond.
        if is_open && !cx.is_overdue(NAME, host, passed, most) {
            return None;
        }
        pending_nacks.0.pop_front();
        if !is_open {
            return None;
        }
        let what = format!(
            "the node received an indirect ping request (probe {}) {passed:?} ago, but has sent neither an ack nor a \
             nack",
            request.1
        );
        cx.violation(NAME, "", what)
    }
}
