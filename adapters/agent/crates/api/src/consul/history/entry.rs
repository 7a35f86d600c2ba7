//! The entries of the history, in the form in which clients receive them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use tidings_agent_access::{Caller, Level, Resource};
use tidings_core::registry::check::Check;
use tidings_core::{Member, State, Status};

use crate::control_api::authorize::sees_event;

/// Bytes that an entry retains of a check's output, or of the name or payload of an event.
const TEXT_MAX: usize = 256;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "Kind", rename_all = "lowercase")]
pub(in crate::consul) enum Entry {
    /// A member became known.
    Join(MemberChange),
    Member(MemberChange),
    Check(CheckChange),
    Event(Message),
    Query(Message),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(in crate::consul) struct MemberChange {
    pub(super) node: String,
    /// A [`member_state`]; `None`: not a member.
    pub(super) from: Option<&'static str>,
    pub(super) to: Option<&'static str>,
    /// The members that suspected it, or declared it failed.
    pub(super) by: Vec<String>,
    /// One of them found its gossip port closed: the host runs, the agent does not.
    pub(super) port_closed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(in crate::consul) struct CheckChange {
    pub(super) node: String,
    #[serde(rename = "CheckID")]
    pub(super) check_id: String,
    pub(super) name: String,
    #[serde(rename = "ServiceID")]
    pub(super) service_id: String,
    pub(super) service_name: String,
    /// A [`check_state`]; `None`: not registered.
    pub(super) from: Option<&'static str>,
    pub(super) to: Option<&'static str>,
    /// For maintenance, its reason.
    pub(super) output: String,
}

/// A user event or a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(in crate::consul) struct Message {
    name: String,
    /// The originator of a query. Events do not name theirs.
    #[serde(skip_serializing_if = "String::is_empty")]
    node: String,
    /// The beginning of the payload.
    payload: String,
    /// The payload is not UTF-8.
    base64: bool,
    /// The length of the complete payload.
    bytes: usize,
}

impl Message {
    pub(super) fn new(name: &str, node: &str, payload: &[u8]) -> Self {
        let text = str::from_utf8(payload).ok();
        let encoded = || STANDARD.encode(&payload[..payload.len().min(TEXT_MAX / 4 * 3)]);
        Message {
            name: excerpt(name),
            node: excerpt(node),
            payload: text.map_or_else(encoded, excerpt),
            base64: text.is_none(),
            bytes: payload.len(),
        }
    }
}

impl Entry {
    /// Removes the names of hidden nodes, and returns whether a client may see the rest.
    pub(super) fn redact(&mut self, caller: &Caller) -> bool {
        // A name that may have been cut cannot be authorized by itself.
        let sees = |resource, name: &str| {
            let is_cut = name.len() + 4 > TEXT_MAX && !caller.may_all(Level::Read, resource, "");
            !(is_cut && caller.hide()) && caller.sees(resource, name)
        };
        match self {
            Entry::Join(it) | Entry::Member(it) => {
                it.by.retain(|name| sees(Resource::Node, name));
                caller.sees(Resource::Node, &it.node)
            }
            Entry::Check(it) => caller.sees_on(&it.node, &it.service_name),
            Entry::Event(it) => sees(Resource::Event, &it.name) && sees_event(caller, &it.name),
            Entry::Query(it) => {
                if !sees(Resource::Node, &it.node) {
                    it.node.clear();
                }
                sees(Resource::Event, &it.name)
            }
        }
    }

    /// The bytes of its texts.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Entry::Join(it) | Entry::Member(it) => it.by.iter().chain([&it.node]).map(String::len).sum(),
            Entry::Check(it) => {
                [&it.node, &it.check_id, &it.name, &it.service_id, &it.service_name, &it.output]
                    .into_iter()
                    .map(String::len)
                    .sum()
            }
            Entry::Event(it) | Entry::Query(it) => it.name.len() + it.node.len() + it.payload.len(),
        }
    }
}

/// A member's status, which shows a suspicion too; `None`: it is hidden from applications.
pub(in crate::consul) fn member_state(member: &Member) -> Option<&'static str> {
    match (member.status(), member.state()) {
        (Status::None, _) => None,
        (Status::Alive, State::Suspect) => Some("suspected"),
        (status, _) => Some(status.as_str()),
    }
}

/// A check's status, which distinguishes maintenance from a failure.
pub(in crate::consul) fn check_state(check: &Check) -> &'static str {
    if &*check.kind == "maintenance" { "maintenance" } else { check.status.as_str() }
}

pub(super) fn excerpt(text: &str) -> String {
    prefix(text, TEXT_MAX).to_owned()
}

/// The longest beginning of a text within so many bytes.
pub(in crate::consul) fn prefix(text: &str, bytes: usize) -> &str {
    (0..=bytes.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}
