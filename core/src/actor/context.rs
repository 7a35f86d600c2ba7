//! What an actor can see and do.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use bytes::Bytes;

use super::effects::{ActorOutput, Callback, Effects};
use super::{Actor, ActorTrace, CallId, PersistError, Timer};
use crate::command::{Command, Token};
use crate::node::Node;
use crate::requests::{RequestCommand, RequestId};
use crate::rng::Substream;
use crate::time::Time;
use crate::view::View;

/// An actor's interface to its node, timers, storage and other members.
///
/// Replies, responses, requests and commands are sent in order. Each waits until all earlier storage changes are on
/// disk.
pub struct Context<'a, A: Actor> {
    pub(super) now: Time,
    pub(super) node: &'a Node,
    pub(super) effects: &'a mut Effects<A>,
}

impl<'a, A: Actor> Context<'a, A> {
    /// Returns the member's monotonic time. It cannot be compared with that of other members, or of earlier runs.
    #[must_use]
    pub const fn now(&self) -> Time {
        self.now
    }

    /// Returns a read-only reference to the node that this actor runs on.
    #[must_use]
    pub const fn node(&self) -> &'a Node {
        self.node
    }

    /// Returns the name of the member that this actor runs on.
    #[must_use]
    pub fn name(&self) -> &'a str {
        self.node.members().local_name()
    }

    /// Returns this node's current member list.
    #[must_use]
    pub const fn members(&self) -> &'a View {
        self.node.members()
    }

    /// Returns the value of a member's property, or `None` if it is not set or has not been replicated here yet. To set
    /// a property of this member, pass [`Command::SetProperty`] to [`command`](Self::command).
    #[must_use]
    pub fn property(&self, member: &str, key: &str) -> Option<&'a str> {
        self.node.property(member, key)
    }

    /// Returns the keys and values of all properties of a member, sorted by key.
    pub fn properties(&self, member: &str) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a, A> {
        self.list_properties(member, "")
    }

    /// Returns the keys and values of a member's properties whose keys start with `prefix`, sorted by key. The cost is
    /// proportional to the number of results.
    pub fn list_properties<'p>(
        &self,
        member: &str,
        prefix: &'p str,
    ) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a, 'p, A> {
        self.node.list_properties(member, prefix)
    }

    /// Returns a number that increases each time the member restarts. See [`Node::generation`].
    #[must_use]
    pub fn generation(&self, member: &str) -> Option<u64> {
        self.node.generation(member)
    }

    /// Returns whether the other members' properties have arrived since this member started. See [`Node::is_synced`].
    #[must_use]
    pub fn is_synced(&self) -> bool {
        self.node.is_synced()
    }

    /// Writes a log line, such as `cx.log(format_args!("took over {key}"))`.
    ///
    /// The simulator shows the line in its timeline. In production, the `tracing` feature of the driver reports it as
    /// an event at the `INFO` level. Without that feature, the message is dropped before it is formatted.
    pub fn log(&mut self, message: impl fmt::Display) {
        self.effects.tracer.log(message);
    }

    /// Returns a random number derived from the node's RNG seed. Calling this does not affect the node's own random
    /// choices.
    pub fn random(&mut self) -> u64 {
        self.effects.rng.get_or_insert_with(|| self.node.cx.rng.substream(Substream::Actor)).u64()
    }

    /// Sets `timer` to expire after the given delay, replacing any previous deadline. Timers with the same deadline
    /// expire in the order of their numbers.
    pub fn set_timer(&mut self, timer: Timer, after: Duration) {
        self.effects.timers.set(timer, self.now + after);
    }

    /// Cancels a timer, if it is set.
    pub fn cancel_timer(&mut self, timer: Timer) {
        self.effects.timers.cancel(timer);
    }

    /// Replies to a call. You can do so in [`Actor::on_call`] or in any later callback.
    pub fn reply(&mut self, id: CallId, reply: A::CallReply) {
        self.effects.push(ActorOutput::Reply { id, reply });
    }

    /// Answers a request, now or later, with at most [`RESPONSE_MAX`](super::RESPONSE_MAX) bytes. Has no effect if the
    /// request was answered or has timed out.
    pub fn respond(&mut self, id: RequestId, body: impl Into<Bytes>) {
        self.effects.push_command(Command::Request(RequestCommand::Answer { id, body: body.into() }), None);
    }

    /// Rejects a request that the actor has not executed and never will. The sender gets
    /// [`RequestError::Refused`](super::RequestError::Refused).
    pub fn reject(&mut self, id: RequestId, reason: &str) {
        let command = RequestCommand::Refuse { id, reason: reason.into() };
        self.effects.push_command(Command::Request(command), None);
    }

    /// Sends a request of at most 1.5 MiB to the actor of a member, which may be this one. [`Actor::on_response`] gets
    /// the outcome, with the token returned here.
    ///
    /// `timeout` covers the time from sending the request to receiving the whole response, and is capped at 15 minutes.
    /// The request also fails if the member does not accept it within 6 s.
    pub fn request(&mut self, member: &str, body: impl Into<Bytes>, timeout: Duration) -> Token {
        let command = RequestCommand::Send { member: member.into(), body: body.into(), timeout };
        self.effects
            .push_command(Command::Request(command), Some(Callback::OnResponse { member: member.into() }))
    }

    /// Sends a command to the node: a user event, a query, tags, a property, a leave. [`Actor::on_reply`] gets the
    /// reply, with the token returned here.
    pub fn command(&mut self, command: Command) -> Token {
        self.effects.push_command(command, Some(Callback::OnReply))
    }

    /// Returns the actor's stored keys and values, including those from before a restart. Changes are visible here
    /// immediately, before they reach the disk.
    #[must_use]
    pub const fn storage(&self) -> &BTreeMap<Vec<u8>, Bytes> {
        self.effects.storage.entries()
    }

    /// Stores `value` under `key`. Changes reach the disk in order. A crash may lose the latest changes, but never one
    /// made before a reply, response, request or command that was sent. To update several things atomically, put them
    /// in one value.
    ///
    /// # Errors
    /// Fails if the actor has no storage file, the entry is too large, or the storage is full. The storage is then
    /// unchanged.
    pub fn persist(&mut self, key: &[u8], value: impl Into<Bytes>) -> Result<(), PersistError> {
        let value = value.into();
        self.effects.storage.put(key, value.clone())?;
        self.effects
            .tracer
            .record(|| ActorTrace::Write { key: Bytes::copy_from_slice(key), value: Some(value) });
        Ok(())
    }

    /// Deletes a value, if there is one, with the guarantees of [`persist`](Self::persist).
    pub fn delete(&mut self, key: &[u8]) {
        if self.effects.storage.delete(key) {
            self.effects
                .tracer
                .record(|| ActorTrace::Write { key: Bytes::copy_from_slice(key), value: None });
        }
    }
}

impl<A: Actor> fmt::Debug for Context<'_, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context").field("now", &self.now).finish_non_exhaustive()
    }
}
