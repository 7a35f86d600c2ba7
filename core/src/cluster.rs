//! The parts of a node that all protocol layers share.

use alloc::vec::Vec;
use core::net::SocketAddr;

use crate::context::Context;
use crate::gossip::Gossip;
use crate::interface::error::ConfigError;
use crate::interface::time::Time;
use crate::members::local::LocalMember;
use crate::members::table::Members;
use crate::transport::Transport;

/// The members, and the two ways to reach them.
///
/// A function that gossips takes a `Cluster`. Most others take only the [`Members`], the [`Transport`] or both.
#[derive(Clone, Debug)]
pub(crate) struct Cluster {
    pub(crate) members: Members,
    pub(crate) gossip: Gossip,
    pub(crate) transport: Transport,
}

impl Cluster {
    pub(crate) fn new(cx: &mut Context, hash_seed: u64) -> Result<Self, ConfigError> {
        Ok(Cluster {
            members: Members::new(hash_seed, LocalMember::new(&cx.config)),
            gossip: Gossip::new(cx, hash_seed),
            transport: Transport::new(&cx.config)?,
        })
    }

    /// Sends one message with piggybacked updates. `name` is the member at `to`, empty if unknown.
    pub(crate) fn send(
        &mut self,
        cx: &mut Context,
        to: SocketAddr,
        name: &str,
        encode: impl FnOnce(&mut Vec<u8>),
    ) {
        let Cluster { members, gossip, transport } = self;
        let parts = transport.packets.begin();
        parts.push_with(encode);
        let len = parts.encoded_len();
        // Usually there are no updates.
        if gossip.rings.has_updates() || !gossip.queues.is_empty() {
            gossip.piggyback(cx, members, transport, len, name);
        }
        transport.packets.finish(cx, to, false);
    }

    pub(crate) fn release_memory(&mut self, now: Time) {
        self.members.release_memory();
        self.gossip.release_memory(now);
        if self.members.lent.is_none() {
            // Borrowed buffers are not this node's to free.
            self.transport.packets.release_memory();
        }
    }
}
