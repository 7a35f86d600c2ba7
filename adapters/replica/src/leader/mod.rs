//! Serves requests from a takeover until this replica stops leading.
//!
//! Writes run against the working copy, and their commits are proposed in batches. One batch is in flight at a time, so the
//! writes that arrive meanwhile share the next. Reads use the applied copy. A response without a commit is valid only after
//! a quorum has confirmed that this replica still leads, so no guarantee depends on clocks.

mod batch;
mod sharing;
pub(crate) mod work;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use futures_util::future::try_join;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use tidings_core::Time;
use tidings_core::store::{Change, Commit, Session, SessionId, Store};
use tokio::sync::{Notify, RwLock, mpsc, oneshot};
use tokio::time::sleep;

use self::batch::{Batch, Queued};
use self::sharing::Written;
use self::work::{holds_many_locks, written_bytes};
use crate::host::{Host, bug, lock, offload};
use crate::machine::Machine;
use crate::member::Member;
use crate::replica::Error;
use crate::types::{Piece, Proposal, Types};

/// Pieces that are proposed but not yet applied. This keeps a large restore from filling the queue of the disk.
const PIECES_IN_FLIGHT_MAX: usize = 16;
/// Sessions that expire before other tasks get a turn.
const EXPIRIES_PER_TURN: usize = 256;

type Outcome = Result<(), Error>;
/// Receives the result of a proposal.
type Applied = oneshot::Receiver<ClientWriteResult<Types>>;

pub(crate) struct Leader {
    pub(crate) term: u64,
    epoch: u64,
    host: Arc<dyn Host>,
    machine: Machine,
    range_keys_min: usize,
    /// The applied copy, plus the commits that are queued or in flight. The two [share](sharing) their records.
    working: Mutex<Store>,
    /// A large write runs against a clone of `working`, and holds this lock exclusively. Other writes share it, and
    /// renewals do not need it.
    writing: Arc<RwLock<()>>,
    queue: Mutex<Queue>,
    /// While the disk is crowded, writes take turns.
    pub(crate) turn: tokio::sync::Mutex<()>,
    has_batch: Notify,
    has_unconfirmed: Notify,
    /// A session may expire earlier than the timer expects.
    has_new_session: Notify,
    /// The queue has become idle.
    drained: Notify,
}

#[derive(Default)]
struct Queue {
    commits: Vec<Queued>,
    /// The requests that wait until `commits` and everything before them is applied.
    waiting: Vec<oneshot::Sender<Outcome>>,
    is_batch_in_flight: bool,
    /// The size of the entries that are written by `commits` and by the batch in flight.
    bytes: u64,
    /// The requests that wait for the next round of confirmation.
    unconfirmed: Vec<oneshot::Sender<()>>,
    /// No further request is accepted.
    is_closed: bool,
}

impl Queue {
    fn is_idle(&self) -> bool {
        self.waiting.is_empty() && !self.is_batch_in_flight
    }
}

/// What the response to a request has to wait for.
enum Wait {
    /// Its own commit.
    Commit(oneshot::Receiver<Outcome>),
    /// The commits that it has seen in the working copy, if any, and then a confirmation.
    Observed(Option<oneshot::Receiver<Outcome>>),
}

