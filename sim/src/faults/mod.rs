//! Faults: what goes wrong, on which hosts or links, and for how long.
//!
//! Each fault has its own RNG stream, so removing one does not change the random choices of the others.

mod core;
mod crash_point;
mod draw;
mod forged;
mod hostile;
mod inject;
mod operator;
mod pick;
mod plan;
mod process;
mod replacement;
mod shape;
mod sort;
mod steps;
mod targets;
mod text;

use std::time::Duration;

use serde::{Deserialize, Serialize};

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
pub use self::pick::{LinkPick, Pick};
pub(crate) use self::plan::Faults;
pub(crate) use self::replacement::{MISSING_SEED, Replacement, is_stranger, stranger_name};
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
    /// The ID of the random number stream for the fault's random choices. Default: derived from the fault's kind and
    /// `at`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<u64>,
    /// The kind of fault, with its parameters.
    #[serde(rename = "do")]
    pub what: FaultKind,
}

impl Fault {
    /// Creates a fault that begins `at` after the start of the run and has the duration `lasts`.
    #[must_use]
    pub const fn new(at: Duration, lasts: Duration, what: FaultKind) -> Self {
        Fault { at, lasts: Some(lasts), stream: None, what }
    }
}

/// How a crashed process restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestartMode {
    /// The process restores the state on its disk. The member list is saved only if `snapshot` is configured.
    #[default]
    WithState,
    /// The process restarts with an empty disk.
    Afresh,
    /// The process restarts with stale state: the first half of the snapshot and logs that it had when it crashed.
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
    /// Packets are lost in bursts. At each datagram on a link, a burst starts with probability `enter` or ends with
    /// probability `leave`. During a burst, datagrams are lost with probability `rate` (default: 1.0).
    Burst {
        enter: f64,
        leave: f64,
        #[serde(default = "always")]
        rate: f64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Each datagram is duplicated with probability `rate`. The copy arrives up to `later` after the original.
    Duplicate {
        rate: f64,
        #[serde(with = "crate::span")]
        later: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// With probability `rate`, a datagram is delayed by up to `later`, so that other datagrams overtake it.
    Reorder {
        rate: f64,
        #[serde(with = "crate::span")]
        later: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// With probability `rate`, a datagram is delivered a second time, with a delay between `after` and `until`.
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
    /// Datagrams that carry a message of the type named by `message` are lost: `ping`, `indirect-ping`, `ack`, `nack`,
    /// `suspect`, `alive`, `dead`, `compound`, `user`, `compress` or `digest`. `message` can also be `gossip`, which
    /// drops the datagrams that are not part of a failure detection probe.
    DropType {
        message: String,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// The `nth` datagram sent over `links` during the fault is lost, counting from 1.
    /// Protocol and application datagrams are counted separately.
    DropNth {
        nth: u64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// All traffic is delayed by `min` plus an exponentially distributed time whose mean is `mean`.
    Delay {
        #[serde(with = "crate::span")]
        min: Duration,
        #[serde(with = "crate::span")]
        mean: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Links carry at most `bytes_per_second`, and queue at most `queue_bytes`.
    Rate {
        bytes_per_second: u64,
        queue_bytes: u64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Datagrams larger than `bytes`, including 28 bytes of IP and UDP headers, are lost.
    Mtu {
        bytes: usize,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Links block datagrams, streams or both.
    Block {
        #[serde(default = "yes")]
        datagrams: bool,
        #[serde(default = "yes")]
        streams: bool,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Limits streams to `bytes_per_second` on each link. Datagrams are unaffected.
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
    /// One by one, the hosts in `members` have their traffic held back as in [`Clog`](Self::Clog). The members are then
    /// released one by one in random order. `over` is the duration of the whole sequence.
    SwizzleClog {
        members: Pick,
        #[serde(with = "crate::span")]
        over: Duration,
    },
    /// The open streams of `members` are reset immediately. On streams opened later, each segment sent causes a reset
    /// with probability `rate` (default: 0.1).
    ResetStreams {
        members: Pick,
        #[serde(default = "a_tenth")]
        rate: f64,
    },
    /// The network is partitioned as `shape` describes.
    Partition { shape: Shape },
    /// A partition that alternately appears and heals at the interval `every`.
    Flap {
        shape: Shape,
        #[serde(with = "crate::span")]
        every: Duration,
    },
    /// A partition that heals in `stages`, evenly spaced over the fault's duration. Each stage reconnects the same
    /// number of members.
    Mend { shape: Shape, stages: u32 },
    /// Processes crash, and restart when the fault ends. With `rolling`, they crash one at a time, spread over the
    /// fault's duration.
    Crash {
        members: Pick,
        #[serde(default, rename = "return", skip_serializing_if = "is_default")]
        comes_back: RestartMode,
        #[serde(default, skip_serializing_if = "is_default")]
        rolling: bool,
    },
    /// Each selected process crashes when it reaches the protocol step `moment`, and restarts when the fault ends.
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
    /// Processes cannot send or receive, but their timers keep firing. This is how the Lifeguard paper models slow
    /// members.
    BlockIo { members: Pick },
    /// Processes repeatedly freeze for `on`, then run for `off`.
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
    /// Each selected process freezes when it reaches the protocol step `moment`, and resumes when the fault ends.
    FreezeAt { members: Pick, moment: CrashPoint },
    /// Processes are slow: handling each input takes the extra time `service`. If `queue_bytes` is set, it limits the
    /// backlog of received datagrams, and datagrams that do not fit are dropped.
    SlowCpu {
        members: Pick,
        #[serde(with = "crate::span")]
        service: Duration,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        queue_bytes: Option<usize>,
    },
    /// The monotonic clocks of `members` jump forward by the duration `by`.
    ClockJump {
        members: Pick,
        #[serde(with = "crate::span")]
        by: Duration,
    },
    /// Clocks are set back. Wall-clock time jumps back immediately, while the monotonic time that processes measure
    /// stops until the clock has caught up or the fault ends.
    ClockBack {
        members: Pick,
        #[serde(with = "crate::span")]
        by: Duration,
    },
    /// Clocks run fast by `ppm` parts per million, or slow if it is negative.
    ClockDrift { members: Pick, ppm: i64 },
    /// Timers fire only at multiples of `grain`.
    CoarseTimers {
        members: Pick,
        #[serde(with = "crate::span")]
        grain: Duration,
    },
    /// Each timer fires late, by a random time up to `by`.
    LateTimers {
        members: Pick,
        #[serde(with = "crate::span")]
        by: Duration,
    },
    /// Processes freeze together with their clocks, like a suspended virtual machine.
    Suspend { members: Pick },
    /// The disks of `members` are full, so all writes fail.
    FullDisk { members: Pick },
    /// Each of these hosts sends a forged message to another host at the interval `every`, in addition to its node's
    /// genuine traffic. `lies` lists the kinds of messages to forge (default: all).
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
    /// that waits for others to join it. If `retry` is set, they try at that interval to join an address where no node
    /// runs.
    RestartAlone {
        members: Pick,
        #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
        retry: Option<Duration>,
    },
    /// Processes crash. After the delay `after`, a node of another cluster starts at each crashed member's address.
    /// When the fault ends, the original members restart without state.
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
}

#[doc(hidden)]
pub use self::FaultKind as Trouble;
