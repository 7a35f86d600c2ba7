//! Random scripts: a mixture of faults, work and settings drawn from a seed (swarm testing).

use std::iter::repeat_with;
use std::time::Duration;

use super::{Random, Route, Script, Settings, Variant};
use crate::faults::{Core, Fate, Fault, FaultKind, Group, LinkPick, Pick, RestartMode, Shape, draw_members};
use crate::net::Latency;
use crate::rng::{Purpose, SeededRng};
use crate::workload::{Task, Work};

/// RNG streams of random faults and work are numbered from here, to separate them from those written in the script.
const STREAMS_FROM: u64 = 1000;
/// RNG streams of random registry work are numbered from here.
const SERVICES_FROM: u64 = 1 << 20;
/// Choices made once for the whole script each have a separate RNG stream.
const CORE_STREAM: u64 = u64::MAX;
const SIZE_STREAM: u64 = u64::MAX - 1;
const GROUP_STREAM: u64 = u64::MAX - 2;
const SETTINGS_STREAM: u64 = u64::MAX - 3;
const ZONE_STREAM: u64 = u64::MAX - 4;
const RINGS_STREAM: u64 = u64::MAX - 5;
const ACCIDENT_STREAM: u64 = u64::MAX - 6;
const REPLACEMENT_STREAM: u64 = u64::MAX - 7;
/// The chance that a fault group is enabled. Each seed picks one: sparse, medium or dense.
const DENSITIES: [f64; 3] = [0.25, 0.5, 0.9];
/// Weight of faults that corrupt or forge packets. It is low because they suspend some invariants.
const FORGERY_WEIGHT: f64 = 0.4;

impl Random {
    /// The fault groups enabled for a seed.
    fn groups(&self, mut rng: SeededRng) -> Vec<Group> {
        let all = self.allowed_groups();
        let density = DENSITIES[rng.index(DENSITIES.len())];
        let mut some: Vec<Group> = Vec::new();
        for group in &all {
            let share = if group.lies() { density * FORGERY_WEIGHT } else { density };
            // Each group has its own substream, so removing one group does not affect the others.
            if rng.part(*group as u64).chance(share) {
                some.push(*group);
            }
        }
        if some.is_empty() {
            some.extend(all.get(rng.index(all.len())));
        }
        some
    }
}

impl Script {
    /// Returns a copy of the script with its `[random]` section replaced by the faults, workloads and settings that
    /// `seed` generates. You can save, edit and replay the copy.
    #[must_use]
    pub fn expand(&self, seed: u64) -> Script {
        let mut script = self.expand_random(seed);
        script.expand_lasting(seed);
        script
    }

    fn expand_random(&self, seed: u64) -> Script {
        let mut script = self.clone();
        let Some(random) = script.random.take() else { return script };
        let draw = SeededRng::of(seed, Purpose::Script, 0);
        if let Some(min) = random.members_min {
            script.members = size(min, script.members, draw.part(SIZE_STREAM).unit());
        }
        add_faults(&mut script, &random, &draw);
        let mut rng = draw.part(ACCIDENT_STREAM);
        if rng.chance(random.accidents) && random.allows_accidents() {
            let mut accidents = repeat_with(|| accident(&script, &mut rng));
            let allowed = accidents.find(|faults| !faults.iter().any(|fault| random.excludes(&fault.what)));
            script.fault.extend(allowed.into_iter().flatten());
        }
        let mut rng = draw.part(REPLACEMENT_STREAM);
        if rng.chance(random.replacements) {
            add_replacements(&mut script, &random, &mut rng);
        }
        for number in 0..random.work as u64 {
            let mut rng = draw.part(STREAMS_FROM + number);
            let at = rng.between(Duration::ZERO, script.time * 3 / 4);
            let every = rng.between(Duration::from_millis(500), Duration::from_secs(20));
            let times = 1 + rng.below(5) as u32;
            let what = task(&mut rng);
            let every = (times > 1).then_some(every);
            script.work.push(Work { at, every, times, stream: Some(STREAMS_FROM + number), what });
        }
        for number in 0..random.registry as u64 {
            let stream = SERVICES_FROM + number;
            let mut rng = draw.part(stream);
            let at = rng.between(Duration::ZERO, script.time * 3 / 4);
            let every = rng.between(Duration::from_millis(200), Duration::from_secs(10));
            let times = 1 + rng.below(12) as u32;
            let what = Task::Registry(crate::registry::draw_task(&mut rng));
            let every = (times > 1).then_some(every);
            script.work.push(Work { at, every, times, stream: Some(stream), what });
        }
        let mut rng = draw.part(SETTINGS_STREAM);
        if rng.chance(random.settings) {
            add_settings(&mut script, &mut rng);
        }
        let mut rng = draw.part(RINGS_STREAM);
        if rng.chance(random.settings) {
            let members = Pick::Share([0.1, 0.5, 0.9][rng.index(3)]);
            let config = Settings { rings: Some(false), ..Settings::default() };
            script.variant.push(Variant { members, config, stream: Some(STREAMS_FROM + 3) });
        }
        let mut rng = draw.part(ZONE_STREAM);
        if script.net.zones.is_none() && rng.chance(random.zones) {
            add_zones(&mut script, &mut rng);
        }
        let mut rng = draw.part(CORE_STREAM);
        if script.core.is_none() && rng.chance(random.core) {
            let members = Pick::Share([0.4, 0.6, 0.8][rng.index(3)]);
            let fates = [Fate::Dead, Fate::CutOff, Fate::Deaf, Fate::Mute, Fate::Mixed, Fate::Mixed];
            script.core = Some(Core { members, others: fates[rng.index(fates.len())] });
        }
        if script.net.zones.is_none_or(|zones| zones < 2) {
            without_zones(&mut script);
        }
        // A pick that was drawn at random, or written for a larger cluster, may select more members than exist.
        script.resize(script.members);
        script.number_streams();
        script
    }
}

