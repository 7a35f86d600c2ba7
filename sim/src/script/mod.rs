//! Scripts, which describe a simulation in TOML. You can write a script by hand or record one, then edit and replay it.

mod demand;
mod edit;
mod exclude;
mod expect;
mod fault;
pub(crate) mod federation;
mod lasting;
mod random;
mod read;
mod refused;
mod scenario;
mod settings;
mod start;
mod tuning;
mod valid;
mod written;

use std::time::Duration;

use serde::{Deserialize, Serialize};

#[cfg(feature = "cli")]
pub(crate) use self::read::{SCRIPT_MAX, text_of, too_large};
pub use self::scenario::Scenario;
pub use self::settings::Settings;
use crate::faults::{Core, Fault, Group, Pick};
use crate::net::Latency;
use crate::registry::RegistrySettings;
use crate::streams;
use crate::util::defaults::{is_default, is_yes, yes};
use crate::workload::{Task, Work};

/// The description of a simulation: the cluster's members, faults and workload. [`Scenario`] adds expectations.
///
/// ```
/// use tidings_sim::Script;
///
/// let script = Script::parse(
///     r#"
///     name = "one host is cut off"
///     members = 5
///     time = "60s"
///
///     [[fault]]
///     at = "5s"
///     for = "40s"
///     do.partition = { shape = { apart = [3] } }
///
///     [[work]]
///     at = "10s"
///     do.event = { name = "deploy" }
///     "#,
/// )?;
/// assert_eq!(script.fault.len(), 1);
///
/// let error = Script::parse("members = 5\ntime = '1m'\nmembrane = 3").unwrap_err();
/// assert!(error.contains("line 3") && error.contains("membrane") && error.contains("`quiet`"));
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Script {
    /// A human-readable description of the run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub name: String,
    /// Number of hosts, named `n0`, `n1`, and so on.
    pub members: usize,
    /// How long faults are injected and the workload runs, in virtual time. The simulation then continues, to check
    /// that the cluster recovers.
    #[serde(with = "crate::span")]
    pub time: Duration,
    /// Maximum time that the cluster may take to converge after the faults have ended. Default: 10 minutes.
    #[serde(default = "ten_minutes", with = "crate::span", skip_serializing_if = "is_ten_minutes")]
    pub quiet: Duration,
    /// Whether all hosts know each other from the start. If `false`, each host starts alone and then joins the cluster;
    /// see [`seeds`](Self::seeds). Default: `true`.
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub converged: bool,
    /// The fraction of the other hosts, chosen at random, that each host knows at the start. Use it to make hosts
    /// disagree on the cluster size. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known: Option<f64>,
    /// Number of hosts that the others contact to join the cluster, if [`converged`](Self::converged) is `false`.
    /// Default: 1.
    ///
    /// Each other host contacts just one of these seed hosts, assigned round robin. Several seed hosts therefore form
    /// separate clusters, which the simulator merges after the faults end.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub seeds: usize,
    /// Whether simultaneous events are handled in random order. Default: `false`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub shuffle_ties: bool,
    /// Settings for generating random faults and workloads, in addition to those listed in the script. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub random: Option<Random>,
    /// The part of the cluster that recovers when the faults end, while the other hosts stay down or cut off. Default:
    /// all hosts recover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub core: Option<Core>,
    /// The nodes' configuration.
    #[serde(default, skip_serializing_if = "is_default")]
    pub config: Settings,
    /// The service registry settings. Default: no member runs a registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry: Option<RegistrySettings>,
    /// Groups of members whose settings override `config`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub variant: Vec<Variant>,
    /// The network's latency and zones.
    #[serde(default, skip_serializing_if = "is_default")]
    pub net: NetSettings,
    /// The scheduled faults, one per `[[fault]]` section.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fault: Vec<Fault>,
    /// The scheduled application tasks, one per `[[work]]` section.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub work: Vec<Work>,
}

/// A script's `[random]` section, which generates faults, workloads and settings from the run's seed. Counts and
/// probabilities default to 0.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Random {
    /// Minimum cluster size. Each run picks a size between this value and the script's `members`, log-uniformly.
    /// Default: the size is always `members`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members_min: Option<usize>,
    /// Maximum number of random faults per run. Every run gets at least one, unless this is 0 (the default).
    #[serde(default, skip_serializing_if = "is_default")]
    pub faults: usize,
    /// The categories of faults to choose from. Default: all. Each run uses a random subset of these categories,
    /// because one kind of fault can hide the effects of another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<Group>>,
    /// The names of faults that must not be generated, such as `power-loss`.
    ///
    /// You can also exclude an outcome of a crash: for example, `never` excludes crashes after which the host never
    /// restarts. The special name `lost-disk` excludes all faults that leave a disk empty or outdated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exclude: Vec<String>,
    /// Number of random application tasks to schedule, such as user events, queries and leaves. Default: 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub work: usize,
    /// Number of random service registry tasks to schedule, such as registrations. Default: 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub registry: usize,
    /// The chance, 0.0 to 1.0, that only some hosts recover when the faults end, while the others stay down or cut off.
    /// See [`Script::core`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub core: f64,
    /// The chance, 0.0 to 1.0, that members have different but compatible settings.
    #[serde(default, skip_serializing_if = "is_default")]
    pub settings: f64,
    /// The chance, 0.0 to 1.0, that the hosts are divided into zones with delays between them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub zones: f64,
    /// The chance, 0.0 to 1.0, that a run also includes one of three operational accidents:
    ///
    /// - A firewall rejects connections.
    /// - A host that others join through restarts with no memory of the cluster.
    /// - Another cluster takes over a member's address.
    #[serde(default, skip_serializing_if = "is_default")]
    pub accidents: f64,
    /// The chance, 0.0 to 1.0, of [replacing](crate::FaultKind::Replace) one to three members, one after another, in
    /// addition to the other faults.
    #[serde(default, skip_serializing_if = "is_default")]
    pub replacements: f64,
}

