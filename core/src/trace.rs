//! Decisions and their causes, for simulators, invariants and `explain`.
//!
//! Off unless [`Config::trace`](crate::Config::trace) is set; nothing in the node depends on it.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::net::SocketAddr;
use core::time::Duration;

use crate::lamport::LamportTime;
use crate::registry::record::{Key, Stamp};
use crate::wire::member::{Incarnation, State, Status};

/// A protocol decision that a node made, and its cause. Emitted if [`Config::trace`](crate::Config::trace) is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trace {
    /// The input or deadline that was being handled.
    pub cause: Cause,
    /// What the node decided then.
    pub decision: Decision,
}

/// What a node was handling when it decided something.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// One of the node's timers expired.
    Timer,
    /// A command from the application.
    Command,
    /// A datagram from this address.
    Packet(SocketAddr),
    /// Data received on a stream from the peer at this address.
    Stream(SocketAddr),
}

/// How a probe ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProbeResult {
    /// The target's ack arrived over UDP, directly or relayed by another member.
    Acked,
    /// The target's ack arrived only over TCP.
    AckedByStream,
    /// No ack came in time.
    Failed {
        /// Number of members that relayed the probe and sent a nack (negative ack) in time.
        nacks: u8,
        /// Number of nacks expected: one from each relaying member that supports them.
        expected: u8,
    },
}

/// A protocol decision that a node made, as reported in a [`Trace`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Decision {
    /// A probe begins: the target is pinged.
    ProbeStarted {
        /// The name of the member being probed.
        target: Arc<str>,
        /// The probe's sequence number.
        seq: u32,
    },
    /// The target's ack is late: indirect probes and a ping over TCP start.
    ProbeLate {
        /// The name of the member being probed.
        target: Arc<str>,
        /// The probe's sequence number.
        seq: u32,
    },
    /// The next probe is in addition to the round-robin schedule. Its target is this node's neighbor on the hash ring,
    /// or a suspect whose failure needs confirming.
    ExtraProbe {
        /// The name of the member being probed.
        target: Arc<str>,
    },
    /// The target's TCP port is closed: the probe ends early.
    ProbeRefused {
        /// The name of the member being probed.
        target: Arc<str>,
        /// The probe's sequence number.
        seq: u32,
    },
    /// A probe is over.
    ProbeEnded {
        /// The name of the member being probed.
        target: Arc<str>,
        /// The probe's sequence number.
        seq: u32,
        /// Whether the probe was answered, and how.
        result: ProbeResult,
    },
    /// A member's SWIM state changed.
    State {
        /// The member's name.
        member: Arc<str>,
        /// The previous state, or `None` if the member was unknown.
        before: Option<State>,
        /// The new state.
        after: State,
        /// The member's incarnation number after the change.
        incarnation: Incarnation,
        /// The name of the member that reported the new state.
        from: Arc<str>,
    },
    /// The Serf layer's status of a member changed.
    Status {
        /// The member's name.
        member: Arc<str>,
        /// The previous status.
        before: Status,
        /// The new status.
        after: Status,
        /// The Lamport time of the change.
        ltime: LamportTime,
    },
    /// A member became suspected, or another member confirmed the suspicion and shortened its timeout.
    Suspicion {
        /// The suspected member.
        member: Arc<str>,
        /// The name of the member that raised or confirmed the suspicion.
        from: Arc<str>,
        /// Number of members that confirmed the suspicion, not counting the one that raised it.
        confirmations: u32,
        /// Time left for the member to refute the suspicion before it is declared dead.
        remaining: Duration,
    },
    /// A member that raised or confirmed a suspicion found the suspect's TCP port closed.
    PortClosed {
        /// The suspected member.
        member: Arc<str>,
        /// The name of the member that found the port closed.
        from: Arc<str>,
    },
    /// A suspicion's timeout was extended because fast failure detection no longer applies.
    SuspicionExtended {
        /// The suspected member.
        member: Arc<str>,
        /// Time left for the member to refute the suspicion before it is declared dead.
        remaining: Duration,
    },
    /// A suspicion ran out without a refutation: the member is declared dead.
    SuspicionOver {
        /// The suspected member.
        member: Arc<str>,
        /// Number of members that confirmed the suspicion, not counting the one that raised it.
        confirmations: u32,
    },
    /// A node at a new address may take over a member's name, because the member's old address does not respond.
    Silent {
        /// The member name being taken over.
        member: Arc<str>,
        /// The address that does not answer.
        addr: SocketAddr,
    },
    /// This node refuted a claim about itself.
    Refuted {
        /// The name of the member that made the claim, or this node's name if the claim was an `alive` message.
        from: Arc<str>,
        /// The state that this node was claimed to be in. [`State::Alive`] means an `alive` message with incorrect
        /// details.
        accusation: State,
        /// The incarnation of the claim.
        accused: Incarnation,
        /// The new, higher incarnation number that this node announced.
        incarnation: Incarnation,
    },
    /// The local health score changed; 0 is best.
    Awareness {
        /// The score before.
        before: u32,
        /// The score now, below [`Awareness::max`](crate::config::Awareness::max).
        after: u32,
    },
    /// A message was removed from the gossip queue.
    BroadcastFinished {
        /// The name of the member that the message is about, or `None` for Serf messages such as user events.
        member: Option<Arc<str>>,
        /// Number of packets that carried the message.
        transmits: u32,
        /// Whether the message was superseded or evicted before it reached its retransmit limit.
        dropped: bool,
    },
    /// SWIM has forgotten a member that died or left long ago.
    Forgotten {
        /// The member forgotten.
        member: Arc<str>,
    },
    /// This node wrote a registry record, and gossips it.
    RecordWritten {
        /// The record's key.
        key: Box<Key>,
        /// The record's new version.
        stamp: Stamp,
        /// The digest of the record's content, or `None` if the record was deleted.
        digest: Option<u64>,
    },
    /// A gossip key operation arrived. The node responds without involving the application.
    KeyQuery {
        /// The operation: `install-key`, `use-key`, `remove-key` or `list-keys`.
        operation: &'static str,
    },
    /// A requested key change failed, or could not be persisted.
    KeyQueryFailed {
        /// The error in the response.
        reason: Arc<str>,
    },
    /// A firewall rejects connections to the suspect, so its closed port no longer counts as evidence.
    Firewalled {
        /// The suspected member.
        member: Arc<str>,
    },
}
