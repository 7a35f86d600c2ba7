//! The node settings that scripts can override.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_core::Config;

/// Overrides of a node's configuration. Unset fields keep the defaults of [`Config::lan`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(missing_docs, reason = "the names are those of the core's configuration")]
pub struct Settings {
    #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
    pub probe_interval: Option<Duration>,
    #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
    pub probe_timeout: Option<Duration>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub indirect_checks: Option<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream_fallback: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspicion_mult: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspicion_max_mult: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buddy: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awareness_max: Option<u32>,
    #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
    pub gossip_interval: Option<Duration>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gossip_nodes: Option<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub eager: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rings: Option<bool>,
    #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
    pub push_pull_interval: Option<Duration>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub push_pull_concurrent_max: Option<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compression: Option<bool>,
    #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
    pub dead_reclaim: Option<Duration>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packet_size: Option<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue_depth_max: Option<usize>,
    /// The gossip keys, primary key first. Each number stands for a 32-byte key filled with that byte. Default: no
    /// encryption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<Vec<u8>>,
    /// The version of the Serf wire protocol that the node speaks, from 2 to 5. Default: 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<u8>,
    /// The label that prefixes all packets; members with different labels cannot communicate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    #[cfg(feature = "testing")]
    #[serde(default, with = "crate::marks", skip_serializing_if = "Vec::is_empty")]
    pub bugs: Vec<tidings_core::testing::bugs::Bug>,
    #[cfg(feature = "testing")]
    #[serde(default, with = "crate::marks", skip_serializing_if = "Vec::is_empty")]
    pub rare: Vec<tidings_core::testing::rare::Rare>,
}

impl Settings {
    /// Applies the fields that are set to a node's configuration.
    pub(crate) fn apply(&self, config: &mut Config) {
        fn set<T: Clone>(field: &mut T, value: &Option<T>) {
            if let Some(value) = value {
                field.clone_from(value);
            }
        }
        set(&mut config.probe.interval, &self.probe_interval);
        set(&mut config.probe.timeout, &self.probe_timeout);
        set(&mut config.probe.indirect_checks, &self.indirect_checks);
        set(&mut config.probe.stream_fallback, &self.stream_fallback);
        set(&mut config.suspicion.mult, &self.suspicion_mult);
        set(&mut config.suspicion.max_mult, &self.suspicion_max_mult);
        set(&mut config.suspicion.buddy, &self.buddy);
        set(&mut config.awareness.max, &self.awareness_max);
        set(&mut config.gossip.interval, &self.gossip_interval);
        set(&mut config.gossip.nodes, &self.gossip_nodes);
        set(&mut config.gossip.eager, &self.eager);
        set(&mut config.gossip.rings, &self.rings);
        set(&mut config.members.dead_reclaim, &self.dead_reclaim);
        set(&mut config.push_pull.concurrent_max, &self.push_pull_concurrent_max);
        set(&mut config.packet.compression, &self.compression);
        set(&mut config.snapshot, &self.snapshot);
        set(&mut config.packet.size, &self.packet_size);
        set(&mut config.queues.depth_max, &self.queue_depth_max);
        set(&mut config.protocol, &self.protocol);
        set(&mut config.security.label, &self.label);
        if let Some(keys) = &self.keys {
            config.security.keys = keys.iter().map(|key| bytes::Bytes::from(vec![*key; 32])).collect();
        }
        if self.push_pull_interval.is_some() {
            config.push_pull.interval = self.push_pull_interval;
        }
        #[cfg(feature = "testing")]
        {
            config.bugs = self.bugs.iter().copied().collect();
            config.rares = self.rare.iter().copied().collect();
        }
    }
}