/// Replaces partitions between zones with partitions into halves, for scripts that have no zones.
fn without_zones(script: &mut Script) {
    for fault in &mut script.fault {
        if let Some(shape @ Shape::Zones) = fault.what.shape_mut() {
            *shape = Shape::Halves;
        }
    }
}

/// Maps `share`, 0.0 to 1.0, to a log-uniform size between `min` and `max`.
fn size(min: usize, max: usize, share: f64) -> usize {
    let (low, high) = (min as f64, max as f64 + 1.0);
    let size = low * libm::pow(high / low, share);
    (size as usize).clamp(min, max)
}

fn add_faults(script: &mut Script, random: &Random, draw: &SeededRng) {
    let groups = random.groups(draw.part(GROUP_STREAM));
    let count = match random.faults as u64 {
        0 => 0,
        most => 1 + draw.part(GROUP_STREAM).part(0).below(most),
    };
    for number in 0..count {
        let mut rng = draw.part(number);
        let group = groups[rng.index(groups.len())];
        let at = rng.between(Duration::ZERO, script.time * 3 / 4);
        let lasts = rng.between(Duration::from_millis(200), (script.time - at).min(Duration::from_secs(60)));
        // Drawing again from the fault's own stream leaves all other faults unchanged.
        let what =
            repeat_with(|| group.draw_fault(&mut rng, script.members)).find(|what| !random.excludes(what));
        let what = what.expect("the iterator is endless");
        script.fault.push(Fault { at, lasts: Some(lasts), stream: Some(STREAMS_FROM + number), what });
    }
}

/// Gives each replacement a separate part of the script's time, as in a rolling deployment.
fn add_replacements(script: &mut Script, random: &Random, rng: &mut SeededRng) {
    let count = 1 + rng.below(3) as u32;
    let slot = script.time / count;
    for number in 0..count {
        let at = slot * number + rng.between(Duration::ZERO, slot / 2);
        let lasts = rng.between(Duration::ZERO, slot / 2).max(Duration::from_millis(1));
        let crash = rng.chance(0.5) && !random.lists("crash");
        script.fault.push(Fault::new(at, lasts, FaultKind::Replace { members: Pick::Random(1), crash }));
    }
}

