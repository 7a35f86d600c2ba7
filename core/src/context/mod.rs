//! State that all parts of a node share: current time, RNG, timers and output queue.

pub(crate) mod notice;
pub(crate) mod timers;
pub(crate) mod trouble_log;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;

use bytes::Bytes;

use crate::config::Config;
use crate::context::notice::Notice;
use crate::context::timers::Timers;
use crate::context::trouble_log::TroubleLog;
use crate::interface::command::{CommandError, Reply, Token};
use crate::interface::error::{Refusal, Refused};
use crate::interface::event::Event;
use crate::interface::input::StreamId;
use crate::interface::lamport::{LamportClock, LamportTime};
use crate::interface::metrics::Metrics;
use crate::interface::output::{Output, StreamAction};
use crate::interface::time::Time;
use crate::interface::trace::{Cause, Decision, Trace};
use crate::rng::Rng;

/// Maximum refusals in the output queue; more are only counted, so a flood between two drains costs no memory.
const REFUSALS_QUEUED_MAX: usize = 64;

/// Frees the tree node that an empty map would retain.
pub(crate) fn release_if_empty<K, V>(map: &mut BTreeMap<K, V>) {
    if map.is_empty() {
        *map = BTreeMap::new();
    }
}

pub(crate) fn reply(cx: &mut Context, token: Token, result: Result<Reply, CommandError>) {
    cx.outputs.push_back(Output::Reply { token, result });
}

/// Lent to the parts of a node for the length of one input.
// The fields that every input uses come first.
#[repr(C)]
#[derive(Clone, Debug)]
pub(crate) struct Context {
    pub(crate) now: Time,
    /// Nodes of one process may share it: the name, the address and the tags in it can be those of another one.
    pub(crate) config: Arc<Config>,
    pub(crate) outputs: VecDeque<Output>,
    pub(crate) notices: Vec<Notice>,
    /// What is being handled, for the trace.
    pub(crate) cause: Cause,
    pub(crate) trouble_log: TroubleLog,
    pub(crate) timers: Timers,
    pub(crate) metrics: Metrics,
    refusals_queued: usize,
    pub(crate) rng: Rng,
    /// When the rare branches are taken.
    #[cfg(all(feature = "testing", debug_assertions))]
    pub(crate) rares: crate::testing::rare::Strikes,
}

impl Context {
    pub(crate) fn new(config: Arc<Config>, seed: [u8; 32], now: Time) -> Self {
        let mut rng = Rng::new(seed);
        let timers = Timers::new(rng.u64());
        Context {
            now,
            #[cfg(all(feature = "testing", debug_assertions))]
            rares: crate::testing::rare::Strikes::new(&seed, config.rares),
            config,
            rng,
            timers,
            metrics: Metrics::default(),
            cause: Cause::Timer,
            outputs: VecDeque::new(),
            notices: Vec::new(),
            refusals_queued: 0,
            trouble_log: TroubleLog::default(),
        }
    }

    #[inline]
    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        // Looking before popping lets the output move straight to the caller.
        match self.outputs.front() {
            Some(Output::Event(Event::Refused(_))) => self.refusals_queued -= 1,
            None if self.outputs.capacity() > 64 => self.outputs = VecDeque::new(),
            _ => {}
        }
        self.outputs.pop_front()
    }

    pub(crate) fn event(&mut self, event: Event) {
        if let Event::Conflict { existing, addr } = &event {
            self.trouble_log.claimed(self.now, existing.name(), *addr);
        }
        self.outputs.push_back(Output::Event(event));
    }

    pub(crate) fn datagram(&mut self, to: SocketAddr, payload: Bytes) {
        self.metrics.datagrams_out += 1;
        self.metrics.datagram_bytes_out += payload.len() as u64;
        self.outputs.push_back(Output::Datagram { to, payload });
    }

    pub(crate) fn stream(&mut self, id: StreamId, action: StreamAction) {
        if let StreamAction::Send(bytes) = &action {
            self.metrics.stream_bytes_out += bytes.len() as u64;
        }
        self.outputs.push_back(Output::Stream { id, action });
    }

    /// Counts refused input, and reports it unless too many reports are queued.
    pub(crate) fn refuse(&mut self, source: SocketAddr, reason: Refusal) {
        self.metrics.refused += 1;
        // The source port of a stream is ephemeral.
        let port = if matches!(self.cause, Cause::Stream(_)) { 0 } else { source.port() };
        self.trouble_log.refused(self.now, SocketAddr::new(source.ip(), port), &reason);
        if self.refusals_queued < REFUSALS_QUEUED_MAX {
            self.refusals_queued += 1;
            self.event(Event::Refused(Box::new(Refused { source, reason })));
        }
    }

    /// Witnesses a Lamport time. If the clock rejects it, refuses the message and returns `false`.
    pub(crate) fn witness(&mut self, clock: &mut LamportClock, time: LamportTime) -> bool {
        let accepted = bug!(self, StopsItsClock) || clock.witness(time);
        if let (false, Cause::Packet(source) | Cause::Stream(source)) = (accepted, &self.cause) {
            self.refuse(*source, Refusal::Other("an implausible Lamport time"));
        }
        accepted
    }

    /// Records a decision if tracing is on.
    pub(crate) fn trace(&mut self, decision: impl FnOnce() -> Decision) {
        if self.config.trace {
            let trace = Trace { cause: self.cause.clone(), decision: decision() };
            self.outputs.push_back(Output::Trace(Box::new(trace)));
        }
    }
}
