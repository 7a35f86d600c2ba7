//! The rights for keys and sessions.
//!
//! Whether a list of keys counts as filtered depends on the rules alone. Otherwise a client could spell out a hidden key
//! by listing longer and longer prefixes.

use std::collections::BTreeSet;

use bytes::Bytes;
use tidings_agent_access::{Caller, Denied, Level, Resource};
use tidings_agent_web::request::Request;
use tidings_core::store::{Entry, Operation, Session, SessionId};

use super::call::Call;
use crate::ApiError;
use crate::{ReadResult, ReadTarget};

/// How much of the keys below a prefix a list shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Visible {
    All,
    Part,
    Nothing,
}

impl Visible {
    pub(super) fn below(caller: &Caller, prefix: &[u8]) -> Visible {
        caller.on_list(Resource::Key);
        if caller.may_all(Level::Read, Resource::Key, prefix) || !caller.hide() {
            Visible::All
        } else if caller.may_any(Level::Read, Resource::Key, prefix) {
            Visible::Part
        } else {
            Visible::Nothing
        }
    }

    /// What to read for a list. The index of a hidden prefix would show that it has keys.
    pub(super) fn target(self, list: ReadTarget) -> ReadTarget {
        if self == Visible::Nothing { ReadTarget::Key(Bytes::from_static(b".")) } else { list }
    }

    pub(super) fn retain(self, caller: &Caller, entries: &mut Vec<Entry>) {
        entries.retain(|entry| self.includes(caller, entry));
    }

    pub(super) fn includes(self, caller: &Caller, entry: &Entry) -> bool {
        self == Visible::All || self == Visible::Part && caller.may(Level::Read, Resource::Key, &entry.key)
    }
}

/// Authorizes an operation on keys. `false`: it is a read of hidden keys, and is to be left out.
///
/// # Errors
/// The client lacks the right.
pub(super) fn operation(caller: &Caller, operation: &Operation) -> Result<bool, Denied> {
    match operation {
        Operation::Get { key } => return Ok(caller.sees(Resource::Key, key)),
        Operation::GetTree { prefix } => return Ok(Visible::below(caller, prefix) != Visible::Nothing),
        Operation::Put { key, .. } | Operation::Delete { key, .. } => {
            caller.require(Level::Write, Resource::Key, key)
        }
        Operation::DeleteTree { prefix } => caller.require_all(Level::Write, Resource::Key, prefix),
        Operation::CheckIndex { key, .. }
        | Operation::CheckSession { key, .. }
        | Operation::CheckNotExists { key } => caller.require(Level::Read, Resource::Key, key),
        Operation::Invalid(_) => Ok(()),
        #[allow(unreachable_patterns, reason = "a new operation is for operators until it is named above")]
        _ => caller.require(Level::Write, Resource::Acl, ""),
    }
    .map(|()| true)
}

/// Authorizes a request to raise the store's index, on which the fencing tokens of all keys depend.
///
/// # Errors
/// The index would change, and the client may not write all keys; or it may write none.
pub(super) async fn raise(call: &Call<'_>, above: u64) -> Result<(), ApiError> {
    let caller = call.caller;
    let is_harmless = !caller.may_all(Level::Write, Resource::Key, "")
        && caller.may_any(Level::Write, Resource::Key, "")
        && call.backend.raise(0).await? >= above;
    if is_harmless { Ok(()) } else { Ok(caller.require_all(Level::Write, Resource::Key, "")?) }
}

/// The node on which a session is authorized. A lease has none, and counts as one of the node at which its client asks.
pub(super) fn node_of<'a>(call: &'a Call<'_>, request: &'a Request, session: &'a Session) -> &'a str {
    match &*session.node {
        "" => called_agent(call, request),
        node => node,
    }
}

/// The agent to which the client sent its request.
pub(super) fn called_agent<'a>(call: &'a Call<'_>, request: &'a Request) -> &'a str {
    request.forwarded_by.as_deref().unwrap_or(call.agent.name())
}

/// Authorizes the renewal or destruction of a session.
///
/// # Errors
/// The client lacks the right, or the store is unavailable.
pub(super) async fn change_session(
    call: &Call<'_>,
    request: &Request,
    id: SessionId,
) -> Result<SessionId, ApiError> {
    let caller = call.caller;
    if !caller.may_all(Level::Write, Resource::Session, "") {
        let found = call.backend.read(ReadTarget::Session(id), None, false).await?;
        let node = found.sessions.first().map(|session| node_of(call, request, session));
        caller.require_by_id(Level::Write, Resource::Session, node, &id.to_string())?;
    }
    Ok(id)
}

/// Whether the rules hide every session from the client.
pub(super) fn hides_all_sessions(caller: &Caller) -> bool {
    !caller.may_any(Level::Read, Resource::Session, "") && caller.hide()
}

/// Reads the locks whose key and session the client may see. If the rules hide all of them, none are read.
///
/// # Errors
/// The parameters are invalid, or the store is unavailable.
pub(super) async fn visible_locks(call: &Call<'_>, request: &Request) -> Result<ReadResult, ApiError> {
    let caller = call.caller;
    let visible = if hides_all_sessions(caller) { Visible::Nothing } else { Visible::below(caller, b"") };
    let mut found = call.read(&request.params, visible.target(ReadTarget::Locks)).await?;
    visible.retain(caller, &mut found.entries);
    if !caller.may_all(Level::Read, Resource::Session, "") && caller.hide() && !found.entries.is_empty() {
        let sessions = call.backend.read(ReadTarget::Sessions, None, false).await?.sessions;
        let readable = sessions.iter().filter(|it| caller.may(Level::Read, Resource::Session, &it.node));
        let readable: BTreeSet<SessionId> = readable.map(|it| it.id).collect();
        found.entries.retain(|entry| entry.session.is_some_and(|id| readable.contains(&id)));
    }
    Ok(found)
}
