//! Requests to other members through the handle.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tidings_core::actor::RESPONSE_MAX;
use tidings_core::{Command, CommandError, Reply, RequestCommand, RequestError};
use tokio::sync::oneshot;

use super::{Handle, unexpected};
use crate::error::Error;
use crate::requests::MemberAnswer;

impl Handle {
    /// Sends a request to the named member, and returns the response. A node can also send requests to itself. The size
    /// limit is 1.5 MiB for the request and 16 MiB for the response.
    ///
    /// The member receives the request in its actor, or through [`Options::requests`](crate::Options::requests). Both
    /// members need [`requests.enabled`](tidings_core::config::Requests::enabled). It is set automatically on a node
    /// with an actor or `Options::requests`; on other nodes, set it yourself.
    ///
    /// `timeout` covers the whole exchange, and is limited to 15 minutes. The TCP connection stays open for 3 seconds
    /// after a response, so that another request to the same member can reuse it and take only one round trip. In a
    /// burst, the requests above [the limits](tidings_core::config::Requests::open_max) wait for their turn.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tidings_core::Config;
    /// use tidings_tokio::{MemberRequest, Options, mpsc, spawn};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let (sender, mut requests) = mpsc::channel::<MemberRequest>(256);
    /// tokio::spawn(async move {
    ///     while let Some(request) = requests.recv().await {
    ///         request.reply.answer(request.body.to_ascii_uppercase());
    ///     }
    /// });
    /// let mut options = Options::default();
    /// options.requests = Some(sender);
    /// let node = spawn(Config::local("a", "127.0.0.1:0".parse()?), options)?;
    ///
    /// assert_eq!(node.request("a", "hello", Duration::from_secs(1)).await?, "HELLO");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns [`CommandError::Request`] if there is no complete response in time. Check
    /// [`RequestError::may_have_executed`] before you retry.
    pub async fn request(
        &self,
        member: &str,
        body: impl Into<Bytes>,
        timeout: Duration,
    ) -> Result<Bytes, Error> {
        let command = RequestCommand::Send { member: member.into(), body: body.into(), timeout };
        let (mut parts, mut response) = (self.send_request(command).await?, BytesMut::new());
        while let Some(part) = parts.next().await? {
            if response.len() + part.len() > RESPONSE_MAX {
                let reason = format!("it has more than {RESPONSE_MAX} bytes");
                return Err(CommandError::Request(RequestError::AnswerLost {
                    member: member.into(),
                    reason,
                })
                .into());
            }
            response.extend_from_slice(&part);
        }
        Ok(response.freeze())
    }

    /// Sends a request to the application on another member, and returns a stream for reading the response.
    ///
    /// The other application receives `body`, unchanged, through [`Options::requests`](crate::Options::requests). Both
    /// members must set [`requests.enabled`](tidings_core::config::Requests::enabled). `within` is the timeout for the
    /// member to accept the request. The response itself may take longer.
    ///
    /// Unlike [`request`](Self::request), this method streams a response of any length, opens a new connection each time,
    /// and cannot reach the local member.
    ///
    /// # Errors
    /// [`CommandError::Request`] if the request could not be sent.
    pub async fn ask_member(
        &self,
        member: impl Into<String>,
        body: impl Into<Bytes>,
        within: Duration,
    ) -> Result<MemberAnswer, Error> {
        self.send_request(RequestCommand::Ask { member: member.into(), body: body.into(), within }).await
    }

    /// As [`ask_member`](Self::ask_member), but the member may be this node, which must then respond `within` that
    /// time.
    #[doc(hidden)]
    pub async fn ask_any_member(
        &self,
        member: &str,
        body: Bytes,
        within: Duration,
    ) -> Result<MemberAnswer, Error> {
        if member != self.config().name {
            return self.ask_member(member, body, within).await;
        }
        self.send_request(RequestCommand::Send { member: member.into(), body, timeout: within }).await
    }

    async fn send_request(&self, command: RequestCommand) -> Result<MemberAnswer, Error> {
        let (sender, receiver) = oneshot::channel();
        match self.submit(Command::Request(command), None, Some(sender)).await? {
            Reply::Asked { .. } => receiver.await.map_err(|_| Error::Stopped),
            other => unexpected(&other),
        }
    }
}
