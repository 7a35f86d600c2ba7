//! Validation of scripts.

use std::time::Duration;

use tidings_core::{Config, ConfigError};

use super::demand::{Checked, Pickable, awaited, demand, often, share};
use super::fault::fault_kind;
use super::refused::Refused;
use super::{NetSettings, Random, Script, Settings};
use crate::faults::{Fault, Group};
use crate::net::latency::SHAPE_MIN;
use crate::net::{Latency, address};
use crate::registry::RegistryTask;
use crate::streams::kind;
use crate::workload::{Task, Work};

/// Maximum number of hosts in a script. More would not fit on one machine.
const MEMBERS_MAX: usize = 1_000_000;
/// Maximum cluster size with `known`, where views share no memory.
const KNOWN_MAX: usize = 10_000;
/// Maximum payload size of a job, far more than any node accepts.
const BYTES_MAX: usize = 1 << 20;
/// Maximum number of random faults, and of random jobs.
const DRAWN_MAX: usize = 1000;

impl Script {
    pub(crate) fn validate(&self) -> Checked {
        self.validate_on(Config::lan("n0", address(0)))
    }

    /// `config` is what the script's settings are applied to.
    pub(super) fn validate_on(&self, mut config: Config) -> Checked {
        let many = (1..=MEMBERS_MAX).contains(&self.members);
        demand(many, "members", format!("must be in the range 1 to {MEMBERS_MAX}"))?;
        let seeds = (1..=self.members).contains(&self.seeds);
        demand(seeds, "seeds", format!("must be in the range 1 to `members` ({})", self.members))?;
        let apart = self.seeds == 1 || !self.converged;
        demand(apart, "seeds", "a value greater than 1 requires `converged = false`")?;
        awaited("time", self.time)?;
        awaited("quiet", self.quiet)?;
        if let Some(known) = self.known {
            share("known", known)?;
            demand(self.converged, "known", "cannot be combined with `converged = false`")?;
            let few = self.members <= KNOWN_MAX;
            demand(few, "known", format!("requires a cluster of at most {KNOWN_MAX} members"))?;
        }
        if let Some(random) = &self.random {
            drawn(random, self.members)?;
            demand(random.registry == 0 || self.registry.is_some(), "random.registry", WITH_REGISTRY)?;
        }
        if let Some(registry) = &self.registry {
            share("registry.check_failures", registry.check_failures)?;
            share("registry.check_losses", registry.check_losses)?;
        }
        self.validate_lasting()?;
        net(&self.net)?;
        let pickable = Pickable::of(self);
        pickable.all_in("core", &self.core)?;
        pickable.all_in("registry", &self.registry)?;
        let in_time = |path: String, at| {
            demand(
                at <= self.time,
                path,
                format!("must not exceed `time` ({})", crate::span::format(self.time)),
            )
        };
        for (number, Fault { at, lasts, what, .. }) in self.fault.iter().enumerate() {
            in_time(format!("fault.{number}.at"), *at)?;
            demand(*lasts != Some(Duration::ZERO), format!("fault.{number}.for"), "must be greater than 0s")?;
            fault_kind(&format!("fault.{number}.do.{}", kind(what)), what, pickable)?;
            pickable.all_in(&format!("fault.{number}.do"), what)?;
        }
        for (number, one) in self.work.iter().enumerate() {
            in_time(format!("work.{number}.at"), one.at)?;
            work(&format!("work.{number}"), one)?;
            if let Task::Registry(task) = &one.what {
                let path = format!("work.{number}.do.registry.{}", kind(task));
                demand(self.registry.is_some(), path, WITH_REGISTRY)?;
            }
            pickable.all_in(&format!("work.{number}.do"), &one.what)?;
        }
        settings("config", &self.config, &mut config)?;
        for (number, variant) in self.variant.iter().enumerate() {
            pickable.one(&format!("variant.{number}.members"), &variant.members)?;
            settings(&format!("variant.{number}.config"), &variant.config, &mut config.clone())?;
        }
        Ok(())
    }
}

pub(super) const WITH_REGISTRY: &str = "requires a `[registry]` section";

