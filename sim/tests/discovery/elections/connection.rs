//! Requests to an agent, each on a stream of its own.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use serde::de::DeserializeOwned;
use tidings_core::{StreamAction, StreamEvent};
use tidings_sim::{RiderOutput, RiderStream};

use crate::discovery::error::Error;
use crate::discovery::store::Version;
use crate::time::timeout;

/// How long the library waits for an answer, how long it lets an agent wait for a change, and how long it waits for that.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const WAIT: Duration = Duration::from_secs(55);
const WAIT_TIMEOUT: Duration = Duration::from_secs(64);

pub(crate) struct Request {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) body: Bytes,
}

impl Request {
    fn encode(&self) -> Bytes {
        [format!("{} {}\n", self.method, self.path).as_bytes(), &self.body].concat().into()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Request {
        let (head, body) = parts(bytes);
        let (method, path) = head.split_once(' ').expect("a request has a path");
        let method = method.parse().expect("a request has a method");
        Request { method, path: path.to_owned(), body: Bytes::copy_from_slice(body) }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) version: Version,
    pub(crate) body: Bytes,
}

impl Answer {
    pub(crate) fn encode(&self) -> Bytes {
        let head = format!("{} {}\n", self.status.as_u16(), self.version.0);
        [head.as_bytes(), &self.body].concat().into()
    }

    fn decode(bytes: &[u8]) -> Answer {
        let (head, body) = parts(bytes);
        let (status, index) = head.split_once(' ').expect("an answer has an index");
        Answer {
            status: status.parse().expect("an answer has a status"),
            version: Version(index.parse().expect("an index is a number")),
            body: Bytes::copy_from_slice(body),
        }
    }
}

fn parts(bytes: &[u8]) -> (&str, &[u8]) {
    let end = bytes.iter().position(|byte| *byte == b'\n').expect("the first line is complete");
    (std::str::from_utf8(&bytes[..end]).expect("the first line is text"), &bytes[end + 1..])
}

/// What connects a process to its agent.
pub(crate) struct Connection {
    agent: SocketAddr,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    requests: u64,
    /// What has come for the requests under way.
    answers: BTreeMap<u64, Option<Result<Answer, String>>>,
    out: VecDeque<RiderOutput>,
}

impl Connection {
    pub(crate) fn new(agent: SocketAddr) -> Connection {
        Connection { agent, state: RefCell::default() }
    }

    pub(crate) fn on_stream(&self, id: RiderStream, event: StreamEvent<'_>) {
        let RiderStream::Dialled(id) = id else { return };
        let answer = match event {
            StreamEvent::Data(bytes) => Ok(Answer::decode(bytes)),
            StreamEvent::Failed(reason) => Err(reason.to_owned()),
            StreamEvent::Closed => Err("the agent has closed the connection".to_owned()),
            _ => return,
        };
        if let Some(slot) = self.state.borrow_mut().answers.get_mut(&id) {
            slot.get_or_insert(answer);
        }
    }

    pub(crate) fn poll_output(&self) -> Option<RiderOutput> {
        self.state.borrow_mut().out.pop_front()
    }

    fn begin(self: &Rc<Self>, request: &Request) -> Exchange {
        let mut state = self.state.borrow_mut();
        state.requests += 1;
        let id = state.requests;
        state.answers.insert(id, None);
        let actions = [StreamAction::Connect { to: self.agent }, StreamAction::Send(request.encode())];
        let outputs = actions.map(|action| RiderOutput::Stream { id: RiderStream::Dialled(id), action });
        state.out.extend(outputs);
        Exchange { connection: Rc::clone(self), id }
    }
}

/// A request under way. Its stream is closed when it is dropped.
struct Exchange {
    connection: Rc<Connection>,
    id: u64,
}

impl Exchange {
    async fn answer(self) -> Result<Answer, String> {
        poll_fn(|_| {
            let answer = self.connection.state.borrow_mut().answers.get_mut(&self.id).and_then(Option::take);
            answer.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        let mut state = self.connection.state.borrow_mut();
        state.answers.remove(&self.id);
        let id = RiderStream::Dialled(self.id);
        state.out.push_back(RiderOutput::Stream { id, action: StreamAction::Close });
    }
}

/// The same as in the library, for one agent.
pub(super) struct Hosts(pub(super) Rc<Connection>);

impl Hosts {
    pub(super) fn addr(&self) -> SocketAddr {
        self.0.agent
    }

    pub(super) async fn request(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
    ) -> Result<Answer, Error> {
        self.exchange(method, path, body.into(), ANSWER_TIMEOUT).await
    }

    pub(super) async fn read(&self, path: &str, after: Option<Version>) -> Result<Answer, Error> {
        let Some(Version(index)) = after else { return self.request(Method::GET, path, "").await };
        let path = format!("{path}&index={index}&wait={}s", WAIT.as_secs());
        self.exchange(Method::GET, &path, Bytes::new(), WAIT_TIMEOUT).await
    }

    async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
        within: Duration,
    ) -> Result<Answer, Error> {
        let request = Request { method, path: path.to_owned(), body };
        let answer = timeout(within, self.0.begin(&request).answer()).await;
        let answer = answer.unwrap_or_else(|| Err("no answer".to_owned()));
        answer.map_err(|reason| Error::unreachable("the agent", reason))
    }

    pub(super) fn success(&self, answer: Answer) -> Result<Answer, Error> {
        match answer.status.as_u16() {
            200..300 => Ok(answer),
            500.. => Err(Error::unreachable("the agent", self.words(&answer))),
            _ => Err(Error::refused("the agent", self.words(&answer))),
        }
    }

    pub(super) fn json<T: DeserializeOwned>(&self, answer: Answer) -> Result<T, Error> {
        let answer = self.success(answer)?;
        Ok(serde_json::from_slice(&answer.body).expect("the simulated agent sends what the library knows"))
    }

    pub(super) fn words(&self, answer: &Answer) -> String {
        String::from_utf8_lossy(&answer.body).into_owned()
    }
}
