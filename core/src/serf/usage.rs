//! The size and limit of each table of the Serf layer.

use crate::config::Config;
use crate::interface::holdings::ResourceUsage;
use crate::interface::time::Time;
use crate::serf::Serf;
use crate::serf::events::delivery::EventDelivery;
use crate::serf::members::non_members::PRUNED_MAX;
use crate::serf::members::removal::REMOVALS_MAX;
use crate::serf::queries::large_messages::LargeMessages;

impl Serf {
    pub(crate) fn oldest_intent(&self) -> Option<Time> {
        self.non_members.as_ref()?.intents.oldest()
    }

    pub(crate) fn holdings(&self, config: &Config) -> [ResourceUsage; 15] {
        let (events, queries) = (config.events.buffer.max(1), config.queries.buffer.max(1));
        let delivery = self.delivery.as_ref().map_or(0, |delivery| delivery.bytes());
        let non_members = self.non_members.as_deref();
        let (intents, pruned, removals) =
            non_members.map_or((0, 0, 0), |it| (it.intents.len(), it.pruned.len(), it.removals.len()));
        let peers = self.coordinates.as_ref().map_or(0, |client| client.peers_len());
        let [large, bytes, transfers, answers] =
            self.large.as_ref().map_or_else(|| LargeMessages::default().holdings(), |large| large.holdings());
        [
            ResourceUsage::new("intents for unknown members", intents, config.members.recent_intents_max),
            ResourceUsage::new("pruned members", pruned, PRUNED_MAX),
            ResourceUsage::new("reaped members", non_members.map_or(0, |it| it.reaped.len()), PRUNED_MAX),
            ResourceUsage::new("removals", removals, REMOVALS_MAX),
            ResourceUsage::new("event times", self.events.len(), events),
            ResourceUsage::new("bytes of events", self.events.bytes(), config.events.buffer_bytes_max),
            ResourceUsage::new("bytes of events to deliver", delivery, EventDelivery::BYTES_MAX),
            ResourceUsage::new("query times", self.queries.len(), queries),
            ResourceUsage::new("queries sent", self.open.len(), config.queries.open_max),
            ResourceUsage::new("queries to answer", self.pending.len(), config.queries.pending_max),
            ResourceUsage::new("coordinates", peers, config.coordinate_peers_max),
            large,
            bytes,
            transfers,
            answers,
        ]
    }
}
