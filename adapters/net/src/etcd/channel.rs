//! One connection to one etcd: calls of gRPC over HTTP/2.

use std::convert::Infallible;
use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::{HeaderMap, Request, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use prost::Message;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout_at};

use crate::BoxFuture;
use crate::dial;
use crate::grpc::{self, framed, unframed};
use crate::tls::{Connection, Security};

/// Keep-alive interval while a call is open. etcd rejects less than 5 s.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a call has no answer.
#[derive(Debug)]
pub enum CallError {
    /// It was never sent.
    NotSent(String),
    /// It was sent, and its outcome is unknown.
    Lost(String),
    /// etcd returned an error.
    Status(Status),
}

/// The gRPC status of a failed call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The status code.
    pub code: u16,
    /// `etcdserver: permission denied`
    pub words: String,
}

/// How many messages a method of gRPC takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Requests {
    /// One.
    Single,
    /// A stream of them. It stays open as long as its [`ResponseStream`] is read: etcd itself answers a stream that has
    /// ended, its gRPC proxy does not.
    Stream,
}

/// The metadata of a call.
#[derive(Clone, Debug, Default)]
pub(super) struct Metadata {
    /// What [`Authenticate`](super::messages::AuthenticateRequest) gave.
    pub(super) token: Option<String>,
    /// A member that knows no leader is to refuse it at once.
    pub(super) needs_leader: bool,
}

/// A connection. It ends when this and every [`ResponseStream`] are dropped.
pub(super) struct Channel {
    sender: SendRequest<RequestBody>,
    base: String,
}

impl Channel {
    /// Connects to `host:port`.
    ///
    /// # Errors
    /// Why that cannot be done before the deadline.
    pub(super) async fn open(
        endpoint: &str,
        security: Option<&Security>,
        deadline: Instant,
    ) -> Result<Channel, String> {
        let stream = dial::tcp(endpoint, deadline).await?;
        // Requests are small, and the next one may wait for the answer.
        let _ = stream.set_nodelay(true);
        let late = |_| "timed out waiting for a response".to_owned();
        let (stream, scheme): (Connection, _) = match security {
            None => (Box::new(stream), "http"),
            Some(security) => {
                let host = endpoint.rsplit_once(':').map_or(endpoint, |(host, _)| host);
                let connected = security.connect(stream, host, b"h2");
                (timeout_at(deadline, connected).await.map_err(late)??, "https")
            }
        };
        let mut builder = Builder::new(TokioExecutor::new());
        builder.timer(TokioTimer::new()).keep_alive_interval(PING_INTERVAL).keep_alive_timeout(PING_TIMEOUT);
        let handshake = timeout_at(deadline, builder.handshake(TokioIo::new(stream))).await.map_err(late)?;
        let (sender, connection) = handshake.map_err(|error| cause(&error))?;
        tokio::spawn(connection);
        Ok(Channel { sender, base: format!("{scheme}://{endpoint}") })
    }

    /// Whether nothing can be sent any more.
    pub(super) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Sends the first message of a call, which is already framed, and returns as soon as the answer begins.
    ///
    /// # Errors
    /// The call failed.
    #[inline(never)]
    pub(super) fn call<'a>(
        &'a self,
        method: &'a str,
        message: &'a Bytes,
        requests: Requests,
        metadata: &'a Metadata,
    ) -> BoxFuture<'a, Result<ResponseStream, CallError>> {
        Box::pin(async move {
            let mut request = Request::post(format!("{}{method}", self.base))
                .header("content-type", "application/grpc")
                .header("te", "trailers")
                .header("user-agent", concat!("tidings/", env!("CARGO_PKG_VERSION")));
            if let Some(token) = &metadata.token {
                request = request.header("token", token);
            }
            if metadata.needs_leader {
                request = request.header("hasleader", "true");
            }
            let (body, open) = RequestBody::new(message.clone(), requests);
            let request = request.body(body);
            let request = request.map_err(|error| CallError::NotSent(error.to_string()))?;
            let mut sender = self.sender.clone();
            sender.ready().await.map_err(|error| CallError::NotSent(cause(&error)))?;
            let response = sender.try_send_request(request).await.map_err(|mut error| {
                let words = cause(error.error());
                // It comes back if nothing of it was sent.
                if error.take_message().is_some() {
                    CallError::NotSent(words)
                } else {
                    CallError::Lost(words)
                }
            })?;
            let (head, body) = response.into_parts();
            if head.status != StatusCode::OK {
                // From a proxy: etcd itself always returns 200.
                return Err(CallError::Lost(format!(
                    "received HTTP status {} instead of a gRPC response",
                    head.status.as_u16()
                )));
            }
            // Without a message the status is in the headers.
            refused(&head.headers)?;
            Ok(ResponseStream {
                body,
                received: BytesMut::new(),
                failover: None,
                _sender: sender,
                _open: open,
            })
        })
    }

    /// A call with one answer.
    ///
    /// # Errors
    /// The call failed.
    pub(super) async fn unary<A: Message + Default>(
        &self,
        method: &str,
        message: &impl Message,
        metadata: &Metadata,
    ) -> Result<A, CallError> {
        let mut answers = self.call(method, &framed(message), Requests::Single, metadata).await?;
        answers
            .next()
            .await?
            .ok_or_else(|| CallError::Lost("the gRPC response contained no message".to_owned()))
    }
}

