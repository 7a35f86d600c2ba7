//! Faults: what goes wrong, where, from when to when.
//!
//! Each fault has its own RNG stream, so removing one does not change the random choices of the others.

mod core;
mod crash_point;
mod draw;
mod forged;
mod hostile;
mod inject;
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

/// A fault: when, how long, and what.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// When it begins, from the start of the run.
    #[serde(with = "crate::span")]
    pub at: Duration,
    /// How long it lasts; absent: until the faults' time is over.
    #[serde(default, rename = "for", with = "crate::span::option", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Duration>,
    /// Number of its random stream; absent: one that follows from its kind and `at`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<u64>,
    /// The kind of fault, with its parameters.
    #[serde(rename = "do")]
    pub what: FaultKind,
}

impl Fault {
    /// A fault that begins at `at`.
    #[must_use]
    pub const fn new(at: Duration, lasts: Duration, what: FaultKind) -> Self {
        Fault { at, lasts: Some(lasts), stream: None, what }
    }
}

/// How a crashed process restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestartMode {
    /// With the state on its disk, if `snapshot` is configured; otherwise without state.
    #[default]
    WithState,
    /// With an empty disk.
    Afresh,
    /// With the snapshot as it was half of the fault's time before.
    OldState,
    /// Without state, at another address.
    NewAddress,
    /// Without state, at the same address under another name.
    NewName,
    /// Never.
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

/// What can go wrong.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[allow(missing_docs, reason = "the fields are explained with their variant")]
pub enum FaultKind {
    /// A share of the packets is lost.
    Loss {
        rate: f64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Packets are lost in bursts: chances to enter and to leave one, and the share lost within.
    Burst {
        enter: f64,
        leave: f64,
        #[serde(default = "always")]
        rate: f64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// A share of the datagrams arrives twice, the second later by at most `later`.
    Duplicate {
        rate: f64,
        #[serde(with = "crate::span")]
        later: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// A share of the datagrams is late by at most `later`, and overtaken.
    Reorder {
        rate: f64,
        #[serde(with = "crate::span")]
        later: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// A share of the datagrams comes again, between `after` and `until` later.
    Replay {
        rate: f64,
        #[serde(with = "crate::span")]
        after: Duration,
        #[serde(with = "crate::span")]
        until: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// A share of the datagrams has a bit flipped.
    Corrupt {
        rate: f64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// A share of the datagrams is truncated.
    Truncate {
        rate: f64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Datagrams that carry a message of a type are lost: `ping`, `indirect-ping`, `ack`, `nack`,
    /// `suspect`, `alive`, `dead`, `compound`, `user`, `compress`; or packets of `gossip`, which
    /// belong to no probe.
    DropType {
        message: String,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// The `nth` datagram, from 1, is lost.
    DropNth {
        nth: u64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Everything takes longer, by an exponential time with this mean and floor.
    Delay {
        #[serde(with = "crate::span")]
        min: Duration,
        #[serde(with = "crate::span")]
        mean: Duration,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Links carry this many bytes a second, and queue this many.
    Rate {
        bytes_per_second: u64,
        queue_bytes: u64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Datagrams above this size, headers included, are lost.
    Mtu {
        bytes: usize,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Nothing passes; or only streams, or only datagrams, do.
    Block {
        #[serde(default = "yes")]
        datagrams: bool,
        #[serde(default = "yes")]
        streams: bool,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// Limits streams to this many bytes a second on each link. Datagrams are unaffected.
    SlowStreams {
        bytes_per_second: u64,
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// What is sent waits, then arrives in order.
    Clog {
        #[serde(default, skip_serializing_if = "is_default")]
        links: LinkPick,
    },
    /// The links of these members are clogged one by one over `over`, and released one by one in
    /// another order.
    SwizzleClog {
        members: Pick,
        #[serde(with = "crate::span")]
        over: Duration,
    },
    /// The streams of these members are reset: those that are open at once, and of later ones each
    /// part ends its stream with a chance of `rate`.
    ResetStreams {
        members: Pick,
        #[serde(default = "a_tenth")]
        rate: f64,
    },
    /// The network is partitioned.
    Partition { shape: Shape },
    /// As a partition, but it comes and goes every `every`.
    Flap {
        shape: Shape,
        #[serde(with = "crate::span")]
        every: Duration,
    },
    /// A partition that heals in `stages`, evenly spaced over the fault's time. Each stage reconnects the
    /// same number of members.
    Mend { shape: Shape, stages: u32 },
    /// Processes end; they come back when the fault ends. `rolling`: one after the other, spread
    /// over the fault's time.
    Crash {
        members: Pick,
        #[serde(default, rename = "return", skip_serializing_if = "is_default")]
        comes_back: RestartMode,
        #[serde(default, skip_serializing_if = "is_default")]
        rolling: bool,
    },
    /// Each of these processes ends at the crash point, and restarts when the fault ends.
    CrashAt {
        members: Pick,
        moment: CrashPoint,
        #[serde(default, rename = "return", skip_serializing_if = "is_default")]
        comes_back: RestartMode,
    },
    /// Machines lose power: unflushed writes tear, and their streams are not reset.
    PowerLoss {
        members: Pick,
        #[serde(default, rename = "return", skip_serializing_if = "is_default")]
        comes_back: RestartMode,
    },
    /// Processes stand still: nothing runs, timers are late; received datagrams wait in the
    /// socket's buffer.
    Freeze { members: Pick },
    /// Processes cannot send or receive, while their timers run (the Lifeguard paper's anomaly).
    BlockIo { members: Pick },
    /// Processes freeze for `on`, run for `off`, and again.
    Pauses {
        members: Pick,
        #[serde(with = "crate::span")]
        on: Duration,
        #[serde(with = "crate::span")]
        off: Duration,
    },
    /// As pauses, but independent for each process, with random durations that have these means.
    Naps {
        members: Pick,
        #[serde(with = "crate::span")]
        on: Duration,
        #[serde(with = "crate::span")]
        off: Duration,
    },
    /// Each of these processes freezes at the crash point, until the fault ends.
    FreezeAt { members: Pick, moment: CrashPoint },
    /// Each input takes this much time. Received data beyond `queue_bytes` of backlog is dropped.
    SlowCpu {
        members: Pick,
        #[serde(with = "crate::span")]
        service: Duration,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        queue_bytes: Option<usize>,
    },
    /// Clocks jump forward.
    ClockJump {
        members: Pick,
        #[serde(with = "crate::span")]
        by: Duration,
    },
    /// Clocks are set back: the time of day goes back at once, while the time that processes measure
    /// stands still until it has caught up, or the fault ends.
    ClockBack {
        members: Pick,
        #[serde(with = "crate::span")]
        by: Duration,
    },
    /// Clocks run fast, or slow if negative, by parts in a million.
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
    /// Processes stand still together with their clocks, as a virtual machine that is suspended.
    Suspend { members: Pick },
    /// Disks are full.
    FullDisk { members: Pick },
    /// Each of these hosts sends a forged message to another host at the interval `every`, in addition to its
    /// node's genuine traffic.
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
    /// Processes end. When the fault ends they restart without state and join no member, as a seed host does. With
    /// `retry`, they look for a seed that does not exist at this interval.
    RestartAlone {
        members: Pick,
        #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
        retry: Option<Duration>,
    },
    /// Processes end, and `after` this time a node of another cluster starts at each one's address. When the fault ends,
    /// the members come back without state.
    ReuseAddress {
        members: Pick,
        #[serde(with = "crate::span")]
        after: Duration,
    },
}

#[doc(hidden)]
pub use self::FaultKind as Trouble;
