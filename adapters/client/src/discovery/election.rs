//! One of several programs leads.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tidings_core::Time;
use tidings_core::discovery::{Candidate, ElectionRequest, ElectionState, Outcome};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::clock::{Clock, seed};
use super::error::Error;
use super::leaders::Leaders;
use super::store::agent::Lock;
use super::store::{Elections, Lease, Store};
use super::{PATIENCE, instance, open};

/// An election by its name: whoever stands for it waits until it leads.
///
/// ```no_run
/// use tidings_client::discovery::Discovery;
///
/// # async fn clean_up() {}
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let election = Discovery::from_env()?.election("cleaner");
/// loop {
///     let leadership = election.lead().await?;
///     // It is dropped as soon as somebody else might lead.
///     if leadership.run(clean_up()).await.is_ok() {
///         break;
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Election {
    store: Arc<dyn Store>,
    name: String,
    /// Whether elections can have this name.
    valid: Result<(), Error>,
    proposal: Vec<u8>,
    ttl: Duration,
}

impl Election {
    pub(super) fn new(store: Arc<dyn Store>, name: &str) -> Election {
        let valid = instance::name("the name of an election", name);
        Election { store, name: name.to_owned(), valid, proposal: Vec::new(), ttl: Duration::from_secs(15) }
    }

    /// The lock below a prefix at the agent that variables name, which up to `holders` may have at a time, and the name of its
    /// session. For `tidings lock` alone.
    ///
    /// # Errors
    /// What is wrong with a variable.
    #[doc(hidden)]
    pub fn lock(
        vars: impl Fn(&str) -> Option<String>,
        prefix: &str,
        holders: usize,
        session: &str,
    ) -> Result<Election, Error> {
        let agent = open::agent(vars)?.locking(prefix, Lock { holders, session: session.to_owned() });
        Ok(Election { valid: Ok(()), ..Election::new(Arc::new(agent), "") })
    }

    /// How long the store keeps a leader's seat without a sign of life: 2 s to an hour, at agents and Consul 10 s to 90 s. The
    /// leader is sure for two thirds of it.
    #[must_use]
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// What others are told of a leader: its address, for instance.
    #[must_use]
    pub fn proposal(mut self, who: impl Into<Vec<u8>>) -> Self {
        self.proposal = who.into();
        self
    }

    /// Stands for election, and waits until it is won. Dropping the future stands down.
    ///
    /// # Errors
    /// The store refuses, or holds no elections. While it does not answer, this waits.
    pub async fn lead(&self) -> Result<Leadership, Error> {
        self.lead_unless(std::future::pending::<()>()).await?.ok_or(Error::Gone)
    }

    /// The same, unless something else comes first. Then it has stood down when this returns `None`, where a program that
    /// drops the future and ends at once leaves an empty seat behind for a TTL. A store that is away is told for 5 s.
    ///
    /// # Errors
    /// As for [`lead`](Self::lead).
    pub async fn lead_unless<T>(&self, enough: impl Future<Output = T>) -> Result<Option<Leadership>, Error> {
        self.valid.clone()?;
        if !(Duration::from_secs(2)..=Duration::from_secs(3600)).contains(&self.ttl) {
            return Err(Error::Invalid(format!(
                "the TTL of an election is 2 s to 1 hour, not {:?}",
                self.ttl
            )));
        }
        let ttl = ballots(&*self.store)?.safe_time(self.ttl);
        let (wanted, wants) = watch::channel(());
        let (says, mut state) = watch::channel(State::default());
        let clock = Clock::start();
        let candidate = Candidate::new(ttl, seed(), clock.now());
        let task = Task { election: self.clone(), clock, candidate, seat: None, says };
        tokio::spawn(task.run(wants));
        let mut enough = std::pin::pin!(enough);
        loop {
            let now = state.borrow_and_update().clone();
            match (now.standing, now.error) {
                (ElectionState::Leading { token, .. }, _) => {
                    return Ok(Some(Leadership { wanted, state, clock, token, ttl: self.ttl }));
                }
                (_, Some(error)) => {
                    stand_down(wanted, &mut state).await;
                    return Err(error);
                }
                _ => {}
            }
            tokio::select! {
                changed = state.changed() => changed.map_err(|_| Error::Gone)?,
                _ = &mut enough => {
                    stand_down(wanted, &mut state).await;
                    return Ok(None);
                }
            }
        }
    }

    /// Waits until it is known that the store cannot hold this election now: why. For `tidings elect` and `tidings lock`
    /// alone.
    #[doc(hidden)]
    pub async fn trouble(&self) -> Error {
        let look = async { ballots(&*self.store)?.leader(&self.name, None).await };
        match timeout(PATIENCE, look).await {
            Err(_) => Error::unreachable("the store", "no answer in time"),
            Ok(Err(error)) if !error.is_final() => error,
            Ok(_) => std::future::pending().await,
        }
    }

