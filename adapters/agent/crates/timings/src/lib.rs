//! The profiles, and the keys below `timings` that override them (`adapters/agent/docs/timings.md`).
//!
//! The agent and the simulator both read their timings with this crate, so a simulation accepts the same values as an
//! agent, and applies them in the same way.
#![allow(missing_docs, reason = "the crate is internal")]

pub mod duration;
pub mod quote;
pub mod spelling;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use serde_json::Value;
use tidings_core::Config;
use tidings_core::config::Coalesce;

/// How long a user event waits at most for an earlier one.
const EVENT_ORDER: Duration = Duration::from_secs(1);

/// The configuration that an agent starts from. `None` if there is no such profile.
pub fn profile(profile: &str, node: String, addr: SocketAddr) -> Option<Config> {
    let mut core = match profile {
        "lan" => Config::lan(node, addr),
        "wan" => Config::wan(node, addr),
        "local" => Config::local(node, addr),
        _ => return None,
    };
    core.events.coalesce = Some(Coalesce::default());
    core.events.order_within = EVENT_ORDER;
    Some(core)
}

/// Two timings that contradict each other.
#[derive(Debug)]
pub struct Conflict {
    /// One of the two keys, which the user has set.
    pub key: &'static str,
    pub reason: String,
}

/// The timings that were given, by key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimingSettings {
    given: BTreeMap<&'static str, Amount>,
}

/// A setting of the core.
pub struct Timing {
    key: &'static str,
    min: Amount,
    max: Amount,
    /// Zero is allowed too, and selects the core's own behaviour.
    has_zero: bool,
    field: FieldOf,
}

/// The value of a timing.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub enum Amount {
    Time(Duration),
    Count(u64),
    Factor(f64),
    Switch(bool),
}

/// JSON has no NaN.
impl Eq for Amount {}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Amount::Time(time) => f.write_str(&duration::format(*time)),
            Amount::Count(count) => count.fmt(f),
            Amount::Factor(factor) => factor.fmt(f),
            Amount::Switch(on) => on.fmt(f),
        }
    }
}

/// A field of the core's configuration.
trait Field {
    fn get(&self) -> Amount;
    fn set(&mut self, amount: Amount);
}

macro_rules! field {
    ($type:ty, $kind:ident, $value:ident => $set:expr) => {
        impl Field for $type {
            fn get(&self) -> Amount {
                Amount::$kind(*self as _)
            }

            fn set(&mut self, amount: Amount) {
                if let Amount::$kind($value) = amount {
                    *self = $set;
                }
            }
        }
    };
}

field!(Duration, Time, time => time);
field!(usize, Count, count => count.try_into().unwrap_or(usize::MAX));
field!(u32, Count, count => count.try_into().unwrap_or(u32::MAX));
field!(u16, Count, count => count.try_into().unwrap_or(u16::MAX));
field!(f64, Factor, factor => factor);
field!(bool, Switch, on => on);

/// Zero maps to `None`.
impl<T: Field + Default + PartialEq> Field for Option<T> {
    fn get(&self) -> Amount {
        self.as_ref().map_or_else(|| T::default().get(), T::get)
    }

    fn set(&mut self, amount: Amount) {
        let mut value = T::default();
        value.set(amount);
        *self = (value != T::default()).then_some(value);
    }
}

type FieldOf = fn(&mut Config) -> &mut dyn Field;

const fn time(key: &'static str, [min, max]: [Duration; 2], field: FieldOf) -> Timing {
    Timing { key, min: Amount::Time(min), max: Amount::Time(max), has_zero: false, field }
}

const fn count(key: &'static str, min: u64, max: u64, field: FieldOf) -> Timing {
    Timing { key, min: Amount::Count(min), max: Amount::Count(max), has_zero: false, field }
}

const fn factor(key: &'static str, min: f64, field: FieldOf) -> Timing {
    Timing { key, min: Amount::Factor(min), max: Amount::Factor(1000.0), has_zero: false, field }
}

