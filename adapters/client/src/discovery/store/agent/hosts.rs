//! Agents that stand for each other: one is asked until it does not answer, then the next one.

use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::str::FromStr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use http::uri::Authority;
use http::{HeaderName, HeaderValue, Method, StatusCode};
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use tidings_net::http::{Client, Reply};
use tidings_net::tls::Security;
use tokio::time::{Instant, sleep};

use super::super::Version;
use crate::discovery::address::Address;
use crate::discovery::error::Error;
use crate::socket_path;

/// Where agents serve HTTP if no port is given.
const PORT: u16 = 8500;
/// How many there may be: a version says in four bits which one gave it.
const HOSTS_MAX: usize = 16;
/// Bytes of an answer: a thousand instances take one million.
const ANSWER_MAX: usize = 64 << 20;
/// Bytes that are told of a refusal.
const WORDS_MAX: usize = 300;
/// How long an answer may take. Consul looks for a leader for 7 s and a sixteenth before it says that there is none, and our
/// agents as long for the one with the store. Who needs an answer sooner, as for a lead, gives up earlier.
const PATIENCE: Duration = Duration::from_secs(8);
/// Before the next agent is asked as well.
const HEAD_START: Duration = Duration::from_secs(2);
/// How long an agent waits for a change. It adds a sixteenth at most.
const WAIT: Duration = Duration::from_secs(55);
const WAIT_PATIENCE: Duration = Duration::from_secs(64);
/// How the answer begins of an agent that finds no leader, or not the agent with the store.
const NO_LEADER: &[u8] = b"No cluster leader";
/// Who gives up sooner has lost interest, and does not mean that there is no answer.
const SOON: Duration = Duration::from_millis(400);

/// One or more agents, and what is shown to them.
pub(super) struct AgentPool {
    scheme: String,
    clients: Vec<Client>,
    /// The one to ask.
    turn: AtomicUsize,
    /// Never to be seen in an error, whatever an agent says.
    token: Option<String>,
}

/// An answer, and who gave it.
pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) body: Bytes,
    /// The state that it tells; zero: it does not say.
    pub(super) version: Version,
    from: usize,
    /// The data centre that was asked for, if it was named.
    datacenter: Option<String>,
}

impl AgentPool {
    /// Reads hosts, token and TLS from a URL.
    pub(super) fn take(address: &mut Address) -> Result<AgentPool, Error> {
        let scheme = address.scheme.clone();
        let wrong = |what: &str| Error::Invalid(format!("{scheme}:// {what}"));
        if !address.user.is_empty() || !address.password.is_empty() {
            return Err(wrong("takes no user: give the token as ?token=..."));
        }
        if !(1..=HOSTS_MAX).contains(&address.hosts.len()) {
            return Err(wrong(&format!("takes 1 to {HOSTS_MAX} hosts, such as {scheme}://127.0.0.1:{PORT}")));
        }
        let ca = address.take("ca").map(Into::into);
        let is_secure = match address.take("tls").map(|word| word.to_ascii_lowercase()).as_deref() {
            None => ca.is_some(),
            Some("true" | "1") => true,
            Some("false" | "0") => false,
            Some(_) => return Err(wrong("takes tls=true or tls=false")),
        };
        let security = is_secure.then_some(Security { ca, identity: None });
        let token = address.take("token");
        let shown = token.as_deref().map(HeaderValue::from_str).transpose();
        let shown = shown.map_err(|_| wrong("has a token with characters that no token has"))?;
        let client = |host: &String| {
            let client = Client::new(with_port(host)?, security.clone(), ANSWER_MAX);
            Ok(match &shown {
                Some(token) => client.with_header(HeaderName::from_static("x-consul-token"), token.clone()),
                None => client,
            })
        };
        let clients = address.hosts.iter().map(client).collect::<Result<_, Error>>()?;
        Ok(AgentPool { scheme, clients, turn: AtomicUsize::new(0), token })
    }

    /// `host:port` of the one that is asked now.
    pub(super) fn addr(&self) -> &str {
        self.clients[self.turn()].addr()
    }

    fn turn(&self) -> usize {
        self.turn.load(Ordering::Relaxed) % self.clients.len()
    }

