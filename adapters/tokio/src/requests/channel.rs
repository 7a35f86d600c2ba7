//! Long-lived, two-way channels between the applications of two members. Only the Tidings agent uses them.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::requests::{RequestCommand, RequestError, RequestEvent};
use tidings_core::{Command, CommandError, Reply};
use tokio::sync::oneshot;

use super::MemberAnswer;
use crate::completion::Completion;
use crate::error::Error;
use crate::handle::Handle;

/// One end of a channel. Dropping it closes the channel.
#[doc(hidden)]
#[derive(Debug)]
pub struct MemberChannel {
    request: MemberAnswer,
    credit: usize,
    /// Parts that were received and not yet confirmed.
    unconfirmed: usize,
}

impl Handle {
    /// As [`ask_member`](Self::ask_member), for a request that the member [upgrades](crate::MemberReply::upgrade).
    ///
    /// # Errors
    /// [`CommandError::Request`]: why there is no channel. A member that sends a response instead has refused.
    #[doc(hidden)]
    pub async fn open_channel(
        &self,
        member: &str,
        body: Bytes,
        within: Duration,
    ) -> Result<MemberChannel, Error> {
        let (sender, receiver) = oneshot::channel();
        let command = RequestCommand::OpenChannel { member: member.to_owned(), body, within };
        let reply = self.submit(Command::Request(command), None, Some(sender)).await?;
        debug_assert!(matches!(reply, Reply::Asked { .. }));
        let mut request = receiver.await.map_err(|_| Error::Stopped)?;
        let error = match request.events.recv().await.ok_or(Error::Stopped)? {
            RequestEvent::Upgraded => return Ok(MemberChannel::new(request)),
            RequestEvent::Failed(error) => error,
            _ => RequestError::Refused {
                member: member.to_owned(),
                reason: "it did not open a channel".to_owned(),
            },
        };
        Err(CommandError::Request(error).into())
    }
}

impl MemberChannel {
    pub(super) const fn new(request: MemberAnswer) -> MemberChannel {
        MemberChannel { request, credit: 0, unconfirmed: 0 }
    }

    /// Waits for the next part, credit or keep-alive. Only a part is returned. Cancel safe.
    ///
    /// # Errors
    /// Why the channel has ended.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        match self.request.events.recv().await.ok_or(Error::Stopped)? {
            RequestEvent::Part(part) => {
                self.unconfirmed += 1;
                return Ok(Some(part));
            }
            RequestEvent::Credit(parts) => self.credit += parts,
            RequestEvent::Failed(error) => return Err(CommandError::Request(error).into()),
            _ => {}
        }
        Ok(None)
    }

    /// Lets the peer send as many more parts as have been received.
    pub fn confirm(&mut self) {
        for _ in 0..std::mem::take(&mut self.unconfirmed) {
            self.send(RequestCommand::Read(self.request.id));
        }
    }

    /// How many parts may be written now.
    #[must_use]
    pub const fn credit(&self) -> usize {
        self.credit
    }

    /// Writes a part of at most [`CHANNEL_WRITE_MAX`](tidings_core::requests::CHANNEL_WRITE_MAX) bytes. Without credit, the
    /// channel fails.
    pub fn write(&mut self, bytes: Bytes) {
        self.credit = self.credit.saturating_sub(1);
        self.send(RequestCommand::Write { id: self.request.id, bytes });
    }

    fn send(&self, command: RequestCommand) {
        // If the node has stopped, `next` reports it.
        let _ = self.request.completions.send(Completion::Request(command));
    }
}