const fn switch(key: &'static str, field: FieldOf) -> Timing {
    Timing { key, min: Amount::Switch(false), max: Amount::Switch(true), has_zero: false, field }
}

const fn or_zero(timing: Timing) -> Timing {
    Timing { has_zero: true, ..timing }
}

const INTERVAL: [Duration; 2] = [Duration::from_millis(10), Duration::from_secs(24 * 3600)];
const TIMEOUT: [Duration; 2] = [Duration::from_millis(1), Duration::from_secs(3600)];
/// Retention times and delays, which may be zero.
const RETENTION: [Duration; 2] = [Duration::ZERO, Duration::from_secs(365 * 24 * 3600)];
/// Entries of a table, or streams.
const MANY: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// In the order of the core's fields. Timings that Serf also has are top-level keys of the agent.
const TIMINGS: &[Timing] = &[
    time("timings.probe.interval", INTERVAL, |core| &mut core.probe.interval),
    time("timings.probe.timeout", TIMEOUT, |core| &mut core.probe.timeout),
    count("timings.probe.indirect_checks", 0, 64, |core| &mut core.probe.indirect_checks),
    switch("timings.probe.stream_fallback", |core| &mut core.probe.stream_fallback),
    switch("timings.probe.check_reachability", |core| &mut core.probe.check_reachability),
    switch("timings.probe.nacks", |core| &mut core.probe.nacks),
    count("timings.probe.nack_percent", 1, 100, |core| &mut core.probe.nack_percent),
    factor("timings.suspicion.mult", 0.1, |core| &mut core.suspicion.mult),
    factor("timings.suspicion.max_mult", 1.0, |core| &mut core.suspicion.max_mult),
    or_zero(count("timings.suspicion.confirmations", 1, 64, |core| &mut core.suspicion.confirmations)),
    or_zero(time("timings.suspicion.fixed", INTERVAL, |core| &mut core.suspicion.fixed)),
    switch("timings.suspicion.buddy", |core| &mut core.suspicion.buddy),
    or_zero(time("timings.suspicion.hearing", TIMEOUT, |core| &mut core.suspicion.hearing)),
    switch("timings.suspicion.fast", |core| &mut core.suspicion.fast),
    or_zero(time("timings.suspicion.closed_port", INTERVAL, |core| &mut core.suspicion.closed_port)),
    time("timings.suspicion.restart", RETENTION, |core| &mut core.suspicion.restart),
    count("timings.awareness.max", 1, 1024, |core| &mut core.awareness.max),
    switch("timings.awareness.scale_timeout", |core| &mut core.awareness.scale_timeout),
    time("timings.gossip.interval", INTERVAL, |core| &mut core.gossip.interval),
    count("timings.gossip.nodes", 1, 64, |core| &mut core.gossip.nodes),
    count("timings.gossip.retransmit_mult", 1, 1000, |core| &mut core.gossip.retransmit_mult),
    or_zero(count("timings.gossip.fixed_limit", 1, MANY, |core| &mut core.gossip.fixed_limit)),
    or_zero(count("timings.gossip.updates_per_packet", 1, MANY, |core| &mut core.gossip.updates_per_packet)),
    time("timings.gossip.to_the_dead", RETENTION, |core| &mut core.gossip.to_the_dead),
    switch("timings.gossip.eager", |core| &mut core.gossip.eager),
    time("timings.gossip.eager_gap", TIMEOUT, |core| &mut core.gossip.eager_gap),
    switch("timings.gossip.piggyback", |core| &mut core.gossip.piggyback),
    switch("timings.gossip.rings", |core| &mut core.gossip.rings),
    or_zero(time("timings.push_pull.interval", INTERVAL, |core| &mut core.push_pull.interval)),
    count("timings.push_pull.concurrent_max", 1, MANY, |core| &mut core.push_pull.concurrent_max),
    time("timings.stream.timeout", TIMEOUT, |core| &mut core.stream.timeout),
    count("timings.stream.open_max", 1, MANY, |core| &mut core.stream.open_max),
    count("timings.stream.message_max", 1 << 10, GIB, |core| &mut core.stream.message_max),
    count("timings.stream.buffered_max", 1 << 10, 16 * GIB, |core| &mut core.stream.buffered_max),
    count("timings.stream.decompressed_max", 1 << 10, 16 * GIB, |core| &mut core.stream.decompressed_max),
    count("timings.stream.joins_max", 1, 1024, |core| &mut core.stream.joins_max),
    count("timings.packet.size", 256, 65_000, |core| &mut core.packet.size),
    count("timings.packet.compression_min", 0, 65_000, |core| &mut core.packet.compression_min),
    count("timings.packet.decompressed_max", 1 << 10, GIB, |core| &mut core.packet.decompressed_max),
    count("timings.packet.messages_max", 1, 1 << 16, |core| &mut core.packet.messages_max),
    count("timings.members.max", 1, u32::MAX as u64, |core| &mut core.members.max),
    time("timings.members.reap_interval", INTERVAL, |core| &mut core.members.reap_interval),
    time("timings.members.recent_intent_timeout", RETENTION, |core| &mut core.members.recent_intent_timeout),
    count("timings.members.recent_intents_max", 1, MANY, |core| &mut core.members.recent_intents_max),
    time("timings.members.dead_reclaim", RETENTION, |core| &mut core.members.dead_reclaim),
    count("timings.events.buffer", 1, MANY, |core| &mut core.events.buffer),
    count("timings.events.buffer_bytes_max", 1 << 10, 16 * GIB, |core| &mut core.events.buffer_bytes_max),
    time("timings.events.coalesce_period", TIMEOUT, |core| {
        &mut core.events.coalesce.get_or_insert_default().period
    }),
    time("timings.events.coalesce_quiescent", TIMEOUT, |core| {
        &mut core.events.coalesce.get_or_insert_default().quiescent
    }),
    time("timings.events.order_within", RETENTION, |core| &mut core.events.order_within),
    count("timings.queries.buffer", 1, MANY, |core| &mut core.queries.buffer),
    count("timings.queries.per_time_max", 1, MANY, |core| &mut core.queries.per_time_max),
    count("timings.queries.timeout_mult", 1, 10_000, |core| &mut core.queries.timeout_mult),
    count("timings.queries.open_max", 1, MANY, |core| &mut core.queries.open_max),
    count("timings.queries.pending_max", 1, MANY, |core| &mut core.queries.pending_max),
    time("timings.leave.propagate_delay", RETENTION, |core| &mut core.leave.propagate_delay),
    time("timings.queues.check_interval", INTERVAL, |core| &mut core.queues.check_interval),
    count("timings.queues.depth_warning", 1, MANY, |core| &mut core.queues.depth_warning),
    count("timings.queues.depth_max", 1, MANY, |core| &mut core.queues.depth_max),
    count("timings.queues.depth_min", 0, MANY, |core| &mut core.queues.depth_min),
    count("timings.coordinate_peers_max", 0, MANY, |core| &mut core.coordinate_peers_max),
    count("timings.registry.records_max", 1, 1 << 30, |core| &mut core.registry.records_max),
    count("timings.registry.records_bytes_max", 1 << 10, 1024 * GIB, |core| {
        &mut core.registry.records_bytes_max
    }),
    count("timings.registry.own_records_max", 1, 1 << 30, |core| &mut core.registry.own_records_max),
    count("timings.registry.tombstones_max", 1, 1 << 30, |core| &mut core.registry.tombstones_max),
    time("timings.registry.tombstone_for", RETENTION, |core| &mut core.registry.tombstone_for),
    time("timings.registry.output_interval", RETENTION, |core| &mut core.registry.output_interval),
    count("timings.requests.open_max", 1, u16::MAX as u64, |core| &mut core.requests.open_max),
    count("timings.requests.per_member_max", 1, u16::MAX as u64, |core| &mut core.requests.per_member_max),
];

