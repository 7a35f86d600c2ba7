//! What an actor can see and do.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use bytes::Bytes;

use super::effects::{ActorOutput, Callback, Effects};
use super::{Actor, ActorTrace, CallId, PersistError, Timer};
use crate::interface::command::{Command, Token};
use crate::interface::time::Time;
use crate::interface::view::View;
use crate::node::Node;
use crate::requests::{RequestCommand, RequestId};
use crate::rng::Substream;

/// An actor's interface to its node, timers, storage and other members.
///
/// Everything that the actor sends through this context goes out in order, and only after the actor's earlier storage
/// changes are on disk. A crash therefore cannot undo a change that the actor has already confirmed to others.
pub struct Context<'a, A: Actor> {
    pub(super) now: Time,
    pub(super) node: &'a Node,
    pub(super) effects: &'a mut Effects<A>,
}

impl<'a, A: Actor> Context<'a, A> {
    /// Returns the current time on this node's monotonic clock. Do not compare it with times from other nodes, or from
    /// before a restart.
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

    /// Returns the value of a member's property (a key-value pair that the member publishes to the cluster), or `None`
    /// if the property is not set or has not been replicated here yet. To set a property of this member, pass
    /// [`Command::SetProperty`] to [`command`](Self::command).
    #[must_use]
    pub fn property(&self, member: &str, key: &str) -> Option<&'a str> {
        self.node.property(member, key)
    }

    /// Returns all of a member's properties (the key-value pairs that it publishes to the cluster), sorted by key.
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

    /// Returns a number that increases each time `member` restarts, or `None` if this node does not know the number.
    /// See [`Node::generation`].
    #[must_use]
    pub fn generation(&self, member: &str) -> Option<u64> {
        self.node.generation(member)
    }

    /// Returns whether this node has received its initial copy of the other members' [properties](Self::property) since
    /// it started. See [`Node::is_synced`].
    #[must_use]
    pub fn is_synced(&self) -> bool {
        self.node.is_synced()
    }

    /// Writes a log line, such as `cx.log(format_args!("took over {key}"))`.
    ///
    /// The simulator shows the line in its timeline. In production, it is logged at the `INFO` level if the runtime
    /// adapter, such as `tidings-tokio`, has its `tracing` feature enabled. Without that feature, the message is
    /// dropped before it is formatted.
    pub fn log(&mut self, message: impl fmt::Display) {
        self.effects.tracer.log(message);
    }

    /// Returns a random number derived from the node's RNG seed, so that simulations are reproducible. The actor has a
    /// separate generator, so calling this does not change the node's protocol behavior.
    pub fn random(&mut self) -> u64 {
        self.effects.rng.get_or_insert_with(|| self.node.cx.rng.substream(Substream::Actor)).u64()
    }

    /// Sets `timer` to expire after the given delay, replacing any previous deadline. Timers with the same deadline
    /// expire in ascending order of their [`Timer`] values.
    pub fn set_timer(&mut self, timer: Timer, after: Duration) {
        self.effects.timers.set(timer, self.now + after);
    }

    /// Cancels a timer, if it is set.
    pub fn cancel_timer(&mut self, timer: Timer) {
        self.effects.timers.cancel(timer);
    }

    /// Replies to a call from another task in this program. `id` is the ID that [`Actor::on_call`] received with the
    /// call. You can reply in `on_call` or in any later callback.
    pub fn reply(&mut self, id: CallId, reply: A::CallReply) {
        self.effects.push(ActorOutput::Reply { id, reply });
    }

    /// Responds to a request from an actor. `id` is the ID that [`Actor::on_request`] received with the request. You
    /// can respond in `on_request` or in any later callback. `body` can have at most
    /// [`RESPONSE_MAX`](super::RESPONSE_MAX) bytes. Has no effect if the request already has a response or has timed
    /// out.
    pub fn respond(&mut self, id: RequestId, body: impl Into<Bytes>) {
        self.effects.push_command(Command::Request(RequestCommand::Answer { id, body: body.into() }), None);
    }

    /// Rejects the request that [`Actor::on_request`] received with this `id`. Use this only if the actor has not
    /// executed the request and never will, because the sender may assume that a retry is safe. The sender gets
    /// [`RequestError::Refused`](super::RequestError::Refused).
    pub fn reject(&mut self, id: RequestId, reason: &str) {
        let command = RequestCommand::Refuse { id, reason: reason.into() };
        self.effects.push_command(Command::Request(command), None);
    }

    /// Sends a request of at most 1.5 MiB to the actor that runs on `member`, which may be the local member.
    /// [`Actor::on_response`] gets the outcome, with the token returned here.
    ///
    /// `timeout` covers the time from sending the request to receiving the whole response, and is capped at 15 minutes.
    /// The request also fails if the receiving node's automatic acknowledgment does not arrive within 6 s.
    pub fn request(&mut self, member: &str, body: impl Into<Bytes>, timeout: Duration) -> Token {
        let command = RequestCommand::Send { member: member.into(), body: body.into(), timeout };
        self.effects
            .push_command(Command::Request(command), Some(Callback::OnResponse { member: member.into() }))
    }

    /// Asks the local node to execute a [`Command`], for example to broadcast a user event or leave the cluster.
    /// [`Actor::on_reply`] gets the reply, with the token returned here.
    pub fn command(&mut self, command: Command) -> Token {
        self.effects.push_command(command, Some(Callback::OnReply))
    }

    /// Returns the actor's stored keys and values, including those from before a restart. Changes are visible here
    /// immediately, before they reach the disk.
    #[must_use]
    pub const fn storage(&self) -> &BTreeMap<Vec<u8>, Bytes> {
        self.effects.storage.entries()
    }

    /// Stores `value` under `key` in the actor's local durable storage. Changes are written to disk in order, in the
    /// background, so a crash may lose the latest ones. Any reply, response, request or command that the actor sends
    /// after this call is held back until the change is on disk. To update several things atomically, put them in one
    /// value.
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

    /// Deletes `key` from the actor's storage, if present. As with [`persist`](Self::persist), anything that the actor
    /// sends afterward is held back until the deletion is on disk.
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
