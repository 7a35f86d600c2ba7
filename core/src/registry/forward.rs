//! Forwarding of catalog writes to the agent that owns the records.
//!
//! Only the owner of a record writes it, so a write about another agent goes to that agent, and a write about an
//! external node to its owner. The forwarding agent dials one stream per write, and gets the result once the write is
//! applied and, with a durable registry, on disk.

use alloc::format;
use alloc::string::{String, ToString};

use super::anti_entropy::frames::{Frame, read_updates};
use super::anti_entropy::sync::send;
use super::command::{Erased, RegistryCommand, RegistryError};
use super::encoding::RECORD_MAX;
use super::journal::Waiter;
use super::limits::at_most;
use super::remote_write::{self, SentWrite, subject};
use super::service::Text;
use super::state::Registry;
use crate::collections::trie::Record as _;
use crate::context::{Context, reply};
use crate::interface::command::{CommandError, Reply, Token};
use crate::interface::error::Refusal;
use crate::interface::input::StreamId;
use crate::members::member::{Member, Status};
use crate::members::table::Members;
use crate::transport::Transport;
use crate::transport::streams::Purpose;
use crate::wire::message::malformed;

/// Writes that may be under way to other agents; more are refused.
const SENT_MAX: usize = 64;
/// Writes of other agents that may wait here for the disk; more are refused.
const SERVING_MAX: usize = 64;

impl Registry {
    /// The other agent that decides about a command; `None` if this one does.
    pub(crate) fn decided_by(&self, members: &Members, command: &RegistryCommand) -> Option<Text> {
        let node = subject(command).filter(|node| **node != members.local.name)?;
        if agent(members, node).is_some() {
            return Some(node.clone());
        }
        let current_owner = self.external_owner(members, node)?;
        // A later claim replaces an owner that has failed. Removing the whole node would leave no such claim, so the node
        // would return with its owner.
        let erases_node = matches!(command, RegistryCommand::Erase(erase) if erase.what == Erased::Node);
        (current_owner.status == Status::Alive || erases_node).then(|| current_owner.name().into())
    }

    /// The other agent that owns an external node.
    ///
    /// This looks up one record per member. Only an application's first write about a node costs that: after it
    /// this agent owns the node itself, or the write is forwarded.
    pub(super) fn external_owner<'s>(&self, members: &'s Members, node: &Text) -> Option<&'s Member> {
        let claim = |owner: &str| self.table.claim(owner, node)?.node();
        if claim(&members.local.name).is_some_and(|mine| !mine.is_provisional()) {
            return None;
        }
        let owners = members.trie().iter().filter(|member| member.can_own_nodes());
        let claims =
            owners.filter_map(|member| Some(((claim(member.name())?.claimed, member.name()), member)));
        claims
            .max_by_key(|(claim, _)| *claim)
            .map(|(_, member)| member)
            .filter(|it| *it.name() != *members.local.name)
    }

    /// Sends a catalog write to the agent that decides.
    pub(super) fn forward(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        token: Token,
        to: Text,
        command: RegistryCommand,
    ) -> Result<(), RegistryError> {
        let write = remote_write::encode(&to, command, self.table.seed())?;
        let Some(member) = members.get(&to).filter(|member| member.status == Status::Alive) else {
            return Err(RegistryError::NotAlive(to.to_string()));
        };
        if !member.marked() {
            return Err(RegistryError::NoRegistry(to.to_string()));
        }
        at_most("registration", write.len(), RECORD_MAX)?;
        if self.remote.sent.len() >= SENT_MAX {
            return Err(RegistryError::NotForwarded(
                to.to_string(),
                "too many catalog writes are in progress".into(),
            ));
        }
        let addr = member.addr();
        let dialled = transport.dial(cx, addr, Purpose::Registry);
        let id = dialled.map_err(|reason| RegistryError::NotForwarded(to.to_string(), reason.into()))?;
        let request = Some(Frame::Write(&write).encode());
        self.remote.sent.insert(id, SentWrite { token, to, request });
        Ok(())
    }

    /// The agent that a write was sent to has answered.
    pub(super) fn on_written(
        &mut self,
        cx: &mut Context,
        transport: &mut Transport,
        id: StreamId,
        message: &[u8],
    ) {
        let result = match Frame::decode(message) {
            Ok(Frame::Written(text)) => String::from_utf8_lossy(text).into_owned(),
            Ok(_) => {
                let refusal = Refusal::Other("an unexpected answer to a catalog write");
                return transport.refuse_stream(cx, id, refusal);
            }
            Err(error) => return transport.refuse_stream(cx, id, malformed("registry stream", error)),
        };
        transport.drop_stream(cx, id);
        if let Some(SentWrite { token, .. }) = self.remote.sent.remove(&id) {
            let refused = |text| CommandError::Registry(RegistryError::Refused(text));
            reply(cx, token, if result.is_empty() { Ok(Reply::Done) } else { Err(refused(result)) });
        }
    }

    /// A stream has ended. If a write was sent on it, no result will come.
    pub(super) fn remote_write_ended(&mut self, cx: &mut Context, id: StreamId, reason: &str) {
        self.remote.serving.remove(&id);
        if let Some(SentWrite { token, to, .. }) = self.remote.sent.remove(&id) {
            let error = RegistryError::NotForwarded(to.to_string(), reason.into());
            reply(cx, token, Err(CommandError::Registry(error)));
        }
    }

    /// Another agent has sent a write for this one to decide, on a stream that it opened for that.
    pub(super) fn on_remote_write(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        id: StreamId,
        updates: &[u8],
    ) {
        if self.remote.serving.len() >= SERVING_MAX {
            return transport.drop_stream(cx, id);
        }
        let command = match self.read_remote_write(members, updates) {
            Ok(command) => command,
            Err(refusal) => return transport.refuse_stream(cx, id, refusal),
        };
        transport.streams.set_purpose(id, Purpose::Registry);
        self.remote.serving.insert(id);
        self.carry_out(cx, members, Waiter::Peer(id), command);
    }

    fn read_remote_write(&mut self, members: &Members, updates: &[u8]) -> Result<RegistryCommand, Refusal> {
        const FOR_ANOTHER: Refusal = Refusal::Other("a catalog write was forwarded to the wrong agent");
        let updates = read_updates(updates, self.table.seed(), &mut self.texts)
            .map_err(|error| malformed("registry stream", error))?;
        let me = &self.own.me;
        let command = remote_write::decode(me, updates).ok_or(FOR_ANOTHER)?;
        match subject(&command) {
            Some(node) if node != me && agent(members, node).is_some() => Err(FOR_ANOTHER),
            _ => Ok(command),
        }
    }

    /// Sends other agents the results of their writes.
    pub(super) fn send_results(&mut self, cx: &mut Context, transport: &mut Transport) {
        while let Some((id, result)) = self.remote.results.pop() {
            if !self.remote.serving.remove(&id) {
                // The other agent has stopped waiting.
                continue;
            }
            let text = result.err().map(|error| format!("{error}")).unwrap_or_default();
            send(cx, transport, id, &Frame::Written(text.as_bytes()).encode(), false);
            transport.drop_stream(cx, id);
        }
    }
}

/// The agent of this name, even if it has failed.
pub(super) fn agent<'m>(members: &'m Members, name: &str) -> Option<&'m Member> {
    members.get(name).filter(|member| member.is_in_catalog())
}