/// The first must stay below the second.
const BELOW: [[&str; 2]; 1] = [["timings.probe.timeout", "timings.probe.interval"]];

/// The first must not exceed the second.
const AT_MOST: [[&str; 2]; 9] = [
    ["timings.gossip.eager_gap", "timings.gossip.interval"],
    ["timings.push_pull.concurrent_max", "timings.stream.open_max"],
    ["timings.stream.message_max", "timings.stream.buffered_max"],
    ["timings.stream.message_max", "timings.stream.decompressed_max"],
    ["timings.packet.size", "timings.packet.decompressed_max"],
    ["timings.events.coalesce_quiescent", "timings.events.coalesce_period"],
    ["timings.queues.depth_warning", "timings.queues.depth_max"],
    ["timings.queues.depth_min", "timings.queues.depth_max"],
    ["timings.requests.per_member_max", "timings.requests.open_max"],
];

pub fn keys() -> impl Iterator<Item = &'static str> {
    TIMINGS.iter().map(|timing| timing.key)
}

impl TimingSettings {
    #[doc(hidden)]
    pub fn put(&mut self, timing: &Timing, amount: Amount) {
        self.given.insert(timing.key, amount);
    }

    #[doc(hidden)]
    pub fn clear(&mut self, timing: &Timing) -> bool {
        self.given.remove(timing.key).is_some()
    }