/// Draws an accident. Each needs specific timing or a pair of faults, which independent draws would almost never
/// produce.
fn accident(script: &Script, rng: &mut SeededRng) -> Vec<Fault> {
    let ms = Duration::from_millis;
    let host = rng.index(script.members);
    let victim = Pick::These(vec![host]);
    let (members, at) = (victim.clone(), rng.between(script.time / 3, script.time * 3 / 4));
    let mut faults = Vec::new();
    let mut add = |at, lasts, what| faults.push(Fault { at, lasts, stream: None, what });
    match rng.below(5) {
        0 => {
            let links = LinkPick { from: Pick::All, to: victim, both: false };
            add(Duration::ZERO, None, FaultKind::Reject { links });
            add(at, Some(rng.between(ms(2000), ms(3000))), FaultKind::Freeze { members });
        }
        1 => {
            let links = LinkPick { from: draw_members(rng), to: draw_members(rng), both: rng.chance(0.5) };
            add(at, None, FaultKind::Reject { links });
        }
        // The outage is so short that the cluster still considers the member alive.
        2 => add(at, Some(rng.between(ms(50), ms(1000))), FaultKind::RestartAlone { members, retry: None }),
        3 => {
            let retry = Some(rng.between(ms(5000), ms(30_000)));
            add(at, Some(rng.between(ms(5000), ms(20_000))), FaultKind::RestartAlone { members, retry });
        }
        _ => {
            let after = rng.between(ms(100), ms(10_000));
            add(at, None, FaultKind::ReuseAddress { members, after });
            // Another member returns afterward, which gives the cluster something to gossip about.
            let members = Pick::These(vec![(host + 1) % script.members]);
            let restart = FaultKind::Crash { members, comes_back: RestartMode::default(), rolling: false };
            add(at, Some(after + rng.between(ms(100), ms(5000))), restart);
        }
    }
    faults
}

/// Adds one or two sets of members with different but compatible settings.
fn add_settings(script: &mut Script, rng: &mut SeededRng) {
    if rng.chance(0.3) {
        // A half-finished key rotation: all members have both gossip keys, but encrypt with different ones.
        script.config.keys = Some(vec![1, 2]);
        let config = Settings { keys: Some(vec![2, 1]), ..Settings::default() };
        script.variant.push(Variant { members: Pick::Share(0.5), config, stream: Some(STREAMS_FROM) });
    }
    for number in 1..=1 + rng.below(2) {
        let members = draw_members(rng);
        let config = settings(rng);
        script.variant.push(Variant { members, config, stream: Some(STREAMS_FROM + number) });
    }
    if script.converged && script.known.is_none() && rng.chance(0.3) {
        script.known = Some((2 + rng.below(7)) as f64 / 10.0);
    }
}

/// Random settings that are compatible with the other members'.
fn settings(rng: &mut SeededRng) -> Settings {
    let ms = Duration::from_millis;
    let mut settings = Settings::default();
    for _ in 0..1 + rng.below(4) {
        match rng.below(12) {
            0 => {
                let interval = ms(500 + 250 * rng.below(7));
                settings.probe_interval = Some(interval);
                settings.probe_timeout = Some(interval / 2);
            }
            1 => settings.indirect_checks = Some(rng.index(5)),
            2 => settings.stream_fallback = Some(false),
            3 => settings.suspicion_mult = Some(3.0 + rng.below(4) as f64),
            4 => settings.suspicion_max_mult = Some(1.0 + rng.below(6) as f64),
            5 => settings.awareness_max = Some(1 + rng.below(8) as u32),
            6 => {
                settings.gossip_interval = Some(ms(100 + 100 * rng.below(4)));
                settings.gossip_nodes = Some(2 + rng.index(4));
            }
            7 => settings.push_pull_interval = Some(ms(10_000 + 10_000 * rng.below(5))),
            8 => settings.protocol = Some(4 + rng.below(2) as u8),
            9 => settings.push_pull_concurrent_max = Some(1 + rng.index(8)),
            10 => settings.packet_size = Some(576 + 100 * rng.index(9)),
            _ => {
                settings.compression = Some(rng.chance(0.5));
                settings.eager = Some(rng.chance(0.5));
            }
        }
    }
    settings
}

fn add_zones(script: &mut Script, rng: &mut SeededRng) {
    let ms = Duration::from_millis;
    script.net.zones = Some(2 + rng.below(3) as u32);
    script.net.between_zones = Some(match rng.below(4) {
        0 => Latency::Constant(ms(5 + rng.below(80))),
        1 => Latency::Uniform { min: ms(2), max: ms(4 + rng.below(120)) },
        2 => Latency::LogNormal { median: ms(2 + rng.below(40)), sigma: 0.5 },
        _ => Latency::HeavyTail { min: ms(1 + rng.below(20)), shape: 2.0 },
    });
    if rng.chance(0.5) {
        // One zone is far from all others, but its round trip still fits within the shortest probe timeout.
        let latency = Latency::Constant(ms(20 + rng.below(90)));
        let routes = (1..script.net.zones.unwrap_or(1))
            .map(|zone| Route { zones: [0, zone], latency: latency.clone() });
        script.net.routes = routes.collect();
    }
}

