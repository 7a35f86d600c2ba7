//! S4: no member delivers a query whose filters exclude it.

use std::collections::HashMap;

use regex::Regex;
use tidings_core::{Command, CommandError, Query, QueryId, Reply, Token};

use super::context::CheckContext;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::watch::Violation;

#[derive(Clone, Debug, Default)]
pub(super) struct Audiences {
    pending: HashMap<(HostId, Token), Audience>,
    queries: HashMap<QueryId, Audience>,
}

/// The members that a query targets: those listed in `names` (any member if empty) that match every tag filter.
#[derive(Clone, Debug)]
struct Audience {
    names: Vec<String>,
    tags: Vec<(String, Regex)>,
}

impl Audience {
    fn includes<R>(&self, host: &Host<R>) -> bool {
        let named = self.names.is_empty() || self.names.iter().any(|name| *name == *host.name());
        let Some(own) = host.node().and_then(|node| node.members().local()) else { return named };
        let tags = own.tags();
        named && self.tags.iter().all(|(tag, expr)| expr.is_match(tags.get(tag).unwrap_or_default()))
    }
}

impl Audiences {
    pub(super) fn on_command(&mut self, host: HostId, token: Token, command: &Command) {
        let Command::Query(params) = command else { return };
        let tags = params.tags.iter().map(|(tag, expr)| Some((tag.clone(), Regex::new(expr).ok()?)));
        // The node rejects a query whose expression does not compile.
        let Some(tags) = tags.collect::<Option<Vec<_>>>() else { return };
        if !params.nodes.is_empty() || !tags.is_empty() {
            self.pending.insert((host, token), Audience { names: params.nodes.clone(), tags });
        }
    }

    pub(super) fn on_reply(&mut self, host: HostId, token: Token, result: &Result<Reply, CommandError>) {
        let audience = self.pending.remove(&(host, token));
        if let (Some(audience), Ok(Reply::QueryStarted { id, .. })) = (audience, result) {
            self.queries.insert(*id, audience);
        }
    }

    /// Checks a query that a host delivers.
    pub(super) fn on_query<R>(
        &self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        query: &Query,
    ) -> Option<Violation> {
        if self.queries.get(&query.id).is_none_or(|audience| audience.includes(host)) {
            return None;
        }
        let what = format!(
            "the node delivered query {} to its application, although the query's filters exclude this \
             node",
            query.name
        );
        cx.violation(invariant!(S4), "", what)
    }
}
