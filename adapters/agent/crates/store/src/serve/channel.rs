//! Serves the channel that another agent has opened to the store on this host (`store::forward`).
//!
//! A response that can be large is built only when it has a permit, and keeps that permit until it has been written. An
//! agent that stops reading therefore costs the store host at most 32 such responses, however many of its watches fire.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use tidings_agent_runtime::task;
use tidings_agent_web::request::Request;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{AbortHandle, JoinSet};

use super::StoreServer;
use crate::api::kv;
use crate::forward::frames::{Direction, Inbox, Message, Outbox, Priority};
use crate::forward::limits::{IN_FLIGHT_MAX, watch_weight};
use crate::forward::{download, read_request, write_answer};
use crate::request::{StoreRequest, Subject, TOKEN_CHANGES, TOKENS};
use crate::tls::Reply;
use crate::{ReadTarget, StoreError, WaitOptions, acl_keys};

/// Responses that are being built or written for one agent, in each of the four classes of [`Peer`].
const RESPONSES_MAX: usize = 8;
/// The store host withholds credit from an agent that has more requests or bytes in progress, or more unsent responses.
const REQUESTS_MAX: usize = 4 * IN_FLIGHT_MAX;
const REQUEST_BYTES_MAX: usize = 32 << 20;
const QUEUED_MAX: usize = 4096;

/// What the tasks of one channel share.
struct Peer {
    store: Arc<StoreServer>,
    name: Arc<str>,
    /// Permits for reads of one key. They never wait for a large listing.
    keys: Arc<Semaphore>,
    /// Permits for all other reads.
    lists: Arc<Semaphore>,
    /// Permits for transactions that read values.
    transactions: Arc<Semaphore>,
    /// Permits for fetching tokens, which must not wait for clients.
    tokens: Arc<Semaphore>,
}

/// A response, with the permits that it holds until it has been written.
struct Done {
    id: u32,
    message: Message,
    priority: Priority,
    permits: Permits,
}

/// The permit of a response's class, and that of its watch.
type Permits = [Option<OwnedSemaphorePermit>; 2];

struct Running {
    task: AbortHandle,
    /// The size of the request. `None` for a watch, which counts toward a different limit.
    bytes: Option<usize>,
}

struct Server {
    peer: Arc<Peer>,
    tasks: JoinSet<Done>,
    running: HashMap<u32, Running>,
    /// The number and size of the running requests that are not watches.
    load: (usize, usize),
    outbox: Outbox<Permits>,
}

/// Serves a channel until it fails or is closed. That cancels its watches.
pub async fn serve(store: &Arc<StoreServer>, name: Arc<str>, opening: &Request, reply: Reply) {
    let _permit = match store.check_store(opening).and_then(|()| store.limits.channel_permit()) {
        Ok(permit) => permit,
        Err(refusal) => return reply.refuse(refusal.to_string()),
    };
    let mut channel = reply.upgrade();
    let [keys, lists, transactions, tokens] = [RESPONSES_MAX; 4].map(|max| Arc::new(Semaphore::new(max)));
    let mut server = Server {
        peer: Arc::new(Peer { store: Arc::clone(store), name, keys, lists, transactions, tokens }),
        tasks: JoinSet::new(),
        running: HashMap::new(),
        load: (0, 0),
        outbox: Outbox::new(Direction::RESPONSES),
    };
    let mut inbox = Inbox::new(Direction::REQUESTS);
    loop {
        let mut finished = None;
        task::select! {
            part = channel.next() => {
                let Ok(part) = part else { return };
                let mut part = part.as_deref().unwrap_or_default();
                loop {
                    match inbox.next(&mut part) {
                        Ok(Some(Message::Body(id, _))) if channel.is_denied() => {
                            server.outbox.push(Message::denied(id), Priority::Normal, Permits::default());
                        }
                        Ok(Some(message)) => server.on_message(message),
                        Ok(None) => break,
                        Err(error) => return store.limits.on_malformed(&server.peer.name, error),
                    }
                }
            }
            Some(result) = server.tasks.join_next() => finished = Some(result),
        }
        // Responses that are ready at the same time share a write.
        while let Some(result) = finished.take().or_else(|| server.tasks.try_join_next()) {
            match result {
                Ok(done) => server.on_done(done),
                Err(error) if error.is_cancelled() => {}
                // Closing the channel tells the agent that the outcome is unknown.
                Err(_) => return,
            }
        }
        server.outbox.retire_if_outdated(&channel, Permits::default());
        server.outbox.flush(&mut channel, drop);
        let (requests, bytes) = server.load;
        if requests < REQUESTS_MAX && bytes < REQUEST_BYTES_MAX && server.outbox.len() < QUEUED_MAX {
            channel.confirm();
        }
    }
}

