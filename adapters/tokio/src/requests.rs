//! Requests between the applications of two members, with streamed answers.

mod channel;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use tidings_core::CommandError;
use tidings_core::requests::{RequestCommand, RequestEvent, RequestId};
use tokio::sync::{mpsc, oneshot};

pub use self::channel::MemberChannel;
use crate::completion::Completion;
use crate::error::Error;

/// A request from another member, which your application receives through
/// [`Options::requests`](crate::Options::requests).
#[derive(Debug)]
#[non_exhaustive]
pub struct MemberRequest {
    /// The name of the sending member, as reported by that member.
    pub from: Arc<str>,
    /// The request payload.
    pub body: Bytes,
    /// The handle for responding to the request.
    pub reply: MemberReply,
}

/// A handle for responding to another member's request. If you drop it without responding, the requester gets an error
/// and cannot tell whether the request was carried out.
#[derive(Debug)]
pub struct MemberReply {
    id: RequestId,
    completions: Option<mpsc::UnboundedSender<Completion>>,
    withdrawn: oneshot::Receiver<()>,
}

impl MemberReply {
    /// Sends `body` as the response. There is no size limit.
    pub fn answer(mut self, body: impl Into<Bytes>) {
        self.send(RequestCommand::Answer { id: self.id, body: body.into() });
    }

    /// Rejects the request with the given reason. This tells the requester that the request was not carried out and
    /// never will be.
    pub fn refuse(mut self, reason: impl Into<String>) {
        self.send(RequestCommand::Refuse { id: self.id, reason: reason.into() });
    }

    /// Waits until the requesting member has cancelled or disconnected. Cancel safe.
    pub async fn withdrawn(&mut self) {
        // The sender is dropped when the request or the node ends.
        let _ = (&mut self.withdrawn).await;
    }

    /// Whether this node has sent the request to itself. Unlike the sender's name, this cannot be forged.
    #[doc(hidden)]
    #[must_use]
    pub fn is_local(&self) -> bool {
        !self.id.stream().is_accepted()
    }

    /// Turns a request from [`Handle::open_channel`](crate::Handle::open_channel) into a channel.
    #[doc(hidden)]
    #[must_use]
    pub fn upgrade(mut self) -> MemberChannel {
        let completions = self.completions.take().expect("only the methods that consume the reply take it");
        let (sender, events) = mpsc::unbounded_channel();
        // If the node has stopped, the channel reports it.
        let _ = completions.send(Completion::Upgrade(self.id, sender));
        MemberChannel::new(MemberAnswer { id: self.id, events, completions, over: false })
    }

    fn send(&mut self, command: RequestCommand) {
        if let Some(completions) = self.completions.take() {
            // Fails only if the node has stopped, which closes its streams.
            let _ = completions.send(Completion::Request(command));
        }
    }
}

impl Drop for MemberReply {
    fn drop(&mut self) {
        self.send(RequestCommand::Drop(self.id));
    }
}

/// Another member's response to [`Handle::ask_member`](crate::Handle::ask_member), streamed in chunks. Dropping it
/// cancels the request.
#[derive(Debug)]
pub struct MemberAnswer {
    id: RequestId,
    events: mpsc::UnboundedReceiver<RequestEvent>,
    completions: mpsc::UnboundedSender<Completion>,
    over: bool,
}

impl MemberAnswer {
    /// Waits for the next chunk of the response. Returns `None` when the response is complete. The other member sends
    /// only a few chunks ahead of what you have read. Cancel safe.
    ///
    /// # Errors
    /// [`CommandError::Request`] if the request failed or the response was cut off, or [`Error::Stopped`] if this node
    /// has stopped.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        if self.over {
            return Ok(None);
        }
        match self.events.recv().await {
            Some(RequestEvent::Part(part)) => {
                let _ = self.completions.send(Completion::Request(RequestCommand::Read(self.id)));
                Ok(Some(part))
            }
            Some(RequestEvent::Failed(error)) => {
                self.over = true;
                Err(CommandError::Request(error).into())
            }
            Some(_) => {
                self.over = true;
                Ok(None)
            }
            None => Err(Error::Stopped),
        }
    }

    /// Reads the rest of the response and returns it as one buffer.
    ///
    /// # Errors
    /// The same errors as [`next`](Self::next).
    pub async fn whole(mut self) -> Result<Bytes, Error> {
        let Some(first) = self.next().await? else { return Ok(Bytes::new()) };
        let Some(second) = self.next().await? else { return Ok(first) };
        let mut all = BytesMut::from(first);
        all.extend_from_slice(&second);
        while let Some(part) = self.next().await? {
            all.extend_from_slice(&part);
        }
        Ok(all.freeze())
    }
}

