//! Who encrypts while this node does not yet (`core/docs/gossip.md#moving-to-encryption`).
//!
//! Members that refuse plain packets, as Serf's do once they have a key, and members that have no key can then both
//! be spoken to: each is answered in kind.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use core::net::SocketAddr;

use crate::config::Config;

/// The members that encrypt, and how they are written to.
#[derive(Clone, Debug)]
pub(crate) struct EncryptingPeers {
    members: BTreeSet<SocketAddr>,
    /// The node's configuration, but with encryption.
    sealing: Arc<Config>,
}

impl EncryptingPeers {
    pub(crate) fn new(config: &Config) -> Self {
        let mut sealing = config.clone();
        sealing.security.verify_outgoing = true;
        EncryptingPeers { members: BTreeSet::new(), sealing: Arc::new(sealing) }
    }

    /// Takes in how a member sends. A recorded packet can be sent again from any address, so there is a bound.
    pub(crate) fn heard(&mut self, from: SocketAddr, sealed: bool) {
        if !sealed {
            self.members.remove(&from);
        } else if self.members.len() < self.sealing.members.max {
            self.members.insert(from);
        }
    }

    pub(crate) fn has(&self, member: SocketAddr) -> bool {
        self.members.contains(&member)
    }

    pub(crate) fn len(&self) -> usize {
        self.members.len()
    }

    pub(crate) const fn sealing(&self) -> &Arc<Config> {
        &self.sealing
    }
}