    /// Who leads, from now on.
    #[must_use]
    pub fn observe(&self) -> Leaders {
        Leaders::of(self.store.clone(), self.name.clone())
    }
}

impl fmt::Debug for Election {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Election").field("name", &self.name).field("ttl", &self.ttl).finish_non_exhaustive()
    }
}

pub(super) fn ballots(store: &dyn Store) -> Result<&dyn Elections, Error> {
    let none = "this store holds no elections: tidings://, consul://, etcd:// and zookeeper:// do";
    store.ballots().ok_or_else(|| Error::Unsupported(none.to_owned()))
}

/// What the task says of its candidate.
#[derive(Clone, Debug)]
struct State {
    standing: ElectionState,
    /// By when its work as the leader has to have ended.
    end_by: Option<Time>,
    seat: Option<Lease>,
    /// Why it never will lead.
    error: Option<Error>,
}

impl Default for State {
    fn default() -> State {
        State { standing: ElectionState::Waiting, end_by: None, seat: None, error: None }
    }
}

/// Why a program does not lead any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("somebody else may lead now")]
pub struct Lost;

/// This program leads, until it is [`lost`](Self::lost) or this is dropped.
///
/// Nobody else does meanwhile, as long as the store keeps what it has confirmed. What no clock can rule out is work that
/// had begun when the process stood still: whatever is written to should refuse a smaller [`token`](Self::token) than it
/// has seen.
///
/// Drop it when the work has ended, also after the lead was lost: the next candidate then leads at once, and otherwise when
/// the TTL is over.
#[must_use = "dropping it resigns"]
pub struct Leadership {
    wanted: watch::Sender<()>,
    state: watch::Receiver<State>,
    clock: Clock,
    token: u64,
    ttl: Duration,
}

impl Leadership {
    /// Grows with every leader: to be written with all that the leader writes.
    #[must_use]
    pub fn token(&self) -> u64 {
        self.token
    }

    /// Until when nobody else leads. It moves on for as long as the store confirms the seat.
    #[must_use]
    pub fn valid_until(&self) -> std::time::Instant {
        self.until().unwrap_or_else(Instant::now).into_std()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `valid_until`")]
    pub fn sure_until(&self) -> std::time::Instant {
        self.valid_until()
    }

    /// By when all work as the leader must have ended, by force if need be: between this and
    /// [`valid_until`](Self::valid_until) there is time to stop it. It moves on like that, and still holds after the lead was
    /// lost.
    #[must_use]
    pub fn end_by(&self) -> std::time::Instant {
        let end_by = self.state.borrow().end_by;
        end_by.map_or_else(Instant::now, |time| self.clock.instant(time)).into_std()
    }

    /// What the store knows the seat by; for `tidings lock` alone.
    #[doc(hidden)]
    #[must_use]
    pub fn seat(&self) -> Option<Lease> {
        self.state.borrow().seat.clone()
    }

    /// `None`: it is lost.
    fn until(&self) -> Option<Instant> {
        match self.state.borrow().standing {
            ElectionState::Leading { sure_until, .. } => Some(self.clock.instant(sure_until)),
            _ => None,
        }
    }

    fn is_sure(&self) -> bool {
        self.until().is_some_and(|until| Instant::now() < until)
    }

    /// Waits until the lead is lost, which is known before another one can have it.
    pub async fn lost(&self) -> Lost {
        let mut state = self.state.clone();
        loop {
            state.mark_unchanged();
            let Some(until) = self.until().filter(|until| Instant::now() < *until) else { return Lost };
            tokio::select! {
                changed = state.changed() => if changed.is_err() { return Lost },
                () = sleep_until(until) => {}
            }
        }
    }

    /// Does work for as long as this program leads.
    ///
    /// # Errors
    /// The lead is lost, and the work was dropped where it stood.
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> Result<T, Lost> {
        let (mut work, mut lost) = (std::pin::pin!(work), std::pin::pin!(self.lost()));
        std::future::poll_fn(|cx| {
            // A process that stood still has to look at the clock before it does anything.
            if !self.is_sure() || lost.as_mut().poll(cx).is_ready() {
                return Poll::Ready(Err(Lost));
            }
            work.as_mut().poll(cx).map(Ok)
        })
        .await
    }

    /// Lets the next one lead. When this returns, it may.
    ///
    /// # Errors
    /// The store did not answer; it frees the seat at the end of its TTL.
    pub async fn resign(self) -> Result<(), Error> {
        // The work ends after four fifths of the TTL, and the seat after all of it.
        let free = Instant::from_std(self.end_by()) + self.ttl / 5;
        let Leadership { wanted, mut state, .. } = self;
        drop(wanted);
        if timeout_at(free, over(&mut state)).await.is_err() {
            return Err(Error::unreachable("the store", "it was not reached before the end of the TTL"));
        }
        let error = state.borrow().error.clone();
        error.map_or(Ok(()), Err)
    }
}

impl fmt::Debug for Leadership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Leadership").field("token", &self.token).finish_non_exhaustive()
    }
}

