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
    /// The input or timer that the node was handling when it made the decision.
    pub cause: Cause,
    /// What the node decided.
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
        /// Number of members that pinged the target for this node, and reported in time that they got no ack either.
        /// Such a report is called a nack.
        nacks: u8,
        /// Number of members that were asked to ping the target for this node and to send a nack (negative ack) if it
        /// did not respond.
        expected: u8,
    },
}

/// A protocol decision that a node made, as reported in a [`Trace`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Decision {
    /// This node started a probe: it pinged `target` to check that the member is alive.
    ProbeStarted {
        /// The name of the member being probed.
        target: Arc<str>,
        /// The probe's sequence number.
        seq: u32,
    },
    /// `target` did not acknowledge a ping in time, so this node asks other members to ping it, and also tries TCP.
    ProbeLate {
        /// The name of the member being probed.
        target: Arc<str>,
        /// The probe's sequence number.
        seq: u32,
    },
    /// This node is starting a probe outside its round-robin schedule, to detect a failure sooner. The target is a
    /// suspected member, or this node's neighbor on a hash ring of member names.
    ExtraProbe {
        /// The name of the member being probed.
        target: Arc<str>,
    },
    /// The probed member's host refused a TCP connection. This suggests a crash, so this node ends the probe early.
    ProbeRefused {
        /// The name of the member being probed.
        target: Arc<str>,
        /// The probe's sequence number.
        seq: u32,
    },
    /// This node finished probing `target`, with or without a response.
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
    /// A member's [`Status`], which is what the application sees, changed on this node.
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
    /// This node gave a suspected member more time to prove that it is alive. This happens if the member is restarting,
    /// if this node stalled, or if [fast failure detection](crate::config::Suspicion::fast) is no longer in effect.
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
    /// A node at a new address claimed an existing member's name. This node pinged the member's old address and got no
    /// response, so it accepts the new address.
    Silent {
        /// The member name being taken over.
        member: Arc<str>,
        /// The member's old address, which did not respond.
        addr: SocketAddr,
    },
    /// This node received a message that called it suspect, dead or left, or that had incorrect details about it. It
    /// refuted the claim by announcing that it is alive, with a higher incarnation number.
    Refuted {
        /// The name of the member that made the claim about this node. An `alive` message does not name its author, so
        /// in that case this is the local node's name.
        from: Arc<str>,
        /// The state that this node was claimed to be in. [`State::Alive`] means an `alive` message with incorrect
        /// details.
        accusation: State,
        /// The incarnation number that the refuted message gave for this node.
        accused: Incarnation,
        /// The new, higher incarnation number that this node announced.
        incarnation: Incarnation,
    },
    /// This node's score for its own health changed. 0 is healthy, and a higher score makes the node probe more slowly.
    Awareness {
        /// The previous health score.
        before: u32,
        /// The new health score, which is always less than [`Awareness::max`](crate::config::Awareness::max).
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
    /// This node's failure detector (SWIM) stopped tracking a member that died or left a while ago.
    Forgotten {
        /// The name of the member that is no longer tracked.
        member: Arc<str>,
    },
    /// This node wrote or deleted a record in the service registry, and gossips the change.
    RecordWritten {
        /// The key that identifies the record in the service registry.
        key: Box<Key>,
        /// The record's new version.
        stamp: Stamp,
        /// The digest of the record's content, or `None` if the record was deleted.
        digest: Option<u64>,
    },
    /// This node received a request to list or change its gossip encryption keys. The node responds without involving
    /// the application.
    KeyQuery {
        /// The operation: `install-key`, `use-key`, `remove-key` or `list-keys`.
        operation: &'static str,
    },
    /// This node received a request to change its gossip encryption keys, but could not apply or save the change.
    KeyQueryFailed {
        /// The error message that this node sent back to the requester.
        reason: Arc<str>,
    },
    /// This node concluded that a firewall rejects TCP connections to a suspected member. It therefore stops treating
    /// refused connections as evidence that the member has crashed.
    Firewalled {
        /// The suspected member.
        member: Arc<str>,
    },
}
