//! Validation of settings.

use alloc::format;

use super::presets::DAY;
use super::{Config, valid_name};
use crate::interface::error::ConfigError;
use crate::wire::limits::{LARGE_MAX, USER_EVENT_MAX};

/// Maximum bytes that a buffered event takes besides its name and payload.
const EVENT_OVERHEAD: usize = 256;

impl Config {
    /// Checks that every field is within its range.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] that describes the first invalid field.
    pub fn validate(&self) -> Result<(), ConfigError> {
        match self.protocol {
            0..2 => return Err(ConfigError::ProtocolTooLow(self.protocol)),
            2..=5 => {}
            _ => return Err(ConfigError::ProtocolTooHigh(self.protocol)),
        }
        if self.tags.encoded_len(self.protocol) > crate::wire::limits::META_MAX {
            return Err(ConfigError::TagsTooLarge);
        }
        if self.security.keys.iter().any(|key| !matches!(key.len(), 16 | 24 | 32)) {
            return Err(ConfigError::KeySize);
        }
        self.validate_names()?;
        self.validate_ranges()
    }

    fn validate_names(&self) -> Result<(), ConfigError> {
        let name = self.name.as_str();
        if name.is_empty() || name.len() > crate::wire::limits::NAME_MAX {
            return field("name", "must be 1 to 255 bytes long");
        }
        if self.members.validate_names && !valid_name(name) {
            return field(
                "name",
                "must contain only letters, digits, '-' and '.', and be at most 128 bytes long",
            );
        }
        if self.members.datacenter.len() > 255 {
            return field("members.datacenter", "must be at most 255 bytes long");
        }
        if self.security.label.len() > 255 {
            return field("security.label", "must be at most 255 bytes long");
        }
        if self.security.allowed.iter().any(|(ip, bits)| *bits > if ip.is_ipv4() { 32 } else { 128 }) {
            return field(
                "security.allowed",
                "the prefix length must be at most 32 for IPv4 and 128 for IPv6",
            );
        }
        Ok(())
    }

    fn validate_ranges(&self) -> Result<(), ConfigError> {
        let positive = [
            ("probe.interval", self.probe.interval),
            ("probe.timeout", self.probe.timeout),
            ("suspicion.closed_port", self.suspicion.closed_port.unwrap_or(DAY)),
            ("gossip.interval", self.gossip.interval),
            ("gossip.eager_gap", self.gossip.eager_gap),
            ("push_pull.interval", self.push_pull.interval.unwrap_or(DAY)),
            ("stream.timeout", self.stream.timeout),
            ("members.reap_interval", self.members.reap_interval),
            ("members.reconnect_interval", self.members.reconnect_interval),
            ("queues.check_interval", self.queues.check_interval),
            ("leave.broadcast_timeout", self.leave.broadcast_timeout),
        ];
        if let Some((name, _)) = positive.iter().find(|(_, d)| d.is_zero()) {
            return field(name, "must be greater than zero");
        }
        if self.probe.timeout > self.probe.interval {
            return field("probe.timeout", "must not be longer than `probe.interval`");
        }
        // Every packet carries the label in addition to the minimum payload.
        let packet_min = 256 + crate::wire::label::overhead(&self.security.label);
        let counts: [(&'static str, usize, usize, usize); 14] = [
            ("probe.indirect_checks", self.probe.indirect_checks, 0, 64),
            ("gossip.nodes", self.gossip.nodes, 1, 64),
            ("gossip.fixed_limit", self.gossip.fixed_limit.unwrap_or(1) as usize, 1, u32::MAX as usize),
            ("packet.size", self.packet.size, packet_min, 65_000),
            ("packet.messages_max", self.packet.messages_max, 1, 1 << 16),
            ("events.buffer", self.events.buffer, 1, 1 << 20),
            ("queries.buffer", self.queries.buffer, 1, 1 << 20),
            ("events.size_limit", self.events.size_limit, 1, LARGE_MAX),
            ("queries.size_limit", self.queries.size_limit, 1, LARGE_MAX),
            ("queries.response_size_limit", self.queries.response_size_limit, 1, LARGE_MAX),
            ("members.max", self.members.max, 1, u32::MAX as usize),
            ("stream.message_max", self.stream.message_max, 1 << 10, 1 << 30),
            ("probe.nack_percent", self.probe.nack_percent as usize, 1, 100),
            ("awareness.max", self.awareness.max as usize, 1, 1 << 10),
        ];
        for (name, value, min, max) in counts {
            if !(min..=max).contains(&value) {
                return Err(ConfigError::Field {
                    field: name,
                    problem: format!("must be between {min} and {max}, got {value}"),
                });
            }
        }
        // An event that does not fit the buffer is not delivered.
        let needed = self.events.size_limit + EVENT_OVERHEAD;
        if self.events.size_limit > USER_EVENT_MAX && self.events.buffer_bytes_max < needed {
            let held = self.events.buffer_bytes_max;
            return Err(ConfigError::Field {
                field: "events.buffer_bytes_max",
                problem: format!(
                    "must be at least {needed} to hold an event as large as `events.size_limit`, got {held}"
                ),
            });
        }
        if !(self.suspicion.mult > 0.0 && self.suspicion.mult <= 1e6) {
            return field("suspicion.mult", "must be above 0 and at most 1,000,000");
        }
        if !(self.suspicion.max_mult >= 1.0 && self.suspicion.max_mult <= 1e6) {
            return field("suspicion.max_mult", "must be between 1 and 1,000,000");
        }
        if self.gossip.retransmit_mult == 0 {
            return field("gossip.retransmit_mult", "must be at least 1");
        }
        Ok(())
    }
}

fn field<T>(field: &'static str, problem: &str) -> Result<T, ConfigError> {
    Err(ConfigError::Field { field, problem: problem.into() })
}
