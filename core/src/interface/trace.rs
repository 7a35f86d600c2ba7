//! Decisions and their causes, for simulators, invariants and `explain`.
//!
//! Off unless [`Config::trace`](crate::Config::trace) is set; nothing in the node depends on it.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::net::SocketAddr;
use core::time::Duration;

use crate::interface::lamport::LamportTime;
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

/// The result of a probe, in which this node pings another member (the target) and waits for an acknowledgment (ack).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProbeResult {
    /// The target's ack arrived over UDP, directly or relayed by another member.
    Acked,
    /// The target's ack arrived only over TCP.
    AckedByStream,
    /// No ack came in time.
    Failed {
        /// Number of nacks (negative acks) received in time. When a direct ping fails, this node asks other members to
        /// ping the target. Those members send a nack if they get no response either.
        nacks: u8,
        /// Number of nacks (negative acks) that this node expected. When a direct ping fails, this node asks other
        /// members to ping the target, and to send a nack if they get no response either.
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
    /// This node is pinging a member ahead of that member's regular turn, to detect a failure sooner. The member is
    /// either already suspected, or one that this node watches because they are neighbors when names are sorted by
    /// hash.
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
    /// This node's failure detector changed a member's [`State`], for example from alive to suspect.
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
        /// The Lamport time of the member's latest known join or leave announcement.
        ltime: LamportTime,
    },
    /// This node began to suspect that a member has failed, or learned that another member shares the suspicion. Such
    /// confirmations shorten the wait before the suspected member is declared dead.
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
    /// A member that is suspected of having failed refused a TCP connection from one of the members that suspect it.
    /// This is evidence that the suspected member has crashed and is not merely slow.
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
    /// A member suspected of having failed did not prove in time that it is alive, so this node declares the member
    /// dead.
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
    /// This node refuted a false claim about itself, by announcing that it is alive with a higher [`Incarnation`]
    /// number. The claim either called this node suspect, dead or left, or gave incorrect details about it.
    Refuted {
        /// The name of the member that made the false claim about this node. If `accusation` is [`State::Alive`], the
        /// message does not identify its author, and this field holds this node's own name.
        from: Arc<str>,
        /// The state that the refuted message claimed this node was in. [`State::Alive`] means that the state was
        /// right, but other details about this node were wrong.
        accusation: State,
        /// The incarnation number that the refuted message gave for this node.
        accused: Incarnation,
        /// The new, higher incarnation number that this node announced.
        incarnation: Incarnation,
    },
    /// This node's estimate of its own health changed. The score is 0 when healthy, and rises on signs that this node
    /// itself is slow or poorly connected. A higher score makes the node probe other members more slowly.
    Awareness {
        /// The previous health score.
        before: u32,
        /// The new health score, which is always less than [`Awareness::max`](crate::config::Awareness::max).
        after: u32,
    },
    /// This node stopped gossiping a message, and removed it from the outgoing queue.
    BroadcastFinished {
        /// The name of the member that the message is about, or `None` for Serf messages such as user events.
        member: Option<Arc<str>>,
        /// Number of packets that carried the message.
        transmits: u32,
        /// `true` if the message was removed early, because a newer message replaced it or it was evicted from the
        /// queue. `false` if it was sent the full number of times.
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
