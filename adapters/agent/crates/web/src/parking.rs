//! Serves HTTP/1 on one connection, without keeping hyper's buffers while a blocking query waits.
//!
//! hyper has 16 KiB of buffers per connection, which is more than everything else that a blocking query needs. So the
//! server is dropped, or *parked*, while the query waits. A new server then sends the response, after it has read a
//! stand-in for the request. That server is parked too until the next request arrives, because thousands of queries may
//! wake at once.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use http::header::CONNECTION;
use http::{Method, Request, Response, Version};
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper::service::Service;
use hyper_util::rt::{TokioIo, TokioTimer};
use tidings_agent_runtime::task::BoxFuture;
use tidings_agent_runtime::util::mutex::lock;
use tokio::time::{Sleep, sleep};

use super::half_close::ClientStream;
use super::heads::{EscapingReader, ParserState};
use super::streaming_body::Outgoing;

/// Time after which an idle connection is closed. Clients close theirs sooner (Go's after 90 s): a request
/// that meets the closing is lost.
const IDLE_MAX: Duration = Duration::from_secs(120);

type Outcome = io::Result<Response<Outgoing>>;
type Handler<'a> = dyn Fn(Request<Incoming>) -> BoxFuture<'a, Outcome> + Sync + 'a;
type Hyper<'a, 's> = http1::Connection<TokioIo<EscapingReader<&'a ClientStream>>, Dispatch<'a, 's>>;

/// The state of a connection's current request, which outlives each server.
#[derive(Default)]
pub(super) struct CurrentRequest<'a>(Mutex<Exchange<'a>>);

#[derive(Default)]
struct Exchange<'a> {
    stage: Stage<'a>,
    /// A stand-in gets the same response as the request.
    has_stand_in: bool,
    /// The connection closes after this response.
    is_last: bool,
}

#[derive(Default)]
enum Stage<'a> {
    #[default]
    Done,
    Running(BoxFuture<'a, Outcome>),
    /// The response is ready for the stand-in.
    Resuming(Option<Box<Outcome>>),
    /// A stand-in has got its response.
    Resumed,
}

/// hyper's service.
struct Dispatch<'a, 's> {
    current: &'s CurrentRequest<'a>,
    handler: &'s Handler<'a>,
    parser: ParserState,
}

impl<'s> Service<Request<Incoming>> for Dispatch<'_, 's> {
    type Response = Response<Outgoing>;
    type Error = io::Error;
    type Future = BoxFuture<'s, Outcome>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        let current = self.current;
        let mut exchange = lock(&current.0);
        if !matches!(exchange.stage, Stage::Resuming(_)) {
            self.parser.head_was_read(request.body().size_hint().exact());
            *exchange = Exchange {
                has_stand_in: request.method() == Method::GET
                    && request.version() == Version::HTTP_11
                    && request.body().is_end_stream(),
                is_last: asks_to_close(&request),
                stage: Stage::Running((self.handler)(request)),
            };
        }
        Box::pin(poll_fn(move |cx| current.poll_response(cx)))
    }
}

fn asks_to_close(request: &Request<Incoming>) -> bool {
    let lines = request.headers().get_all(CONNECTION).iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).any(|option| option.trim().eq_ignore_ascii_case("close"))
}

impl CurrentRequest<'_> {
    fn poll_response(&self, cx: &mut Context<'_>) -> Poll<Outcome> {
        let stage = &mut lock(&self.0).stage;
        let (outcome, next) = match stage {
            Stage::Running(response) => (Some(ready!(response.as_mut().poll(cx))), Stage::Done),
            Stage::Resuming(outcome) => (outcome.take().map(|it| *it), Stage::Resumed),
            Stage::Done | Stage::Resumed => (None, Stage::Done),
        };
        *stage = next;
        Poll::Ready(outcome.unwrap_or_else(|| Err(io::Error::other("no request is in progress"))))
    }
}

