//! Chooses one of the stores that `-dev` agents keep in memory (`adapters/agent/docs/store.md#the-in-memory-store`).
//!
//! These stores are offered in the members' published memories, and not in the catalog. Agents of version 0.4.0 would take
//! an instance in the catalog for a persistent store, and wait for it forever.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_agent_runtime::util::unix_time;
use tokio::time::Instant;

/// How long agents use no other store after they have lost one. It is the TTL of `tidings lock`.
pub(super) const LOCK_HOLDER_TIME: Duration = Duration::from_secs(20);

/// What a `-dev` agent does with its store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DevStore {
    /// It offers the store with this ID to the cluster.
    Shared { id: String },
    /// Sharing needs a setting that the agent lacks, which its operator may not expect.
    Unshared,
}

/// The part of an agent's memory that is about stores in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct DevMemory {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) offer: Option<Offer>,
    /// The store in which this agent's clients may hold locks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) used: Option<Place>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Offer {
    pub(super) id: String,
    /// When the agent started, in Unix milliseconds.
    started: u64,
    pub(super) has_data: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Place {
    pub(super) id: String,
    pub(super) host: String,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum DevDecision {
    NoStore,
    Use(Place),
    /// The store on this host is gone, and the clients of some agent may still think that they hold its locks.
    Lost(String),
    /// Sorted by host.
    Several(Vec<Place>),
}

impl Offer {
    pub(super) fn new(id: String) -> Offer {
        Offer { id, started: unix_time::millis(), has_data: false }
    }

    pub(super) fn on(&self, host: &str) -> Place {
        Place { id: self.id.clone(), host: host.to_owned() }
    }
}

impl DevMemory {
    pub(super) fn is_empty(&self) -> bool {
        self.offer.is_none() && self.used.is_none()
    }
}

#[derive(Default)]
pub(super) struct DevTracking {
    /// When this agent noticed that the store that it had used was gone.
    pub(super) lost_at: Option<Instant>,
    had_other_agents: bool,
}

impl DevTracking {
    /// Updates this agent's offer. In a cluster, a store that becomes empty again still counts as having data. Otherwise
    /// agents would switch stores, and gossip, whenever the last key is deleted.
    pub(super) fn refresh(&mut self, offer: &mut Offer, has_data: bool, has_other_agents: bool) {
        offer.has_data = has_data || offer.has_data && self.had_other_agents;
        self.had_other_agents = has_other_agents;
    }

    /// Decides which store to use, and remembers it in `own`. `peers`: the other members that are alive.
    pub(super) fn decide(
        &mut self,
        me: &str,
        own: &mut DevMemory,
        peers: &[(&str, &DevMemory)],
    ) -> DevDecision {
        let offers = peers.iter().map(|(host, memory)| (*host, &memory.offer)).chain([(me, &own.offer)]);
        let mut offers: Vec<(&str, &Offer)> =
            offers.filter_map(|(host, offer)| Some((host, offer.as_ref()?))).collect();
        offers.sort_by_key(|(host, _)| *host);
        let is_lost = |used: &Place| offers.iter().all(|(_, offer)| offer.id != used.id);
        if !own.used.as_ref().is_some_and(is_lost) {
            self.lost_at = None;
        } else if self.lost_at.get_or_insert_with(Instant::now).elapsed() >= LOCK_HOLDER_TIME {
            (own.used, self.lost_at) = (None, None);
        }
        // The memories of peers hold back an agent that has none, above all the restarted host of the lost store.
        let mut used = own.used.iter().chain(peers.iter().flat_map(|(_, memory)| &memory.used));
        if let Some(lost) = used.find(|it| is_lost(it)) {
            return DevDecision::Lost(lost.host.clone());
        }
        let with_data: Vec<Place> =
            offers.iter().filter(|(_, offer)| offer.has_data).map(|(host, offer)| offer.on(host)).collect();
        if with_data.len() > 1 {
            return DevDecision::Several(with_data);
        }
        let first = offers.iter().min_by_key(|(_, offer)| (!offer.has_data, offer.started));
        own.used = first.map(|(host, offer)| offer.on(host));
        own.used.clone().map_or(DevDecision::NoStore, DevDecision::Use)
    }
}