    /// Values of `later` win.
    #[doc(hidden)]
    pub fn merge(&mut self, later: &mut TimingSettings) {
        self.given.append(&mut later.given);
    }

    /// Applies the timings to the core's configuration.
    ///
    /// # Errors
    /// Two timings conflict.
    #[doc(hidden)]
    pub fn fill_core(&self, core: &mut Config) -> Result<(), Conflict> {
        for (key, amount) in &self.given {
            if let Some(timing) = find(key) {
                (timing.field)(core).set(*amount);
            }
        }
        let relations = BELOW.map(|pair| (pair, "less than"));
        for ([small, large], word) in relations.into_iter().chain(AT_MOST.map(|pair| (pair, "at most"))) {
            // The profile's own values are consistent.
            let Some(key) = [small, large].into_iter().find(|key| self.given.contains_key(key)) else {
                continue;
            };
            let mut value = |key| find(key).map(|timing| timing.get(core));
            let (is, limit) = (value(small), value(large));
            if is > limit || is == limit && word == "less than" {
                let shown = |amount: Option<Amount>| amount.map_or_else(String::new, |it| it.to_string());
                let (is, limit) = (shown(is), shown(limit));
                let reason = format!("'{small}' is {is}, but must be {word} '{large}', which is {limit}");
                return Err(Conflict { key, reason });
            }
        }
        Ok(())
    }
}

/// The key whose value is the upper bound of this one.
pub fn upper_bound_key(key: &str) -> Option<&'static str> {
    BELOW.iter().chain(&AT_MOST).find(|[small, _]| *small == key).map(|[_, large]| *large)
}

pub fn find(key: &str) -> Option<&'static Timing> {
    TIMINGS.iter().find(|timing| timing.key == key)
}

pub enum TimingError {
    /// The expected type, by its name in Go.
    Type(&'static str),
    /// The complete error message.
    Value(String),
}

impl Timing {
    pub fn get(&self, core: &mut Config) -> Amount {
        (self.field)(core).get()
    }

    /// The allowed values, in words.
    pub fn range(&self) -> String {
        let zero = if self.has_zero { "zero, or " } else { "" };
        match self.min {
            Amount::Switch(_) => "boolean".to_owned(),
            _ => format!("{zero}from {} to {}", self.min, self.max),
        }
    }

