//! Actors: distributed services whose code runs unchanged in the simulator and in production.
//!
//! An [`Actor`] is a state machine that runs alongside the [`Node`](crate::Node) of each member. It has one method for
//! each kind of event, and acts through a [`Context`]: timers, requests to other members, commands to the node, and
//! durable storage. `tidings-sim` runs it on many members with faults; `tidings-tokio` and `tidings-async-std` run it
//! on a real network. The [front page](crate#a-service-on-every-member) has an example, and
//! `core/docs/actor-reference.md` lists all rules and limits.
//!
//! An actor must be deterministic, so it must not use system clocks, threads, environment variables, global variables
//! or randomly seeded hash maps. It runs in the node's task, so do slow work in another task and pass the result in
//! through [`Actor::on_call`].
//!
//! A driver (the code that does a node's I/O, such as `tidings-tokio`) runs an actor with an [`ActorRunner`].

mod context;
mod effects;
mod runner;
mod storage;
#[cfg(test)]
mod tests;
mod timers;
mod trace;

use core::fmt::Debug;

#[doc(no_inline)]
pub use bytes::Bytes;

pub use self::context::Context;
pub use self::effects::ActorOutput;
pub use self::runner::{ActorRunner, RESPONSE_MAX};
pub use self::storage::{PersistError, STORAGE_MAX, StorageError};
pub use self::timers::Timer;
pub use self::trace::ActorTrace;
#[doc(no_inline)]
pub use crate::interface::command::{Command, CommandError, Reply, Token};
#[doc(no_inline)]
pub use crate::interface::event::Event;
#[doc(no_inline)]
pub use crate::interface::time::Time;
#[doc(inline)]
pub use crate::requests::{RequestError, RequestId};

/// Identifies a call to [`Actor::on_call`], so that the reply reaches the caller. Pass it to [`Context::reply`]. The
/// code that runs the actor, such as `tidings-tokio`, assigns the ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// A distributed service, written as a state machine that runs alongside the node on each member.
///
/// Methods are called one at a time, and events arrive in the order in which the node produced them. Only
/// [`on_call`](Self::on_call) is required. By default, [`on_request`](Self::on_request) rejects the request and the
/// other methods do nothing.
#[allow(unused_variables)]
pub trait Actor: Sized + Send + 'static {
    /// The message type that other tasks in the program send to the actor. Use
    /// [`Infallible`](core::convert::Infallible) if the actor takes no calls.
    type Call: Debug + Send + 'static;
    /// The type of the actor's reply to a [`Call`](Self::Call).
    type CallReply: Debug + Send + 'static;

    /// Handles a call from another task in the program. Reply now or later with [`Context::reply`]; calls do not time
    /// out.
    fn on_call(&mut self, cx: &mut Context<'_, Self>, id: CallId, call: Self::Call);

    /// Called once at startup. [`Context::storage`] already contains any persisted data, but the node may not have
    /// joined a cluster yet.
    fn on_start(&mut self, cx: &mut Context<'_, Self>) {}

    /// Called for each [`Event`] from the node, such as a membership change, user event or query.
    fn on_event(&mut self, cx: &mut Context<'_, Self>, event: &Event) {}

    /// Called when a timer expires. The timer does not repeat unless it is set again.
    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {}

    /// Handles a request that an actor, possibly this one, sent with [`Context::request`]. `from` is the sender's
    /// member name, as reported by the sender. Answer now or later with [`Context::respond`] or [`Context::reject`].
    fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, from: &str, body: &Bytes) {
        cx.reject(id, "its actor accepts no requests");
    }

    /// Called once for each [`Context::request`], with the response or an error. `request` is the token that
    /// `Context::request` returned. Before you retry a failed request, check [`RequestError::may_have_executed`].
    fn on_response(
        &mut self,
        cx: &mut Context<'_, Self>,
        request: Token,
        result: Result<Bytes, RequestError>,
    ) {
    }

    /// Called with the result of a command that the actor gave its node. `command` is the token that
    /// [`Context::command`] returned.
    fn on_reply(&mut self, cx: &mut Context<'_, Self>, command: Token, result: &Result<Reply, CommandError>) {
    }
}