/// The messages that answer a call. Dropping this ends it.
pub struct ResponseStream {
    body: Incoming,
    received: BytesMut,
    /// The index of the client's current endpoint, and that of this stream's endpoint.
    failover: Option<(watch::Receiver<usize>, usize)>,
    /// hyper sends keep-alives only while a sender exists.
    _sender: SendRequest<RequestBody>,
    /// Ends the stream of requests when it is dropped.
    _open: Option<oneshot::Sender<Infallible>>,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ResponseStream`")]
pub type Answers = ResponseStream;

/// The body of a request: its first message, and nothing after it.
struct RequestBody {
    message: Option<Bytes>,
    /// The body ends when the other half of this is dropped; `None`: with the message.
    open: Option<oneshot::Receiver<Infallible>>,
}

impl RequestBody {
    fn new(message: Bytes, requests: Requests) -> (RequestBody, Option<oneshot::Sender<Infallible>>) {
        let (sender, open) = match requests {
            Requests::Single => (None, None),
            Requests::Stream => {
                let (sender, receiver) = oneshot::channel();
                (Some(sender), Some(receiver))
            }
        };
        (RequestBody { message: Some(message), open }, sender)
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if let Some(message) = self.message.take() {
            return Poll::Ready(Some(Ok(Frame::data(message))));
        }
        if let Some(open) = &mut self.open {
            let _ = ready!(Pin::new(open).poll(cx));
            self.open = None;
        }
        Poll::Ready(None)
    }

    fn is_end_stream(&self) -> bool {
        self.message.is_none() && self.open.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        match (&self.message, &self.open) {
            (_, Some(_)) => SizeHint::default(),
            (message, None) => SizeHint::with_exact(message.as_ref().map_or(0, Bytes::len) as u64),
        }
    }
}

impl ResponseStream {
    /// Makes the stream fail once the client has connected to another endpoint. A watch on a paused member would
    /// otherwise miss all changes until the keep-alive times out.
    pub(super) fn end_on_failover(&mut self, current: watch::Receiver<usize>, own: usize) {
        self.failover = Some((current, own));
    }

    /// The next message; `None`: that was the last one.
    ///
    /// # Errors
    /// The call failed.
    pub async fn next<A: Message + Default>(&mut self) -> Result<Option<A>, CallError> {
        // gRPC's `ResourceExhausted`. It is final: another attempt would get the same message.
        let exhausted = |words| CallError::Status(Status { code: 8, words });
        loop {
            if let Some(message) = unframed(&mut self.received).map_err(exhausted)? {
                let message = A::decode(message);
                return message.map(Some).map_err(|error| CallError::Lost(error.to_string()));
            }
            let frame = tokio::select! {
                biased;
                frame = self.body.frame() => frame,
                true = has_failed_over(&mut self.failover) => {
                    return Err(CallError::Lost("the client has failed over to another etcd member".to_owned()));
                }
            };
            let Some(frame) = frame else { return Ok(None) };
            let frame = frame.map_err(|error| CallError::Lost(cause(&error)))?;
            match frame.into_data() {
                Ok(data) => self.received.extend_from_slice(&data),
                Err(frame) => frame.trailers_ref().map_or(Ok(()), refused)?,
            }
        }
    }
}

/// Waits until the client uses another endpoint than the stream. Returns `false` if that can never happen.
async fn has_failed_over(failover: &mut Option<(watch::Receiver<usize>, usize)>) -> bool {
    let Some((current, own)) = failover else { return false };
    current.wait_for(|current| current != own).await.is_ok()
}

/// Why a call failed, if it did.
fn refused(trailers: &HeaderMap) -> Result<(), CallError> {
    match grpc::failure(trailers) {
        None => Ok(()),
        Some((code, words)) => {
            Err(CallError::Status(Status { code: code.parse().unwrap_or(u16::MAX), words }))
        }
    }
}

/// The root cause of an HTTP error, whose own text only names the failed step.
fn cause(error: &hyper::Error) -> String {
    let mut innermost: &dyn Error = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    innermost.to_string()
}

#[cfg(test)]
mod tests {
    use bytes::BufMut as _;
    use quickcheck::quickcheck;

    use super::super::messages::{LeaseRequest, TxnResponse};
    use super::*;

    #[test]
    fn messages_are_taken_one_by_one_however_they_arrive() {
        let sent = [framed(&LeaseRequest { id: 7 }), framed(&LeaseRequest { id: 8 })].concat();
        let (mut received, mut taken) = (BytesMut::new(), Vec::new());
        for byte in sent {
            received.put_u8(byte);
            while let Some(message) = unframed(&mut received).unwrap() {
                taken.push(LeaseRequest::decode(message).unwrap().id);
            }
        }
        assert_eq!((taken, received.len()), (vec![7, 8], 0));
    }

    #[test]
    fn what_is_too_large_or_compressed_is_refused_before_it_is_awaited() {
        for head in [[0, 0xff, 0, 0, 0], [1, 0, 0, 0, 0]] {
            assert!(unframed(&mut BytesMut::from(&head[..])).is_err());
        }
    }

    quickcheck! {
        fn no_answer_does_harm(bytes: Vec<u8>) -> bool {
            let _ = unframed(&mut BytesMut::from(&bytes[..]));
            let _ = TxnResponse::decode(&bytes[..]);
            true
        }
    }
}
