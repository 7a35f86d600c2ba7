//! An actor in its node's task, and the application's handle to both.

use std::any::Any;
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::{fmt, io};

use tidings_core::actor::{Actor, ActorOutput, ActorRunner, CallId};
use tidings_core::{Command, Node, Output, Time, Token};
use tokio::sync::oneshot;

use crate::error::{Error, SpawnError};
use crate::handle::Handle;
use crate::storage::StorageFile;
use crate::task::Request;

/// From this number of unanswered calls on, those whose callers have cancelled are forgotten.
const PRUNE_MIN: usize = 256;

/// A handle to a running node and its [`Actor`]. It dereferences to the node's [`Handle`], and is cheap to clone.
#[must_use = "the node stops when its last handle is dropped"]
pub struct ActorHandle<A: Actor> {
    handle: Handle,
    actor: PhantomData<fn() -> A>,
}

impl<A: Actor> ActorHandle<A> {
    /// The node must run an actor of this type.
    pub(crate) const fn new(handle: Handle) -> Self {
        ActorHandle { handle, actor: PhantomData }
    }

    /// Passes `call` to [`Actor::on_call`] and waits for the reply, with no timeout. The reply is delivered only after
    /// everything that the actor persisted before replying is on disk.
    ///
    /// The node queues up to 256 calls and commands. When the queue is full, callers wait. A queued call runs even if
    /// you drop its future.
    ///
    /// # Errors
    /// [`Error::Stopped`], [`Error::Storage`] or [`Error::Panicked`] if the node stopped before the reply was
    /// delivered. The call may still have run.
    pub async fn call(&self, call: A::Call) -> Result<A::CallReply, Error> {
        let (caller, reply) = oneshot::channel();
        self.handle.send(Request::Call(Box::new(Call::<A> { call, caller })), reply).await
    }
}

impl<A: Actor> Deref for ActorHandle<A> {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        &self.handle
    }
}

impl<A: Actor> Clone for ActorHandle<A> {
    fn clone(&self) -> Self {
        ActorHandle::new(self.handle.clone())
    }
}

impl<A: Actor> fmt::Debug for ActorHandle<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ActorHandle").field(&self.handle).finish()
    }
}

struct Call<A: Actor> {
    call: A::Call,
    caller: oneshot::Sender<A::CallReply>,
}

/// What the driver does for an actor.
pub(crate) enum ActorWork {
    Command {
        token: Token,
        command: Command,
    },
    /// Blocks until a write is on disk.
    Write(Box<dyn FnOnce() -> Result<(), Error> + Send>),
}

/// An [`ActorRunner`] without its type, so that the driver is compiled once for all actors.
pub(crate) trait AnyActor: Send {
    /// Locks and reads the storage. `unlocked` is dropped when the actor and its last write have ended.
    fn open_storage(&mut self, path: &Path, unlocked: Arc<oneshot::Sender<()>>) -> Result<(), SpawnError>;
    fn start(&mut self, now: Time, node: &Node);
    /// Returns whether the output was for the actor alone.
    fn handle_output(&mut self, now: Time, node: &Node, output: &Output) -> bool;
    fn handle_call(&mut self, now: Time, node: &Node, call: Box<dyn Any + Send>);
    fn handle_timeout(&mut self, now: Time, node: &Node);
    fn handle_persisted(&mut self);
    /// Sends replies to their callers, up to the next work for the driver.
    fn poll_work(&mut self) -> Option<ActorWork>;
    fn poll_timeout(&self) -> Option<Time>;
}

/// An actor with its callers and its file.
pub(crate) struct HostedActor<A: Actor> {
    runner: ActorRunner<A>,
    storage: Option<Arc<StorageFile>>,
    callers: BTreeMap<CallId, oneshot::Sender<A::CallReply>>,
    next_call: u64,
    prune_at: usize,
}

impl<A: Actor> HostedActor<A> {
    pub(crate) fn new(actor: A) -> Self {
        let mut runner = ActorRunner::new(actor);
        if cfg!(feature = "tracing") {
            runner.enable_logs();
        }
        HostedActor { runner, storage: None, callers: BTreeMap::new(), next_call: 0, prune_at: PRUNE_MIN }
    }
}

impl<A: Actor> AnyActor for HostedActor<A> {
    fn open_storage(&mut self, path: &Path, unlocked: Arc<oneshot::Sender<()>>) -> Result<(), SpawnError> {
        let failed = |error| SpawnError::Storage { path: path.to_owned(), error };
        let file = StorageFile::open(path, unlocked).map_err(failed)?;
        let opened = self.runner.open_storage(&file.read().map_err(failed)?);
        opened.map_err(|error| failed(io::Error::new(io::ErrorKind::InvalidData, error)))?;
        self.storage = Some(Arc::new(file));
        Ok(())
    }

    fn start(&mut self, now: Time, node: &Node) {
        self.runner.start(now, node);
    }

    fn handle_output(&mut self, now: Time, node: &Node, output: &Output) -> bool {
        self.runner.handle_output(now, node, output)
    }

    fn handle_call(&mut self, now: Time, node: &Node, call: Box<dyn Any + Send>) {
        let Call::<A> { call, caller } = *call.downcast().expect("a handle has the type of its actor");
        // An actor need not reply to every call.
        if self.callers.len() >= self.prune_at {
            self.callers.retain(|_, caller| !caller.is_closed());
            self.prune_at = PRUNE_MIN.max(2 * self.callers.len());
        }
        let id = CallId(self.next_call);
        self.next_call += 1;
        self.callers.insert(id, caller);
        self.runner.handle_call(now, node, id, call);
    }

    fn handle_timeout(&mut self, now: Time, node: &Node) {
        self.runner.handle_timeout(now, node);
    }

    fn handle_persisted(&mut self) {
        self.runner.handle_persisted();
    }

    fn poll_work(&mut self) -> Option<ActorWork> {
        #[cfg(feature = "tracing")]
        while let Some(tidings_core::actor::ActorTrace::Log(message)) = self.runner.poll_trace() {
            tracing::info!("{message}");
        }
        loop {
            match self.runner.poll_output()? {
                ActorOutput::Command { token, command } => {
                    return Some(ActorWork::Command { token, command });
                }
                ActorOutput::Persist { bytes, replace } => {
                    let file = self.storage.clone().expect("an actor without storage persists nothing");
                    return Some(ActorWork::Write(Box::new(move || file.write(&bytes, replace))));
                }
                ActorOutput::Reply { id, reply } => {
                    if let Some(caller) = self.callers.remove(&id) {
                        // The caller may have cancelled.
                        let _ = caller.send(reply);
                    }
                }
                _ => {}
            }
        }
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.runner.poll_timeout()
    }
}
