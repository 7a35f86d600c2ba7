//! Faults drawn at random, by group.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{CrashPoint, FaultKind, LinkPick, Pick, RestartMode, Shape};
use crate::rng::SeededRng;

/// The share of the random crashes that are aimed at writes and replies.
const AIMED: f64 = 0.3;

/// A category of faults. Scripts use groups to choose which kinds of faults are generated at random.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Group {
    /// Packets that are lost, duplicated, replayed or reordered.
    Packets,
    /// High-latency, low-bandwidth and small-MTU links.
    Delay,
    /// Links that hold back or block traffic, firewalls that reject connections, and streams that are slow or reset.
    Links,
    /// Network partitions.
    Partitions,
    /// Crashes and restarts.
    Process,
    /// Processes that freeze, cannot reach the network, or are slow.
    Slowness,
    /// Clocks that are wrong, and timers that are late.
    Clocks,
    /// Full and slow disks.
    Resources,
    /// Corrupted or truncated packets.
    Damage,
    /// Hosts that forge messages.
    Hostile,
}

impl Group {
    /// All variants.
    pub const ALL: [Group; 10] = [
        Self::Packets,
        Self::Delay,
        Self::Links,
        Self::Partitions,
        Self::Process,
        Self::Slowness,
        Self::Clocks,
        Self::Resources,
        Self::Damage,
        Self::Hostile,
    ];

    /// Returns the group's name in scripts.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Packets => "packets",
            Self::Delay => "delay",
            Self::Links => "links",
            Self::Partitions => "partitions",
            Self::Process => "process",
            Self::Slowness => "slowness",
            Self::Clocks => "clocks",
            Self::Resources => "resources",
            Self::Damage => "damage",
            Self::Hostile => "hostile",
        }
    }

    /// Returns whether this group's faults corrupt or forge packets, which is true for `Damage` and `Hostile`.
    #[must_use]
    pub const fn lies(self) -> bool {
        matches!(self, Self::Damage | Self::Hostile)
    }

    /// Draws a random fault from this group.
    pub(crate) fn draw_fault(self, rng: &mut SeededRng, n: usize) -> FaultKind {
        match self {
            Self::Packets => packets(rng),
            Self::Delay => delay(rng),
            Self::Links => link(rng),
            Self::Partitions => partition(rng),
            Self::Process => {
                let untimed = process(rng);
                if rng.chance(AIMED) { aimed(rng, n) } else { untimed }
            }
            Self::Slowness => slowness(rng),
            Self::Clocks => clock(rng),
            Self::Resources => disk(rng),
            Self::Damage => damage(rng),
            Self::Hostile => hostile(rng, n),
        }
    }
}

impl FaultKind {
    /// Returns the group that this fault belongs to.
    #[must_use]
    pub const fn group(&self) -> Group {
        match self {
            Self::Loss { .. }
            | Self::Burst { .. }
            | Self::Duplicate { .. }
            | Self::Reorder { .. }
            | Self::Replay { .. }
            | Self::DropType { .. }
            | Self::DropNth { .. } => Group::Packets,
            Self::Delay { .. } | Self::Rate { .. } | Self::Mtu { .. } => Group::Delay,
            Self::Block { .. }
            | Self::Reject { .. }
            | Self::Lasting { .. }
            | Self::SlowStreams { .. }
            | Self::Clog { .. }
            | Self::SwizzleClog { .. }
            | Self::ResetStreams { .. } => Group::Links,
            Self::Partition { .. } | Self::Flap { .. } | Self::Mend { .. } => Group::Partitions,
            Self::Crash { .. }
            | Self::CrashAt { .. }
            | Self::CrashAtWrite { .. }
            | Self::CrashAtReply { .. }
            | Self::PowerLoss { .. }
            | Self::RestartAlone { .. }
            | Self::Replace { .. }
            | Self::ReuseAddress { .. } => Group::Process,
            Self::Freeze { .. }
            | Self::FreezeAt { .. }
            | Self::BlockIo { .. }
            | Self::Pauses { .. }
            | Self::Naps { .. }
            | Self::SlowCpu { .. } => Group::Slowness,
            Self::ClockJump { .. }
            | Self::ClockBack { .. }
            | Self::ClockDrift { .. }
            | Self::CoarseTimers { .. }
            | Self::LateTimers { .. }
            | Self::Suspend { .. } => Group::Clocks,
            Self::FullDisk { .. } | Self::SlowDisk { .. } => Group::Resources,
            Self::Corrupt { .. } | Self::Truncate { .. } => Group::Damage,
            Self::Hostile { .. } => Group::Hostile,
        }
    }
}