impl Leader {
    /// Commits a takeover. Returns `None` if this replica does not lead a quorum.
    pub(crate) async fn take_over(member: &Member) -> Option<Leader> {
        let term = member.confirm_leadership().await?;
        // The marker gives the term its nonce before any write. Proposing both at once saves a round trip.
        let [takeover, marker] =
            [Proposal::Takeover, member.marker(term)].map(|it| member.raft.client_write(it));
        let takeover = try_join(takeover, marker).await.ok()?.0.log_id;
        let (host, machine) = (Arc::clone(&member.shared.host), member.machine.clone());
        let (contents, now) = (machine.contents(), machine.now());
        let keeps_ttls = bug!(host, KeepsTtls);
        let copy = move || {
            let mut store = contents.store.clone();
            // Renewals are not logged. Any that a client has seen confirmed was sent before now.
            for session in contents.store.sessions().filter(|_| !keeps_ttls) {
                store.renew_session(now, session.id);
            }
            store
        };
        let working = Mutex::new(offload(&*host, copy).await.ok()?);
        let [has_batch, has_unconfirmed, has_new_session, drained] = [(); 4].map(|()| Notify::new());
        let (term, epoch, queue) = (takeover.leader_id.term, takeover.index, Mutex::default());
        Some(Leader {
            term,
            epoch,
            host,
            machine,
            range_keys_min: member.shared.settings.range_keys_min(),
            working,
            queue,
            writing: Arc::default(),
            turn: tokio::sync::Mutex::default(),
            has_batch,
            has_unconfirmed,
            has_new_session,
            drained,
        })
    }

    pub(crate) fn queued_bytes(&self) -> u64 {
        lock(&self.queue).bytes
    }

    /// Runs until a proposal or a confirmation fails.
    pub(crate) async fn run(self: &Arc<Self>, member: &Member) {
        let (sender, receiver) = mpsc::channel(sharing::BATCHES_MAX);
        tokio::select! {
            biased;
            _ = self.propose_batches(member, &sender) => {}
            () = self.confirm_rounds(member) => {}
            () = self.share_records(receiver) => {}
            never = self.expire_sessions() => match never {},
        }
    }

    /// Rejects all further requests, and waits until the accepted writes are applied.
    pub(crate) async fn drain(&self) {
        loop {
            let drained = self.drained.notified();
            {
                let mut queue = lock(&self.queue);
                queue.is_closed = true;
                if queue.is_idle() {
                    return;
                }
            }
            drained.await;
        }
    }

    /// Fails all requests. Those whose commits were never proposed can be retried.
    pub(crate) fn close(&self) {
        let queue = std::mem::replace(&mut *lock(&self.queue), Queue { is_closed: true, ..Queue::default() });
        queue.waiting.into_iter().for_each(|waiting| _ = waiting.send(Err(Error::NotLeader)));
        self.drained.notify_waiters();
        let garbage = (std::mem::take(&mut *lock(&self.working)), queue.commits);
        self.host.offload(Box::new(move || drop(garbage)));
    }

    /// Gives a bootstrapped store its first index.
    pub(crate) async fn initialize(&self) -> Outcome {
        let index = self.host.first_index();
        let changes = vec![Change::Indexes { keys: index, sessions: index, forgotten: 0 }];
        self.write(|store, now| {
            let commit = Commit { index, changes };
            store.apply(now, commit.clone());
            ((), Some(commit))
        })
        .await
    }

    pub(crate) async fn write<T>(
        &self,
        request: impl FnOnce(&mut Store, Time) -> (T, Option<Commit>),
    ) -> Result<T, Error> {
        let (value, wait) = {
            let _writing = self.writing.read().await;
            self.execute(request)?
        };
        self.settle(wait).await.map(|()| value)
    }

