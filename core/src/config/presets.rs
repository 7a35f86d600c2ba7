//! Presets for a local network, a wide area and a single host.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use super::{
    Awareness, Config, Events, Gossip, Leave, Members, Packet, Probe, PushPull, Queries, Queues, Registry,
    Requests, Security, Stream, Suspicion,
};
use crate::members::tags::Tags;

const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

pub(super) const DAY: Duration = secs(24 * 60 * 60);

impl Config {
    /// Returns the default settings for a cluster on a local network (Serf's `lan` profile).
    #[must_use]
    pub fn lan(name: impl Into<String>, advertise: SocketAddr) -> Self {
        Config {
            name: name.into(),
            advertise,
            port: 0,
            protocol: 5,
            tags: Tags::new(),
            hash_seed: None,
            probe: Probe {
                interval: secs(1),
                timeout: ms(500),
                indirect_checks: 3,
                stream_fallback: true,
                check_reachability: true,
                nacks: true,
                nack_percent: 80,
            },
            suspicion: Suspicion {
                mult: 4.0,
                max_mult: 6.0,
                confirmations: None,
                fixed: None,
                buddy: true,
                hearing: Some(ms(500)),
                fast: true,
                closed_port: Some(secs(1)),
                restart: secs(10),
            },
            awareness: Awareness { max: 8, scale_timeout: false },
            gossip: Gossip {
                interval: ms(200),
                nodes: 3,
                retransmit_mult: 4,
                fixed_limit: None,
                updates_per_packet: None,
                to_the_dead: secs(30),
                eager: true,
                eager_gap: ms(10),
                piggyback: true,
                rings: true,
            },
            push_pull: PushPull { interval: Some(secs(30)), concurrent_max: 128 },
            stream: Stream {
                timeout: secs(10),
                open_max: 256,
                message_max: 20 << 20,
                buffered_max: 32 << 20,
                decompressed_max: 40 << 20,
                joins_max: 8,
            },
            packet: Packet {
                size: 1400,
                compression: true,
                compression_min: 512,
                decompressed_max: 64 << 10,
                messages_max: 1024,
            },
            security: Security {
                keys: Vec::new(),
                verify_incoming: true,
                verify_outgoing: true,
                label: String::new(),
                skip_inbound_label_check: false,
                allowed: Vec::new(),
                persist_keyring: false,
            },
            members: Members {
                max: 1 << 17,
                reap_interval: secs(15),
                reconnect_interval: secs(30),
                reconnect_timeout: DAY,
                tombstone_timeout: DAY,
                recent_intent_timeout: secs(300),
                recent_intents_max: 4096,
                dead_reclaim: Duration::ZERO,
                resolve_conflicts: true,
                remember_failed: false,
                datacenter: String::new(),
                validate_names: false,
                coalesce: None,
            },
            events: Events {
                buffer: 512,
                buffer_bytes_max: 4 << 20,
                size_limit: 512,
                coalesce: None,
                told_singly: Vec::new(),
                order_within: Duration::ZERO,
                told: None,
                replay: false,
            },
            queries: Queries {
                buffer: 512,
                per_time_max: 64,
                timeout_mult: 16,
                size_limit: 1024,
                response_size_limit: 1024,
                open_max: 1024,
                pending_max: 1024,
            },
            leave: Leave { broadcast_timeout: secs(5), propagate_delay: secs(1) },
            queues: Queues { check_interval: secs(30), depth_warning: 128, depth_max: 4096, depth_min: 0 },
            coordinates: true,
            coordinate_peers_max: 4096,
            snapshot: false,
            rejoin_after_leave: false,
            registry: Registry::default(),
            requests: Requests::default(),
            trace: false,
            #[cfg(feature = "testing")]
            bugs: crate::testing::bugs::Bugs::default(),
            #[cfg(feature = "testing")]
            rares: crate::testing::rare::Rares::default(),
            #[cfg(feature = "testing")]
            stranger: false,
        }
    }

    /// Returns settings with longer timeouts, for a cluster that spans several sites (Serf's `wan` profile).
    #[must_use]
    pub fn wan(name: impl Into<String>, advertise: SocketAddr) -> Self {
        let mut config = Self::lan(name, advertise);
        config.stream.timeout = secs(30);
        config.suspicion.mult = 6.0;
        config.suspicion.closed_port = Some(secs(5));
        config.push_pull.interval = Some(secs(60));
        config.probe.timeout = secs(3);
        config.probe.interval = secs(5);
        config.gossip.nodes = 4;
        config.gossip.interval = ms(500);
        config.gossip.to_the_dead = secs(60);
        config
    }

    /// Returns settings with shorter timeouts, for a cluster on a single host (Serf's `local` profile).
    #[must_use]
    pub fn local(name: impl Into<String>, advertise: SocketAddr) -> Self {
        let mut config = Self::lan(name, advertise);
        config.stream.timeout = secs(1);
        config.probe.indirect_checks = 1;
        config.gossip.retransmit_mult = 2;
        config.suspicion.mult = 3.0;
        config.push_pull.interval = Some(secs(15));
        config.probe.timeout = ms(200);
        config.probe.interval = secs(1);
        config.gossip.interval = ms(100);
        config.gossip.to_the_dead = secs(15);
        config
    }
}