/// A script's `[[variant]]` section, which gives some members different settings from the rest of the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Variant {
    /// The members that use this variant's settings.
    pub members: Pick,
    /// The settings that override the script's `config` on the selected members.
    pub config: Settings,
    /// An extra seed for choosing this variant's members, used if [`members`](Self::members) is a random selection.
    /// Change it to get a different selection without changing the run's seed. Default: this variant's index in
    /// [`Script::variant`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<u64>,
}

/// The network settings of a script.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NetSettings {
    /// The one-way latency between hosts, unless `between_zones` or `routes` applies. Default: 0.2 to 0.7 ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
    /// Number of zones: groups of hosts, like availability zones, between which you can set different latencies. Hosts
    /// are assigned to zones round robin. Default: one zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zones: Option<u32>,
    /// The one-way latency between hosts in different zones. Default: the same as `latency`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub between_zones: Option<Latency>,
    /// One-way latencies for specific pairs of zones, which override `latency` and `between_zones`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
}

/// The network latency between two [zones](NetSettings::zones) (groups of simulated hosts), or within one zone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Route {
    /// The numbers of the two zones, counting from 0. Give the same number twice to set the latency within one zone.
    pub zones: [u32; 2],
    /// One-way delays, the same in both directions.
    pub latency: Latency,
}

const fn ten_minutes() -> Duration {
    Duration::from_secs(600)
}

fn is_ten_minutes(quiet: &Duration) -> bool {
    *quiet == ten_minutes()
}

const fn one() -> usize {
    1
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "as serde calls it")]
const fn is_one(number: &usize) -> bool {
    *number == one()
}

impl Script {
    /// Pins the RNG stream of every fault and job, so that edits do not change it.
    pub(crate) fn number_streams(&mut self) {
        self.streams().into_iter().for_each(streams::make_explicit);
    }

    /// The RNG streams of faults, work and variants. A variant's default stream is its index.
    pub(crate) fn streams(&mut self) -> [streams::Parts<'_>; 3] {
        let faults = self.fault.iter_mut();
        let works = self.work.iter_mut();
        let variants = self.variant.iter_mut().enumerate();
        [
            faults.map(|fault| (streams::usual(&fault.what, fault.at), &mut fault.stream)).collect(),
            works.map(|work| (streams::usual(&work.what, work.at), &mut work.stream)).collect(),
            variants.map(|(index, variant)| (index as u64, &mut variant.stream)).collect(),
        ]
    }

    /// Returns whether any of the script's `[[fault]]` sections corrupts or forges packets.
    #[must_use]
    pub fn has_lies(&self) -> bool {
        self.fault.iter().any(|fault| fault.what.group().lies())
    }
}

/// Returns a general-purpose script with `members` hosts and two minutes of random faults and workloads.
#[must_use]
pub fn mixed(members: usize) -> Script {
    Script {
        name: "mixed faults".into(),
        members,
        time: Duration::from_secs(120),
        quiet: ten_minutes(),
        converged: true,
        known: None,
        seeds: 1,
        shuffle_ties: true,
        random: Some(Random { faults: 6, work: 5, core: 0.2, ..Random::default() }),
        variant: Vec::new(),
        core: None,
        registry: None,
        config: Settings { snapshot: Some(true), ..Settings::default() },
        net: NetSettings::default(),
        fault: Vec::new(),
        work: vec![Work {
            at: Duration::from_secs(2),
            every: Some(Duration::from_secs(7)),
            times: 15,
            stream: None,
            what: Task::Event { members: Pick::Random(1), name: "tick".into(), bytes: 24 },
        }],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The streams of a script's faults.
    fn streams(text: &str) -> Vec<u64> {
        let mut script = Script::parse(&format!("members = 9\ntime = '20s'\n{text}")).unwrap();
        script.number_streams();
        script.fault.iter().filter_map(|fault| fault.stream).collect()
    }

    #[test]
    fn a_fault_keeps_its_stream_when_others_go() {
        let loss = "[[fault]]\nat = '5s'\ndo.loss = { rate = 0.1 }\n";
        let crash = "[[fault]]\nat = '5s'\ndo.crash = { members = 'random 2' }\n";
        let all = streams(&format!("{loss}{crash}{crash}"));
        assert_eq!(streams(&format!("{crash}{crash}")), all[1..]);
        assert!(all[1] != all[2], "two of a kind do not strike the same members");
        assert!(all[0] != all[1]);
        assert_ne!(streams(&crash.replace("5s", "6s")), all[1..2]);
    }
}
