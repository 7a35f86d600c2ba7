//! Carries messages between replicas over the gossip port.
//!
//! A replica has two channels to each of the others, one for heartbeats and votes and one for log entries. They have
//! the [frames](crate::forward::frames) of the channels that carry clients' requests. A snapshot has a dedicated
//! stream.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use http::Method;
use tidings_agent_runtime::log::{ConditionLog, Log};
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_runtime::{env, task};
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_core::requests::SILENCE_MAX;
use tidings_replica::{Lane, Rejected, Replica};
use tidings_tokio::Handle;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::Replicated;
use super::host::AgentHost;
use super::seal::{Purpose, Seal};
use crate::forward::frames::{Direction, Inbox, Message, Outbox, Priority};
use crate::forward::link::Link;
use crate::forward::write_request;
use crate::request::Kind;
use crate::tls::{Channel, Reply, StoreTls};

/// The path of the request that opens a channel between replicas. Its body is an empty message, sealed.
pub const CHANNEL_PATH: &str = "/member/replica/channel/1";
/// The path of a request whose body is one message.
pub const STREAM_PATH: &str = "/member/replica/stream/1";
/// Streams of other replicas that are served at a time. They are reserved on top of the limits for clients.
pub const STREAMS_MAX: u16 = 64;
/// Links that are kept. A store has at most nine other members at a time.
const LINKS_MAX: usize = 32;
/// A channel gets no more credit while this many of its messages are in progress.
const IN_PROGRESS_MAX: usize = 32;
/// A larger response is encrypted and decrypted on another thread.
const INLINE_BYTES_MAX: usize = 1 << 20;

pub(super) struct Transport {
    seal: Seal,
    links: Mutex<HashMap<(String, Lane), Arc<Link>>>,
    streams: Semaphore,
    rejected: AtomicU64,
    conditions: ConditionLog,
}

impl Transport {
    pub(super) fn new(seal: Seal, log: Log) -> Transport {
        Transport {
            seal,
            links: Mutex::default(),
            streams: Semaphore::new(STREAMS_MAX.into()),
            rejected: AtomicU64::new(0),
            conditions: ConditionLog::new(log, "store"),
        }
    }

    /// The number of messages that were malformed, wrongly encrypted, or meant for another store.
    pub(super) fn rejected(&self) -> u64 {
        self.rejected.load(Ordering::Relaxed)
    }

    pub(super) async fn call(
        &self,
        node: &Handle,
        tls: &StoreTls,
        to: &str,
        lane: Lane,
        message: Bytes,
    ) -> io::Result<Bytes> {
        let request = self.seal.seal(Purpose::Request, message)?;
        let purpose = Purpose::response_to(&request);
        let response = if lane == Lane::Snapshot {
            let body = write_request(&member_request(STREAM_PATH, request), &Params::default());
            tls.ask(node, to, body, SILENCE_MAX).await.map_err(io::Error::other)?
        } else {
            let channel = self
                .link(node, tls, to, lane)?
                .connect(to, "", SILENCE_MAX)
                .await
                .map_err(io::Error::other)?;
            let channel = channel.ok_or_else(|| {
                io::Error::other("it is not a replica, or its store_key or store_tls differs")
            })?;
            channel.call(Kind::Renewal, request).await.map_err(io::Error::other)?
        };
        let opened = self.crypt(response, move |seal, response| seal.open(purpose, response)).await?;
        opened.map_err(|error| io::Error::other(self.reject(to, &error)))
    }

    /// See [`Host::since_disconnect`](tidings_replica::Host::since_disconnect).
    pub(super) fn since_disconnect(&self, to: &str) -> Option<Duration> {
        lock(&self.links).get(&(to.to_owned(), Lane::Control))?.since_loss()
    }

    fn link(&self, node: &Handle, tls: &StoreTls, to: &str, lane: Lane) -> io::Result<Arc<Link>> {
        let (mut links, key) = (lock(&self.links), (to.to_owned(), lane));
        if let Some(link) = links.get(&key) {
            return Ok(Arc::clone(link));
        }
        // The links that are still needed reconnect with their next message.
        if links.len() == LINKS_MAX {
            links.clear();
        }
        let opening = member_request(CHANNEL_PATH, self.seal.seal(Purpose::Request, Bytes::new())?);
        Ok(Arc::clone(links.entry(key).or_insert(Arc::new(Link::new(
            node.clone(),
            tls.clone(),
            opening,
            None,
        )))))
    }