    /// Asks for something that is answered at once. `path`: with its query.
    pub(super) async fn ask(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
    ) -> Result<Answer, Error> {
        let (first, body, end) = (self.turn(), body.into(), Instant::now() + PATIENCE);
        let mut others = (0..self.clients.len()).map(|step| (first + step) % self.clients.len()).peekable();
        let (mut asked, mut reasons) = (Vec::new(), Vec::new());
        loop {
            let next = others.next();
            if let Some(at) = next {
                let patience = end.saturating_duration_since(Instant::now());
                asked.push(Box::pin(self.ask_one(at, method.clone(), path, body.clone(), patience)));
            }
            let is_last = others.peek().is_none();
            let is_slow = async { if is_last { pending().await } else { sleep(HEAD_START).await } };
            tokio::select! {
                answer = any(&mut asked) => match answer {
                    Ok(answer) => return Ok(answer),
                    Err(reason) => reasons.push(reason),
                },
                () = is_slow => next.into_iter().for_each(|at| self.turn_from(at)),
            }
            if is_last && asked.is_empty() {
                return Err(Error::unreachable(self.url(first), reasons.join("; ")));
            }
        }
    }

    /// Reads; with `after`, waits for another state.
    pub(super) async fn read(&self, path: &str, after: Option<Version>) -> Result<Answer, Error> {
        let at = self.turn();
        // Each agent counts on its own.
        let Some(after) = after.filter(|after| after.0 % HOSTS_MAX as u64 == at as u64) else {
            return self.ask(Method::GET, path, "").await;
        };
        let index = after.0 / HOSTS_MAX as u64;
        if index == 0 {
            // Something between us and the agent drops the index: there is no waiting for a change.
            sleep(Duration::from_secs(1)).await;
        }
        let joint = if path.contains('?') { '&' } else { '?' };
        let path = format!("{path}{joint}index={index}&wait={}s", WAIT.as_secs());
        let answer = self.ask_one(at, Method::GET, &path, Bytes::new(), WAIT_PATIENCE).await;
        answer.map_err(|reason| Error::unreachable(self.url(at), reason))
    }

    async fn ask_one(
        &self,
        at: usize,
        method: Method,
        path: &str,
        body: Bytes,
        patience: Duration,
    ) -> Result<Answer, String> {
        let is_short = patience <= PATIENCE;
        let mut awaited = FailoverGuard { hosts: self, at, since: is_short.then(Instant::now) };
        let datacenter = path.split(['?', '&']).find_map(|part| part.strip_prefix("dc="));
        let datacenter = datacenter.map(|name| percent_decode_str(name).decode_utf8_lossy().into_owned());
        let reply = self.clients[at].ask(method, path, body, patience).await;
        awaited.since = None;
        match reply {
            // A gateway's, which has not reached the agent either.
            Ok(Reply { status, .. }) if matches!(status.as_u16(), 502..=504) => {
                self.turn_from(at);
                Err(format!("{} answers {status}", self.clients[at].addr()))
            }
            // Nothing was done. Another one may be on the side of the leader.
            Ok(Reply { status: StatusCode::INTERNAL_SERVER_ERROR, body, .. })
                if body.starts_with(NO_LEADER) =>
            {
                self.turn_from(at);
                Err(format!("{} answers \"{}\"", self.clients[at].addr(), String::from_utf8_lossy(&body)))
            }
            Ok(Reply { status, headers, body }) => {
                let index = headers.get("x-consul-index").and_then(|value| value.to_str().ok()?.parse().ok());
                let version = Version(index.unwrap_or(0_u64).wrapping_mul(HOSTS_MAX as u64) + at as u64);
                Ok(Answer { status, body, version, from: at, datacenter })
            }
            Err(reason) => {
                self.turn_from(at);
                let addr = self.clients[at].addr();
                Err(reason.replace(&format!("use https://{addr}"), "add tls=true to the URL"))
            }
        }
    }

    /// The next one is to be asked, unless somebody else has found that out already.
    fn turn_from(&self, at: usize) {
        let next = (at + 1) % self.clients.len();
        let _ = self.turn.compare_exchange(at, next, Ordering::Relaxed, Ordering::Relaxed);
    }

