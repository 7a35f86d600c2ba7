//! A client of an etcd cluster, with retries and failover between members.

mod hedge;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::channel::{CallError, Channel, Metadata, Requests, ResponseStream};
use super::error::{EtcdError, Recovery};
use super::messages::{AuthenticateRequest, AuthenticateResponse, StatusRequest, StatusResponse};
use super::race::first_success;
use super::settings::EtcdConfig;
use crate::BoxFuture;
use crate::grpc::framed;
use crate::tls::Security;

const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";
const STATUS: &str = "/etcdserverpb.Maintenance/Status";

/// A request that is cancelled sooner causes no failover.
const FAILOVER_AFTER: Duration = Duration::from_millis(400);
/// How long a connection attempt runs alone before the next endpoint is tried as well.
const CONNECT_STAGGER: Duration = Duration::from_millis(250);
/// Time-out of a request that cannot be retried. etcd itself gives up after 7 s.
const WRITE_TIME: Duration = Duration::from_secs(10);
/// Pauses between attempts, from the first to the longest.
const PAUSE: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Whether a request is retried if its response is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryPolicy {
    /// Send it again; a member without a leader may answer, too.
    Stale,
    /// Send it again: it is idempotent.
    Repeatable,
    /// Never: it may have been applied.
    Once,
}

#[doc(hidden)]
pub use self::RetryPolicy as Manner;

/// A change of the connection to etcd, for logging.
#[derive(Debug)]
pub enum ConnectionEvent<'a> {
    /// The client has connected to this member.
    Found {
        /// etcd's version.
        version: &'a str,
        /// The member's `host:port`.
        endpoint: &'a str,
    },
    /// No member is available. Reported once per outage.
    Away(&'a EtcdError),
}

#[doc(hidden)]
pub use self::ConnectionEvent as News;

type EventListener = Box<dyn Fn(ConnectionEvent<'_>) + Send + Sync>;

/// Clones share one connection.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
    is_hedged: bool,
}

struct Inner {
    config: EtcdConfig,
    listener: EventListener,
    state: Mutex<State>,
    /// Index of the endpoint that new requests go to.
    endpoint: watch::Sender<usize>,
    /// For each endpoint, the connection that hedged requests have opened.
    spares: Vec<Mutex<Option<Arc<ServerConnection>>>>,
}

impl Inner {
    /// Sends new requests over this connection.
    fn switch_to(&self, state: &mut State, link: Arc<ServerConnection>) {
        if state.link.as_ref().is_none_or(|current| current.endpoint != link.endpoint) {
            let endpoint = &self.config.endpoints[link.endpoint];
            (self.listener)(ConnectionEvent::Found { version: &link.version, endpoint });
        }
        self.endpoint.send_replace(link.endpoint);
        (state.next, state.unavailable) = (link.endpoint + 1, None);
        (state.link, state.pause, state.is_outage_reported) = (Some(link), PAUSE, false);
    }

    /// Time-out for connecting to one member.
    fn open_time(&self) -> Duration {
        self.config.patience * 2 / 7
    }

    /// Time-out of a retryable request at one member.
    fn answer_time(&self) -> Duration {
        self.config.patience * 3 / 7
    }
}

struct State {
    link: Option<Arc<ServerConnection>>,
    /// Index of the next endpoint to try.
    next: usize,
    /// All endpoints failed: the end of the back-off, and the error.
    unavailable: Option<(Instant, EtcdError)>,
    pause: Duration,
    is_outage_reported: bool,
}

/// An authenticated connection to one member.
struct ServerConnection {
    channel: Channel,
    /// Index of the endpoint.
    endpoint: usize,
    /// The member's version of etcd.
    version: String,
    token: Mutex<Option<String>>,
    /// New requests go to another member. Those in flight may finish here.
    is_left: AtomicBool,
}

impl ServerConnection {
    fn is_good(&self) -> bool {
        !self.channel.is_closed() && !self.is_left.load(Relaxed)
    }

