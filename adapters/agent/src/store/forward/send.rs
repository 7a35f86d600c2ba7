//! Sends an encoded request to the store host, and retries it as long as that is safe.

use bytes::Bytes;
use tidings_core::requests::RequestError;
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, timeout_at};

use super::frames::CHUNK;
use super::limits::{Kind, Permits, watch_weight};
use super::link::{replaced, request_error};
use super::shared::JoinWindow;
use super::upload::SNAPSHOT;
use super::{ACCEPT_TIMEOUT, ForwardError, Forwarder, KEYS, PAUSE, Reply};
use crate::store::types::StoreError;
use crate::web::request::Request;

#[derive(Clone, Debug)]
pub(super) struct Outgoing {
    pub(super) body: Bytes,
    kind: Kind,
    /// It uses a dedicated stream, even if the store host offers a channel.
    needs_stream: bool,
}

impl Outgoing {
    /// `body` is the encoded form of `request`.
    pub(super) fn new(request: &Request, body: Bytes, kind: Kind) -> Outgoing {
        let is_key_watch = request.path.starts_with(KEYS) && !request.params.has("page");
        // A backup would occupy one of the channel's few reads for a long time, and a long read could not be canceled.
        let needs_stream = request.path == SNAPSHOT
            || kind.is_read() && body.len() > CHUNK
            || kind == Kind::WaitingRead && !is_key_watch;
        Outgoing { body, kind, needs_stream }
    }
}

impl Forwarder {
    /// Waits for a permit, closes the request to further clients, and sends it.
    pub(super) async fn send(&self, request: Outgoing, joinable: Option<JoinWindow<Reply>>) -> Reply {
        let (kind, mut until) = (request.kind, Instant::now() + ACCEPT_TIMEOUT);
        let _permit = self.permit(&self.0.permits, kind, watch_weight(&request.body), until).await?;
        // Clients can join a blocking query for as long as it waits.
        let (_joinable, mut until_sent) =
            if kind == Kind::WaitingRead { (joinable, None) } else { (None, joinable) };
        loop {
            let (holder, id) = self.holder(false, until).await?;
            let begun = Instant::now();
            let error = match self.send_once(&holder, &id, &request, until, until_sent.take()).await? {
                Ok(bytes) => return Ok(bytes),
                Err(error) => error,
            };
            let is_repeatable = match error {
                RequestError::NotReached { .. } | RequestError::Refused { .. } => true,
                RequestError::AnswerLost { .. } => kind != Kind::Write,
                _ => false,
            };
            let has_waited = match error {
                RequestError::AnswerLost { .. } => true,
                // The replica was the leader when the query arrived.
                RequestError::Refused { .. } => begun.elapsed() > PAUSE,
                _ => false,
            };
            if kind == Kind::WaitingRead && has_waited {
                until = Instant::now() + ACCEPT_TIMEOUT;
            }
            if !is_repeatable || Instant::now() + PAUSE >= until {
                return Err(ForwardError::Failed(reason(error, kind)));
            }
            self.pause_after(&holder).await;
        }
    }

    /// The outer error is final. The inner one is that of this attempt.
    async fn send_once(
        &self,
        holder: &str,
        store_id: &str,
        request: &Outgoing,
        until: Instant,
        joinable: Option<JoinWindow<Reply>>,
    ) -> Result<Result<Bytes, RequestError>, ForwardError> {
        let left = || until.saturating_duration_since(Instant::now());
        if !request.needs_stream {
            match self.0.link.connect(holder, store_id, left()).await {
                Ok(Some(channel)) => {
                    drop(joinable);
                    return Ok(channel.call(request.kind, request.body.clone()).await);
                }
                Ok(None) => {}
                Err(error) => return Ok(Err(error)),
            }
        }
        let _permit = self.permit(&self.0.stream_permits, request.kind, 1, until).await?;
        drop(joinable);
        let node = self.0.catalog.node();
        // Boxed: it would enlarge the future of every watch.
        let answer =
            Box::pin(async { node.ask_member(holder, request.body.clone(), left()).await?.whole().await });
        tokio::select! {
            answer = answer => Ok(answer.map_err(|error| request_error(holder, error))),
            error = replaced(&self.0.tracker, holder), if request.kind == Kind::WaitingRead => Ok(Err(error)),
        }
    }

    /// A blocking query takes `weight` permits or fails at once. Other requests wait for one permit.
    async fn permit<'a>(
        &self,
        permits: &'a Permits,
        kind: Kind,
        weight: u32,
        until: Instant,
    ) -> Result<SemaphorePermit<'a>, ForwardError> {
        if kind != Kind::WaitingRead {
            let permit = timeout_at(until, permits.of(kind).acquire()).await.ok().and_then(Result::ok);
            return permit.ok_or(ForwardError::Failed(StoreError::NoLeader));
        }
        permits.of(kind).try_acquire_many(weight).map_err(|_| {
            let reason = format!(
                "too many blocking queries: this agent is already forwarding the maximum of {} distinct queries to \
                 the store host (timings.requests.per_member_max)",
                permits.waiting_max
            );
            self.0.conditions.on_refusal(&reason);
            ForwardError::Failed(StoreError::Busy(reason))
        })
    }
}

/// The client's error for a request without a response.
fn reason(error: RequestError, kind: Kind) -> StoreError {
    match error {
        RequestError::NotReached { .. } => StoreError::NoLeader,
        RequestError::AnswerLost { .. } if kind != Kind::Write => StoreError::NoLeader,
        RequestError::AnswerLost { .. } => StoreError::Unknown(error.to_string()),
        other => StoreError::NotTaken(other.to_string()),
    }
}
