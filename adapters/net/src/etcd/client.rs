//! A client of several members of one etcd: whichever answers, until it does not.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use prost::Message;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::channel::{CallError, Channel, Requests, ResponseStream, Terms};
use super::error::{EtcdError, Recovery};
use super::messages::{AuthenticateRequest, AuthenticateResponse, StatusRequest, StatusResponse};
use super::settings::EtcdConfig;
use crate::tls::Security;

const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";
const STATUS: &str = "/etcdserverpb.Maintenance/Status";

/// Who gives a request up within this time does not do so because the member is silent.
const SOON: Duration = Duration::from_millis(400);
/// How long it may take to answer what cannot be sent again. etcd itself gives up after 7 s.
const WRITE_TIME: Duration = Duration::from_secs(10);
/// Pauses between attempts, from the first to the longest.
const PAUSE: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// What may be done with a request whose answer was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryPolicy {
    /// Send it again; a member without a leader may answer, too.
    Stale,
    /// Send it again: to do it twice is as good as once.
    Repeatable,
    /// Nothing: it may have been done.
    Once,
}

#[doc(hidden)]
pub use self::RetryPolicy as Manner;

/// What changes between a client and its etcd, for a log.
#[derive(Debug)]
pub enum ConnectionEvent<'a> {
    /// This member answers from now on.
    Found {
        /// etcd's version.
        version: &'a str,
        /// The member's `host:port`.
        endpoint: &'a str,
    },
    /// Nobody answers. Told once until somebody does.
    Away(&'a EtcdError),
}

#[doc(hidden)]
pub use self::ConnectionEvent as News;

type EventListener = Box<dyn Fn(ConnectionEvent<'_>) + Send + Sync>;

/// Clones share one connection.
#[derive(Clone)]
pub struct Client(Arc<Inner>);

struct Inner {
    config: EtcdConfig,
    told: EventListener,
    state: Mutex<State>,
}

impl Inner {
    /// How long one member may take to let us in.
    fn open_time(&self) -> Duration {
        self.config.patience * 2 / 7
    }

    /// How long one member may take to answer what another one could be asked as well.
    fn answer_time(&self) -> Duration {
        self.config.patience * 3 / 7
    }
}

struct State {
    link: Option<Arc<ServerConnection>>,
    /// Whose turn it is to be asked, in the list of endpoints.
    next: usize,
    /// All were asked in vain: for so long nobody is asked again, and this is why.
    away: Option<(Instant, EtcdError)>,
    pause: Duration,
    /// The log says that nobody answers.
    is_away_told: bool,
}

/// A connection to one member that has let us in.
struct ServerConnection {
    channel: Channel,
    token: Mutex<Option<String>>,
    /// The next request goes to another member. What is under way here may end here.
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

/// An answer that is awaited. Whoever drops this before there is one has lost patience with the member.
struct ResponseGuard<'a> {
    link: Option<&'a ServerConnection>,
    since: Instant,
}

impl Drop for ResponseGuard<'_> {
    fn drop(&mut self) {
        if let Some(link) = self.link.filter(|_| self.since.elapsed() > SOON) {
            link.leave();
        }
    }
}

