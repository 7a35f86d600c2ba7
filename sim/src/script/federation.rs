//! Scripts with several datacenters (`sim/docs/simulating-datacenters.md`).

use std::time::Duration;

use serde::Deserialize;
use tidings_core::federation::{datacenter_of, wan_name};
use toml::de::DeTable;

use super::demand::{Checked, demand, often, share};
use super::read::{normalized, unread, within_limits};

const CLUSTERS_MAX: usize = 32;
const AGENTS_MAX: usize = 200;
const GATEWAYS_MAX: usize = 16;
/// A request takes three round trips, and must be accepted within 3 s.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);
const TIME_MAX: Duration = Duration::from_secs(24 * 3600);
/// Shortest mean time for which a flapping link is up or down.
const FLAP_MIN: Duration = Duration::from_secs(1);

/// A script that describes several datacenters connected by a WAN. Run it with
/// [`federation::run`](crate::federation::run).
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FederationScript {
    #[serde(default, rename = "name")]
    _name: String,
    #[serde(with = "crate::span")]
    pub(crate) time: Duration,
    /// The range from which each pair of clusters draws its round-trip time.
    #[serde(default)]
    pub(crate) round_trip: RoundTrips,
    #[serde(default = "a_second", with = "crate::span")]
    pub(crate) question_every: Duration,
    #[serde(default = "five_seconds", with = "crate::span")]
    pub(crate) change_every: Duration,
    pub(crate) control: Option<Control>,
    pub(crate) datacenter: Vec<Datacenter>,
    #[serde(default)]
    pub(crate) fault: Vec<WanFault>,
}

#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RoundTrips {
    #[serde(with = "crate::span")]
    pub(crate) min: Duration,
    #[serde(with = "crate::span")]
    pub(crate) max: Duration,
}

impl Default for RoundTrips {
    fn default() -> Self {
        RoundTrips { min: Duration::from_millis(50), max: Duration::from_millis(200) }
    }
}

/// One cluster. Two clusters may have the same name.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Datacenter {
    pub(crate) name: String,
    pub(crate) agents: usize,
    /// How many of the agents are gateways.
    pub(crate) gateways: usize,
    /// The number of the cluster's WAN key.
    pub(crate) key: u8,
    /// How far ahead the cluster's clocks are.
    #[serde(with = "crate::span")]
    pub(crate) clock: Duration,
}

impl Default for Datacenter {
    fn default() -> Self {
        Datacenter { name: String::new(), agents: 5, gateways: 3, key: 1, clock: Duration::ZERO }
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WanFault {
    #[serde(with = "crate::span")]
    pub(crate) at: Duration,
    #[serde(default, rename = "for", with = "crate::span::option")]
    pub(crate) lasts: Option<Duration>,
    /// The affected cluster, by its position in the script.
    pub(crate) datacenter: usize,
    #[serde(rename = "do")]
    pub(crate) what: WanFaultKind,
}

/// Faults that affect a cluster's WAN links (to all other clusters, or only to `to`) or some of its gateways.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum WanFaultKind {
    Cut {
        to: Option<usize>,
    },
    /// Links are alternately cut and healed, for random durations with mean `every`.
    Flap {
        #[serde(with = "crate::span")]
        every: Duration,
        to: Option<usize>,
    },
    Loss {
        rate: f64,
        to: Option<usize>,
    },
    Crash {
        gateways: usize,
    },
    PowerLoss {
        gateways: usize,
    },
    Freeze {
        gateways: usize,
    },
}

/// A deliberate mistake in how agents are built, to show that a check can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Control {
    /// Gateways reach their own cluster over the WAN link.
    SharedLink,
    /// Agents ignore the timers of their `Border`, so remote requests are never hedged.
    NoHedging,
    /// Repeated requests cross the WAN again instead of using a cached response.
    NoCopies,
    /// Gateways poll for changes once a second.
    Polling,
    /// Gateways join once, and do not reconnect.
    NoReconnect,
    /// The WAN pool is not encrypted.
    NoKeys,
    /// All agents dial the WAN pool's seed addresses.
    AllDial,
    /// Gateways list every member of the WAN pool that has their datacenter's name.
    NamesAlone,
}

const fn a_second() -> Duration {
    Duration::from_secs(1)
}

const fn five_seconds() -> Duration {
    Duration::from_secs(5)
}

impl FederationScript {
    /// Parses and validates a script.
    ///
    /// # Errors
    /// If the script is invalid, returns a message with the line number, the offending TOML key and its allowed values.
    pub fn parse(text: &str) -> Result<FederationScript, String> {
        within_limits(text, |text| {
            let script: FederationScript = toml::from_str(text).map_err(|error| unread(text, &error))?;
            script.validate().map_err(|refused| refused.describe(text))?;
            Ok(script)
        })
    }

    /// Whether a text is a script of this kind, valid or not.
    pub(crate) fn is_one(text: &str) -> bool {
        DeTable::parse(&normalized(text)).is_ok_and(|table| table.get_ref().contains_key("datacenter"))
    }

