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

/// A decision with its cause.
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
    /// A deadline of its own.
    Timer,
    /// A command of the application.
    Command,
    /// A datagram from this address.
    Packet(SocketAddr),
    /// Data of a stream with the peer at this address.
    Stream(SocketAddr),
}

/// How a probe ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProbeResult {
    /// The target's ack came by datagram, directly or through a helper.
    Acked,
    /// The target's ack came over a stream alone.
    AckedByStream,
    /// No ack came in time.
    Failed {
        /// Helpers that sent a nack in time.
        nacks: u8,
        /// Helpers of this probe that support nacks.
        expected: u8,
    },
}

/// A decision that a node made. Members are named by their unique names.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Decision {
    /// A probe begins: the target is pinged.
    ProbeStarted {
        /// The member probed.
        target: Arc<str>,
        /// The number that its ack has to carry.
        seq: u32,
    },
    /// The target's ack is late: indirect probes and a ping over TCP start.
    ProbeLate {
        /// The member probed.
        target: Arc<str>,
        /// The number of the probe.
        seq: u32,
    },
    /// The probe that begins next is no step of the round robin: its target is the ring neighbour, or a suspect to confirm.
    ExtraProbe {
        /// The member probed.
        target: Arc<str>,
    },
    /// The target's TCP port is closed: the probe ends early.
    ProbeRefused {
        /// The member probed.
        target: Arc<str>,
        /// The number of the probe.
        seq: u32,
    },
    /// A probe is over.
    ProbeEnded {
        /// The member probed.
        target: Arc<str>,
        /// The number of the probe.
        seq: u32,
        /// Whether it was answered, and how.
        result: ProbeResult,
    },
    /// A member's SWIM state changed.
    State {
        /// The member's name.
        member: Arc<str>,
        /// The state held before; `None`: the member was unknown.
        before: Option<State>,
        /// The state held now.
        after: State,
        /// The incarnation held now.
        incarnation: Incarnation,
        /// The member whose claim it was.
        from: Arc<str>,
    },
    /// The Serf layer's status of a member changed.
    Status {
        /// The member's name.
        member: Arc<str>,
        /// The status held before.
        before: Status,
        /// The status held now.
        after: Status,
        /// The Lamport time of the change, on the clock of members.
        ltime: LamportTime,
    },
    /// A suspicion started, or a confirmation shortened it.
    Suspicion {
        /// The suspected member.
        member: Arc<str>,
        /// The member that suspects it.
        from: Arc<str>,
        /// Other members that have suspected it since the first.
        confirmations: u32,
        /// Time until it is declared dead, unless it refutes.
        remaining: Duration,
    },
    /// The accuser that was just counted found the suspect's TCP port closed.
    PortClosed {
        /// The suspected member.
        member: Arc<str>,
        /// The accuser.
        from: Arc<str>,
    },
    /// Fast detection has ceased to apply to a suspicion, which lasts longer for it.
    SuspicionExtended {
        /// The suspected member.
        member: Arc<str>,
        /// Time until it is declared dead, unless it refutes.
        remaining: Duration,
    },
    /// A suspicion ran out without a refutation: the member is declared dead.
    SuspicionOver {
        /// The suspected member.
        member: Arc<str>,
        /// Other members that had suspected it since the first.
        confirmations: u32,
    },
    /// A name is claimed at another address, and its old address does not answer: the name is free.
    Silent {
        /// The name.
        member: Arc<str>,
        /// The address that does not answer.
        addr: SocketAddr,
    },
    /// This node refuted a claim about itself.
    Refuted {
        /// The accuser; this node's own name if the claim was a differing alive message.
        from: Arc<str>,
        /// The state claimed; [`State::Alive`]: alive, but not as it describes itself.
        accusation: State,
        /// The incarnation of the claim.
        accused: Incarnation,
        /// The higher incarnation that it issued.
        incarnation: Incarnation,
    },
    /// The local health score changed; 0 is best.
    Awareness {
        /// The score before.
        before: u32,
        /// The score now, below [`Awareness::max`](crate::config::Awareness::max).
        after: u32,
    },
    /// A broadcast left its queue.
    BroadcastFinished {
        /// The member it is about; `None` for the Serf layer's messages.
        member: Option<Arc<str>>,
        /// Packets that carried it.
        transmits: u32,
        /// It was superseded or evicted before it reached its retransmit limit.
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
        /// The digest of its content; `None`: it was deleted.
        digest: Option<u64>,
    },
    /// A query about the cluster's keys arrived, to be answered by the node itself.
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
