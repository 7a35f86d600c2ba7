//! Validation rules that many values of a script share.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;

use serde::{Deserialize as _, Serialize};
use serde_json::Value;

use super::Script;
use super::refused::Refused;
use crate::faults::Pick;

/// Minimum repeat interval. With a shorter one, a run would not finish.
const OFTEN: Duration = Duration::from_millis(1);
/// Maximum duration of a run, and of any wait within it: one year.
const LONGEST: Duration = Duration::from_secs(365 * 24 * 3600);
/// The keys whose values select members, at any depth in a fault or task.
const PICKS: [&str; 7] = ["members", "from", "to", "via", "about", "apart", "one-way"];

pub(super) type Checked = Result<(), Refused>;

/// Rejects the value at `path` unless the condition holds.
pub(super) fn demand(holds: bool, path: impl Display, why: impl Display) -> Checked {
    if holds { Ok(()) } else { Err(Refused::new(path, why)) }
}

/// Validates a probability or a share.
pub(super) fn share(path: impl Display, share: f64) -> Checked {
    demand((0.0..=1.0).contains(&share), path, "must be in the range 0.0 to 1.0")
}

/// Validates a repeat interval.
pub(super) fn often(path: impl Display, every: Duration) -> Checked {
    demand(every >= OFTEN, path, format!("must be at least {}", crate::span::format(OFTEN)))
}

/// Validates a time that the run waits for.
pub(super) fn awaited(path: impl Display, time: Duration) -> Checked {
    demand(time <= LONGEST, path, format!("must be at most {}", crate::span::format(LONGEST)))
}

/// The members that a script can pick.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pickable {
    members: usize,
    /// Size of the smallest cluster that a seed may draw.
    fewest: usize,
    pub(super) zones: u32,
}

impl Pickable {
    pub(super) fn of(script: &Script) -> Pickable {
        let fewest = script.random.as_ref().and_then(|random| random.members_min);
        let zones = script.net.zones.unwrap_or(1);
        Pickable { members: script.members, fewest: fewest.unwrap_or(script.members), zones }
    }

    /// Validates every member selection in a part of the script.
    pub(super) fn all_in(self, path: &str, part: &impl Serialize) -> Checked {
        serde_json::to_value(part).map_or(Ok(()), |value| self.all_within(path, &value))
    }

    fn all_within(self, path: &str, value: &Value) -> Checked {
        let Value::Object(map) = value else { return Ok(()) };
        map.iter().try_for_each(|(key, value)| match Pick::deserialize(value) {
            Ok(pick) if PICKS.contains(&key.as_str()) => self.one(&format!("{path}.{key}"), &pick),
            _ => self.all_within(&format!("{path}.{key}"), value),
        })
    }

    /// Whether the pick selects all members, at least for some seeds.
    pub(super) fn are_all(self, pick: &Pick) -> bool {
        match pick {
            Pick::All => true,
            Pick::These(hosts) => hosts.iter().collect::<BTreeSet<_>>().len() >= self.fewest,
            Pick::Share(share) => *share >= 1.0,
            // In a cluster of one or two, a randomly generated pick may cover all members, so it is allowed.
            Pick::Random(count) => *count >= self.members && self.members > 2,
            Pick::Zone(_) => self.zones == 1,
        }
    }

    pub(super) fn one(self, path: &str, pick: &Pick) -> Checked {
        let Pickable { members, fewest, zones } = self;
        match pick {
            Pick::All | Pick::Share(_) => Ok(()),
            Pick::These(hosts) => {
                let known = !hosts.is_empty() && hosts.iter().all(|host| *host < fewest);
                let drawn = if fewest < members {
                    ", because `random.members_min` allows a smaller cluster, in which higher-numbered members do not \
                     exist"
                } else {
                    ""
                };
                demand(
                    known,
                    path,
                    format!("must list one or more members in the range 0 to {}{drawn}", fewest - 1),
                )
            }
            Pick::Random(count) => {
                let enough = (1..=members).contains(count);
                demand(enough, path, format!("must be in the range \"random 1\" to \"random {members}\""))
            }
            Pick::Zone(zone) => demand(
                *zone < zones,
                path,
                format!("no such zone; `net.zones` is {zones}, and zones are numbered from 0"),
            ),
        }
    }
}