const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// Draws a random selection of members: one or two, a quarter, or half.
pub(crate) fn members(rng: &mut SeededRng) -> Pick {
    match rng.below(4) {
        0 => Pick::Share(0.5),
        1 => Pick::Share(0.25),
        _ => Pick::Random(1 + rng.index(2)),
    }
}

fn links(rng: &mut SeededRng) -> LinkPick {
    match rng.below(4) {
        0 => LinkPick { from: members(rng), to: Pick::All, both: rng.chance(0.5) },
        1 => LinkPick { from: members(rng), to: members(rng), both: rng.chance(0.5) },
        _ => LinkPick::default(),
    }
}

fn shape(rng: &mut SeededRng) -> Shape {
    match rng.below(10) {
        0 => Shape::Halves,
        1 => Shape::Thirds,
        2 => Shape::IsolateOne,
        3 => Shape::UniformAssignment,
        4 => Shape::OneWay(members(rng)),
        5 => Shape::Bridge,
        6 => Shape::Ring,
        7 => Shape::Star,
        8 => Shape::Zones,
        _ => Shape::UniformSize,
    }
}

fn comes_back(rng: &mut SeededRng) -> RestartMode {
    match rng.below(6) {
        0 => RestartMode::Afresh,
        1 => RestartMode::OldState,
        2 => RestartMode::NewName,
        3 => RestartMode::NewAddress,
        4 => RestartMode::Never,
        _ => RestartMode::WithState,
    }
}

fn packets(rng: &mut SeededRng) -> FaultKind {
    let rate = rng.unit() * 0.3;
    match rng.below(7) {
        0 => FaultKind::Loss { rate, links: links(rng) },
        1 => FaultKind::Burst { enter: 0.1 * rng.unit(), leave: 0.5, rate: 1.0, links: links(rng) },
        2 => FaultKind::Duplicate { rate, later: ms(rng.below(500)), links: links(rng) },
        3 => FaultKind::Reorder { rate, later: ms(rng.below(500)), links: links(rng) },
        4 => {
            let until = [ms(1000), ms(30_000), ms(300_000)][rng.index(3)];
            FaultKind::Replay { rate: 0.1 * rate, after: ms(100), until, links: links(rng) }
        }
        5 => FaultKind::DropNth { nth: 1 + rng.below(200), links: links(rng) },
        _ => {
            let message = super::SORTS[rng.index(super::SORTS.len())].0.to_owned();
            FaultKind::DropType { message, links: links(rng) }
        }
    }
}

fn delay(rng: &mut SeededRng) -> FaultKind {
    match rng.below(3) {
        0 => FaultKind::Delay { min: ms(rng.below(50)), mean: ms(rng.below(400)), links: links(rng) },
        1 => FaultKind::Rate {
            bytes_per_second: 500 + rng.below(20_000),
            queue_bytes: 2000 + rng.below(20_000),
            links: links(rng),
        },
        _ => FaultKind::Mtu { bytes: 128 + rng.index(1300), links: links(rng) },
    }
}

fn link(rng: &mut SeededRng) -> FaultKind {
    match rng.below(6) {
        0 => FaultKind::Block { datagrams: true, streams: false, links: links(rng) },
        1 => FaultKind::Block { datagrams: false, streams: true, links: links(rng) },
        2 => FaultKind::Clog { links: links(rng) },
        3 => FaultKind::SwizzleClog { members: members(rng), over: ms(1000 + rng.below(20_000)) },
        4 => FaultKind::SlowStreams { bytes_per_second: 100 + rng.below(10_000), links: links(rng) },
        _ => FaultKind::ResetStreams { members: members(rng), rate: 0.3 * rng.unit() },
    }
}

