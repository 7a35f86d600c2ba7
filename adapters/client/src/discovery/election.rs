//! Leader election.

mod proposal;
mod task;

use std::fmt;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tidings_core::Time;
use tidings_core::discovery::{Candidate, ElectionState};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use self::proposal::Proposal;
use self::task::Task;
use super::clock::{Clock, seed};
use super::disconnect::OnDisconnect;
use super::error::Error;
use super::latest;
use super::leaders::Leaders;
use super::store::agent::Lock;
use super::store::{Elections, Lease, Store};
use super::{EXIT_TIMEOUT, instance, open, timed};

/// A named leader election. Call [`lead`](Self::lead) to become a candidate, or [`observe`](Self::observe) to watch who
/// the leader is.
///
/// ```no_run
/// use tidings_client::discovery::Discovery;
///
/// # async fn clean_up() {}
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let election = Discovery::from_env()?.election("cleaner");
/// loop {
///     let leadership = election.lead().await?;
///     // It is cancelled as soon as another candidate might lead.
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
    /// The result of validating the name.
    valid: Result<(), Error>,
    proposal: Proposal,
    on_disconnect: Option<OnDisconnect>,
    ttl: Duration,
    last_error: Arc<latest::Sender<Option<Error>>>,
}

impl Election {
    pub(super) fn new(store: Arc<dyn Store>, name: &str) -> Election {
        let valid = instance::name("the election name", name);
        let (ttl, last_error) = (Duration::from_secs(15), Arc::new(latest::Sender::new(None)));
        let (proposal, on_disconnect) = (Proposal::default(), None);
        Election { store, name: name.to_owned(), valid, proposal, on_disconnect, ttl, last_error }
    }

    /// The lock under a prefix, at the agent that the variables name, with up to `holders` holders and this session name.
    /// Only for `tidings lock`.
    ///
    /// # Errors
    /// A variable is invalid.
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

    /// Sets how long this candidate stays in the election after it crashes or loses its connection. Each candidate
    /// holds a lease that the library renews in the background, and `ttl` is that lease's time to live. The TTL must be
    /// between 2 s and one hour, and defaults to 15 s. With Tidings and Consul agents, the maximum is 90 s.
    ///
    /// To leave a safety margin, a leader considers its leadership lost after two thirds of the TTL without a renewal.
    /// With Tidings and Consul agents, the leader gives up after at most 40 s without a renewal.
    #[must_use]
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// Sets this candidate's proposal: arbitrary bytes, such as its name, that [observers](Self::observe) see while the
    /// candidate is the leader. To publish a host and a port, use [`address`](Self::address) instead. Setting both a
    /// proposal and an address makes [`lead`](Self::lead) fail.
    #[must_use]
    pub fn proposal(mut self, who: impl Into<Vec<u8>>) -> Self {
        self.proposal.bytes = who.into();
        self
    }

    /// Publishes this candidate's host and port while it leads. Observers read them with
    /// [`Leader::instance`](super::Leader::instance).
    ///
    /// ```
    /// use tidings_client::discovery::{Discovery, store::memory::Memory};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let discovery = Discovery::with_store(Memory::new());
    /// let leadership = discovery.election("db").address("10.0.0.7", 5432).attribute("zone", "a").lead().await?;
    ///
    /// let mut leaders = discovery.election("db").observe();
    /// leaders.next().await;
    /// let primary = leaders.current().and_then(|leader| leader.instance()).expect("a leader with an address");
    /// assert_eq!(primary.addr(), "10.0.0.7:5432");
    /// assert_eq!(primary.attributes["zone"], "a");
    /// # Ok(leadership.resign().await?)
    /// # }
    /// ```
    #[must_use]
    pub fn address(mut self, host: impl Into<String>, port: u16) -> Self {
        self.proposal.address = Some((host.into(), port));
        self
    }

    /// Adds a key-value attribute that observers see while this candidate leads, replacing any earlier value for `key`.
    /// The candidate must also have an [`address`](Self::address).
    #[must_use]
    pub fn attribute(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.proposal.attributes.insert(key.into(), value.into());
        self
    }

    /// Sets a callback that receives the error when this candidate's lease cannot be renewed or is lost. The lease is
    /// the expiring record in the discovery backend that keeps a candidate in the election, whether leading or waiting.
    ///
    /// The callback runs once per outage. It does not run before the candidate has joined the election, or after the
    /// candidate resigns. It runs on tokio's blocking thread pool, so renewals continue if it blocks or panics.
    ///
    /// A leader keeps its leadership through a short outage. To stop work when leadership ends, use [`Leadership::run`]
    /// or [`Leadership::lost`].
    ///
    /// ```
    /// use tidings_client::discovery::{Discovery, store::memory::Memory};
    ///
    /// let discovery = Discovery::with_store(Memory::new());
    /// let election = discovery.election("cleaner").on_disconnect(|error| eprintln!("disconnected: {error}"));
    /// ```
    #[must_use]
    pub fn on_disconnect(mut self, callback: impl FnMut(&Error) + Send + 'static) -> Self {
        self.on_disconnect = Some(OnDisconnect::new(callback));
        self
    }

