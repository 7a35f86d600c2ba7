//! What an actor has caused, until the driver takes it.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;

use bytes::Bytes;

use super::storage::Storage;
use super::timers::Timers;
use super::trace::Tracer;
use super::{Actor, CallId};
use crate::interface::command::{Command, Token};
use crate::requests::RequestCommand;
use crate::rng::Rng;

/// The bit that marks the tokens of an actor's commands.
const ACTOR_TOKEN: u64 = 1 << 62;

/// An action that the driver (the code that does the node's I/O) must perform for an actor.
#[derive(Debug)]
#[non_exhaustive]
pub enum ActorOutput<A: Actor> {
    /// The actor issued a command. Pass it to the node as [`Input::Command`](crate::Input::Command).
    Command {
        /// The command's ID, which the node returns with its reply. Actors use tokens from `1 << 62` upward, so the
        /// driver must use smaller tokens for its own commands.
        token: Token,
        /// The command for the node to execute.
        command: Command,
    },
    /// Write `bytes` to the actor's storage file, and call
    /// [`ActorRunner::handle_persisted`](super::ActorRunner::handle_persisted) once the data is durable. Only one write
    /// is outstanding at a time. If the write fails, shut down the node.
    Persist {
        /// The bytes to append, or the file's entire new content if `replace` is set.
        bytes: Bytes,
        /// Whether to replace the file atomically instead of appending to it. Always `true` for the first write after
        /// startup.
        replace: bool,
    },
    /// The actor replied to a call from another task in the program. Deliver the reply to that task.
    Reply {
        /// The ID of the call being replied to.
        id: CallId,
        /// The value to return to the caller.
        reply: A::CallReply,
    },
}

/// Which method of the actor gets the outcome of a command.
#[derive(Debug)]
pub(super) enum Callback {
    OnReply,
    OnResponse { member: String },
}

/// The state that a [`Context`](super::Context) changes.
pub(super) struct Effects<A: Actor> {
    /// Commands and replies, each with the number of changes of the storage that must be durable first.
    pub(super) outbox: VecDeque<(u64, ActorOutput<A>)>,
    /// Commands whose outcome the actor waits for.
    pub(super) callbacks: BTreeMap<Token, Callback>,
    pub(super) timers: Timers,
    pub(super) storage: Storage,
    pub(super) tracer: Tracer,
    /// Derived from the node's seed at the first draw.
    pub(super) rng: Option<Rng>,
    tokens_issued: u64,
}

impl<A: Actor> Effects<A> {
    pub(super) fn new() -> Self {
        Effects {
            outbox: VecDeque::new(),
            callbacks: BTreeMap::new(),
            timers: Timers::default(),
            storage: Storage::default(),
            tracer: Tracer::default(),
            rng: None,
            tokens_issued: 0,
        }
    }

    /// Queues an output behind all changes of the storage so far.
    pub(super) fn push(&mut self, output: ActorOutput<A>) {
        self.outbox.push_back((self.storage.changes(), output));
    }

    pub(super) fn push_command(&mut self, command: Command, callback: Option<Callback>) -> Token {
        let token = self.next_token();
        self.callbacks.extend(callback.map(|callback| (token, callback)));
        self.push(ActorOutput::Command { token, command });
        token
    }

    /// Queues flow control, which reveals nothing of the actor's state and so does not wait for the disk.
    pub(super) fn push_flow_control(&mut self, command: RequestCommand) {
        let token = self.next_token();
        self.outbox.push_front((0, ActorOutput::Command { token, command: Command::Request(command) }));
    }

    /// The oldest output, if it no longer waits for the disk.
    pub(super) fn ready(&self) -> Option<&ActorOutput<A>> {
        self.outbox.front().filter(|(after, _)| *after <= self.storage.durable()).map(|(_, output)| output)
    }

    const fn next_token(&mut self) -> Token {
        self.tokens_issued += 1;
        Token(ACTOR_TOKEN | self.tokens_issued)
    }
}

pub(super) const fn is_actor_token(token: Token) -> bool {
    token.0 >> 62 == 1
}
