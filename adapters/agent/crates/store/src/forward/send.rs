//! Sends an encoded request to the store host once, and decides whether a failure allows another attempt.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use tidings_agent_runtime::task;
use tidings_core::requests::{RequestError, SILENCE_MAX};
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, timeout_at};

use super::frames::CHUNK;
use super::limits::{Permits, watch_weight, write_weight};
use super::link::replaced;
use super::shared::JoinWindow;
use super::{Forwarder, Reply, StoreHost};
use crate::request::{Kind, StoreRequest, TOKEN_CHANGES};
use crate::types::StoreError;

#[derive(Clone, Debug)]
pub(super) struct Outgoing {
    host: StoreHost,
    pub(super) body: Bytes,
    kind: Kind,
    /// It uses a dedicated stream, even if the store host offers a channel.
    needs_stream: bool,
    deadline: Instant,
}

impl Outgoing {
    /// `body` is the encoded form of `request`, or of one step of it.
    pub(super) fn new(
        host: &StoreHost,
        request: &StoreRequest<'_>,
        body: Bytes,
        kind: Kind,
        progress: &Progress,
    ) -> Outgoing {
        // A backup would occupy one of the channel's few reads for a long time, and a long read could not be canceled.
        let needs_stream = request.is_snapshot()
            || kind.is_read() && body.len() > CHUNK
            || kind == Kind::Watch && !request.reads_keys() && request.http.path != TOKEN_CHANGES;
        Outgoing { host: host.clone(), body, kind, needs_stream, deadline: progress.deadline() }
    }
}

impl Forwarder {
    /// Waits for a permit, closes the request to further clients, and sends it.
    pub(super) async fn send(&self, request: Outgoing, joinable: Option<JoinWindow<Reply>>) -> Reply {
        let Outgoing { host: StoreHost { name, store_id }, body, kind, needs_stream, deadline } = request;
        let weight = match kind {
            Kind::Watch => watch_weight(&body),
            Kind::Write => write_weight(&body),
            Kind::Read | Kind::Renewal => 1,
        };
        let _permit = self.permit(&self.0.permits, kind, weight, deadline).await?;
        // Clients can join a blocking query for as long as it waits.
        let (_joinable, until_sent) = if kind == Kind::Watch { (joinable, None) } else { (None, joinable) };
        let (started, left) = (Instant::now(), || deadline.saturating_duration_since(Instant::now()));
        let failed = |error| Failure::of(&error, kind, started);
        if !needs_stream
            && let Some(channel) = self.0.link.connect(&name, &store_id, left()).await.map_err(failed)?
        {
            drop(until_sent);
            return channel.call(kind, body).await.map_err(failed);
        }
        let _permit = self.permit(&self.0.stream_permits, kind, 1, deadline).await?;
        drop(until_sent);
        let node = self.0.catalog.node();
        // Boxed: it would enlarge the future of every watch.
        let answer = Box::pin(self.0.tracker.tls().ask(node, &name, body, left()));
        task::select! {
            answer = answer => answer.map_err(failed),
            error = replaced(&self.0.tracker, &name), if kind == Kind::Watch => Err(failed(error)),
        }
    }

    /// A blocking query takes `weight` permits or fails at once. Other requests wait for theirs.
    async fn permit<'a>(
        &self,
        permits: &'a Permits,
        kind: Kind,
        weight: u32,
        mut until: Instant,
    ) -> Result<SemaphorePermit<'a>, Failure> {
        if kind != Kind::Watch {
            let mut permit = pin!(permits.of(kind).acquire_many(weight));
            // A store host that responds is only busy, for example with a large delete.
            let is_responding = || {
                let contact = self.0.link.contact();
                !contact.is_lost && contact.span.is_some_and(|span| span.heard.elapsed() < SILENCE_MAX / 2)
            };
            loop {
                match timeout_at(until, &mut permit).await {
                    Ok(Ok(permit)) => return Ok(permit),
                    Err(_) if is_responding() => until += SILENCE_MAX / 2,
                    _ => return Err(Failure::Retry(StoreError::NoLeader)),
                }
            }
        }
        permits.of(kind).try_acquire_many(weight).map_err(|_| {
            let reason = format!(
                "too many blocking queries: this agent is already forwarding the maximum of {} distinct queries to \
                 the store host (timings.requests.per_member_max)",
                permits.waiting_max
            );
            self.0.conditions.on_refusal(&reason);
            Failure::Final(StoreError::Busy(reason))
        })
    }
}

/// Time for the store's host to accept a request. It may be restarting.
const ACCEPT_TIMEOUT: Duration = Duration::from_millis(6500);
/// Time between attempts.
pub(crate) const PAUSE: Duration = Duration::from_millis(200);

/// A failed attempt, with the error that the client gets if it was the last one.
#[derive(Clone, Debug)]
pub(crate) enum Failure {
    /// Another attempt would not help, or could apply a write twice.
    Final(StoreError),
    Retry(StoreError),
    /// Like `Retry`, but the store had accepted the request.
    Interrupted(StoreError),
}

impl Failure {
    pub(super) fn of(error: &RequestError, kind: Kind, sent: Instant) -> Failure {
        match error {
            RequestError::NotReached { .. } => Failure::Retry(StoreError::NoLeader),
            RequestError::Refused { .. } => Failure::refused(StoreError::NotTaken(error.to_string()), sent),
            RequestError::AnswerLost { .. } => match kind {
                #[cfg(feature = "simulation")]
                Kind::Write
                    if crate::simulation::HOOKS.get().is_some_and(|hooks| (hooks.resends_writes)()) =>
                {
                    Failure::Retry(StoreError::NoLeader)
                }
                Kind::Write => Failure::Final(StoreError::Unknown(error.to_string())),
                Kind::Watch => Failure::Interrupted(StoreError::NoLeader),
                Kind::Read | Kind::Renewal => Failure::Retry(StoreError::NoLeader),
            },
            _ => Failure::Final(StoreError::NotTaken(error.to_string())),
        }
    }

    /// A late refusal shows that the replica was the leader when the request arrived.
    pub(crate) fn refused(error: StoreError, sent: Instant) -> Failure {
        if sent.elapsed() > PAUSE { Failure::Interrupted(error) } else { Failure::Retry(error) }
    }
}

pub(crate) struct Progress {
    deadline: Instant,
    /// The ID of an upload in parts, and how many of its bytes the store host has accepted.
    pub(super) upload: Option<(String, usize)>,
    /// Why the store refused the previous attempt, if that was shortly before the deadline.
    late_refusal: Option<String>,
}

impl Progress {
    pub(crate) fn new() -> Progress {
        Progress::within(ACCEPT_TIMEOUT)
    }

    pub(crate) fn within(time: Duration) -> Progress {
        Progress { deadline: Instant::now() + time, upload: None, late_refusal: None }
    }

    /// The time by which the store must have accepted the request. Executing it may take longer.
    pub(crate) const fn deadline(&self) -> Instant {
        self.deadline
    }

    pub(crate) fn restart_deadline(&mut self) {
        (self.deadline, self.late_refusal) = (Instant::now() + ACCEPT_TIMEOUT, None);
    }

    pub(crate) fn on_retry(&mut self, error: StoreError) {
        self.late_refusal = match error {
            StoreError::NotTaken(reason) if Instant::now() + ACCEPT_TIMEOUT / 2 > self.deadline => {
                Some(reason)
            }
            _ => None,
        };
    }

    /// The last attempt may have had too little time to get the same refusal as the one before it.
    pub(crate) fn into_late_refusal(self) -> Option<String> {
        self.late_refusal.filter(|_| Instant::now() >= self.deadline)
    }
}
