//! Sends requests to a server. This is the only place that decides whether one may travel without TLS.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use rustls::ClientConnection;
use tidings_agent_runtime::task::BoxFuture;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_core::requests::{REQUEST_MAX, REQUEST_TIME_MAX, RequestError, SILENCE_MAX};
use tidings_tokio::Handle;
use tokio::time::timeout;

use super::channel::{Channel, Mark};
use super::session::Session;
use super::{Chain, Mode, PATH, Policy, Problem, Role, StoreTls};
use crate::forward::errors::{lost, not_sent, request_error};
use crate::forward::message::write_request;

enum Failure {
    /// The request was not executed.
    Tls(Problem),
    Request(RequestError),
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Failure {
        Failure::Request(error)
    }
}

/// One request to a server.
#[derive(Clone, Copy)]
struct Call<'a> {
    node: &'a Handle,
    host: &'a str,
    request: &'a Bytes,
    /// Time for the server to accept the request. The response may take longer.
    within: Duration,
    /// How a successful response ends.
    expected: Mark,
}

impl StoreTls {
    /// Sends a request on a dedicated stream, and reads the response. `host` may be this agent.
    ///
    /// # Errors
    /// Only [`RequestError::AnswerLost`] means that the request may have been executed.
    pub fn ask<'a>(
        &'a self,
        node: &'a Handle,
        host: &'a str,
        request: Bytes,
        within: Duration,
    ) -> BoxFuture<'a, Result<Bytes, RequestError>> {
        Box::pin(async move {
            let is_remote = host != node.config().name;
            let call = Call { node, host, request: &request, within, expected: Mark::End };
            if is_remote && let Some((_, response)) = self.try_tls(call).await? {
                return Ok(response);
            }
            let exchange = async { node.ask_any_member(host, request, within).await?.whole().await };
            tokio::select! {
                biased;
                () = self.plain_forbidden(), if is_remote => Err(lost(host, "this agent now requires TLS")),
                response = exchange => response.map_err(|error| request_error(host, error)),
            }
        })
    }

    /// Sends a request that the server upgrades to a channel.
    pub(crate) async fn open(
        &self,
        node: &Handle,
        host: &str,
        request: Bytes,
    ) -> Result<Channel, RequestError> {
        let policy = self.policy();
        let call = Call { node, host, request: &request, within: SILENCE_MAX, expected: Mark::Upgrade };
        if let Some((channel, _)) = self.try_tls(call).await? {
            return Ok(channel);
        }
        let inner = node
            .open_channel(host, request, SILENCE_MAX)
            .await
            .map_err(|error| request_error(host, error))?;
        if self.is_required() {
            return Err(not_sent(host, "this agent now requires TLS"));
        }
        let mut channel = Channel::new(inner, None, host, self, policy);
        channel.admitted_as(Role::Server);
        Ok(channel)
    }

    /// As [`ask`](Self::ask), but only with TLS. Also returns the server's certificates.
    pub(crate) async fn ask_verified(
        &self,
        node: &Handle,
        host: &str,
        request: Bytes,
    ) -> Option<(Bytes, Chain)> {
        let call = Call { node, host, request: &request, within: SILENCE_MAX, expected: Mark::End };
        let (channel, response) = self.try_tls(call).await.ok()??;
        Some((response, channel.session?.peer_chain()))
    }

    /// `None`: the request is to be sent without TLS.
    async fn try_tls(&self, call: Call<'_>) -> Result<Option<(Channel, Bytes)>, RequestError> {
        let policy = self.policy();
        if policy.mode() < Mode::Prefer {
            return Ok(None);
        }
        match Box::pin(self.exchange(call, policy)).await {
            Ok(result) => Ok(Some(result)),
            Err(Failure::Request(error)) => Err(error),
            Err(Failure::Tls(problem)) => {
                let error = not_sent(call.host, &problem);
                lock(&self.0.peers).insert(call.host.to_owned(), Err(problem));
                if self.is_required() { Err(error) } else { Ok(None) }
            }
        }
    }

    async fn exchange(&self, call: Call<'_>, policy: Arc<Policy>) -> Result<(Channel, Bytes), Failure> {
        let Call { node, host, request, within, expected } = call;
        if request.len() > REQUEST_MAX {
            return Err(RequestError::TooLarge { size: request.len(), max: REQUEST_MAX }.into());
        }
        let connected = timeout(within, self.connect(call, &policy)).await;
        let mut channel = connected.map_err(|_| not_sent(host, "it did not respond in time"))??;
        for message in [host.as_bytes(), node.config().name.as_bytes(), request] {
            channel.send(Mark::End, message).await.map_err(|error| not_sent(host, error))?;
        }
        let response = timeout(REQUEST_TIME_MAX, channel.receive(|_, _| true)).await;
        let (mark, message) = response.map_err(|_| lost(host, "it timed out"))??;
        let reason = || String::from_utf8_lossy(&message).into_owned();
        if mark == Mark::Denied {
            return Err(Failure::Tls(Problem::Rejected(reason())));
        }
        if let Some((session, identity)) = channel.session.as_ref().zip(policy.identity.as_ref()) {
            let expiry = identity.authorities.verify(&session.peer_chain(), Role::Server);
            lock(&self.0.peers).insert(host.to_owned(), expiry.map_err(Problem::Certificate));
        }
        match mark {
            Mark::Refused => Err(RequestError::Refused { member: host.to_owned(), reason: reason() }.into()),
            _ if mark == expected => Ok((channel, message)),
            _ => Err(lost(host, "it sent an unexpected response").into()),
        }
    }

    /// Returns once the server has been verified. Nothing but the handshake has been sent.
    async fn connect(
        &self,
        Call { node, host, within, .. }: Call<'_>,
        policy: &Arc<Policy>,
    ) -> Result<Channel, Failure> {
        let distrusted = |error: rustls::Error| Failure::Tls(Problem::Certificate(error.into()));
        let identity = policy.identity.as_ref().ok_or_else(|| not_sent(host, "'store_tls' is off"))?;
        let name = identity.authorities.server_name().clone();
        let mut session =
            Session::new(ClientConnection::new(Arc::clone(&identity.client), name).map_err(distrusted)?);
        let hello =
            Request { body: session.output().into(), ..Request::of_agent(Method::PUT, PATH.to_owned()) };
        let opened = node.open_channel(host, write_request(&hello, &Params::default()), within).await;
        let inner = opened.map_err(|error| match request_error(host, error) {
            RequestError::Refused { .. } => Failure::Tls(Problem::NotOffered),
            RequestError::AnswerLost { reason, .. } => not_sent(host, reason).into(),
            other => other.into(),
        })?;
        let mut channel = Channel::new(inner, Some(session), host, self, Arc::clone(policy));
        channel.handshake().await.map_err(|error| not_sent(host, error))?.map_err(distrusted)?;
        channel.admitted_as(Role::Server);
        Ok(channel)
    }
}