    fn allows(&self, amount: Amount) -> bool {
        let is_zero = matches!(amount, Amount::Time(Duration::ZERO) | Amount::Count(0));
        self.has_zero && is_zero || self.min <= amount && amount <= self.max
    }

    /// Reads a value of a file.
    ///
    /// # Errors
    /// It is of another type, or out of range.
    pub fn read(&self, value: &Value) -> Result<Amount, TimingError> {
        let key = self.key;
        let amount = match self.min {
            Amount::Time(_) => {
                let nanos = duration::from_json(value).ok_or(TimingError::Type("string"))?;
                let nanos = nanos
                    .map_err(|error| TimingError::Value(format!("'{key}': {error}; {}", duration::SYNTAX)))?;
                u64::try_from(nanos).ok().map(|nanos| Amount::Time(Duration::from_nanos(nanos)))
            }
            Amount::Count(_) => {
                let number =
                    value.as_f64().filter(|number| number.fract() == 0.0).ok_or(TimingError::Type("int"))?;
                value.as_u64().or((0.0..9e15).contains(&number).then_some(number as u64)).map(Amount::Count)
            }
            Amount::Factor(_) => Some(Amount::Factor(value.as_f64().ok_or(TimingError::Type("float64"))?)),
            Amount::Switch(_) => Some(Amount::Switch(value.as_bool().ok_or(TimingError::Type("bool"))?)),
        };
        match amount {
            Some(amount) if self.allows(amount) => Ok(amount),
            _ => {
                let given = amount.map_or_else(|| value.to_string(), |amount| amount.to_string());
                Err(TimingError::Value(format!("'{key}' is {given}, but must be {}", self.range())))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn presets() -> [Config; 3] {
        ["lan", "wan", "local"].map(|name| profile(name, "a".into(), "127.0.0.1:1".parse().unwrap()).unwrap())
    }

    #[test]
    fn the_page_has_every_key_with_its_defaults_and_range() {
        let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/timings.md");
        let page = std::fs::read_to_string(page).unwrap();
        let mut rows = page.lines().filter(|line| line.starts_with("| `")).map(|line| {
            let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
            [cells[0].trim_matches('`'), cells[1], cells[2]].map(str::to_owned)
        });
        let mut presets = presets();
        for timing in TIMINGS {
            let name = timing.key.strip_prefix("timings.").unwrap();
            let [lan, wan, local] = presets.each_mut().map(|core| timing.get(core).to_string());
            let others = [("wan", wan), ("local", local)].into_iter().filter(|(_, value)| *value != lan);
            let others: Vec<_> = others.map(|(profile, value)| format!("`{profile}`: {value}")).collect();
            let defaults = if others.is_empty() { lan } else { format!("{lan} ({})", others.join(", ")) };
            assert_eq!(rows.next(), Some([name.to_owned(), defaults, timing.range()]), "the next row");
        }
    }

    #[test]
    fn defaults_are_in_range_and_go_together() {
        for mut core in presets() {
            let mut all = TimingSettings::default();
            for timing in TIMINGS {
                let amount = (timing.field)(&mut core).get();
                assert!(timing.allows(amount), "{}: {amount}", timing.key);
                all.put(timing, amount);
            }
            let before = core.clone();
            all.fill_core(&mut core).unwrap();
            assert_eq!(core, before);
            core.validate().unwrap();
        }
    }

    #[test]
    fn what_the_table_allows_the_core_takes() {
        for timing in TIMINGS {
            for amount in [timing.min, timing.max] {
                let [mut core, ..] = presets();
                (timing.field)(&mut core).set(amount);
                assert_eq!((timing.field)(&mut core).get(), amount, "{}", timing.key);
                core.probe.timeout = core.probe.timeout.min(core.probe.interval);
                core.validate().unwrap_or_else(|error| panic!("{} = {amount}: {error}", timing.key));
            }
        }
    }
}