fn task(rng: &mut SeededRng) -> Task {
    let some = draw_members(rng);
    match rng.below(7) {
        0 => Task::Event { members: some, name: "event".into(), bytes: rng.index(400) },
        1 => Task::Query { members: some, name: "query".into(), relay: rng.below(3) as u8, to: None },
        2 => Task::Tags { members: some, key: "turn".into() },
        3 => Task::Leave { members: Pick::Random(1) },
        4 => Task::Start { members: some, via: Pick::Random(2) },
        5 => Task::ForceLeave { members: some, prune: rng.chance(0.2) },
        // Half the time all members join at once, each sending its full state to the same host.
        _ => Task::Join { members: if rng.chance(0.5) { Pick::All } else { some }, via: Pick::Random(1) },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(random: &str) -> Result<Script, String> {
        Script::parse(&format!("members = 60\ntime = '2m'\n[random]\n{random}"))
    }

    #[test]
    fn sizes_are_drawn_evenly_over_their_orders() {
        let script = script("members_min = 5").unwrap();
        let sizes: Vec<usize> = (0..2000).map(|seed| script.expand(seed).members).collect();
        assert_eq!((sizes.iter().min(), sizes.iter().max()), (Some(&5), Some(&60)));
        // The geometric mean of 5 and 61 is 17.5.
        let small = sizes.iter().filter(|size| **size < 17).count();
        assert!((850..1100).contains(&small), "{small}");
    }

    #[test]
    fn seeds_vary_in_density_and_cover_every_group() {
        let script = script("faults = 12").unwrap();
        let mut counts: Vec<usize> = Vec::new();
        let mut groups = std::collections::BTreeSet::new();
        for seed in 0..400 {
            let script = script.expand(seed);
            counts.push(script.fault.len());
            groups.extend(script.fault.iter().map(|fault| fault.what.group() as u64));
        }
        assert_eq!((counts.iter().min(), counts.iter().max()), (Some(&1), Some(&12)));
        assert_eq!(groups.len(), Group::ALL.len());
    }

    #[test]
    fn in_some_seeds_some_members_gossip_as_serf_does() {
        let script = script("settings = 0.5").unwrap();
        let mixed = |seed: &u64| {
            script.expand(*seed).variant.iter().any(|variant| variant.config.rings == Some(false))
        };
        let count = (0..400).filter(mixed).count();
        assert!((150..250).contains(&count), "{count}");
    }

    #[test]
    fn only_the_groups_that_are_named_are_drawn_from() {
        let script = script("faults = 12\ngroups = ['clocks', 'links']").unwrap();
        for seed in 0..100 {
            for fault in script.expand(seed).fault {
                assert!(matches!(fault.what.group(), Group::Clocks | Group::Links), "{fault:?}");
            }
        }
    }

    #[test]
    fn every_expanded_script_is_a_script() {
        let script = script(
            "members_min = 5\nfaults = 12\nwork = 8\ncore = 0.5\nsettings = 0.7\nzones = 0.5\naccidents = 0.5\n\
             replacements = 0.5",
        );
        let script = script.unwrap();
        for seed in 0..400 {
            let expanded = script.expand(seed);
            let text = expanded.to_text();
            assert_eq!(Script::parse(&text).as_ref(), Ok(&expanded), "seed {seed}:\n{text}");
        }
    }

    #[test]
    fn impossible_mixtures_are_refused() {
        for (random, parts) in [
            ("members_min = 61", ["members_min = 61", "1 to `members` (60)"]),
            ("members_min = 0", ["members_min = 0", "1 to `members`"]),
            ("faults = 1\ngroups = []", ["groups = []", "\"packets\", \"delay\""]),
            ("groups = ['weather']", ["weather", "`packets`"]),
            ("settings = 2.0", ["random.settings = 2", "0.0 to 1.0"]),
            ("zones = -1.0", ["random.zones = -1", "0.0 to 1.0"]),
        ] {
            let error = script(random).unwrap_err();
            assert!(parts.iter().all(|part| error.contains(part)), "{random}: {error}");
        }
    }
}