struct Task {
    election: Election,
    clock: Clock,
    candidate: Candidate,
    seat: Option<Lease>,
    says: watch::Sender<State>,
}

/// The outcome of a request about a seat; the seat, if it was taken.
type Asked = Pin<Box<dyn Future<Output = Result<Option<Lease>, Error>> + Send>>;
type LeadFuture = Pin<Box<dyn Future<Output = Result<u64, Error>> + Send>>;

impl Task {
    async fn run(mut self, mut wants: watch::Receiver<()>) {
        let (mut asked, mut turn): (Option<Asked>, Option<LeadFuture>) = (None, None);
        let mut is_wanted = true;
        loop {
            let now = self.clock.now();
            while let Some(bid) = self.candidate.poll_request(now) {
                match bid {
                    ElectionRequest::Turn => turn = Some(self.turn()),
                    ElectionRequest::Hold => asked = Some(self.ask(bid)),
                    ElectionRequest::Stand | ElectionRequest::Resign => {
                        (asked, turn) = (Some(self.ask(bid)), None)
                    }
                }
            }
            self.tell(None);
            if self.candidate.is_over() {
                return;
            }
            let next = self.candidate.poll_timeout().map(|time| self.clock.instant(time));
            tokio::select! {
                () = gone(&mut wants), if is_wanted => {
                    is_wanted = false;
                    let now = self.clock.now();
                    self.candidate.resign(now);
                    self.candidate.work_ended(now);
                }
                answer = maybe(&mut asked) => {
                    asked = None;
                    self.take(answer);
                }
                answer = maybe(&mut turn) => {
                    turn = None;
                    let now = self.clock.now();
                    self.candidate.handle_turn(now, answer.as_ref().copied().map_err(Error::outcome));
                    if let Err(error) = answer {
                        self.give_up(now, error);
                    }
                }
                () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
            }
        }
    }

    fn take(&mut self, answer: Result<Option<Lease>, Error>) {
        let now = self.clock.now();
        match answer {
            Ok(seat) => {
                self.seat = seat.or(self.seat.take());
                self.candidate.handle_outcome(now, Outcome::Done);
            }
            Err(error) => {
                self.candidate.handle_outcome(now, error.outcome());
                self.give_up(now, error);
            }
        }
    }

    /// Ends a candidature that the store refuses. A leader goes on: it has to end its work first, and the store may change
    /// its mind before the TTL is over.
    fn give_up(&mut self, now: Time, error: Error) {
        if error.is_final() && self.candidate.end_by().is_none() {
            self.tell(Some(error));
            self.candidate.resign(now);
        }
    }

    fn ask(&self, bid: ElectionRequest) -> Asked {
        let (election, seat, patience) =
            (self.election.clone(), self.seat.clone(), self.candidate.patience());
        let asked = async move {
            let ballots = ballots(&*election.store)?;
            match (bid, &seat) {
                (ElectionRequest::Stand, _) => {
                    return ballots.stand(&election.name, &election.proposal, election.ttl).await.map(Some);
                }
                (ElectionRequest::Resign, Some(seat)) => ballots.resign(seat).await?,
                (_, Some(seat)) => ballots.hold(seat).await?,
                (_, None) => return Err(Error::Gone),
            }
            Ok(None)
        };
        Box::pin(async move {
            let silent = |_| Err(Error::unreachable("the store", "no answer in time"));
            timeout(patience, asked).await.unwrap_or_else(silent)
        })
    }

    fn turn(&self) -> LeadFuture {
        let (store, seat) = (self.election.store.clone(), self.seat.clone());
        Box::pin(async move { ballots(&*store)?.turn(seat.as_ref().ok_or(Error::Gone)?).await })
    }

    fn tell(&self, error: Option<Error>) {
        let standing = self.candidate.standing(self.clock.now());
        self.says.send_if_modified(|state| {
            let is_new = state.standing != standing || error.is_some();
            (state.standing, state.end_by) = (standing, self.candidate.end_by());
            state.seat.clone_from(&self.seat);
            state.error = error.or(state.error.take());
            is_new
        });
    }
}

/// Gives a seat up that never led, and waits for the store for a while.
async fn stand_down(wanted: watch::Sender<()>, state: &mut watch::Receiver<State>) {
    drop(wanted);
    let _ = timeout(PATIENCE, over(state)).await;
}

/// Waits for the end of a task, which comes with that of its seat.
async fn over(state: &mut watch::Receiver<State>) {
    while state.changed().await.is_ok() {}
}

/// Completes when the other side is dropped.
async fn gone(wants: &mut watch::Receiver<()>) {
    while wants.changed().await.is_ok() {}
}

async fn maybe<T>(future: &mut Option<Pin<Box<dyn Future<Output = T> + Send>>>) -> T {
    match future {
        Some(future) => future.await,
        None => std::future::pending().await,
    }
}