    fn validate(&self) -> Checked {
        demand(self.time <= TIME_MAX, "time", "must be at most 24h")?;
        often("round_trip.min", self.round_trip.min)?;
        let is_range = (self.round_trip.min..=ROUND_TRIP_MAX).contains(&self.round_trip.max);
        demand(is_range, "round_trip.max", "must be between `min` and 1s")?;
        often("question_every", self.question_every)?;
        often("change_every", self.change_every)?;
        let is_several = (2..=CLUSTERS_MAX).contains(&self.datacenter.len());
        demand(is_several, "datacenter", format!("a script must have 2 to {CLUSTERS_MAX} datacenters"))?;
        for (number, Datacenter { name, agents, gateways, clock, .. }) in self.datacenter.iter().enumerate() {
            let path = |key| format!("datacenter.{number}.{key}");
            let is_label = datacenter_of(&wan_name("n0", name)) == Some(name);
            demand(
                is_label,
                path("name"),
                "must be 1 to 63 characters long and contain only a-z, 0-9, - and _",
            )?;
            demand(
                (1..=GATEWAYS_MAX).contains(gateways),
                path("gateways"),
                format!("must be in the range 1 to {GATEWAYS_MAX}"),
            )?;
            let allowed = format!("must be greater than `gateways` ({gateways}) and at most {AGENTS_MAX}");
            demand((gateways + 1..=AGENTS_MAX).contains(agents), path("agents"), allowed)?;
            demand(*clock <= TIME_MAX, path("clock"), "must be at most 24h")?;
        }
        self.fault.iter().enumerate().try_for_each(|(number, fault)| self.validate_fault(number, fault))
    }

    fn validate_fault(&self, number: usize, fault: &WanFault) -> Checked {
        let path = |key: &str| format!("fault.{number}.{key}");
        let time = crate::span::format(self.time);
        demand(fault.at <= self.time, path("at"), format!("must not exceed `time` ({time})"))?;
        demand(fault.lasts != Some(Duration::ZERO), path("for"), "must be greater than 0s")?;
        let last = self.datacenter.len() - 1;
        demand(fault.datacenter <= last, path("datacenter"), format!("must be in the range 0 to {last}"))?;
        let other = |kind: &str, to: Option<usize>| {
            let is_other = to.is_none_or(|to| to <= last && to != fault.datacenter);
            demand(
                is_other,
                path(&format!("do.{kind}.to")),
                format!("must be in the range 0 to {last} and differ from `datacenter`"),
            )
        };
        let some = |kind: &str, count: usize| {
            let all = self.datacenter[fault.datacenter].gateways;
            demand(
                (1..=all).contains(&count),
                path(&format!("do.{kind}.gateways")),
                format!("must be in the range 1 to {all}"),
            )
        };
        match fault.what {
            WanFaultKind::Cut { to } => other("cut", to),
            WanFaultKind::Flap { every, to } => {
                demand(
                    (FLAP_MIN..=TIME_MAX).contains(&every),
                    path("do.flap.every"),
                    "must be between 1s and 24h",
                )?;
                other("flap", to)
            }
            WanFaultKind::Loss { rate, to } => share(path("do.loss.rate"), rate).and(other("loss", to)),
            WanFaultKind::Crash { gateways } => some("crash", gateways),
            WanFaultKind::PowerLoss { gateways } => some("power-loss", gateways),
            WanFaultKind::Freeze { gateways } => some("freeze", gateways),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_line_key_and_allowed_values() {
        let fault = |rest: &str| format!("name = 'b'\n[[fault]]\nat = '1s'\n{rest}");
        for (rest, described) in [
            ("name = 'B'".into(), "line 5: datacenter.name = 'B': must be 1 to 63 characters long"),
            (
                "name = 'b'\nagents = 3".into(),
                "line 6: datacenter.agents = 3: must be greater than `gateways` (3)",
            ),
            ("name = 'b'\ngateway = 1".into(), "unknown field `gateway`"),
            (
                fault("datacenter = 2\ndo.cut = {}"),
                "line 8: fault.datacenter = 2: must be in the range 0 to 1",
            ),
            (
                fault("datacenter = 1\ndo.cut.to = 1"),
                "line 9: fault.do.cut.to = 1: must be in the range 0 to 1 and differ",
            ),
            (
                fault("datacenter = 1\ndo.freeze.gateways = 4"),
                "fault.do.freeze.gateways = 4: must be in the range 1 to 3",
            ),
            (
                fault("datacenter = 1\ndo.flap.every = '0s'"),
                "fault.do.flap.every = '0s': must be between 1s and 24h",
            ),
        ] {
            let text = format!("time = '5s'\n[[datacenter]]\nname = 'a'\n[[datacenter]]\n{rest}");
            let error = FederationScript::parse(&text).unwrap_err();
            assert!(FederationScript::is_one(&text) && error.contains(described), "{rest}: {error}");
        }
    }
}