impl Client {
    /// A client that connects when it is asked for something. `told` hears how that goes.
    pub fn new(config: EtcdConfig, told: impl Fn(ConnectionEvent<'_>) + Send + Sync + 'static) -> Client {
        let state = State { link: None, next: 0, away: None, pause: PAUSE, is_away_told: false };
        Client(Arc::new(Inner { config, told: Box::new(told), state: Mutex::new(state) }))
    }

    /// A call with one answer.
    ///
    /// # Errors
    /// There is none, after some seconds at most.
    pub async fn unary<A: Message + Default>(
        &self,
        method: &str,
        message: &impl Message,
        manner: RetryPolicy,
    ) -> Result<A, EtcdError> {
        self.within_time(method, message, Requests::Single, manner).await.map(|(answer, _)| answer)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `unary`")]
    pub async fn ask<A: Message + Default>(
        &self,
        method: &str,
        message: &impl Message,
        manner: RetryPolicy,
    ) -> Result<A, EtcdError> {
        self.unary(method, message, manner).await
    }

    /// A call of a method that takes and answers a stream of messages: sends one, and returns the first answer. The stream
    /// ends when the [`ResponseStream`] are dropped.
    ///
    /// # Errors
    /// There is none, after some seconds at most.
    pub async fn call<A: Message + Default>(
        &self,
        method: &str,
        message: &impl Message,
        manner: RetryPolicy,
    ) -> Result<(A, ResponseStream), EtcdError> {
        self.within_time(method, message, Requests::Stream, manner).await
    }

    async fn within_time<A: Message + Default>(
        &self,
        method: &str,
        message: &impl Message,
        requests: Requests,
        manner: RetryPolicy,
    ) -> Result<(A, ResponseStream), EtcdError> {
        let deadline = Instant::now() + self.0.config.patience;
        let mut pause = PAUSE;
        loop {
            let error = match self.attempt(method, message, requests, manner, deadline).await {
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
        message: &impl Message,
        requests: Requests,
        manner: RetryPolicy,
        deadline: Instant,
    ) -> Result<(A, ResponseStream), Attempt> {
        let away = |_| Attempt::Last(EtcdError::Away("no answer in time".to_owned()));
        let link = timeout_at(deadline, self.link()).await.map_err(away)?.map_err(|error| match error {
            EtcdError::Away(_) => Attempt::Again(error),
            _ => Attempt::Last(error),
        })?;
        let token = link.token.lock().await.clone();
        let terms = Terms { token, needs_leader: manner != RetryPolicy::Stale };
        let start = Instant::now();
        let end = match manner {
            RetryPolicy::Once => start + WRITE_TIME,
            RetryPolicy::Stale | RetryPolicy::Repeatable => deadline.min(start + self.0.answer_time()),
        };
        let mut awaited = ResponseGuard { link: Some(&link), since: start };
        let answered = timeout_at(end, async {
            let mut answers = link.channel.call(method, message, requests, &terms).await?;
            let first = answers.next().await?;
            let none = || CallError::Lost("an answer without a message".to_owned());
            Ok((first.ok_or_else(none)?, answers))
        });
        let silent =
            |_| Err(CallError::Lost(format!("no answer within {:.1} s", (end - start).as_secs_f64())));
        let answered = answered.await.unwrap_or_else(silent);
        awaited.link = None;
        let error = match answered {
            Ok(answered) => return Ok(answered),
            Err(error) => error,
        };
        let (words, was_done) = match error {
            CallError::NotSent(words) => (words, false),
            CallError::Lost(words) => (words, true),
            CallError::Status(status) => match status.remedy() {
                Recovery::None => return Err(Attempt::Last(status.error())),
                Recovery::Token => return Err(self.renew_token(&link, terms.token, status.words).await),
                Recovery::Again => (status.words, false),
                Recovery::Unclear => (status.words, true),
            },
        };
        link.leave();
        if was_done && manner == RetryPolicy::Once {
            return Err(Attempt::Last(EtcdError::Unknown(words)));
        }
        Err(Attempt::Again(EtcdError::Away(words)))
    }

    /// The connection there is, or a new one to the first member that lets us in.
    async fn link(&self) -> Result<Arc<ServerConnection>, EtcdError> {
        let Inner { config, told, state } = &*self.0;
        let mut state = state.lock().await;
        if let Some(link) = state.link.as_ref().filter(|link| link.is_good()) {
            return Ok(link.clone());
        }
        state.link = None;
        if let Some((until, error)) = &state.away
            && Instant::now() < *until
        {
            return Err(error.clone());
        }
        let (mut silent, mut refused) = (Vec::new(), None);
        for _ in &config.endpoints {
            let endpoint = &config.endpoints[state.next % config.endpoints.len()];
            // Whoever loses patience meanwhile comes back for the next one.
            state.next += 1;
            match self.open(endpoint).await {
                Ok((link, version)) => {
                    told(ConnectionEvent::Found { version: &version, endpoint });
                    let link = Arc::new(link);
                    (state.link, state.away) = (Some(link.clone()), None);
                    (state.pause, state.is_away_told) = (PAUSE, false);
                    return Ok(link);
                }
                Err(CallError::Status(status)) if status.remedy() == Recovery::None => {
                    refused = Some(EtcdError::Refused(format!("{} ({endpoint})", status.words)));
                }
                Err(CallError::NotSent(words) | CallError::Lost(words)) => {
                    silent.push(format!("{endpoint}: {words}"));
                }
                Err(CallError::Status(status)) => silent.push(format!("{endpoint}: {}", status.words)),
            }
        }
        let error = refused.unwrap_or_else(|| EtcdError::Away(silent.join("; ")));
        if !state.is_away_told {
            told(ConnectionEvent::Away(&error));
            state.is_away_told = true;
        }
        state.away = Some((Instant::now() + state.pause, error.clone()));
        state.pause = (state.pause * 2).min(PAUSE_MAX);
        Err(error)
    }

    /// Connects to a member, and finds out whether it is one.
    async fn open(&self, endpoint: &str) -> Result<(ServerConnection, String), CallError> {
        let deadline = Instant::now() + self.0.open_time();
        let security = self.0.config.security.as_ref();
        let channel = Channel::open(endpoint, security, deadline).await.map_err(CallError::NotSent)?;
        let no_answer = |words: &str| {
            let hint = match security {
                None => "; if it wants TLS, write etcds://",
                Some(Security { identity: None, .. }) => "; if it wants to see a certificate, name one",
                Some(_) => "",
            };
            CallError::NotSent(format!("it does not answer as etcd does: {words}{hint}"))
        };
        let terms = Terms::default();
        let asked = channel.ask(STATUS, &StatusRequest {}, &terms);
        let status: Result<StatusResponse, _> =
            timeout_at(deadline, asked).await.map_err(|_| no_answer("no answer in time"))?;
        let version = match status {
            Ok(status) => status.version,
            Err(CallError::NotSent(words) | CallError::Lost(words)) => return Err(no_answer(&words)),
            // It need not tell everybody how it is.
            Err(CallError::Status(_)) => "of an unknown version".to_owned(),
        };
        let token = Mutex::new(self.authenticate(&channel).await?);
        Ok((ServerConnection { channel, token, is_left: AtomicBool::new(false) }, version))
    }

    /// Shows name and password, if there are any.
    async fn authenticate(&self, channel: &Channel) -> Result<Option<String>, CallError> {
        let Some(login) = &self.0.config.login else { return Ok(None) };
        let request = AuthenticateRequest { name: login.user.clone(), password: login.password.clone() };
        let terms = Terms::default();
        // It takes its time over passwords on purpose, and it has answered already.
        let asked = timeout(self.0.config.patience, channel.ask(AUTHENTICATE, &request, &terms)).await;
        let asked =
            asked.map_err(|_| CallError::NotSent("no answer to name and password in time".to_owned()))?;
        match asked {
            Ok(AuthenticateResponse { token }) => Ok(Some(token)),
            // Then everybody may do everything.
            Err(CallError::Status(status)) if status.words.contains("authentication is not enabled") => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Gets a new token in place of the one that was refused, unless somebody else has.
    async fn renew_token(
        &self,
        link: &Arc<ServerConnection>,
        refused: Option<String>,
        words: String,
    ) -> Attempt {
        if self.0.config.login.is_none() {
            return Attempt::Last(EtcdError::Refused(format!("{words}: it wants a user and a password")));
        }
        let mut token = link.token.lock().await;
        if *token != refused {
            return Attempt::Again(EtcdError::Refused(words));
        }
        match self.authenticate(&link.channel).await {
            Ok(fresh) => {
                *token = fresh;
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
    }
}

/// Why an attempt failed.
enum Attempt {
    /// There may be another one.
    Again(EtcdError),
    Last(EtcdError),
}
