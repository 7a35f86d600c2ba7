//! Runs a [`Border`] on tokio: a task for each of its requests, one timer, and a channel for each reader.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_store::first_index;
use tidings_core::federation::{
    Border, BorderError, BorderOutput, Fetch, Fetched, Limits, ReaderId, Reading, Routes, SendId,
};
use tidings_core::registry::service::Text;
use tidings_core::{CommandError, RequestError, Time};
use tidings_tokio::{Error, Handle};
use tokio::sync::{Notify, oneshot};
use tokio::task::AbortHandle;
use tokio::time::Instant;

/// Time for a gateway to accept a request.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(3);
/// Bytes of a gateway's response at most.
const RESPONSE_MAX: usize = 48 << 20;

#[derive(Clone)]
pub(super) struct Driver(Arc<Shared>);

struct Shared {
    /// The node whose members are the gateways to ask.
    node: Handle,
    start: Instant,
    state: Mutex<State>,
    /// The border's deadline has moved.
    rescheduled: Notify,
}

struct State {
    border: Border,
    last_reader: u64,
    readers: HashMap<ReaderId, oneshot::Sender<BorderOutput>>,
    sends: HashMap<SendId, AbortHandle>,
}

/// Cancels a read whose client has disconnected.
struct ReadGuard<'a>(&'a Driver, ReaderId);

impl Drop for ReadGuard<'_> {
    fn drop(&mut self) {
        self.0.drive(|state, now| {
            if state.readers.remove(&self.1).is_some() {
                state.border.handle_cancel(now, self.1);
            }
        });
    }
}

impl Driver {
    pub(super) fn new(node: Handle, limits: Limits) -> Driver {
        let border = Border::new(limits, first_index());
        let state =
            Mutex::new(State { border, last_reader: 0, readers: HashMap::new(), sends: HashMap::new() });
        Driver(Arc::new(Shared { node, start: Instant::now(), state, rescheduled: Notify::new() }))
    }

    pub(super) fn inspect<T>(&self, read: impl FnOnce(&Border) -> T) -> T {
        read(&lock(&self.0.state).border)
    }

    pub(super) fn set_routes(&self, routes: Routes) {
        self.drive(|state, now| state.border.handle_routes(now, routes));
    }

    /// Begins a client's read, and waits for its result.
    pub(super) async fn ask(
        &self,
        begin: impl FnOnce(&mut Border, Time, ReaderId),
    ) -> Result<Reading, BorderError> {
        match self.wait(begin).await {
            Some(BorderOutput::Reply(_, result)) => result,
            _ => Err(BorderError::NoPath),
        }
    }

    /// The response to another member's request.
    pub(super) async fn serve(&self, fetch: Fetch) -> Option<Fetched> {
        match self.wait(|border, now, id| border.handle_fetch(now, id, fetch)).await? {
            BorderOutput::Respond(_, fetched) => Some(fetched),
            _ => None,
        }
    }

    async fn wait(&self, begin: impl FnOnce(&mut Border, Time, ReaderId)) -> Option<BorderOutput> {
        let (sender, result) = oneshot::channel();
        let id = self.drive(|state, now| {
            state.last_reader += 1;
            let id = ReaderId(state.last_reader);
            state.readers.insert(id, sender);
            begin(&mut state.border, now, id);
            id
        });
        let _guard = ReadGuard(self, id);
        result.await.ok()
    }

    pub(super) async fn run_timer(&self) {
        loop {
            let rescheduled = self.0.rescheduled.notified();
            let Some(due) = self.inspect(Border::poll_timeout) else {
                rescheduled.await;
                continue;
            };
            if tokio::time::timeout_at(self.0.start + due.since(Time::ZERO), rescheduled).await.is_err() {
                self.drive(|state, now| state.border.handle_timeout(now));
            }
        }
    }

    /// Passes an input to the border, and executes its outputs.
    fn drive<T>(&self, input: impl FnOnce(&mut State, Time) -> T) -> T {
        let mut state = lock(&self.0.state);
        let due = state.border.poll_timeout();
        let result = input(&mut state, Time::ZERO + self.0.start.elapsed());
        while let Some(output) = state.border.poll_output() {
            match output {
                BorderOutput::Send { id, gateway, body } => {
                    let task = task::spawn(self.clone().send(id, gateway, body));
                    state.sends.insert(id, task.abort_handle());
                }
                BorderOutput::Cancel(id) => state.sends.remove(&id).iter().for_each(AbortHandle::abort),
                BorderOutput::Reply(id, _) | BorderOutput::Respond(id, _) => {
                    // The reader may be disconnecting at this moment.
                    let _ = state.readers.remove(&id).map(|reader| reader.send(output));
                }
            }
        }
        if state.border.poll_timeout() != due {
            self.0.rescheduled.notify_one();
        }
        result
    }

    async fn send(self, id: SendId, gateway: Text, body: Bytes) {
        let result = request(&self.0.node, &gateway, body).await;
        self.drive(|state, now| {
            state.sends.remove(&id);
            state.border.handle_response(now, id, result);
        });
    }
}

/// Sends a request to a member, and reads a response of limited size.
async fn request(node: &Handle, member: &str, body: Bytes) -> Result<Bytes, RequestError> {
    let lost = |reason: String| RequestError::AnswerLost { member: member.to_owned(), reason };
    let failed = |error| match error {
        Error::Command(CommandError::Request(error)) => error,
        // This node is stopping, and the request may or may not have arrived.
        other => lost(other.to_string()),
    };
    let mut parts = node.ask_member(member, body, ACCEPT_TIMEOUT).await.map_err(failed)?;
    let mut response = BytesMut::new();
    while let Some(part) = parts.next().await.map_err(failed)? {
        if response.len() + part.len() > RESPONSE_MAX {
            return Err(lost(format!("the response exceeds {} MiB", RESPONSE_MAX >> 20)));
        }
        response.extend_from_slice(&part);
    }
    Ok(response.freeze())
}
