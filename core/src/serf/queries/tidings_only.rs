//! Queries that only nodes of this kind answer.
//!
//! They are [internal](super::internal) queries with a filter by a tag that nobody has. Agents of the original do not
//! pass it: they hand the query on and say nothing, not even in their log. Nodes of this kind know what is meant.

use alloc::string::String;

use bytes::Bytes;

use crate::command::QueryParams;
use crate::config::Config;
use crate::wire::serf_message::Filter;

/// The tag, and the value that nodes of this kind are taken to have.
const TAG: &str = "_tidings";
const EXPRESSION: &str = "^1$";

/// Whether it asks for nodes of this kind, and this is one.
pub(crate) fn is_meant(config: &Config, filter: &Filter<'_>) -> bool {
    matches!(filter, Filter::Tag { tag, expr } if *tag == TAG && *expr == EXPRESSION)
        && !emulates_serf(config)
}

/// Whether this node stands in for an agent of the original, which knows of no others.
#[cfg(feature = "testing")]
pub(crate) const fn emulates_serf(config: &Config) -> bool {
    config.stranger
}

/// Whether this node stands in for an agent of the original: only tests have such.
#[cfg(not(feature = "testing"))]
pub(crate) const fn emulates_serf(_: &Config) -> bool {
    false
}

/// The filter that only Tidings members pass.
pub(crate) fn filter() -> (String, String) {
    (String::from(TAG), String::from(EXPRESSION))
}

/// A query to nodes of this kind.
pub(crate) fn params(name: &str, payload: Bytes) -> QueryParams {
    let tags = alloc::vec![filter()];
    QueryParams { name: name.into(), payload, tags, ..QueryParams::default() }
}