impl Drop for MemberAnswer {
    fn drop(&mut self) {
        if !self.over {
            let _ = self.completions.send(Completion::Request(RequestCommand::Drop(self.id)));
        }
    }
}

/// The node's end: it never waits.
#[derive(Debug)]
pub(crate) struct Requests {
    answerer: Option<mpsc::Sender<MemberRequest>>,
    completions: mpsc::UnboundedSender<Completion>,
    /// Where the answers to own requests go.
    own: BTreeMap<RequestId, mpsc::UnboundedSender<RequestEvent>>,
    /// Dropped when the request is withdrawn.
    others: BTreeMap<RequestId, oneshot::Sender<()>>,
}

impl Requests {
    pub(crate) fn new(
        answerer: Option<mpsc::Sender<MemberRequest>>,
        completions: mpsc::UnboundedSender<Completion>,
    ) -> Self {
        Requests { answerer, completions, own: BTreeMap::new(), others: BTreeMap::new() }
    }

    /// Rejects all further requests of other members, as if the handler had stopped.
    pub(crate) fn stop_accepting(&mut self) {
        self.answerer = Some(mpsc::channel(1).0);
    }

    /// Registers an outgoing request. Without a reader it is cancelled.
    pub(crate) fn begin(&mut self, id: RequestId, reader: Option<oneshot::Sender<MemberAnswer>>) {
        let (sender, events) = mpsc::unbounded_channel();
        let answer = MemberAnswer { id, events, completions: self.completions.clone(), over: false };
        if let Some(reader) = reader {
            self.own.insert(id, sender);
            let _ = reader.send(answer);
        }
    }

    /// Sends the events of another member's request to a channel, unless the request is over.
    pub(crate) fn upgrade(&mut self, id: RequestId, events: mpsc::UnboundedSender<RequestEvent>) {
        if self.others.remove(&id).is_some() {
            self.own.insert(id, events);
        }
    }

    pub(crate) fn on_event(&mut self, id: RequestId, event: RequestEvent) {
        match event {
            RequestEvent::Asked { from, body } => self.hand_over(id, from, body),
            RequestEvent::Withdrawn => drop(self.others.remove(&id)),
            RequestEvent::Part(_)
            | RequestEvent::Upgraded
            | RequestEvent::Credit(_)
            | RequestEvent::Alive => {
                if let Some(reader) = self.own.get(&id) {
                    let _ = reader.send(event);
                }
            }
            last => {
                // A request to this node has both of its ends here.
                self.others.remove(&id);
                if let Some(reader) = self.own.remove(&id) {
                    let _ = reader.send(last);
                }
            }
        }
    }

    fn hand_over(&mut self, id: RequestId, from: Arc<str>, body: Bytes) {
        let (sender, withdrawn) = oneshot::channel();
        let reply = MemberReply { id, completions: Some(self.completions.clone()), withdrawn };
        let Some(answerer) = &self.answerer else { return reply.refuse("it has no request handler") };
        self.others.insert(id, sender);
        match answerer.try_send(MemberRequest { from, body, reply }) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(request)) => {
                request.reply.refuse("its request queue is full");
            }
            Err(mpsc::error::TrySendError::Closed(request)) => {
                request.reply.refuse("its request handler has stopped");
            }
        }
    }

    /// The application has decided about a request.
    pub(crate) fn on_command(&mut self, command: &RequestCommand) {
        match command {
            RequestCommand::Answer { id, .. } | RequestCommand::Refuse { id, .. } => {
                self.others.remove(id);
            }
            RequestCommand::Drop(id) => {
                // The reader of a request to this node must still receive the failure.
                let is_incoming = self.others.remove(id).is_some();
                if !is_incoming {
                    self.own.remove(id);
                }
            }
            _ => {}
        }
    }
}
