//! The client library's transport in the simulator: each request to an agent gets its own stream.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, Method, StatusCode};
use tidings_client::discovery::store::{BoxFuture, Transport};
use tidings_core::{StreamAction, StreamEvent};
use tidings_net::http::{HttpError, Reply};
use tidings_sim::{RiderOutput, RiderStream};

use crate::discovery::time;

pub(super) struct Request {
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) body: Bytes,
}

impl Request {
    fn encode(&self) -> Bytes {
        [format!("{} {}\n", self.method, self.path).as_bytes(), &self.body].concat().into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Request {
        let (head, body) = parts(bytes);
        let (method, path) = head.split_once(' ').expect("a request has a path");
        let method = method.parse().expect("a request has a method");
        Request { method, path: path.to_owned(), body: Bytes::copy_from_slice(body) }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Response {
    pub(super) status: StatusCode,
    pub(super) index: u64,
    pub(super) body: Bytes,
}

impl Response {
    pub(super) fn encode(&self) -> Bytes {
        let head = format!("{} {}\n", self.status.as_u16(), self.index);
        [head.as_bytes(), &self.body].concat().into()
    }

    fn decode(bytes: &[u8]) -> Response {
        let (head, body) = parts(bytes);
        let (status, index) = head.split_once(' ').expect("an answer has an index");
        Response {
            status: status.parse().expect("an answer has a status"),
            index: index.parse().expect("an index is a number"),
            body: Bytes::copy_from_slice(body),
        }
    }
}

fn parts(bytes: &[u8]) -> (&str, &[u8]) {
    let end = bytes.iter().position(|byte| *byte == b'\n').expect("the first line is complete");
    (std::str::from_utf8(&bytes[..end]).expect("the first line is text"), &bytes[end + 1..])
}

/// What connects a process to its agent.
#[derive(Clone)]
pub(super) struct Connection {
    agent: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    requests: u64,
    /// What has come for the requests under way.
    answers: BTreeMap<u64, Option<Result<Response, String>>>,
    out: VecDeque<RiderOutput>,
}

impl Connection {
    pub(super) fn new(agent: SocketAddr) -> Connection {
        Connection { agent, state: Arc::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder has panicked")
    }

    pub(super) fn on_stream(&self, id: RiderStream, event: StreamEvent<'_>) {
        let RiderStream::Dialled(id) = id else { return };
        let answer = match event {
            StreamEvent::Data(bytes) => Ok(Response::decode(bytes)),
            StreamEvent::Failed(reason) => Err(reason.to_owned()),
            StreamEvent::Closed => Err("the agent has closed the connection".to_owned()),
            _ => return,
        };
        if let Some(slot) = self.state().answers.get_mut(&id) {
            slot.get_or_insert(answer);
        }
    }

    pub(super) fn poll_output(&self) -> Option<RiderOutput> {
        self.state().out.pop_front()
    }

    fn begin(&self, request: &Request) -> Exchange {
        let mut state = self.state();
        state.requests += 1;
        let id = state.requests;
        state.answers.insert(id, None);
        let actions = [StreamAction::Connect { to: self.agent }, StreamAction::Send(request.encode())];
        let outputs = actions.map(|action| RiderOutput::Stream { id: RiderStream::Dialled(id), action });
        state.out.extend(outputs);
        Exchange { connection: self.clone(), id }
    }
}

/// A request under way. Its stream is closed when it is dropped.
struct Exchange {
    connection: Connection,
    id: u64,
}

impl Exchange {
    async fn answer(self) -> Result<Response, String> {
        poll_fn(|_| {
            let answer = self.connection.state().answers.get_mut(&self.id).and_then(Option::take);
            answer.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        let mut state = self.connection.state();
        state.answers.remove(&self.id);
        let id = RiderStream::Dialled(self.id);
        state.out.push_back(RiderOutput::Stream { id, action: StreamAction::Close });
    }
}

impl Transport for Connection {
    fn send<'a>(
        &'a self,
        _: usize,
        method: Method,
        path: &'a str,
        body: Bytes,
        time_limit: Duration,
    ) -> BoxFuture<'a, Result<Reply, HttpError>> {
        Box::pin(async move {
            let exchange = self.begin(&Request { method, path: path.to_owned(), body });
            let answer = time::timeout(time_limit, exchange.answer()).await;
            let answer = answer.ok_or_else(|| HttpError::Timeout(self.agent.to_string()))?;
            let Response { status, index, body } =
                answer.map_err(|reason| HttpError::Protocol(reason.into()))?;
            let headers = HeaderMap::from_iter([(HeaderName::from_static("x-consul-index"), index.into())]);
            Ok(Reply { status, headers, body })
        })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()> {
        Box::pin(time::sleep(duration))
    }

    fn now(&self) -> Instant {
        time::instant()
    }
}