    /// Joins the election, and waits until this candidate becomes the leader. Dropping the future withdraws the
    /// candidate.
    ///
    /// # Errors
    /// Fails if a setting is invalid, or if the discovery backend rejects the request or does not support elections. If
    /// the backend is unavailable, the call keeps waiting and [`last_error`](Self::last_error) reports the reason.
    pub async fn lead(&self) -> Result<Leadership, Error> {
        self.lead_unless(std::future::pending::<()>()).await?.ok_or(Error::Gone)
    }

    /// Like [`lead`](Self::lead), but if `cancel` completes first, withdraws the candidate and returns `None`. The call
    /// waits up to 5 s for the discovery backend to confirm the withdrawal.
    ///
    /// Use this for a clean shutdown. If you drop the future of `lead` and exit immediately, the candidate stays in the
    /// election until its [TTL](Self::ttl) expires, which can delay the next leader.
    ///
    /// # Errors
    /// The same errors as [`lead`](Self::lead).
    pub async fn lead_unless<T>(&self, cancel: impl Future<Output = T>) -> Result<Option<Leadership>, Error> {
        self.valid.clone()?;
        if !(Duration::from_secs(2)..=Duration::from_secs(3600)).contains(&self.ttl) {
            return Err(Error::Invalid(format!(
                "the election TTL must be between 2 s and 1 hour, got {:?}",
                self.ttl
            )));
        }
        let proposal = self.proposal.encode(&self.name)?;
        let ttl = elections(&*self.store)?.safe_time(self.ttl);
        let (guard, guard_rx) = latest::channel(());
        let (state_tx, mut state) = latest::channel(State::default());
        let clock = Clock::start();
        let candidate = Candidate::new(ttl, seed(&*self.store), clock.now());
        tokio::spawn(Task::new(self.clone(), proposal.into(), clock, candidate, state_tx).run(guard_rx));
        let mut cancel = std::pin::pin!(cancel);
        loop {
            let now = state.borrow_and_update().clone();
            match (now.standing, now.error) {
                (ElectionState::Leading { token, .. }, _) => {
                    return Ok(Some(Leadership { guard, state, clock, token, ttl: self.ttl }));
                }
                (_, Some(error)) => {
                    withdraw(guard, &mut state).await;
                    return Err(error);
                }
                _ => {}
            }
            tokio::select! {
                biased;
                changed = state.changed() => changed.map_err(|_| Error::Gone)?,
                _ = &mut cancel => {
                    withdraw(guard, &mut state).await;
                    return Ok(None);
                }
            }
        }
    }

    /// Returns a watch channel that holds the latest error that made [`lead`](Self::lead) retry, for example because
    /// the discovery backend is unreachable or full. The value is `None` while requests succeed. Clones of this
    /// `Election` share the value.
    #[must_use]
    pub fn last_error(&self) -> watch::Receiver<Option<Error>> {
        self.last_error.subscribe().to_watch()
    }

    /// Completes with the reason once the store cannot hold this election. Only for `tidings elect` and `tidings lock`.
    #[doc(hidden)]
    pub async fn trouble(&self) -> Error {
        let read = async { elections(&*self.store)?.leader(&self.name, None).await };
        // A candidate's requests may time out before the store gives its reason, so this read waits longer.
        if let Err(error) = timed(EXIT_TIMEOUT, read).await
            && !error.is_final()
        {
            return error;
        }
        let mut last_error = self.last_error();
        loop {
            if let Some(error) = last_error.borrow_and_update().clone() {
                return error;
            }
            // This election owns a sender, so the channel stays open.
            let _ = last_error.changed().await;
        }
    }