fn partition(rng: &mut SeededRng) -> FaultKind {
    if rng.chance(0.3) {
        return FaultKind::Flap { shape: shape(rng), every: ms(500 + rng.below(8000)) };
    }
    if rng.chance(0.3) {
        return FaultKind::Mend { shape: shape(rng), stages: 2 + rng.below(4) as u32 };
    }
    FaultKind::Partition { shape: shape(rng) }
}

fn process(rng: &mut SeededRng) -> FaultKind {
    let (members, comes_back) = (members(rng), comes_back(rng));
    if rng.chance(0.4) {
        return FaultKind::PowerLoss { members, comes_back };
    }
    if rng.chance(0.3) {
        let moment = CrashPoint::ALL[rng.index(CrashPoint::ALL.len())];
        return FaultKind::CrashAt { members, moment, comes_back };
    }
    FaultKind::Crash { members, comes_back, rolling: rng.chance(0.3) }
}

fn aimed(rng: &mut SeededRng, n: usize) -> FaultKind {
    // A replicated service loses data only if most of its replicas do.
    let members = if rng.chance(0.7) { Pick::Random(n.min(5)) } else { members(rng) };
    // After a long outage, newer writes would cover up the damage.
    let (rate, down) = ([0.1, 0.3, 0.5, 0.8][rng.index(4)], ms([5, 20, 100, 1000][rng.index(4)]));
    let power_loss = rng.chance(0.75);
    if rng.chance(0.6) {
        return FaultKind::CrashAtWrite { members, rate, down, power_loss };
    }
    FaultKind::CrashAtReply { members, rate, down, power_loss }
}

fn disk(rng: &mut SeededRng) -> FaultKind {
    let members = members(rng);
    if rng.chance(0.5) {
        return FaultKind::SlowDisk { members, write: ms(10 + rng.below(1000)) };
    }
    FaultKind::FullDisk { members }
}

fn slowness(rng: &mut SeededRng) -> FaultKind {
    match rng.below(6) {
        0 => FaultKind::Freeze { members: members(rng) },
        1 => FaultKind::BlockIo { members: members(rng) },
        2 => {
            let (on, off) = (ms(100 + rng.below(5000)), ms(1 + rng.below(5000)));
            FaultKind::Pauses { members: members(rng), on, off }
        }
        3 => {
            let (on, off) = (ms(100 + rng.below(5000)), ms(100 + rng.below(10_000)));
            FaultKind::Naps { members: members(rng), on, off }
        }
        4 => {
            let moment = CrashPoint::ALL[rng.index(CrashPoint::ALL.len())];
            FaultKind::FreezeAt { members: members(rng), moment }
        }
        _ => {
            let (members, service) = (members(rng), ms(1 + rng.below(60)));
            let queue_bytes = rng.chance(0.5).then(|| 2000 + rng.index(50_000));
            FaultKind::SlowCpu { members, service, queue_bytes }
        }
    }
}

fn clock(rng: &mut SeededRng) -> FaultKind {
    match rng.below(6) {
        0 => FaultKind::ClockJump { members: members(rng), by: ms(1 + rng.below(120_000)) },
        1 => FaultKind::ClockDrift { members: members(rng), ppm: rng.below(200_000) as i64 - 100_000 },
        2 => FaultKind::CoarseTimers { members: members(rng), grain: ms(1 + rng.below(200)) },
        3 => FaultKind::ClockBack { members: members(rng), by: ms(1 + rng.below(120_000)) },
        4 => FaultKind::LateTimers { members: members(rng), by: ms(1 + rng.below(500)) },
        _ => FaultKind::Suspend { members: members(rng) },
    }
}

fn damage(rng: &mut SeededRng) -> FaultKind {
    let rate = rng.unit() * 0.3;
    if rng.chance(0.5) {
        return FaultKind::Corrupt { rate, links: links(rng) };
    }
    FaultKind::Truncate { rate, links: links(rng) }
}

fn hostile(rng: &mut SeededRng, n: usize) -> FaultKind {
    let members = Pick::Random(1 + rng.index((n / 10).max(1)));
    let every = ms(100 + rng.below(3000));
    let mut lies = super::ForgedMessage::ALL.to_vec();
    lies.retain(|_| rng.chance(0.6));
    if lies.is_empty() {
        lies.push(super::ForgedMessage::ALL[rng.index(super::ForgedMessage::ALL.len())]);
    }
    FaultKind::Hostile { members, every, lies }
}
