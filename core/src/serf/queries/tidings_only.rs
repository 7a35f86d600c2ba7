//! Queries that only Tidings members answer.
//!
//! They are [internal](super::internal) queries that filter by a tag that no member has. Serf agents forward them
//! without a response or a log line. Tidings members recognise the filter.

use alloc::string::String;

use bytes::Bytes;

use crate::config::Config;
use crate::interface::command::QueryParams;
use crate::wire::serf_message::Filter;

/// The tag and value that Tidings members have implicitly.
const TAG: &str = "_tidings";
const EXPRESSION: &str = "^1$";

/// Whether the filter selects Tidings members, and this node acts as one.
pub(crate) fn is_meant(config: &Config, filter: &Filter<'_>) -> bool {
    matches!(filter, Filter::Tag { tag, expr } if *tag == TAG && *expr == EXPRESSION)
        && !emulates_serf(config)
}

/// Whether this node behaves like a Serf agent.
#[cfg(feature = "testing")]
pub(crate) const fn emulates_serf(config: &Config) -> bool {
    config.stranger
}

/// Only tests emulate Serf agents.
#[cfg(not(feature = "testing"))]
pub(crate) const fn emulates_serf(_: &Config) -> bool {
    false
}

/// The filter that only Tidings members pass.
pub(crate) fn filter() -> (String, String) {
    (String::from(TAG), String::from(EXPRESSION))
}

/// A query to Tidings members.
pub(crate) fn params(name: &str, payload: Bytes) -> QueryParams {
    let tags = alloc::vec![filter()];
    QueryParams { name: name.into(), payload, tags, ..QueryParams::default() }
}
