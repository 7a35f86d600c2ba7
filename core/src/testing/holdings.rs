//! A node's usage of the resources that peers can grow.

use crate::interface::holdings::ResourceUsage;
use crate::interface::time::Time;
use crate::node::Node;

impl Node {
    /// Returns the current usage and the limit of each of the node's tables, queues and buffers. This is cheap to call.
    pub fn holdings(&self) -> impl Iterator<Item = ResourceUsage> + '_ {
        let config = self.config();
        let layers = self.swim.holdings(&self.cluster, config).into_iter().chain(self.serf.holdings(config));
        let layers = layers.chain(self.cx.trouble_log.holdings());
        let layers = layers.chain(self.registry.iter().flat_map(|registry| registry.holdings(config)));
        layers.chain(self.requests.iter().flat_map(|requests| requests.holdings(config)))
    }

    /// Returns whether this node remembers receiving a gossip update, or a newer update that replaces it. Simulators
    /// use this to check that updates reach every node.
    ///
    /// `id` is the hash by which nodes refer to the update in [ring gossip](crate::config::Gossip::rings), the mode
    /// that sends updates to fixed neighbors instead of random members.
    #[must_use]
    pub fn knows_update(&self, id: u64) -> bool {
        self.cluster.gossip.rings.knows(id)
    }

    /// Returns when the oldest buffered *intent* arrived, or `None` if there is none. An intent announces that a member
    /// is joining or leaving, and is buffered if this node does not know the member yet. A periodic cleanup drops
    /// intents older than [`recent_intent_timeout`](crate::config::Members::recent_intent_timeout).
    #[must_use]
    pub fn oldest_intent(&self) -> Option<Time> {
        self.serf.oldest_intent()
    }
}
