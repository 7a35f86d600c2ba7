//! A node's usage of the resources that peers can grow.

use crate::holdings::ResourceUsage;
use crate::node::Node;
use crate::time::Time;

impl Node {
    /// The usage and the limit of each resource that can grow. The counts are already known, so this is cheap.
    pub fn holdings(&self) -> impl Iterator<Item = ResourceUsage> + '_ {
        let config = self.config();
        let layers = self.swim.holdings(config).into_iter().chain(self.serf.holdings(config));
        let layers = layers.chain(self.cx.trouble_log.holdings());
        let layers = layers.chain(self.registry.iter().flat_map(|registry| registry.holdings(config)));
        layers.chain(self.requests.iter().flat_map(|requests| requests.holdings(config)))
    }

    /// Whether the node knows the update with this ID, or the update is obsolete.
    #[must_use]
    pub fn knows_update(&self, id: u64) -> bool {
        self.swim.rings.knows(id)
    }

    /// When the oldest intent about a member that is unknown arrived; such intents are kept for
    /// [`recent_intent_timeout`](crate::config::Members::recent_intent_timeout), and until the next
    /// reaping.
    #[must_use]
    pub fn oldest_intent(&self) -> Option<Time> {
        self.serf.oldest_intent()
    }
}