    /// As [`write`](Self::write), on another thread.
    pub(crate) async fn write_large<T: Send + 'static>(
        self: &Arc<Self>,
        request: impl FnOnce(&mut Store, Time) -> (T, Option<Commit>) + Send + 'static,
    ) -> Result<T, Error> {
        let (value, wait) = self.execute_large(request).await?;
        self.settle(wait).await.map(|()| value)
    }

    pub(crate) async fn renew(&self, id: SessionId) -> Result<Option<Session>, Error> {
        let renew_in_time = |store: &mut Store, now| {
            ((!store.is_overdue(now, id)).then(|| store.renew_session(now, id).cloned()), None)
        };
        let (session, wait) = match self.execute(renew_in_time)? {
            (Some(session), wait) => (session, wait),
            // A large write may be expiring the session right now.
            (None, _) => {
                let _writing = self.writing.read().await;
                self.execute(|store, now| (store.renew_session(now, id).cloned(), None))?
            }
        };
        match session {
            Some(_) if bug!(self.host, UnconfirmedRenewal) => {}
            // It does not wait for earlier commits, so that a large restore cannot make a lease run out.
            Some(_) => self.confirm().await?,
            None => self.settle(wait).await?,
        }
        Ok(session)
    }

    /// Runs a request and queues its commit. Unless it is a renewal, the caller holds `writing`.
    fn execute<T>(
        &self,
        request: impl FnOnce(&mut Store, Time) -> (T, Option<Commit>),
    ) -> Result<(T, Wait), Error> {
        let mut working = lock(&self.working);
        let next_expiry = working.next_expiry();
        let (value, commit) = request(&mut working, self.machine.now());
        if working.next_expiry().is_some_and(|next| next_expiry.is_none_or(|before| next < before)) {
            self.has_new_session.notify_one();
        }
        Ok((value, self.enqueue(commit.as_ref().map_or(0, written_bytes), commit.map(Queued::Changes))?))
    }

    /// The request must not create a session.
    async fn execute_large<T: Send + 'static>(
        self: &Arc<Self>,
        request: impl FnOnce(&mut Store, Time) -> (T, Option<Commit>) + Send + 'static,
    ) -> Result<(T, Wait), Error> {
        let writing = Arc::clone(&self.writing).write_owned().await;
        let (leader, now) = (Arc::clone(self), self.machine.now());
        let execute = move || {
            let mut store = lock(&leader.working).clone();
            let (value, mut commit) = request(&mut store, now);
            let range = commit.as_ref().and_then(|commit| leader.as_range(&store, commit));
            let (bytes, mut working) = (commit.as_ref().map_or(0, written_bytes), lock(&leader.working));
            store.adopt_renewals(&working, &commit);
            // The keys of a range are freed after the locks are released.
            let wait = leader.enqueue(bytes, range.or_else(|| commit.take().map(Queued::Changes)))?;
            std::mem::swap(&mut *working, &mut store);
            drop((working, writing));
            Ok((value, wait))
        };
        offload(&*self.host, execute).await.map_err(|_| Error::Unknown)?
    }

    /// The caller holds `working`, so that commits are queued in order.
    fn enqueue(&self, bytes: u64, commit: Option<Queued>) -> Result<Wait, Error> {
        let mut queue = lock(&self.queue);
        if queue.is_closed {
            return Err(Error::NotLeader);
        }
        if commit.is_none() && queue.is_idle() {
            return Ok(Wait::Observed(None));
        }
        let (sender, receiver) = oneshot::channel();
        let wait = if commit.is_some() { Wait::Commit(receiver) } else { Wait::Observed(Some(receiver)) };
        queue.bytes += bytes;
        queue.commits.extend(commit);
        queue.waiting.push(sender);
        self.has_batch.notify_one();
        Ok(wait)
    }

    async fn settle(&self, wait: Wait) -> Outcome {
        match wait {
            Wait::Commit(applied) => applied.await.unwrap_or(Err(Error::Unknown)),
            Wait::Observed(applied) => {
                if let Some(applied) = applied {
                    applied.await.unwrap_or(Err(Error::NotLeader))?;
                }
                self.confirm().await
            }
        }
    }

    /// Waits for a round of heartbeats that starts after this call. No other replica can have led before that round.
    pub(crate) async fn confirm(&self) -> Outcome {
        let (sender, receiver) = oneshot::channel();
        {
            let mut queue = lock(&self.queue);
            if queue.is_closed {
                return Err(Error::NotLeader);
            }
            queue.unconfirmed.push(sender);
        }
        self.has_unconfirmed.notify_one();
        receiver.await.map_err(|_| Error::NotLeader)
    }

    async fn confirm_rounds(&self, member: &Member) {
        let settings = &member.shared.settings;
        loop {
            tokio::select! {
                biased;
                () = self.has_unconfirmed.notified() => {}
                () = sleep(settings.heartbeat) => {}
            }
            member.update_current_at();
            let waiting = std::mem::take(&mut lock(&self.queue).unconfirmed);
            if waiting.is_empty() && member.quorum_silence() <= settings.election_timeout_max() {
                continue;
            }
            // The first round also fails if this process was paused while it ran.
            if member.confirm_leadership().await != Some(self.term)
                && member.confirm_leadership().await != Some(self.term)
            {
                return;
            }
            waiting.into_iter().for_each(|waiting| _ = waiting.send(()));
        }
    }

    /// Returns when a proposal has failed or was skipped. The outcome of its batch is then unknown.
    async fn propose_batches(
        &self,
        member: &Member,
        to_share: &mpsc::Sender<Vec<Written>>,
    ) -> Option<Infallible> {
        let mut sequence = 0;
        loop {
            self.has_batch.notified().await;
            let (commits, waiting, size) = {
                let mut queue = lock(&self.queue);
                queue.is_batch_in_flight = true;
                (std::mem::take(&mut queue.commits), std::mem::take(&mut queue.waiting), queue.bytes)
            };
            let Batch { mut bytes, piece_len, written } = self.encode(commits, size).await?;
            let mut in_flight = VecDeque::new();
            while !bytes.is_empty() || !in_flight.is_empty() {
                if bytes.is_empty() || in_flight.len() == PIECES_IN_FLIGHT_MAX {
                    let applied: Applied = in_flight.pop_front()?;
                    applied.await.ok()?.ok().filter(|response| response.data)?;
                    continue;
                }
                let part = bytes.split_to(bytes.len().min(piece_len));
                let piece = Piece { epoch: self.epoch, sequence, is_last: bytes.is_empty(), bytes: part };
                in_flight.push_back(self.propose(member, Proposal::Piece(piece)).await?);
                sequence += 1;
            }
            waiting.into_iter().for_each(|waiting| _ = waiting.send(Ok(())));
            {
                let mut queue = lock(&self.queue);
                (queue.is_batch_in_flight, queue.bytes) = (false, queue.bytes.saturating_sub(size));
            }
            self.drained.notify_waiters();
            if !written.is_empty() {
                to_share.send(written).await.ok()?;
            }
        }
    }

    async fn propose(&self, member: &Member, proposal: Proposal) -> Option<Applied> {
        let (responder, receiver) = ProgressResponder::complete_only();
        #[cfg(feature = "testing")]
        match self.host.proposal_fate() {
            crate::ProposalFate::Accepted => {}
            crate::ProposalFate::Rejected => return Some(receiver),
            crate::ProposalFate::Late(delay) => {
                let raft = member.raft.clone();
                crate::runtime::spawn(Box::pin(async move {
                    sleep(delay).await;
                    raft.client_write(proposal).await
                }));
                return Some(receiver);
            }
        }
        member.raft.client_write_ff(proposal, Some(responder)).await.ok()?;
        Some(receiver)
    }

    async fn expire_sessions(self: &Arc<Self>) -> Infallible {
        let expire = |store: &mut Store, now| ((), store.expire(now));
        loop {
            for _ in 0..EXPIRIES_PER_TURN {
                let is_large = {
                    let working = lock(&self.working);
                    working.overdue(self.machine.now()).map(|id| holds_many_locks(&working, id))
                };
                // No client waits for these commits.
                match is_large {
                    None => break,
                    Some(true) => drop(self.execute_large(expire).await),
                    Some(false) => {
                        let _writing = self.writing.read().await;
                        drop(self.execute(expire));
                    }
                }
            }
            let next = lock(&self.working).next_expiry().map(|end| end.since(self.machine.now()));
            tokio::task::yield_now().await;
            tokio::select! {
                biased;
                () = self.has_new_session.notified() => {}
                () = sleep(next.unwrap_or_default()), if next.is_some() => {}
            }
        }
    }
}
