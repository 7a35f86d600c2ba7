//! Receives requests at a server. The store can respond only through a [`Reply`], which only an admitted peer gets.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rustls::ServerConnection;
use tidings_agent_runtime::task;
use tidings_agent_web::request::Request;
use tidings_core::requests::{REQUEST_MAX, REQUEST_TIME_MAX, SILENCE_MAX};
use tidings_tokio::MemberReply;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::channel::{Channel, Mark};
use super::session::Session;
use super::{Denied, PATH, Policy, Role, StoreTls};
use crate::forward::message::read_request;

/// Time for a request to arrive after the handshake.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
const NAME_MAX: usize = 255;

/// A request whose sender has not been checked yet.
pub struct Incoming {
    pub from: Arc<str>,
    pub request: Request,
    reply: Reply,
}

/// As [`MemberReply`], with or without TLS.
pub struct Reply {
    transport: Transport,
    tls: StoreTls,
    policy: Arc<Policy>,
    role: Role,
    /// For the bytes of the request.
    _permits: Vec<OwnedSemaphorePermit>,
}

enum Transport {
    Plain(MemberReply),
    Tls(Box<Channel>),
}

impl StoreTls {
    /// Unwraps a request that is inside TLS, and passes any other through. `None`: it has been rejected.
    pub async fn accept(
        &self,
        own_name: &str,
        from: Arc<str>,
        request: Request,
        reply: MemberReply,
    ) -> Option<Incoming> {
        let policy = self.policy();
        let new = |transport, _permits| Reply {
            transport,
            tls: self.clone(),
            policy: Arc::clone(&policy),
            role: Role::Client,
            _permits,
        };
        if request.path != PATH {
            return Some(Incoming { from, request, reply: new(Transport::Plain(reply), Vec::new()) });
        }
        let Some(session) = answer_hello(&policy, &request.body) else {
            reply.refuse("it does not accept TLS");
            return None;
        };
        drop(request);
        let mut channel =
            Box::new(Channel::new(reply.upgrade(), Some(session), &from, self, Arc::clone(&policy)));
        timeout(SILENCE_MAX, channel.handshake()).await.ok()?.ok()?.ok()?;
        let mut permits = Vec::new();
        let [to, from, request] =
            timeout(READ_TIMEOUT, self.read_messages(&mut channel, &mut permits)).await.ok()??;
        let from: Arc<str> = str::from_utf8(&from).ok()?.into();
        let reply = new(Transport::Tls(channel), permits);
        match read_request(&request, &from) {
            _ if to != own_name => reply
                .finish(Mark::Denied, format!("the connection ends at another server, {own_name}").into()),
            Ok(request) => return Some(Incoming { from, request, reply }),
            Err(error) => reply.refuse(format!("cannot decode the request: {error}")),
        }
        None
    }

    async fn read_messages(
        &self,
        channel: &mut Channel,
        permits: &mut Vec<OwnedSemaphorePermit>,
    ) -> Option<[Bytes; 3]> {
        let mut messages: [Bytes; 3] = Default::default();
        for (message, max) in messages.iter_mut().zip([NAME_MAX, NAME_MAX, REQUEST_MAX]) {
            let mut held = Arc::clone(&self.0.request_bytes).try_acquire_many_owned(0).ok()?;
            // The first part is free, so that large requests cannot keep replicas from connecting.
            let has_room = |len: usize, more: usize| {
                let permit = Arc::clone(&self.0.request_bytes).try_acquire_many_owned(if len == 0 {
                    0
                } else {
                    more as u32
                });
                len + more <= max && permit.map(|permit| held.merge(permit)).is_ok()
            };
            (_, *message) = channel.receive(has_room).await.ok()?;
            permits.push(held);
        }
        Some(messages)
    }
}

fn answer_hello(policy: &Policy, hello: &[u8]) -> Option<Box<Session>> {
    let mut session = Session::new(ServerConnection::new(policy.identity.as_ref()?.server.clone()?).ok()?);
    session.open(hello).ok().map(|_| session)
}

impl Incoming {
    /// Checks that the sender may act in this role.
    ///
    /// # Errors
    /// It may not, and has been told so.
    pub fn admit(self, role: Role) -> Result<(Request, Reply), Denied> {
        let Incoming { request, mut reply, .. } = self;
        let policy = reply.tls.policy();
        let admitted = match &mut reply.transport {
            Transport::Plain(plain) if plain.is_local() => Ok(()),
            Transport::Plain(_) => policy.admit(None, role),
            Transport::Tls(channel) => {
                channel.admitted_as(role);
                policy.admit(channel.session.as_ref().map(|it| it.peer_chain()).as_deref(), role)
            }
        };
        if let Err(denied) = admitted {
            reply.finish(Mark::Denied, denied.to_string().into());
            return Err(denied);
        }
        Ok((request, Reply { role, ..reply }))
    }
}

impl Reply {
    pub fn answer(self, response: impl Into<Bytes>) {
        self.finish(Mark::End, response.into());
    }

    /// Tells the agent that the request was not executed.
    pub fn refuse(self, reason: impl Into<String>) {
        self.finish(Mark::Refused, reason.into().into());
    }

    fn finish(self, mark: Mark, message: Bytes) {
        match self.transport {
            Transport::Plain(reply) if mark == Mark::End => reply.answer(message),
            Transport::Plain(reply) => reply.refuse(String::from_utf8_lossy(&message)),
            Transport::Tls(mut channel) => {
                let limit = if mark == Mark::End { REQUEST_TIME_MAX } else { SILENCE_MAX };
                task::spawn(timeout(limit, async move {
                    if channel.send(mark, &message).await.is_ok() {
                        drop(message);
                        channel.closed().await;
                    }
                }));
            }
        }
    }

    /// Waits until the agent has canceled, or may no longer have a response. Cancel safe.
    pub(crate) async fn withdrawn(&mut self) {
        match &mut self.transport {
            Transport::Plain(reply) if reply.is_local() => reply.withdrawn().await,
            Transport::Plain(reply) => tokio::select! {
                biased;
                () = reply.withdrawn() => {}
                () = self.tls.plain_forbidden() => {}
            },
            Transport::Tls(channel) => channel.closed().await,
        }
    }

    pub(crate) fn upgrade(self) -> Channel {
        match self.transport {
            Transport::Plain(reply) => {
                let mut channel = Channel::new(reply.upgrade(), None, "", &self.tls, self.policy);
                channel.admitted_as(self.role);
                channel
            }
            Transport::Tls(mut channel) => {
                // The handshake has used at most two parts of the initial credit.
                channel.write(Bytes::from_static(&[Mark::Upgrade as u8]));
                *channel
            }
        }
    }
}
