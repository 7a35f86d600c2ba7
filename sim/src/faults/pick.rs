//! Selects the hosts and links that a fault affects.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::net::{HostId, Links, Net};
use crate::rng::SeededRng;
use crate::util::defaults::{is_default, is_yes};

/// A selection of hosts, such as the targets of a fault.
///
/// In a script, write one of `"all"`, `[0, 3]`, `"random 2"`, `"share 0.5"`, `"zone 1"`.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Pick {
    /// Every host.
    #[default]
    All,
    /// The listed hosts.
    These(Vec<HostId>),
    /// The given number of hosts, chosen at random.
    Random(usize),
    /// The given fraction of the hosts (0.0 to 1.0), chosen at random. At least one host is chosen.
    Share(f64),
    /// The hosts in the [network zone](crate::Plan::zones) with this number.
    Zone(u32),
}

impl Pick {
    /// Returns the selected hosts in a cluster of `n` hosts. `net` says which network zone each host is in, and `draw`
    /// is the random number generator.
    #[must_use]
    pub fn of(&self, n: usize, net: &Net, draw: &mut SeededRng) -> Vec<HostId> {
        match self {
            Self::All => (0..n).collect(),
            Self::These(hosts) => hosts.iter().copied().filter(|host| *host < n).collect(),
            Self::Random(count) => draw.choose(n, *count),
            Self::Share(share) => draw.choose(n, ((share * n as f64).round() as usize).max(1)),
            Self::Zone(zone) => (0..n).filter(|host| net.zone(*host) == *zone).collect(),
        }
    }

    pub(crate) fn parse(text: &str) -> Option<Pick> {
        if text == "all" {
            return Some(Self::All);
        }
        let (word, number) = text.split_once(' ')?;
        match word {
            "random" => number.parse().ok().map(Self::Random),
            "share" => number.parse().ok().filter(|share| (0.0..=1.0).contains(share)).map(Self::Share),
            "zone" => number.parse().ok().map(Self::Zone),
            _ => None,
        }
    }
}

struct Text;

impl<'de> Visitor<'de> for Text {
    type Value = Pick;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "members: \"all\", a list of member numbers, \"random N\", \"share 0.0 to 1.0\" or \"zone N\"",
        )
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Pick, E> {
        Pick::parse(text).ok_or_else(|| E::invalid_value(de::Unexpected::Str(text), &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Pick, A::Error> {
        Vec::deserialize(de::value::SeqAccessDeserializer::new(list)).map(Pick::These)
    }
}

impl<'de> Deserialize<'de> for Pick {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Text)
    }
}

impl Serialize for Pick {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::All => serializer.serialize_str("all"),
            Self::These(hosts) => serializer.collect_seq(hosts),
            Self::Random(count) => serializer.serialize_str(&format!("random {count}")),
            Self::Share(share) => serializer.serialize_str(&format!("share {share}")),
            Self::Zone(zone) => serializer.serialize_str(&format!("zone {zone}")),
        }
    }
}

/// A selection of network links, by sender and receiver. The default is all links, in both directions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LinkPick {
    /// The sending hosts. Default: all.
    #[serde(default, skip_serializing_if = "is_default")]
    pub from: Pick,
    /// The receiving hosts. Default: all.
    #[serde(default, skip_serializing_if = "is_default")]
    pub to: Pick,
    /// Whether traffic in the reverse direction is affected too. Default: `true`.
    #[serde(default = "super::yes", skip_serializing_if = "is_yes")]
    pub both: bool,
}

impl Default for LinkPick {
    fn default() -> Self {
        LinkPick { from: Pick::All, to: Pick::All, both: true }
    }
}

impl LinkPick {
    /// Returns the selected links in a cluster of `n` hosts. `net` says which network zone each host is in, and `draw`
    /// is the random number generator.
    #[must_use]
    pub fn of(&self, n: usize, net: &Net, draw: &mut SeededRng) -> Links {
        let set = |hosts: Vec<HostId>| hosts.into_iter().collect::<BTreeSet<_>>();
        match (&self.from, &self.to) {
            (Pick::All, Pick::All) => Links::All,
            (Pick::All, some) | (some, Pick::All) if self.both => Links::Touching(set(some.of(n, net, draw))),
            (from, to) => {
                let from = set(from.of(n, net, draw));
                Links::Between { from, to: set(to.of(n, net, draw)), both: self.both }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Purpose;

    #[test]
    fn picks_pick() {
        let mut net = Net::new(1);
        net.zone_of = vec![0, 1, 1, 0];
        let mut draw = SeededRng::of(1, Purpose::Fault, 0);
        let mut pick = |text: &str| Pick::parse(text).map(|pick| pick.of(4, &net, &mut draw));
        assert_eq!(pick("all"), Some(vec![0, 1, 2, 3]));
        assert_eq!(pick("zone 1"), Some(vec![1, 2]));
        assert_eq!(pick("random 2").map(|hosts| hosts.len()), Some(2));
        assert_eq!(pick("share 0.5").map(|hosts| hosts.len()), Some(2));
        assert_eq!(pick("share 2"), None);
        assert_eq!(pick("some"), None);
    }
}