    fn leave(&self) {
        self.is_left.store(true, Relaxed);
    }
}

/// Fails over to another member if a slow request is cancelled.
struct ResponseGuard<'a> {
    link: Option<&'a ServerConnection>,
    since: Instant,
}

impl Drop for ResponseGuard<'_> {
    fn drop(&mut self) {
        if let Some(link) = self.link.filter(|_| self.since.elapsed() > FAILOVER_AFTER) {
            link.leave();
        }
    }
}

impl Client {
    /// A client that connects at the first request, and reports connection events to `listener`.
    pub fn new(config: EtcdConfig, listener: impl Fn(ConnectionEvent<'_>) + Send + Sync + 'static) -> Client {
        let state = State { link: None, next: 0, unavailable: None, pause: PAUSE, is_outage_reported: false };
        let (listener, state, endpoint) = (Box::new(listener), Mutex::new(state), watch::Sender::new(0));
        let spares = config.endpoints.iter().map(|_| Mutex::default()).collect();
        Client { inner: Arc::new(Inner { config, listener, state, endpoint, spares }), is_hedged: false }
    }

    /// A call with one answer.
    ///
    /// # Errors
    /// The call failed, or timed out after a few seconds.
    pub async fn unary<A: Message + Default>(
        &self,
        method: &str,
        message: &impl Message,
        retry: RetryPolicy,
    ) -> Result<A, EtcdError> {
        self.within_time(method, &framed(message), Requests::Single, retry).await.map(|(answer, _)| answer)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `unary`")]
    pub async fn ask<A: Message + Default>(
        &self,
        method: &str,
        message: &impl Message,
        retry: RetryPolicy,
    ) -> Result<A, EtcdError> {
        self.unary(method, message, retry).await
    }

    /// A call of a method that takes and answers a stream of messages: sends one, and returns the first answer. The
    /// stream ends when the [`ResponseStream`] is dropped.
    ///
    /// # Errors
    /// The call failed, or timed out after a few seconds.
    pub async fn call<A: Message + Default>(
        &self,
        method: &str,
        message: &impl Message,
        retry: RetryPolicy,
    ) -> Result<(A, ResponseStream), EtcdError> {
        self.within_time(method, &framed(message), Requests::Stream, retry).await
    }

    async fn within_time<A: Message + Default>(
        &self,
        method: &str,
        message: &Bytes,
        requests: Requests,
        retry: RetryPolicy,
    ) -> Result<(A, ResponseStream), EtcdError> {
        let deadline = Instant::now() + self.inner.config.patience;
        if !self.is_hedged || retry == RetryPolicy::Once {
            return self.with_retries(method, message, requests, retry, deadline).await;
        }
        self.with_hedging(method, message, requests, retry, deadline).await
    }

    async fn with_retries<A: Message + Default>(
        &self,
        method: &str,
        message: &Bytes,
        requests: Requests,
        retry: RetryPolicy,
        deadline: Instant,
    ) -> Result<(A, ResponseStream), EtcdError> {
        let mut pause = PAUSE;
        loop {
            let error = match self.attempt(method, message, requests, retry, deadline).await {
                Ok(answered) => return Ok(answered),
                Err(Attempt::Last(error)) => return Err(error),
                Err(Attempt::Again(error)) => error,
            };
            if Instant::now() + pause >= deadline {
                return Err(error);
            }
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    async fn attempt<A: Message + Default>(
        &self,
        method: &str,
        message: &Bytes,
        requests: Requests,
        retry: RetryPolicy,
        deadline: Instant,
    ) -> Result<(A, ResponseStream), Attempt> {
        let unavailable = |_| Attempt::Last(EtcdError::Away("timed out waiting for a response".to_owned()));
        let link =
            timeout_at(deadline, self.link()).await.map_err(unavailable)?.map_err(|error| match error {
                EtcdError::Away(_) => Attempt::Again(error),
                _ => Attempt::Last(error),
            })?;
        self.attempt_at(&link, method, message, requests, retry, deadline).await
    }

    async fn attempt_at<A: Message + Default>(
        &self,
        link: &Arc<ServerConnection>,
        method: &str,
        message: &Bytes,
        requests: Requests,
        retry: RetryPolicy,
        deadline: Instant,
    ) -> Result<(A, ResponseStream), Attempt> {
        let token = link.token.lock().await.clone();
        let metadata = Metadata { token, needs_leader: retry != RetryPolicy::Stale };
        let start = Instant::now();
        let end = match retry {
            RetryPolicy::Once => start + WRITE_TIME,
            RetryPolicy::Stale | RetryPolicy::Repeatable => deadline.min(start + self.inner.answer_time()),
        };
        let mut guard = ResponseGuard { link: Some(link), since: start };
        let answered = timeout_at(end, async {
            let mut answers = link.channel.call(method, message, requests, &metadata).await?;
            let first = answers.next().await?;
            let none = || CallError::Lost("the gRPC response contained no message".to_owned());
            Ok((first.ok_or_else(none)?, answers))
        });
        let silent =
            |_| Err(CallError::Lost(format!("no response within {:.1} s", (end - start).as_secs_f64())));
        let answered = answered.await.unwrap_or_else(silent);
        guard.link = None;
        let error = match answered {
            Ok((first, mut answers)) => {
                answers.end_on_failover(self.inner.endpoint.subscribe(), link.endpoint);
                return Ok((first, answers));
            }
            Err(error) => error,
        };
        let (words, was_done) = match error {
            CallError::NotSent(words) => (words, false),
            CallError::Lost(words) => (words, true),
            CallError::Status(status) => match status.remedy() {
                Recovery::None => return Err(Attempt::Last(status.error())),
                Recovery::Token => return Err(self.renew_token(link, metadata.token, status.words).await),
                Recovery::Again => (status.words, false),
                Recovery::Unclear => (status.words, true),
            },
        };
        link.leave();
        if was_done && retry == RetryPolicy::Once {
            return Err(Attempt::Last(EtcdError::Unknown(words)));
        }
        Err(Attempt::Again(EtcdError::Away(words)))
    }

    /// The current connection, or a new one to the first member that accepts it.
    #[inline(never)]
    fn link(&self) -> BoxFuture<'_, Result<Arc<ServerConnection>, EtcdError>> {
        Box::pin(async move {
            let Inner { config, listener, state, .. } = &*self.inner;
            let mut state = state.lock().await;
            if let Some(link) = state.link.as_ref().filter(|link| link.is_good()) {
                return Ok(link.clone());
            }
            state.link = None;
            if let Some((until, error)) = &state.unavailable
                && Instant::now() < *until
            {
                return Err(error.clone());
            }
            let (first, count) = (state.next, config.endpoints.len());
            // Advance first, so that a caller that cancels tries the next endpoint.
            state.next += 1;
            let attempts = (first..first + count).map(|index| async move {
                self.open(index % count).await.map_err(|error| (&config.endpoints[index % count], error))
            });
            let mut failures = match first_success(attempts, CONNECT_STAGGER).await {
                Ok(link) => {
                    let link = Arc::new(link);
                    self.inner.switch_to(&mut state, link.clone());
                    return Ok(link);
                }
                Err(failures) => failures,
            };
            // A fixed order keeps the message the same, so that callers do not report one outage repeatedly.
            failures.sort_by_key(|(endpoint, _)| *endpoint);
            let (mut silent, mut refused) = (Vec::new(), None);
            for (endpoint, error) in failures {
                match error {
                    CallError::Status(status) if status.remedy() == Recovery::None => {
                        refused = Some(EtcdError::Refused(format!("{} ({endpoint})", status.words)));
                    }
                    CallError::NotSent(words) | CallError::Lost(words) => {
                        silent.push(format!("{endpoint}: {words}"));
                    }
                    CallError::Status(status) => silent.push(format!("{endpoint}: {}", status.words)),
                }
            }
            let error = refused.unwrap_or_else(|| EtcdError::Away(silent.join("; ")));
            if !state.is_outage_reported {
                listener(ConnectionEvent::Away(&error));
                state.is_outage_reported = true;
            }
            state.unavailable = Some((Instant::now() + state.pause, error.clone()));
            state.pause = (state.pause * 2).min(PAUSE_MAX);
            Err(error)
        })
    }

    /// Connects to the endpoint with this index, and checks that it is etcd.
    #[inline(never)]
    fn open(&self, endpoint: usize) -> BoxFuture<'_, Result<ServerConnection, CallError>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.inner.open_time();
            let security = self.inner.config.security.as_ref();
            let channel = Channel::open(&self.inner.config.endpoints[endpoint], security, deadline).await;
            let channel = channel.map_err(CallError::NotSent)?;
            let no_answer = |words: &str| {
                let hint = match security {
                    None => "; if it requires TLS, use etcds://",
                    Some(Security { identity: None, .. }) => {
                        "; if it requires a client certificate, configure one"
                    }
                    Some(_) => "",
                };
                CallError::NotSent(format!("the server did not respond like etcd: {words}{hint}"))
            };
            let metadata = Metadata::default();
            let response = channel.unary(STATUS, &StatusRequest {}, &metadata);
            let status: Result<StatusResponse, _> = timeout_at(deadline, response)
                .await
                .map_err(|_| no_answer("timed out waiting for a response"))?;
            let version = match status {
                Ok(status) => status.version,
                Err(CallError::NotSent(words) | CallError::Lost(words)) => return Err(no_answer(&words)),
                // The status may require authentication.
                Err(CallError::Status(_)) => "of an unknown version".to_owned(),
            };
            let token = Mutex::new(self.authenticate(&channel).await?);
            Ok(ServerConnection { channel, endpoint, version, token, is_left: AtomicBool::new(false) })
        })
    }

