//! Prefers the instances in the agent's availability zone (`adapters/agent/docs/dns.md#keep-traffic-in-its-zone`).

use tidings_agent_member::lookup::zones::zone_of;

use super::answer::Lookup;
use super::host::{Host, Usable};
use super::reach::{Target, matches_type};
use super::record::kind;

/// Bounds the work per instance. Ignoring further zones only makes lookups spread sooner.
const ZONES_MAX: usize = 16;

/// The weight that a zone needs to keep its traffic: two thirds of an even share.
const fn needed(total_weight: u64, zones: usize) -> u64 {
    (2 * total_weight).div_ceil(3 * zones as u64)
}

/// Whether an instance is certain to yield a record. A hostname may have no address.
fn has_record(instance: &Usable<'_>, query_type: u16) -> bool {
    match instance.target() {
        Target::At(_) | Target::Named(_) if query_type == kind::SRV => true,
        Target::At(addr) if matches_type(query_type, addr) => true,
        _ => instance.tagged(false).into_iter().flatten().any(|addr| matches_type(query_type, addr)),
    }
}

/// The names of a cloud's zones differ in their last character, so most comparisons end there.
fn is_same_zone(a: &str, b: &str) -> bool {
    a.as_bytes().last() == b.as_bytes().last() && a == b
}

impl<'a> Lookup<'a> {
    /// Removes the instances in other zones, if enough weight remains.
    pub(super) fn prefer_own_zone(&self, found: &mut Vec<Usable<'a>>, query_type: u16) {
        let Some(key) = self.zone_key.filter(|_| found.len() > 1) else { return };
        let Some(own) = self.catalog.node(&self.zone.agent).and_then(|it| zone_of(it, key)) else {
            return;
        };
        // Moves the local instances to the front. Nodes without a zone count as one more zone.
        let (mut local, mut zones, mut zone_count) = (0, [own; ZONES_MAX], 1);
        let mut total_weight = 0;
        for index in 0..found.len() {
            let Host::Catalog(node) = found[index].host else { return };
            let zone = zone_of(node, key).unwrap_or_default();
            let weight = u64::from(found[index].weight);
            total_weight += weight;
            if is_same_zone(zone, own) {
                found.swap(local, index);
                local += 1;
            } else if weight > 0
                && zone_count < ZONES_MAX
                && !zones[1..zone_count].iter().any(|it| is_same_zone(it, zone))
            {
                zones[zone_count] = zone;
                zone_count += 1;
            }
        }
        // If all weights are 0, no zone is preferred.
        let (needed, mut local_weight) = (needed(total_weight, zone_count).max(1), 0);
        let has_enough = found[..local].iter().filter(|it| has_record(it, query_type)).any(|it| {
            local_weight += u64::from(it.weight);
            local_weight >= needed
        });
        if has_enough {
            found.truncate(local);
        }
    }
}
