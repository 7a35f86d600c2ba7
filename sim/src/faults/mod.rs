//! Faults: what goes wrong, on which hosts or links, and for how long.
//!
//! Each fault has its own random number generator, so removing one fault from a simulation does not change the random
//! choices of the others.

mod aimed;
mod core;
mod crash_point;
mod draw;
mod fired;
mod forged;
mod hostile;
mod inject;
mod lasting;
mod operator;
mod pick;
mod plan;
mod process;
mod replacement;
mod severity;
mod shape;
mod sort;
mod steps;
mod targets;
mod text;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use self::aimed::Trigger;
pub use self::core::{Core, Fate};
pub use self::crash_point::CrashPoint;
#[doc(hidden)]
pub use self::crash_point::Moment;
pub use self::draw::Group;
pub(crate) use self::draw::members as draw_members;
pub use self::forged::ForgedMessage;
#[doc(hidden)]
pub use self::forged::Lie;
pub(crate) use self::inject::{Effect, Injector};
pub use self::lasting::LastingFault;
pub use self::pick::{LinkPick, Pick};
pub(crate) use self::plan::Faults;
pub(crate) use self::replacement::{MISSING_SEED, Replacement, is_stranger, stranger_name};
pub(crate) use self::severity::Severity;
pub use self::shape::Shape;
pub(crate) use self::sort::{SORTS, sort};
use crate::util::defaults::{is_default, yes};

/// A scheduled fault: what goes wrong, when it begins and how long it lasts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// When the fault begins, measured from the start of the run.
    #[serde(with = "crate::span")]
    pub at: Duration,
    /// How long the fault lasts (`for` in scripts). Default: until the script's [`time`](crate::Script::time) is over.
    #[serde(default, rename = "for", with = "crate::span::option", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Duration>,
    /// Selects the sequence of random numbers that this fault uses, for example to pick hosts. Set it to keep the same
    /// choices when you change the fault's start time. Default: derived from the fault's kind and start time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<u64>,
    /// The kind of fault, with its parameters.
    #[serde(rename = "do")]
    pub what: FaultKind,
}

impl Fault {
    /// Creates a fault. `at` is its start time, measured from the start of the run. `lasts` is its duration.
    #[must_use]
    pub const fn new(at: Duration, lasts: Duration, what: FaultKind) -> Self {
        Fault { at, lasts: Some(lasts), stream: None, what }
    }
}

/// How a crashed process restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestartMode {
    /// The process restarts with the state that it saved on its disk. That state includes the member list only if the
    /// node's `snapshot` setting is enabled.
    #[default]
    WithState,
    /// The process restarts with an empty disk.
    Afresh,
    /// The process restarts with outdated state, as if restored from an old backup. Its saved member list, service
    /// registrations and application data are each cut to the older half of their file.
    OldState,
    /// The process restarts with an empty disk, under the same name but on another port.
    NewAddress,
    /// The process restarts with an empty disk, at the same address but under another name.
    NewName,
    /// The process does not restart.
    Never,
}

#[doc(hidden)]
pub use self::RestartMode as Return;

fn always() -> f64 {
    1.0
}

fn a_tenth() -> f64 {
    0.1
}

