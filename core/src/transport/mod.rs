//! Sends this node's datagrams, and tracks the TCP streams of all layers.

mod dial;
mod encrypting_peers;
pub(crate) mod packets;
pub(crate) mod probe_history;
pub(crate) mod stall;
pub(crate) mod streams;

use alloc::sync::Arc;

use crate::config::Config;
use crate::context::Context;
use crate::interface::error::ConfigError;
use crate::members::member::Identity;
use crate::transport::packets::Packets;
use crate::transport::probe_history::ProbeHistory;
use crate::transport::stall::Stall;
use crate::transport::streams::Streams;
use crate::wire::limits::{COMPOUND_PART_OVERHEAD, CRC_OVERHEAD};
use crate::wire::member::CRC_SINCE;

/// The default packet size. An operator who sets a larger one knows that the network carries it.
const USUAL_PACKET: usize = 1400;
/// The payload of a UDP packet on a path with IPv6's minimum MTU of 1,280 bytes, which many tunnels have too.
const NARROW_PACKET: usize = 1232;

/// This node's connection to the network.
#[derive(Clone, Debug)]
pub(crate) struct Transport {
    pub(crate) packets: Packets,
    pub(crate) streams: Streams,
    pub(crate) stall: Stall,
    /// How well UDP works. SWIM's probes measure it, and the registry chooses between UDP and TCP by it.
    pub(crate) probe_history: ProbeHistory,
}

impl Transport {
    pub(crate) fn new(config: &Arc<Config>) -> Result<Self, ConfigError> {
        Ok(Transport {
            packets: Packets::new(config)?,
            streams: Streams::default(),
            stall: Stall::default(),
            probe_history: ProbeHistory::default(),
        })
    }

    /// Bytes for messages in a packet with such a checksum.
    pub(crate) fn room(&self, cx: &Context, checksum: usize) -> usize {
        cx.config.packet.size - COMPOUND_PART_OVERHEAD - checksum - self.packets.overhead()
    }

    /// Bytes of the largest message that can be gossiped.
    pub(crate) fn message_max(&self, cx: &Context) -> usize {
        self.room(cx, CRC_OVERHEAD) - COMPOUND_PART_OVERHEAD
    }

    /// Bytes of the largest message that also passes a tunnel with a small MTU.
    pub(crate) fn narrow_message_max(&self, cx: &Context) -> usize {
        let size = cx.config.packet.size;
        let excess = if size > USUAL_PACKET { 0 } else { size.saturating_sub(NARROW_PACKET) };
        self.message_max(cx).saturating_sub(excess)
    }

    /// Sends the assembled packet with a checksum: a flipped bit would create a new update, which all members would
    /// forward.
    pub(crate) fn finish_ring_packet(&mut self, cx: &mut Context, to: &Identity) {
        self.packets.finish(cx, to.addr, to.versions.protocol_max >= CRC_SINCE);
    }

    /// Sends one registry message, which is not forwarded on the rings.
    pub(crate) fn send_to_member(&mut self, cx: &mut Context, to: &Identity, message: &[u8]) {
        self.packets.begin().push(message);
        cx.metrics.gossip_packets += 1;
        self.finish_ring_packet(cx, to);
    }

    /// Whether this node depends on frequent push/pulls. The registry schedules them.
    pub(crate) fn is_tcp_only(&self, cx: &Context) -> bool {
        self.probe_history.is_tcp_only() && cx.config.registry.enabled
    }
}