    fn url(&self, at: usize) -> String {
        let addr = self.clients[at].addr();
        if socket_path(addr).is_some() { addr.to_owned() } else { format!("{}://{addr}", self.scheme) }
    }

    /// Who gave an answer, for errors.
    pub(super) fn name(&self, answer: &Answer) -> String {
        self.url(answer.from)
    }

    /// The answer, if it is a success.
    pub(super) fn success(&self, answer: Answer) -> Result<Answer, Error> {
        if answer.status.is_success() { Ok(answer) } else { Err(self.failure(&answer)) }
    }

    /// What an answer holds, if it is a success.
    pub(super) fn json<T: DeserializeOwned>(&self, answer: Answer) -> Result<T, Error> {
        let answer = self.success(answer)?;
        let wrong =
            |error| Error::refused(self.name(&answer), format!("this is no answer of an agent: {error}"));
        serde_json::from_slice(&answer.body).map_err(wrong)
    }

    /// Why an answer is none.
    pub(super) fn failure(&self, answer: &Answer) -> Error {
        let (store, status, words) = (self.name(answer), answer.status, self.words(answer));
        if let Some(name) = answer.datacenter.as_ref().filter(|_| words.contains("No path to datacenter")) {
            return Error::refused(store, format!("{words} {name:?}: it knows none of this name"));
        }
        match status.as_u16() {
            // An agent with a store may still be starting.
            501 => {
                let reason = "no agent of the cluster keeps keys, which elections need: start one with `tidings agent \
                              -store`, or hold them at an etcd://";
                Error::unreachable(store, reason)
            }
            408 | 429 | 500.. => Error::unreachable(store, format!("{words} ({status})")),
            401 | 403 => {
                let hint = if self.token.is_some() { "another token" } else { "a token, as ?token=..." };
                Error::refused(store, format!("{words} ({status}); it may want {hint}"))
            }
            _ => Error::refused(store, format!("{words} ({status})")),
        }
    }

    /// The words of a refusal, in one line.
    pub(super) fn words(&self, answer: &Answer) -> String {
        let end = answer.body.len().min(4 * WORDS_MAX);
        let mut words = String::from_utf8_lossy(&answer.body[..end]).into_owned();
        if let Some(token) = &self.token {
            words = words.replace(&**token, "...");
        }
        let words = words.split_whitespace().collect::<Vec<_>>().join(" ");
        let words: String = words.chars().filter(|c| !c.is_control()).take(WORDS_MAX).collect();
        if words.is_empty() { "no reason given".to_owned() } else { words }
    }
}

/// Waits for the first outcome of several requests, of which there is one at least, and takes it out.
async fn any<T>(asked: &mut Vec<Pin<Box<impl Future<Output = T>>>>) -> T {
    poll_fn(|cx| {
        for at in 0..asked.len() {
            if let Poll::Ready(outcome) = asked[at].as_mut().poll(cx) {
                drop(asked.swap_remove(at));
                return Poll::Ready(outcome);
            }
        }
        Poll::Pending
    })
    .await
}

/// Turns to the next agent when an answer is not awaited to its end.
struct FailoverGuard<'a> {
    hosts: &'a AgentPool,
    at: usize,
    since: Option<Instant>,
}

impl Drop for FailoverGuard<'_> {
    fn drop(&mut self) {
        if self.since.is_some_and(|since| since.elapsed() >= SOON) {
            self.hosts.turn_from(self.at);
        }
    }
}

/// `host:port`, or a socket file as it is.
fn with_port(host: &str) -> Result<String, Error> {
    if socket_path(host).is_some() {
        return Ok(host.to_owned());
    }
    // What stands behind a colon may be the password of a user whose host is missing.
    let shown = host.split(':').next().unwrap_or_default();
    let wrong = || {
        Error::Invalid(format!("what begins with {shown:?} is no host with a port, such as 127.0.0.1:{PORT}"))
    };
    let authority = Authority::from_str(host).map_err(|_| wrong())?;
    match authority.port_u16() {
        Some(1..) => Ok(host.to_owned()),
        None if authority.host() == host => Ok(format!("{host}:{PORT}")),
        _ => Err(wrong()),
    }
}