    /// Returns a stream of this election's leaders, without becoming a candidate.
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

pub(super) fn elections(store: &dyn Store) -> Result<&dyn Elections, Error> {
    let none = "this store does not support elections; use tidings://, consul://, etcd:// or zookeeper://";
    store.ballots().ok_or_else(|| Error::Unsupported(none.to_owned()))
}

/// The candidate's state, as its task publishes it.
#[derive(Clone, Debug)]
struct State {
    standing: ElectionState,
    /// Deadline for the leader's work.
    end_by: Option<Time>,
    seat: Option<Lease>,
    /// The error that ended the candidacy.
    error: Option<Error>,
}

impl Default for State {
    fn default() -> State {
        State { standing: ElectionState::Waiting, end_by: None, seat: None, error: None }
    }
}

/// An error indicating that this program is no longer the leader of an election. Returned by [`Leadership::run`] and
/// [`Leadership::lost`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("leadership lost: another candidate may now be the leader")]
pub struct Lost;

/// A guard that represents this program's leadership of an election. Leadership lasts until it is [`lost`](Self::lost)
/// or you drop the guard.
///
/// There is only one leader at a time, provided that the discovery backend does not lose confirmed writes. However, a
/// leader that was paused may wake up and write to your database after its leadership has expired. To be safe, send the
/// fencing [`token`](Self::token) with each write, and have the database reject tokens lower than the highest it has
/// seen.
///
/// Drop the guard when your work has stopped, even if leadership was already lost. The next candidate can then take
/// over immediately, instead of waiting for this leader's [TTL](Election::ttl) to expire.
#[must_use = "dropping this value gives up leadership"]
pub struct Leadership {
    guard: latest::Sender<()>,
    state: latest::Receiver<State>,
    clock: Clock,
    token: u64,
    ttl: Duration,
}

impl Leadership {
    /// Returns the fencing token, a number that increases with each new leader. Send it with each write, so that your
    /// storage can reject writes from former leaders.
    #[must_use]
    pub fn token(&self) -> u64 {
        self.token
    }

    /// Returns the time at which leadership expires unless it is renewed. No other candidate becomes the leader before
    /// then. If leadership is already lost, returns the current time.
    #[must_use]
    pub fn valid_until(&self) -> std::time::Instant {
        self.until().unwrap_or_else(Instant::now).into_std()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `valid_until`")]
    pub fn sure_until(&self) -> std::time::Instant {
        self.valid_until()
    }

    /// Returns the time by which this leader must have stopped working, to avoid overlapping with the next leader.
    ///
    /// Leadership expires slightly earlier, at [`valid_until`](Self::valid_until). The gap is a grace period for
    /// cleaning up. Both times advance whenever the library renews the leadership. After leadership is lost, this
    /// method keeps returning the last deadline.
    #[must_use]
    pub fn end_by(&self) -> std::time::Instant {
        let end_by = self.state.borrow().end_by;
        end_by.map_or_else(Instant::now, |time| self.clock.instant(time)).into_std()
    }

    /// The candidate's lease in the store. Only for `tidings lock`.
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

    fn is_valid(&self) -> bool {
        self.until().is_some_and(|until| Instant::now() < until)
    }

    /// Waits until leadership is lost. This returns before another candidate can lead.
    pub async fn lost(&self) -> Lost {
        let mut state = self.state.clone();
        loop {
            state.mark_unchanged();
            let Some(until) = self.until().filter(|until| Instant::now() < *until) else { return Lost };
            tokio::select! {
                biased;
                changed = state.changed() => if changed.is_err() { return Lost },
                () = sleep_until(until) => {}
            }
        }
    }

    /// Runs `work` and returns its output, or cancels it if leadership is lost first.
    ///
    /// # Errors
    /// [`Lost`] if leadership ended before `work` completed.
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> Result<T, Lost> {
        let (mut work, mut lost) = (std::pin::pin!(work), std::pin::pin!(self.lost()));
        std::future::poll_fn(|cx| {
            // A process that was paused must check the clock before it does anything.
            if !self.is_valid() || lost.as_mut().poll(cx).is_ready() {
                return Poll::Ready(Err(Lost));
            }
            work.as_mut().poll(cx).map(Ok)
        })
        .await
    }

    /// Gives up leadership. When this returns, the next candidate may lead.
    ///
    /// # Errors
    /// Fails if the discovery backend does not confirm the resignation. The next candidate may then have to wait until
    /// this leader's [TTL](Election::ttl) expires.
    pub async fn resign(self) -> Result<(), Error> {
        // The work ends after four fifths of the TTL, and the lease after all of it.
        let free = Instant::from_std(self.end_by()) + self.ttl / 5;
        let Leadership { guard, mut state, .. } = self;
        drop(guard);
        if timeout_at(free, over(&mut state)).await.is_err() {
            return Err(Error::unreachable(
                "the store",
                "the resignation did not reach it before the election TTL \
                expired",
            ));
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

/// Withdraws a candidate that never led, and waits briefly for the store.
async fn withdraw(guard: latest::Sender<()>, state: &mut latest::Receiver<State>) {
    drop(guard);
    let _ = timeout(EXIT_TIMEOUT, over(state)).await;
}

/// Waits for the task, which ends with its lease.
async fn over(state: &mut latest::Receiver<State>) {
    while state.changed().await.is_ok() {}
}