    /// Gets a token, if credentials are configured.
    async fn authenticate(&self, channel: &Channel) -> Result<Option<String>, CallError> {
        let Some(login) = &self.inner.config.login else { return Ok(None) };
        let request = AuthenticateRequest { name: login.user.clone(), password: login.password.clone() };
        let metadata = Metadata::default();
        // Password hashing is slow on purpose, and the member is known to answer.
        let response =
            timeout(self.inner.config.patience, channel.unary(AUTHENTICATE, &request, &metadata)).await;
        let response = response.map_err(|_| CallError::NotSent("authentication timed out".to_owned()))?;
        match response {
            Ok(AuthenticateResponse { token }) => Ok(Some(token)),
            // No token is needed.
            Err(CallError::Status(status)) if status.words.contains("authentication is not enabled") => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Replaces a refused token, unless another request has already done so.
    #[inline(never)]
    fn renew_token<'a>(
        &'a self,
        link: &'a Arc<ServerConnection>,
        refused: Option<String>,
        words: String,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            if self.inner.config.login.is_none() {
                return Attempt::Last(EtcdError::Refused(format!(
                    "{words}: etcd requires a user name and password"
                )));
            }
            let mut token = link.token.lock().await;
            if *token != refused {
                return Attempt::Again(EtcdError::Refused(words));
            }
            match self.authenticate(&link.channel).await {
                Ok(renewed) => {
                    *token = renewed;
                    Attempt::Again(EtcdError::Refused(words))
                }
                Err(CallError::Status(status)) if status.remedy() == Recovery::None => {
                    Attempt::Last(status.error())
                }
                Err(_) => {
                    drop(token);
                    link.leave();
                    Attempt::Again(EtcdError::Away(words))
                }
            }
        })
    }
}

/// Why an attempt failed.
enum Attempt {
    /// Retryable.
    Again(EtcdError),
    Last(EtcdError),
}
