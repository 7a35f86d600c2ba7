//! The replies that a query waits for. It ends early once all live addressees have replied
//! (`core/docs/serf.md#queries`).

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use regex::bytes::Regex;

use crate::collections::shared_code::InsertAll as _;
use crate::interface::command::QueryParams;
use crate::members::member::{Member, Status};
use crate::members::table::{Members, Name};
use crate::serf::queries::filter;
use crate::serf::queries::open_queries::PING_QUERY;

/// Serf protocol from which queries exist.
pub(crate) const QUERIES_SINCE: u8 = 4;
/// In larger clusters a query runs until its deadline: some member is always late.
const MEMBERS_MAX: usize = 4096;

/// The pending replies of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Due {
    ack: bool,
    response: bool,
}

/// Pending replies by member. Empty from the start if the addressees are unknown.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExpectedReplies(BTreeMap<Name, Due>);

impl ExpectedReplies {
    /// Expects replies from the known members that pass the query's filters.
    pub(crate) fn new<'a>(members: &Members, params: &'a QueryParams) -> Self {
        if members.serf_len() > MEMBERS_MAX {
            return Self::default();
        }
        // A ping gets only an ack.
        let due = Due { ack: params.ack, response: params.name != PING_QUERY };
        let compiled = |(tag, text): &'a (String, String)| Ok((tag.as_str(), filter::compile(text)?));
        let expressions: Result<Vec<(&str, Regex)>, String> = params.tags.iter().map(compiled).collect();
        let Ok(expressions) = expressions else { return Self::default() };
        let addressed = |member: &&Member| {
            let named = params.nodes.is_empty() || params.nodes.iter().any(|name| name == member.name());
            let able = member.identity.versions.delegate_cur >= QUERIES_SINCE;
            member.status == Status::Alive
                && able
                && named
                && (expressions.is_empty() || {
                    let tags = member.tags();
                    let value = |tag| tags.get(tag).unwrap_or_default().as_bytes();
                    expressions.iter().all(|(tag, expression)| expression.is_match(value(tag)))
                })
        };
        let addressed = members.trie().iter().filter(addressed);
        ExpectedReplies(addressed.map(|member| (member.identity.name.clone(), due)).insert_all())
    }

    /// Records an ack or a response; returns whether it was the last one expected.
    pub(crate) fn on_reply(&mut self, from: &str, ack: bool) -> bool {
        let Some(due) = self.0.get_mut(from) else { return false };
        *if ack { &mut due.ack } else { &mut due.response } = false;
        !due.ack && !due.response && self.drop_member(from)
    }

    /// Stops waiting for a member; returns whether it was the last one.
    pub(crate) fn drop_member(&mut self, name: &str) -> bool {
        self.0.remove(name).is_some() && self.0.is_empty()
    }
}