/// Validates the `[random]` part.
fn drawn(random: &Random, members: usize) -> Checked {
    share("random.core", random.core)?;
    share("random.settings", random.settings)?;
    share("random.accidents", random.accidents)?;
    share("random.replacements", random.replacements)?;
    share("random.zones", random.zones)?;
    let some = random.members_min.is_none_or(|min| (1..=members).contains(&min));
    demand(some, "random.members_min", format!("must be in the range 1 to `members` ({members})"))?;
    for (key, count) in [("faults", random.faults), ("work", random.work), ("registry", random.registry)] {
        demand(
            count <= DRAWN_MAX,
            format!("random.{key}"),
            format!("must be in the range 0 to {DRAWN_MAX}"),
        )?;
    }
    let all = Group::ALL.map(Group::name).join("\", \"");
    let of_some = random.faults == 0 || random.groups.as_ref().is_none_or(|groups| !groups.is_empty());
    demand(of_some, "random.groups", format!("must list one or more of \"{all}\""))?;
    random.validate_exclusions()
}

/// Validates repetitions and sizes. Oversized events are allowed, to test that nodes reject them.
fn work(path: &str, work: &Work) -> Checked {
    demand(work.times > 0, format!("{path}.times"), "must be at least 1")?;
    if work.times > 1 {
        demand(work.every.is_some(), format!("{path}.times"), "a value greater than 1 requires `every`")?;
    }
    if let Some(every) = work.every {
        let again = "requires `times` (the number of repetitions) to be at least 2";
        demand(work.times > 1, format!("{path}.every"), again)?;
        often(format!("{path}.every"), every)?;
    }
    if let Task::Registry(RegistryTask::Register { probed: Some(interval), .. }) = &work.what {
        often(format!("{path}.do.registry.register.probed"), *interval)?;
    }
    let (key, bytes) = match &work.what {
        Task::Event { bytes, .. } => ("event", *bytes),
        Task::Registry(RegistryTask::Register { bytes, .. }) => ("registry.register", *bytes),
        _ => return Ok(()),
    };
    demand(
        bytes <= BYTES_MAX,
        format!("{path}.do.{key}.bytes"),
        format!("must be in the range 0 to {BYTES_MAX}"),
    )
}

fn net(net: &NetSettings) -> Checked {
    for (key, latency) in [("latency", &net.latency), ("between_zones", &net.between_zones)] {
        if let Some(latency) = latency {
            self::latency(&format!("net.{key}.{}", kind(latency)), latency)?;
        }
    }
    demand(net.zones != Some(0), "net.zones", "must be at least 1")?;
    let between = net.between_zones.is_none() || net.zones > Some(1);
    demand(between, "net.between_zones", "requires `net.zones` to be at least 2")?;
    for (number, route) in net.routes.iter().enumerate() {
        let (path, zones) = (format!("net.routes.{number}"), net.zones.unwrap_or(1));
        let there = route.zones.iter().all(|zone| *zone < zones);
        demand(
            there,
            format!("{path}.zones"),
            format!("must be in the range 0 to {} (`net.zones` is {zones})", zones - 1),
        )?;
        latency(&format!("{path}.latency.{}", kind(&route.latency)), &route.latency)?;
    }
    Ok(())
}

fn latency(path: &str, latency: &Latency) -> Checked {
    match latency {
        Latency::Uniform { min, max } => {
            let most = crate::span::format(*max);
            demand(min <= max, format!("{path}.min"), format!("must not exceed `max` ({most})"))
        }
        Latency::LogNormal { sigma, .. } => {
            demand((0.0..=10.0).contains(sigma), format!("{path}.sigma"), "must be in the range 0.0 to 10.0")
        }
        Latency::HeavyTail { shape, .. } => {
            demand(*shape >= SHAPE_MIN, format!("{path}.shape"), format!("must be at least {SHAPE_MIN}"))
        }
        Latency::Constant(_) | Latency::Exponential { .. } => Ok(()),
    }
}

