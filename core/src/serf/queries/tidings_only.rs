//! Queries that only nodes of this kind answer.
//!
//! They are [internal](super::internal) queries with a filter by a tag that nobody has. Agents of the original do not
//! pass it: they hand the query on and say nothing, not even in their log. Nodes of this kind know what is meant.

use alloc::string::String;

use bytes::Bytes;

use crate::command::{CommandError, QueryParams};
use crate::config::Config;
use crate::context::Context;
use crate::event::QueryId;
use crate::serf::Serf;
use crate::serf::queries::open_queries::QueryPurpose;
use crate::swim::Swim;
use crate::wire::serf_message::Filter;

/// The tag, and the value that nodes of this kind are taken to have.
const TAG: &str = "_tidings";
const EXPRESSION: &str = "^1$";

/// Whether it asks for nodes of this kind, and this is one.
pub(crate) fn is_meant(config: &Config, filter: &Filter<'_>) -> bool {
    matches!(filter, Filter::Tag { tag, expr } if *tag == TAG && *expr == EXPRESSION)
        && !emulates_serf(config)
}

/// The filter that nodes of this kind pass.
pub(crate) fn filter() -> (String, String) {
    (String::from(TAG), String::from(EXPRESSION))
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

/// A query to nodes of this kind.
pub(crate) fn params(name: &str, payload: Bytes) -> QueryParams {
    let tags = alloc::vec![filter()];
    QueryParams { name: name.into(), payload, tags, ..QueryParams::default() }
}

impl Serf {
    /// Asks all nodes of this kind, itself included.
    pub(crate) fn query_tidings_members(
        &mut self,
        cx: &mut Context,
        swim: &mut Swim,
        name: &str,
        payload: Bytes,
        asker: QueryPurpose,
    ) -> Result<QueryId, CommandError> {
        self.ask(cx, swim, &params(name, payload), asker, None)
    }
}