impl Server {
    fn on_message(&mut self, message: Message) {
        match message {
            Message::Body(id, body) => {
                if let Err(message) = self.start(id, body) {
                    self.outbox.push(message, Priority::Normal, Permits::default());
                }
            }
            Message::Cancel(id) => self.forget(id).iter().for_each(AbortHandle::abort),
            Message::Ping => self.outbox.push(Message::Ping, Priority::Urgent, Permits::default()),
            Message::Refused(..) => {}
        }
    }

    /// # Errors
    /// The response to a request that is not executed.
    fn start(&mut self, id: u32, body: Bytes) -> Result<(), Message> {
        let (peer, refuse) = (Arc::clone(&self.peer), |reason: String| Message::Refused(id, reason));
        if self.running.contains_key(&id) {
            return Err(refuse("the request's ID is in use".to_owned()));
        }
        let request = read_request(&body, &peer.name);
        let request = request.map_err(|error| refuse(format!("cannot decode the request: {error}")))?;
        let mut request = peer.store.admit(request).map_err(|refusal| refuse(refusal.to_string()))?;
        // A token from the store may have to be loaded first.
        let watch = request
            .wait
            .take()
            .filter(|_| peer.store.service.agent.gate.has_api() || peer.target_of(&request).is_some());
        let running = match watch {
            Some(since) => {
                let permit = peer.store.limits.watch_permit(watch_weight(&body));
                let permit = permit.map_err(|error| Message::Body(id, write_answer(error.into())))?;
                Running {
                    task: self.tasks.spawn(task::boxed(peer.watch(id, request, since, permit))),
                    bytes: None,
                }
            }
            None => {
                self.load = (self.load.0 + 1, self.load.1 + body.len());
                let task =
                    self.tasks.spawn(task::boxed(async move { peer.execute(id, request, None).await }));
                Running { task, bytes: Some(body.len()) }
            }
        };
        self.running.insert(id, running);
        Ok(())
    }

    fn on_done(&mut self, Done { id, message, priority, permits }: Done) {
        if self.forget(id).is_some() {
            self.outbox.push(message, priority, permits);
        }
    }

    fn forget(&mut self, id: u32) -> Option<AbortHandle> {
        let Running { task, bytes } = self.running.remove(&id)?;
        if let Some(bytes) = bytes {
            self.load = (self.load.0 - 1, self.load.1 - bytes);
        }
        Some(task)
    }
}

impl Peer {
    /// What a blocking query waits for. `None` if it is going to be rejected.
    fn target_of(&self, request: &StoreRequest<'_>) -> Option<ReadTarget> {
        if request.http.path == TOKEN_CHANGES {
            return Some(ReadTarget::Key(acl_keys::REVISION.into()));
        }
        kv::watch_target(&request.http, &self.store.service.agent.gate.identify(request.http.credentials))
    }

    /// Waits for a change, and then reads. The read is authorized again, by the rules that apply by then.
    async fn watch(
        self: Arc<Self>,
        id: u32,
        request: StoreRequest<'static>,
        since: WaitOptions,
        permit: OwnedSemaphorePermit,
    ) -> Done {
        if let Some(store) = &self.store.service.backend {
            if request.http.path != TOKEN_CHANGES {
                Box::pin(self.store.service.agent.gate.load(request.http.credentials.identity)).await;
            }
            if let Some(target) = self.target_of(&request) {
                store.wait(&target, since).await;
            }
        }
        // A stale read would succeed, although nothing has changed.
        if !self.store.service.is_serving() {
            let message = Message::Refused(id, StoreError::NotLeader.to_string());
            return Done { id, message, priority: Priority::Normal, permits: [None, Some(permit)] };
        }
        self.execute(id, request, Some(permit)).await
    }

    async fn execute(
        &self,
        id: u32,
        request: StoreRequest<'static>,
        watch: Option<OwnedSemaphorePermit>,
    ) -> Done {
        let params = &request.http.params;
        let permits = match &request.subject {
            _ if request.http.path == TOKEN_CHANGES => None,
            _ if request.http.path == TOKENS => Some(&self.tokens),
            Subject::Keys if request.kind.is_read() && !params.has("recurse") && !params.has("keys") => {
                Some(&self.keys)
            }
            _ if request.kind.is_read() => Some(&self.lists),
            Subject::Transaction(parsed) if matches!(&**parsed, Ok(it) if it.returns_values()) => {
                Some(&self.transactions)
            }
            Subject::CatalogTransaction(_) => Some(&self.transactions),
            _ => None,
        };
        let priority = if request.kind.is_read() { Priority::Normal } else { Priority::Urgent };
        let permit = match permits {
            Some(permits) => Arc::clone(permits).acquire_owned().await.ok(),
            None => None,
        };
        let limit = download::limit(params);
        // Boxed: a watch needs this large future only for a moment.
        let message = match Box::pin(self.store.execute(request)).await {
            Ok(response) => Message::Body(id, Box::pin(download::encode(response, limit)).await),
            Err(refusal) => Message::Refused(id, refusal.to_string()),
        };
        Done { id, message, priority, permits: [permit, watch] }
    }
}
