//! A node's usage of the resources that peers can grow.

use crate::holdings::ResourceUsage;
use crate::node::Node;
use crate::time::Time;

impl Node {
    /// Returns the current usage and the limit of each of the node's tables, queues and buffers. This is cheap to call.
    pub fn holdings(&self) -> impl Iterator<Item = ResourceUsage> + '_ {
        let config = self.config();
        let layers = self.swim.holdings(config).into_iter().chain(self.serf.holdings(config));
        let layers = layers.chain(self.cx.trouble_log.holdings());
        let layers = layers.chain(self.registry.iter().flat_map(|registry| registry.holdings(config)));
        layers.chain(self.requests.iter().flat_map(|requests| requests.holdings(config)))
    }

    /// Returns whether this node remembers the gossip update `id` as already received or superseded. Only updates
    /// spread by [ring gossip](crate::config::Gossip::rings) have such IDs. Intended for simulators.
    #[must_use]
    pub fn knows_update(&self, id: u64) -> bool {
        self.swim.rings.knows(id)
    }

    /// Returns when the oldest buffered intent (join or leave announcement) about an unknown member arrived, or `None`
    /// if there is none. A periodic cleanup drops intents older than
    /// [`recent_intent_timeout`](crate::config::Members::recent_intent_timeout).
    #[must_use]
    pub fn oldest_intent(&self) -> Option<Time> {
        self.serf.oldest_intent()
    }
}
