//! The peers that encrypt while this node does not yet (`core/docs/gossip.md#enabling-encryption-in-a-running-cluster`).
//!
//! This node encrypts only to them. So it reaches both members without a key and members that refuse plaintext, as Serf
//! agents with a key do.
//!
//! A peer that rejects plaintext responds to the first plaintext stream with an encrypted error, which tells this node
//! to encrypt its next attempt.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use core::net::SocketAddr;

use crate::config::Config;

/// The members that encrypt, and the configuration for sending to them.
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

    /// Records whether a member encrypts. Bounded, since a packet can be replayed from any address.
    pub(crate) fn record(&mut self, from: SocketAddr, sealed: bool) {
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