/// Completes when the connection has ended. A disconnect or a protocol error needs no further response.
pub(super) struct Server<'a, 's> {
    stream: &'a ClientStream,
    parser: ParserState,
    current: &'s CurrentRequest<'a>,
    handler: &'s Handler<'a>,
    state: State<'a, 's>,
    /// Set from the time that the server is parked between requests until the next one has arrived.
    idle_timeout: Option<Pin<Box<Sleep>>>,
    is_closing: bool,
}

enum State<'a, 's> {
    Active(Pin<Box<Hyper<'a, 's>>>),
    /// Parked until the response is ready.
    Waiting,
    /// Parked, or not started, until a request arrives.
    Idle,
}

impl<'a, 's> Server<'a, 's> {
    pub(super) const fn new(
        stream: &'a ClientStream,
        parser: ParserState,
        current: &'s CurrentRequest<'a>,
        handler: &'s Handler<'a>,
    ) -> Self {
        Server { stream, parser, current, handler, state: State::Idle, idle_timeout: None, is_closing: false }
    }

    /// Closes the connection after the current response.
    pub(super) fn graceful_shutdown(&mut self) {
        self.is_closing = true;
        // Between requests, hyper closes at once. A new server would wait for the rest of a head that it has begun to read.
        if matches!(self.state, State::Idle) || self.idle_timeout.is_some() {
            self.start(b"");
        }
        if let State::Active(hyper) = &mut self.state {
            hyper.as_mut().graceful_shutdown();
        }
    }

    /// The new server reads `stand_in` before the client's bytes.
    fn start(&mut self, stand_in: &[u8]) {
        let reader = EscapingReader::new(self.stream, self.parser.clone()).after(stand_in);
        let service = Dispatch { current: self.current, handler: self.handler, parser: self.parser.clone() };
        let hyper = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(IDLE_MAX)
            .half_close(true)
            // Some clients look for `X-Consul-Index` in exactly this letter case.
            .title_case_headers(true)
            .serve_connection(TokioIo::new(reader), service);
        self.state = State::Active(Box::pin(hyper));
    }

    /// The state to park in, if the server holds no bytes in either direction.
    fn parked_state(&self) -> Option<State<'a, 's>> {
        let exchange = lock(&self.current.0);
        let state = match exchange.stage {
            _ if self.is_closing => return None,
            Stage::Running(_) if exchange.has_stand_in && self.stream.is_blocking() => State::Waiting,
            // hyper reads again only once it is done with the response.
            Stage::Resumed if self.stream.is_read_pending() => State::Idle,
            _ => return None,
        };
        (self.stream.is_flushed() && self.parser.is_between_requests()).then_some(state)
    }

    fn poll_waiting(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let outcome = ready!(self.current.poll_response(cx));
        let mut exchange = lock(&self.current.0);
        exchange.stage = Stage::Resuming(Some(Box::new(outcome)));
        let is_last = exchange.is_last || self.is_closing;
        drop(exchange);
        self.start(if is_last {
            b"GET / HTTP/1.1\r\nConnection: close\r\n\r\n"
        } else {
            b"GET / HTTP/1.1\r\n\r\n"
        });
        Poll::Ready(())
    }
}

impl Future for Server<'_, '_> {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let this = self.get_mut();
        match this.state {
            State::Active(_) => {}
            State::Waiting => ready!(this.poll_waiting(cx)),
            State::Idle => this.start(b""),
        }
        let State::Active(hyper) = &mut this.state else { return Poll::Ready(()) };
        this.stream.forget_pending_read();
        if hyper.as_mut().poll(cx).is_ready() {
            return Poll::Ready(());
        }
        // Whatever the server was waiting for still has this task's waker.
        if let Some(state) = this.parked_state() {
            this.state = state;
        }
        if matches!(this.state, State::Idle) {
            this.idle_timeout.get_or_insert_with(|| Box::pin(sleep(IDLE_MAX)));
        } else if !matches!(lock(&this.current.0).stage, Stage::Resumed) {
            this.idle_timeout = None;
        }
        this.idle_timeout.as_mut().map_or(Poll::Pending, |timeout| timeout.as_mut().poll(cx))
    }
}

#[cfg(test)]
mod tests;