    async fn crypt<T: Send + 'static>(
        &self,
        bytes: Bytes,
        work: impl FnOnce(&Seal, Bytes) -> T + Send + 'static,
    ) -> io::Result<T> {
        if bytes.len() <= INLINE_BYTES_MAX {
            return Ok(work(&self.seal, bytes));
        }
        let seal = self.seal.clone();
        Ok(env::spawn_blocking(move || work(&seal, bytes)).await?)
    }

    /// Counts and logs a message that no correct replica of this store sends. Returns the reason.
    fn reject(&self, from: &str, reason: &dyn fmt::Display) -> String {
        self.rejected.fetch_add(1, Ordering::Relaxed);
        self.conditions
            .on_refusal(&format!("rejected a replication message from {}: {reason}", Quoted(from)));
        reason.to_string()
    }

    /// # Errors
    /// The reason for refusing the message.
    async fn handle(&self, replica: &Replica, from: &str, sealed: Bytes) -> Result<Bytes, String> {
        let purpose = Purpose::response_to(&sealed);
        let message = self.seal.open(Purpose::Request, sealed).map_err(|error| self.reject(from, &error))?;
        let response = replica.handle(from, &message).await.map_err(|error| match error {
            Rejected::Malformed(_) | Rejected::OtherStore => self.reject(from, &error),
            Rejected::OtherReplica | Rejected::Unavailable(_) => error.to_string(),
        })?;
        let sealed = self.crypt(response, move |seal, response| seal.seal(purpose, response)).await;
        sealed.and_then(|sealed| sealed).map_err(|error| error.to_string())
    }
}

fn member_request(path: &str, body: Bytes) -> Request {
    Request { body: body.into(), ..Request::of_agent(Method::PUT, path.to_owned()) }
}

impl Replicated {
    /// Serves a request at [`CHANNEL_PATH`] or [`STREAM_PATH`].
    pub async fn serve_replica(&self, from: Arc<str>, request: Request, mut reply: Reply) {
        let transport = &self.host.transport;
        let Ok(_permit) = transport.streams.try_acquire() else {
            return reply.refuse("it has too many streams from other replicas");
        };
        let (host, replica) = (Arc::clone(&self.host), self.replica.clone());
        if request.path == CHANNEL_PATH {
            return match transport.seal.open(Purpose::Request, request.body.into()) {
                Ok(_) => {
                    self.thread()
                        .run(async move { serve_channel(&host, &replica, from, reply.upgrade()).await })
                        .await
                }
                Err(error) => reply.refuse(transport.reject(&from, &error)),
            };
        }
        let handle = async move { host.transport.handle(&replica, &from, request.body.into()).await };
        let thread = self.thread();
        task::select! {
            handled = thread.run(handle) => match handled {
                Ok(response) => reply.answer(response),
                Err(reason) => reply.refuse(reason),
            },
            () = reply.withdrawn() => {}
        }
    }
}

async fn serve_channel(host: &Arc<AgentHost>, replica: &Replica, from: Arc<str>, mut channel: Channel) {
    let (mut inbox, mut outbox) = (Inbox::new(Direction::REQUESTS), Outbox::new(Direction::RESPONSES));
    let mut in_progress = JoinSet::new();
    loop {
        task::select! {
            part = channel.next() => {
                let Ok(part) = part else { return };
                let mut part = part.as_deref().unwrap_or_default();
                loop {
                    let (id, body) = match inbox.next(&mut part) {
                        Ok(Some(Message::Body(id, _))) if channel.is_denied() => {
                            outbox.push(Message::denied(id), Priority::Urgent, ());
                            continue;
                        }
                        Ok(Some(Message::Body(id, body))) => (id, body),
                        // Replicas send no other frames.
                        Ok(Some(_)) => continue,
                        Ok(None) => break,
                        Err(error) => return drop(host.transport.reject(&from, &error)),
                    };
                    let (host, replica, from) = (Arc::clone(host), replica.clone(), Arc::clone(&from));
                    in_progress.spawn(task::boxed(async move {
                        match host.transport.handle(&replica, &from, body).await {
                            Ok(response) => Message::Body(id, response),
                            Err(reason) => Message::Refused(id, reason),
                        }
                    }));
                }
            }
            Some(response) = in_progress.join_next() => {
                let Ok(response) = response else { return };
                outbox.push(response, Priority::Urgent, ());
            }
        }
        outbox.retire_if_outdated(&channel, ());
        outbox.flush(&mut channel, drop);
        if in_progress.len() + outbox.len() < IN_PROGRESS_MAX {
            channel.confirm();
        }
    }
}