/// A kind of fault, with its parameters.
///
/// In every variant, `members` selects the affected hosts, `links` selects the affected network links (default: all),
/// and `rate` is a probability from 0.0 to 1.0. `comes_back` says how a crashed process restarts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[allow(missing_docs, reason = "the fields are explained with their variant")]
#[non_exhaustive]
pub enum FaultKind {
    /// Each packet is lost with probability `rate`.
    Loss {
        rate: f64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Datagrams are lost in bursts. `enter` is the probability that a burst starts, and `leave` is the probability
    /// that a burst in progress ends. Both apply per datagram, separately on each link. `rate` is the probability of
    /// loss during a burst (default: 1.0).
    Burst {
        enter: f64,
        leave: f64,
        #[serde(default = "always")]
        rate: f64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Each datagram is duplicated with probability `rate`. `later` is the maximum time between the arrival of the
    /// original and that of the copy.
    Duplicate {
        rate: f64,
        #[serde(with = "crate::span")]
        later: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Some datagrams are delayed, so that others overtake them. `rate` is the probability that a datagram is delayed.
    /// `later` is the maximum extra delay.
    Reorder {
        rate: f64,
        #[serde(with = "crate::span")]
        later: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Old datagrams are delivered a second time. `rate` is the probability that a datagram is replayed. The copy
    /// follows the original with a random delay: `after` is the minimum delay, and `until` is the maximum.
    ///
    /// The run does not end until all copies have arrived.
    Replay {
        rate: f64,
        #[serde(with = "crate::span")]
        after: Duration,
        #[serde(with = "crate::span")]
        until: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// With probability `rate`, one bit of a datagram is flipped.
    Corrupt {
        rate: f64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Each datagram is truncated with probability `rate`.
    Truncate {
        rate: f64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Datagrams that contain one type of protocol message are lost. `message` names the type: `ping`, `indirect-ping`,
    /// `ack`, `nack`, `suspect`, `alive`, `dead`, `compound`, `user`, `compress` or `digest`. `message` can also be
    /// `gossip`, which drops the datagrams that are not part of a failure detection probe.
    ///
    /// A message matches even if it is wrapped in another. `digest` matches the messages that advertise, request or
    /// resend updates in ring gossip, including those piggybacked on pings and acks. To simulate a member that forwards
    /// no gossip, drop `gossip` on its outgoing links.
    DropType {
        message: String,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Drops a specific datagram. `nth` is its position among the datagrams sent over the selected links during the
    /// fault, counting from 1. Gossip protocol traffic and application traffic are counted separately, so each can lose
    /// one datagram.
    DropNth {
        nth: u64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Traffic gets an extra delay, which has a fixed part and a random part. `min` is the fixed part. `mean` is the
    /// average of the random part, which is exponentially distributed.
    Delay {
        #[serde(with = "crate::span")]
        min: Duration,
        #[serde(with = "crate::span")]
        mean: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Links have limited bandwidth. `bytes_per_second` is the bandwidth of each link. `queue_bytes` is the size of the
    /// queue in which excess traffic waits. Datagrams are dropped while the queue is full.
    Rate {
        bytes_per_second: u64,
        queue_bytes: u64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Oversized datagrams are lost. `bytes` is the largest size that gets through, including 28 bytes of IP and UDP
    /// headers.
    Mtu {
        bytes: usize,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// The selected links stop carrying traffic. Set `datagrams` to block UDP, and `streams` to block TCP. In scripts,
    /// both default to `true`.
    Block {
        #[serde(default = "yes")]
        datagrams: bool,
        #[serde(default = "yes")]
        streams: bool,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Streams (TCP connections) are slow. `bytes_per_second` is their bandwidth on each link. Datagrams are
    /// unaffected.
    SlowStreams {
        bytes_per_second: u64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Traffic is held back until the fault ends, and then delivered in order.
    Clog {
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// One by one, the hosts in `members` have their traffic held back as in [`Clog`](Self::Clog). The hosts are then
    /// released one by one in random order. `over` is the duration of the whole sequence.
    SwizzleClog {
        members: Pick,
        #[serde(with = "crate::span")]
        over: Duration,
    },
    /// The open streams (TCP connections) of the selected hosts are reset immediately. Streams opened during the fault
    /// are reset at random: `rate` is the probability of a reset for each segment sent (default: 0.1).
    ResetStreams {
        members: Pick,
        #[serde(default = "a_tenth")]
        rate: f64,
    },
    /// The network is partitioned. `shape` determines which hosts are cut off from each other.
    Partition { shape: Shape },
    /// A network partition repeatedly appears and heals. `shape` determines which hosts are cut off from each other.
    /// `every` is the duration of each partitioned period and of each healed period.
    Flap {
        shape: Shape,
        #[serde(with = "crate::span")]
        every: Duration,
    },
    /// A network partition heals gradually. `shape` is the initial partition. `stages` is the number of healing steps,
    /// which are evenly spaced over the fault's duration. Each step reconnects the same number of members.
    Mend { shape: Shape, stages: u32 },
    /// Processes crash, and restart when the fault ends. If `rolling` is `true`, they crash one at a time, spread over
    /// the fault's duration.
    Crash {
        members: Pick,
        #[serde(default, rename = "return", skip_serializing_if = "is_default")]
        comes_back: RestartMode,
        #[serde(default, skip_serializing_if = "is_default")]
        rolling: bool,
    },
    /// Each selected process crashes at a specific step of the protocol, and restarts when the fault ends. `moment`
    /// selects the step.
    CrashAt {
        members: Pick,
        moment: CrashPoint,
        #[serde(default, rename = "return", skip_serializing_if = "is_default")]
        comes_back: RestartMode,
    },
    /// Machines lose power until the fault ends. Unflushed writes may be partly lost, and peers get no connection
    /// reset.
    PowerLoss {
        members: Pick,
        #[serde(default, rename = "return", skip_serializing_if = "is_default")]
        comes_back: RestartMode,
    },
    /// Processes freeze: nothing runs, timers fire late, and received datagrams wait in the socket buffer.
    Freeze { members: Pick },
    /// Processes cannot send or receive, but their timers keep firing. This is how HashiCorp's Lifeguard paper on
    /// failure detection models slow members.
    BlockIo { members: Pick },
    /// Processes freeze repeatedly, all at the same time. `on` is the duration of each freeze. `off` is how long the
    /// processes run between freezes.
    Pauses {
        members: Pick,
        #[serde(with = "crate::span")]
        on: Duration,
        #[serde(with = "crate::span")]
        off: Duration,
    },
    /// Like [`Pauses`](Self::Pauses), but each process freezes independently for random durations. `on` is the mean
    /// time frozen, and `off` is the mean time running.
    Naps {
        members: Pick,
        #[serde(with = "crate::span")]
        on: Duration,
        #[serde(with = "crate::span")]
        off: Duration,
    },
    /// Each selected process freezes at a specific step of the protocol, and resumes when the fault ends. `moment`
    /// selects the step.
    FreezeAt { members: Pick, moment: CrashPoint },
    /// Processes are slow. `service` is the extra time needed to handle each input, such as a packet. `queue_bytes`, if
    /// set, limits the backlog of received datagrams. Datagrams that do not fit are dropped.
    ///
    /// The backlog is limited to 212,992 bytes by default. Each datagram counts with its size plus 768 bytes.
    SlowCpu {
        members: Pick,
        #[serde(with = "crate::span")]
        service: Duration,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        queue_bytes: Option<usize>,
    },
    /// The monotonic clocks of the selected hosts jump forward. `by` is the size of the jump.
    ClockJump {
        members: Pick,
        #[serde(with = "crate::span")]
        by: Duration,
    },
    /// The wall clocks of the selected hosts jump back. `by` is the size of the jump. A monotonic clock cannot go back,
    /// so it stands still for that long instead, or until the fault ends if that is sooner.
    ///
    /// In the meantime, timers do not fire, but the process still responds to messages. The wall clock matters when an
    /// agent starts, because the generation of its catalog records is derived from it.
    ClockBack {
        members: Pick,
        #[serde(with = "crate::span")]
        by: Duration,
    },
    /// Clocks run too fast or too slow. `ppm` is the error in parts per million: positive is fast, and negative is
    /// slow.
    ClockDrift { members: Pick, ppm: i64 },
    /// Timers have a low resolution. `grain` is the resolution: each deadline is rounded up to a multiple of it.
    CoarseTimers {
        members: Pick,
        #[serde(with = "crate::span")]
        grain: Duration,
    },
    /// Each timer fires late by a random amount. `by` is the maximum delay.
    LateTimers {
        members: Pick,
        #[serde(with = "crate::span")]
        by: Duration,
    },
    /// Processes freeze together with their clocks, like a suspended virtual machine.
    Suspend { members: Pick },
    /// The disks of `members` are full, so all writes fail.
    FullDisk { members: Pick },
    /// Each selected host sends forged messages to other hosts, in addition to its normal traffic. `every` is the
    /// interval between forged messages. `lies` lists the kinds of messages to forge (default: all).
    Hostile {
        members: Pick,
        #[serde(with = "crate::span")]
        every: Duration,
        #[serde(default = "forged::all", skip_serializing_if = "forged::is_all")]
        lies: Vec<ForgedMessage>,
    },
    /// A firewall rejects new connections from `links.from` to `links.to`, so the port looks closed. Datagrams and open
    /// connections are unaffected.
    Reject {
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Processes crash. When the fault ends, they restart without state and do not rejoin, like a cluster's first node
    /// that waits for others to join it. If `retry` is set, they keep trying in vain to join through an address where
    /// no node runs. The value of `retry` is the interval between attempts.
    RestartAlone {
        members: Pick,
        #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
        retry: Option<Duration>,
    },
    /// Processes crash, and nodes of an unrelated cluster take over their addresses. `after` is the delay between the
    /// crash and the takeover. When the fault ends, the original members restart without their saved state.
    ReuseAddress {
        members: Pick,
        #[serde(with = "crate::span")]
        after: Duration,
    },
    /// Each running member in `members` is replaced with a new one. The old member leaves gracefully, or crashes if
    /// `crash` is set. When the fault ends, a member with a new name, the same tags and an empty disk starts on the same
    /// host and joins. From then on, a simulated operator checks every 5 seconds whether the old member is listed as
    /// failed, and [removes](tidings_core::Command::Remove) it if so.
    Replace {
        members: Pick,
        #[serde(default, skip_serializing_if = "is_default")]
        crash: bool,
    },
    /// A fault that nobody repairs. `kind` selects it (default: random), and `members` defaults to all. A script with
    /// such faults runs a built-in workload of services, and checks that lookups are right in time instead of waiting
    /// for the cluster to recover (`sim/docs/scripts.md#lasting-faults`).
    Lasting {
        #[serde(default)]
        kind: LastingFault,
        #[serde(default)]
        members: Pick,
    },
    /// Disk writes are slow. `write` is how long each one takes, instead of a millisecond.
    SlowDisk {
        members: Pick,
        #[serde(with = "crate::span")]
        write: Duration,
    },
    /// Processes crash while they wait for a disk write. `rate` is the probability for each write (default: 1.0). If
    /// `power_loss` is set, the machine loses power, and with it all or part of the write.
    ///
    /// A process restarts with its state after the time `down`, and can then crash again.
    CrashAtWrite {
        members: Pick,
        #[serde(default = "always")]
        rate: f64,
        #[serde(with = "crate::span")]
        down: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        power_loss: bool,
    },
    /// Like [`CrashAtWrite`](Self::CrashAtWrite), but processes crash just after they have replied to a call, a request
    /// or a command. No write that starts after the reply completes.
    CrashAtReply {
        members: Pick,
        #[serde(default = "always")]
        rate: f64,
        #[serde(with = "crate::span")]
        down: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        power_loss: bool,
    },
}

#[doc(hidden)]
pub use self::FaultKind as Trouble;
