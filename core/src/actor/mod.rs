//! A service that is written once, tested in the simulator, and run in production as it is.
//!
//! An [`Actor`] is a state machine beside the [`Node`](crate::Node) of each member. It has one method for each kind of
//! event, and acts through a [`Context`]: timers, requests to other members, commands to the node, and durable storage.
//! `tidings-sim` runs it on many members with faults; `tidings-tokio` and `tidings-async-std` run it on a real network.
//! The [front page](crate#a-service-on-every-member) has an example, `core/docs/actor-reference.md` all rules and limits.
//!
//! An actor must be deterministic: no clock, thread, environment, global variable, or map with a random hasher. It runs
//! in the node's task, so slow work belongs to the rest of the program, which exchanges it by calls.
//!
//! Drivers run an actor with an [`ActorRunner`].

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
pub use crate::command::{Command, CommandError, Reply, Token};
#[doc(no_inline)]
pub use crate::event::Event;
#[doc(inline)]
pub use crate::requests::{RequestError, RequestId};
#[doc(no_inline)]
pub use crate::time::Time;

/// Names a call of the rest of the program; chosen by the driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// A service on each member: a state machine beside the node.
///
/// Its methods are called one at a time, in the order of the node's outputs. All but [`on_call`](Self::on_call) have a
/// default, which does nothing; that of [`on_request`](Self::on_request) rejects.
#[allow(unused_variables)]
pub trait Actor: Sized + Send + 'static {
    /// What other tasks of the program can call; [`Infallible`](core::convert::Infallible): nothing.
    type Call: Debug + Send + 'static;
    /// What a call returns.
    type CallReply: Debug + Send + 'static;

    /// Another task of the program calls. Answer now or later with [`Context::reply`]: a call has no time-out.
    fn on_call(&mut self, cx: &mut Context<'_, Self>, id: CallId, call: Self::Call);

    /// The process has started. [`Context::storage`] has what earlier runs persisted; the node may know only itself.
    fn on_start(&mut self, cx: &mut Context<'_, Self>) {}

    /// An event of the node: members, user events, queries, properties.
    fn on_event(&mut self, cx: &mut Context<'_, Self>, event: &Event) {}

    /// A timer has expired. It does not repeat unless it is set again.
    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {}

    /// A member, perhaps this one, sends a request. `from` is the name that it claims. Answer now or later with
    /// [`Context::respond`] or [`Context::reject`].
    fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, from: &str, body: &Bytes) {
        cx.reject(id, "its actor accepts no requests");
    }

    /// The outcome of a [`Context::request`], once for each. Before you retry a failed request, check
    /// [`RequestError::may_have_executed`].
    fn on_response(
        &mut self,
        cx: &mut Context<'_, Self>,
        request: Token,
        result: Result<Bytes, RequestError>,
    ) {
    }

    /// The node's reply to a [`Context::command`].
    fn on_reply(&mut self, cx: &mut Context<'_, Self>, command: Token, result: &Result<Reply, CommandError>) {
    }
}
