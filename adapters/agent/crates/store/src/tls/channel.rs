//! A channel between an agent and a server, with or without TLS.
//!
//! After a handshake, the agent sends three messages: the server's node name, its own, and a request. Without the first,
//! any member could pass for a server by relaying the connection to one. The server sends one message, whose [`Mark`]
//! says what follows. Each part of a message starts with a mark, which is [`Mark::More`] in all but the last.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tidings_core::requests::{CHANNEL_WRITE_MAX, RequestError};
use tidings_tokio::MemberChannel;
use tokio::time::Instant;

use super::session::Session;
use super::{Policy, Role, StoreTls};
use crate::forward::errors::{lost, request_error};

/// Bytes of a part, which leave room for its TLS records.
pub(crate) const PART_MAX: usize = CHANNEL_WRITE_MAX - 512;
/// Time for the requests in flight, once the peer is no longer admitted.
pub(super) const GRACE: Duration = Duration::from_secs(2);
/// How long a channel can outlast its peer's certificate.
const VERIFY_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mark {
    More = 0,
    /// The end of a name, a request or a response.
    End = 1,
    /// The channel stays open, and its parts have no marks from now on.
    Upgrade = 2,
    /// The request was not executed, for this reason.
    Refused = 3,
    /// The agent may not use this server, for this reason.
    Denied = 4,
}

impl Mark {
    const ALL: [Mark; 5] = [Mark::More, Mark::End, Mark::Upgrade, Mark::Refused, Mark::Denied];
}

pub(crate) struct Channel {
    inner: MemberChannel,
    pub(super) session: Option<Box<Session>>,
    peer: Arc<str>,
    tls: StoreTls,
    /// The policy under which it was opened.
    opened: Arc<Policy>,
    /// `None` until the peer has been admitted.
    admission: Option<Admission>,
}

struct Admission {
    role: Role,
    /// Under which policy the peer was last checked, when, and with which result. A denial is final.
    policy: Arc<Policy>,
    at: Instant,
    is_denied: bool,
}

impl Channel {
    pub(super) fn new(
        inner: MemberChannel,
        session: Option<Box<Session>>,
        peer: &str,
        tls: &StoreTls,
        opened: Arc<Policy>,
    ) -> Channel {
        Channel { inner, session, peer: peer.into(), tls: tls.clone(), opened, admission: None }
    }

    /// Records that the peer has proved its role, and keeps checking that.
    pub(super) fn admitted_as(&mut self, role: Role) {
        self.admission =
            Some(Admission { role, policy: Arc::clone(&self.opened), at: Instant::now(), is_denied: false });
    }

    /// Whether a reload has changed this agent's settings or certificates, so that a new channel should replace this one.
    pub(crate) fn is_outdated(&self) -> bool {
        !self.tls.is_current(&self.opened) || self.is_denied()
    }

    /// Whether the peer has lost its admission. No new request may be sent or executed, and the channel fails soon.
    pub(crate) fn is_denied(&self) -> bool {
        self.admission.as_ref().is_some_and(|it| it.is_denied)
    }

    fn check_admission(&mut self) -> Result<(), RequestError> {
        let Some(it) = &mut self.admission else { return Ok(()) };
        if it.is_denied && it.at.elapsed() >= GRACE {
            return Err(lost(&self.peer, "'store_tls' no longer allows this connection"));
        }
        if !it.is_denied && (!self.tls.is_current(&it.policy) || it.at.elapsed() >= VERIFY_INTERVAL) {
            (it.policy, it.at) = (self.tls.policy(), Instant::now());
            let chain = self.session.as_ref().map(|session| session.peer_chain());
            it.is_denied = it.policy.admit(chain.as_deref(), it.role).is_err();
        }
        Ok(())
    }

    /// Waits for the next part, credit or keep-alive. Only a part is returned. Cancel safe.
    ///
    /// # Errors
    /// Always [`RequestError::AnswerLost`], because a refusal outside TLS may be forged.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, RequestError> {
        let part = self.next_records().await?;
        self.check_admission()?;
        match (&mut self.session, part) {
            (Some(session), Some(records)) => session.open(&records).map_err(|error| lost(&self.peer, error)),
            (_, part) => Ok(part),
        }
    }

    async fn next_records(&mut self) -> Result<Option<Bytes>, RequestError> {
        self.inner.next().await.map_err(|error| match request_error(&self.peer, error) {
            error @ RequestError::AnswerLost { .. } => error,
            other => lost(&self.peer, other),
        })
    }

    /// See [`MemberChannel::confirm`].
    pub(crate) fn confirm(&mut self) {
        self.inner.confirm();
    }

    pub(crate) const fn credit(&self) -> usize {
        self.inner.credit()
    }

    /// Writes a part of at most [`PART_MAX`] bytes. Without credit, the channel fails.
    pub(crate) fn write(&mut self, part: Bytes) {
        self.inner.write(match &mut self.session {
            Some(session) => session.seal(&part),
            None => part,
        });
    }

    /// Waits for credit, and writes a part that starts with `mark`. Parts that arrive meanwhile are dropped.
    pub(crate) async fn write_marked(&mut self, mark: u8, bytes: &[u8]) -> Result<(), RequestError> {
        while self.credit() == 0 {
            self.next().await?;
        }
        self.write([&[mark], bytes].concat().into());
        Ok(())
    }

    /// Waits until the peer has closed the channel. Closing first could discard the parts that it has not read yet.
    pub(crate) async fn closed(&mut self) {
        while self.next().await.is_ok() {}
    }

    /// Completes the handshake. The inner error is that of TLS.
    pub(super) async fn handshake(&mut self) -> Result<Result<(), rustls::Error>, RequestError> {
        loop {
            let records = self.next_records().await?;
            let Some(session) = &mut self.session else { return Ok(Ok(())) };
            match session.open(records.as_deref().unwrap_or_default()) {
                Ok(None) => {}
                Ok(Some(_)) => return Err(lost(&self.peer, "it sent data during the handshake")),
                Err(error) => return Ok(Err(error)),
            }
            // A write before the initial credit would not be counted, and the window would overflow later.
            if self.inner.credit() == 0 {
                continue;
            }
            let output = session.output();
            if !output.is_empty() {
                self.inner.write(output);
            }
            if !session.is_handshaking() {
                return Ok(Ok(()));
            }
        }
    }

    /// After an error, the peer has not received the whole message.
    pub(super) async fn send(&mut self, mark: Mark, mut message: &[u8]) -> Result<(), RequestError> {
        while let Some((part, rest)) = message.split_at_checked(PART_MAX - 1) {
            self.write_marked(Mark::More as u8, part).await?;
            message = rest;
        }
        self.write_marked(mark as u8, message).await
    }

    /// Reads a message. `has_room` gets its length so far, and that of the next part.
    pub(super) async fn receive(
        &mut self,
        mut has_room: impl FnMut(usize, usize) -> bool,
    ) -> Result<(Mark, Bytes), RequestError> {
        let mut message = BytesMut::new();
        loop {
            let Some(part) = self.next().await? else { continue };
            self.confirm();
            let mark = part.first().and_then(|mark| Mark::ALL.get(usize::from(*mark)));
            let Some(&mark) = mark.filter(|_| has_room(message.len(), part.len() - 1)) else {
                return Err(lost(&self.peer, "its message is invalid or too large"));
            };
            message.extend_from_slice(&part[1..]);
            if mark != Mark::More {
                return Ok((mark, message.freeze()));
            }
        }
    }
}