/// Applies `settings` on top of `config` and validates the result.
fn settings(path: &str, settings: &Settings, config: &mut Config) -> Checked {
    let times = [
        ("probe_interval", settings.probe_interval),
        ("probe_timeout", settings.probe_timeout),
        ("gossip_interval", settings.gossip_interval),
        ("push_pull_interval", settings.push_pull_interval),
    ];
    for (key, time) in times.into_iter().filter_map(|(key, time)| Some((key, time?))) {
        often(format!("{path}.{key}"), time)?;
    }
    let served = settings.push_pull_concurrent_max != Some(0);
    demand(served, format!("{path}.push_pull_concurrent_max"), "must be at least 1")?;
    settings.apply(config);
    config.validate().map_err(|wrong| match wrong {
        ConfigError::Field { field, problem } => {
            // In scripts, `probe.interval` is called `probe_interval`, but `probe.indirect_checks` is just
            // `indirect_checks`.
            let (long, short) = (field.replace('.', "_"), field.split('.').next_back().unwrap_or(field));
            let key = if settings.keys().contains(&long) { &long } else { short };
            Refused::new(format!("{path}.{key}"), problem)
        }
        ConfigError::ProtocolTooLow(_) | ConfigError::ProtocolTooHigh(_) => {
            Refused::new(format!("{path}.protocol"), "must be in the range 2 to 5")
        }
        other => Refused::new(path, other),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error for a five-member script with `more` appended.
    fn refused(more: &str) -> String {
        let script = format!("members = 5\ntime = '5s'\n{more}");
        Script::parse(&script).map(|script| script.to_text()).expect_err(more)
    }

    #[test]
    fn errors_name_line_key_and_allowed_values() {
        for (script, described) in [
            (
                "config.suspicion_mult = -4.0",
                "config.suspicion_mult = -4.0: must be above 0 and at most 1,000,000",
            ),
            ("config.indirect_checks = 90", "config.indirect_checks = 90: must be between 0 and 64, got 90"),
            (
                "core = { members = [5] }",
                "core.members = [5]: must list one or more members in the range 0 to 4",
            ),
            ("random.core = 3.0", "random.core = 3.0: must be in the range 0.0 to 1.0"),
            ("random.members_min = 9", "random.members_min = 9: must be in the range 1 to `members` (5)"),
            ("registry.check_losses = 2.0", "registry.check_losses = 2.0: must be in the range 0.0 to 1.0"),
            (
                "registry.members = [7]",
                "registry.members = [7]: must list one or more members in the range 0 to 4",
            ),
            ("net.zones = 0", "net.zones = 0: must be at least 1"),
            ("config.protocol = 9", "config.protocol = 9: must be in the range 2 to 5"),
            ("config.protocol = 1", "config.protocol = 1: must be in the range 2 to 5"),
            ("config.gossip_interval = '1ns'", "config.gossip_interval = '1ns': must be at least 1ms"),
            ("config.push_pull_concurrent_max = 0", "concurrent_max = 0: must be at least 1"),
            ("quiet = '9000h'", "quiet = '9000h': must be at most 8760h"),
            ("random.faults = 99999999", "random.faults = 99999999: must be in the range 0 to 1000"),
            ("random.registry = 3", "registry = 3: requires a `[registry]` section"),
            ("seeds = 3", "seeds = 3: a value greater than 1 requires `converged = false`"),
            ("known = 1.5", "known = 1.5: must be in the range 0.0 to 1.0"),
            (
                "net = { zones = 2, routes = [{ zones = [0, 2], latency.constant = '1ms' }] }",
                "net.routes.zones = [0, 2]: must be in the range 0 to 1 (`net.zones` is 2)",
            ),
            ("net.between_zones.constant = '1ms'", "requires `net.zones` to be at least 2"),
            (
                "net.latency.uniform = { min = '9ms', max = '1ms' }",
                "net.latency.uniform.min = '9ms': must not exceed `max` (1ms)",
            ),
            ("net.latency.heavy-tail = { min = '9ms', shape = -2 }", "shape = -2: must be at least 0.01"),
        ] {
            let error = refused(script);
            assert!(error.starts_with("line 3: ") && error.ends_with(described), "{script}: {error}");
        }
        let variant = refused("[[variant]]\nmembers = 'random 1'\nconfig.gossip_nodes = 0");
        assert_eq!(variant, "line 5: variant.config.gossip_nodes = 0: must be between 1 and 64, got 0");
        assert_eq!(
            Script::parse("time = '5s'\nmembers = 0").unwrap_err(),
            "line 2: members = 0: must be in the range 1 to 1000000"
        );
    }

    #[test]
    fn faults_that_mean_nothing_are_refused() {
        for (what, described) in [
            ("burst = { enter = 0.1, leave = 7 }", "leave = 7: must be in the range 0.0 to 1.0"),
            (
                "replay = { rate = 0.1, after = '9s', until = '3s' }",
                "after = '9s': must not exceed `until` (3s)",
            ),
            (
                "drop-type = { message = 'pong' }",
                "message = 'pong': must be one of gossip, ping, indirect-ping",
            ),
            ("drop-nth = { nth = 0 }", "nth = 0: must be at least 1"),
            ("block = { datagrams = false, streams = false }", "must block datagrams, streams or both"),
            (
                "freeze = { members = [9] }",
                "members = [9]: must list one or more members in the range 0 to 4",
            ),
            ("freeze = { members = [] }", "members = []: must list one or more members in the range 0 to 4"),
            (
                "freeze = { members = 'random 30' }",
                "members = 'random 30': must be in the range \"random 1\" to \"random 5\"",
            ),
            (
                "freeze = { members = 'zone 9' }",
                "members = 'zone 9': no such zone; `net.zones` is 1, and zones are numbered from 0",
            ),
            (
                "loss = { rate = 0.5, links = { from = [6] } }",
                "links.from = [6]: must list one or more members in the range 0 to 4",
            ),
            (
                "partition = { shape = { apart = [0, 5] } }",
                "shape.apart = [0, 5]: must list one or more members in the range 0 to 4",
            ),
            ("partition = { shape = 'zones' }", "shape = 'zones': requires `net.zones` to be at least 2"),
            (
                "partition = { shape = { apart = 'all' } }",
                "apart = 'all': must select some of the members, but not all",
            ),
            (
                "mend = { shape = { one-way = [4, 3, 2, 1, 0] }, stages = 2 }",
                "must select some of the members, but not all",
            ),
            ("mend = { shape = 'halves', stages = 1 }", "stages = 1: must be in the range 2 to 1000"),
            ("flap = { shape = 'halves', every = '1ns' }", "every = '1ns': must be at least 1ms"),
            ("pauses = { members = 'all', on = '1ns', off = '1s' }", "on = '1ns': must be at least 1ms"),
            ("naps = { members = 'all', on = '1s', off = '1ns' }", "off = '1ns': must be at least 1ms"),
            ("clock-back = { members = 'all', by = '0s' }", "by = '0s': must be greater than 0s"),
            (
                "clock-drift = { members = 'all', ppm = -2000000 }",
                "ppm = -2000000: must be in the range -500000 to 500000",
            ),
            ("hostile = { members = 'all', every = '1s', lies = [] }", "lies = []: must not be empty"),
        ] {
            let error = refused(&format!("[[fault]]\nat = '1s'\ndo.{what}"));
            assert!(error.starts_with("line 5: fault.do.") && error.contains(described), "{what}: {error}");
        }
        let late = refused("[[fault]]\nat = '6s'\ndo.clog = {}");
        assert_eq!(late, "line 4: fault.at = '6s': must not exceed `time` (5s)");
        let short = refused("[[fault]]\nat = '1s'\nfor = '0s'\ndo.clog = {}");
        assert_eq!(short, "line 5: fault.for = '0s': must be greater than 0s");
    }

    #[test]
    fn work_that_means_nothing_is_refused() {
        for (work, described) in [
            ("at = '6s'\ndo.leave = {}", "line 4: work.at = '6s': must not exceed `time` (5s)"),
            ("at = '1s'\ntimes = 0\ndo.leave = {}", "line 5: work.times = 0: must be at least 1"),
            (
                "at = '1s'\ntimes = 3\ndo.leave = {}",
                "work.times = 3: a value greater than 1 requires `every`",
            ),
            (
                "at = '1s'\nevery = '3s'\ndo.leave = {}",
                "line 5: work.every = '3s': requires `times` (the number of repetitions) to be at least 2",
            ),
            ("at = '1s'\ntimes = 3\nevery = '1ns'\ndo.leave = {}", "every = '1ns': must be at least 1ms"),
            (
                "at = '1s'\ndo.event = { name = 'e', bytes = 9000000 }",
                "bytes = 9000000: must be in the range 0 to 1048576",
            ),
            (
                "at = '1s'\ndo.registry.describe = { members = [8] }",
                "work.do.registry.describe.members = [8]: ",
            ),
        ] {
            let error = refused(&format!("[[work]]\n{work}\n[registry]"));
            assert!(error.contains(described), "{work}: {error}");
        }
        let nowhere = refused("[[work]]\nat = '1s'\ndo.registry.describe = {}");
        let described = "line 5: work.do.registry.describe = {}: requires a `[registry]` section";
        assert_eq!(nowhere, described);
    }

    #[test]
    fn named_members_exist_with_every_seed() {
        let script = |members: &str| {
            let more = "random.members_min = 3\n[[fault]]\nat = '1s'\ndo.freeze = { members = ";
            Script::parse(&format!("members = 50\ntime = '5s'\n{more}{members} }}"))
        };
        let error = script("[3]").unwrap_err();
        assert!(error.contains("0 to 2, because `random.members_min`"), "{error}");
        // In a cluster smaller than 20, the pick is capped at the cluster size.
        for seed in 0..50 {
            let drawn = script("'random 20'").unwrap().expand(seed);
            assert_eq!(drawn.validate(), Ok(()), "{}", drawn.to_text());
        }
    }
}
