//! The agent that has the store: ours, where sessions of locks are leases on its disk or in etcd, or Consul's, which ends
//! them for other reasons, too.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use tidings_core::store::{Change, Commit, Condition, Entry, Failure, Operation, Session, SessionId, Store};
use tidings_core::{Node, StreamAction, StreamEvent, Time};
use tidings_sim::{Rider, RiderInput, RiderOutput, RiderStream, SeededRng};

use super::Setup;
use super::api::{self, Call, SessionFields, answer};
use super::connection::{Request, Response};
use super::etcd::{self, Etcd};
use super::history::{Shared, Stage};
use crate::discovery::clock::Clock;
use crate::support::durable::DurableStore;

/// How long a reader waits for a change.
const WAIT: Duration = Duration::from_secs(55);
/// Those that wait for an answer get a keep-alive in these intervals.
const KEEP_ALIVE: Duration = Duration::from_secs(2);
/// Consul or etcd ends a session before its time after so long, on average.
const INVALIDATION: Duration = Duration::from_secs(60);
/// The share of renewals right after which it does.
const INVALIDATED_AFTER_RENEWAL: f64 = 0.03;

/// How a session ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sessions {
    /// One TTL after its last renewal was received, or by its owner. Leases of our agents and ZooKeeper do.
    Leases,
    /// The same, but etcd also revokes live leases. The agent then keeps their keys locked for a while.
    Etcd,
    /// Also at any other moment: its node has failed or left, or a check is critical. Then no client gets the lock for
    /// the lock-delay.
    Consul,
}

/// What an agent may do wrong on purpose, to prove that it is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mistake {
    /// There is no lock-delay.
    ForgetsDelay,
    /// The lock-delay is shorter than the time in which work ends.
    ShortDelay,
    /// A lease ends before its time.
    ShortLease,
    /// The keys of a lease that etcd has revoked are free at once, as in version 0.2.0.
    TrustsRevocation,
    /// A store that is moved counts from the beginning.
    RestartsIndex,
}

/// A reader that waits for a change.
struct BlockingQuery {
    stream: RiderStream,
    key: Bytes,
    is_prefix: bool,
    after: u64,
    until: Time,
}

type Reply = (RiderStream, Response);

pub(super) struct Agent {
    setup: Setup,
    history: Shared,
    draw: SeededRng,
    clock: Clock,
    store: DurableStore<Reply>,
    /// Only with [`Sessions::Etcd`].
    etcd: Option<Etcd>,
    queries: Vec<BlockingQuery>,
    next_keep_alive: Time,
    /// When Consul or etcd ends a session before its time.
    next_invalidation: Time,
    out: VecDeque<RiderOutput>,
}

impl Rider for Agent {
    fn handle_input(&mut self, now: Time, _: &Node, input: RiderInput<'_>) {
        let now = self.clock.read(now);
        self.expire(now);
        match input {
            RiderInput::Started { kept } => self.start(now, kept),
            RiderInput::Stream { id, event: StreamEvent::Data(bytes) } => {
                self.serve(now, id, Call::parse(&Request::decode(bytes)));
            }
            RiderInput::Stream { id, event: StreamEvent::Closed | StreamEvent::Failed(_) } => {
                self.queries.retain(|query| query.stream != id);
                self.out.push_back(RiderOutput::Stream { id, action: StreamAction::Close });
            }
            RiderInput::Persisted { result, .. } => {
                let replies = self.store.on_persisted(now, result.is_ok(), |_, _, _| ());
                let is_written = replies.is_ok();
                if let Some(etcd) = self.etcd.as_mut().filter(|_| !is_written) {
                    etcd.on_write_failed(now);
                }
                for (stream, result) in replies.unwrap_or_else(|undone| undone) {
                    let refusal = || answer(StatusCode::INTERNAL_SERVER_ERROR, "the disk is full");
                    self.reply((stream, if is_written { result } else { refusal() }));
                }
            }
            _ => {}
        }
        self.clean_up_leases(now);
        self.answer_queries(now);
        self.out.extend(self.store.poll_write(now));
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        self.out.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        let queries = self.queries.iter().map(|query| query.until.min(self.next_keep_alive));
        let leases = self.etcd.as_ref().and_then(Etcd::poll_timeout);
        let next = queries.chain(self.store.next_end()).chain(leases).chain([self.next_invalidation]).min();
        next.map(|next| self.clock.moment(next))
    }
}

impl Agent {
    /// A new process on its host.
    pub(super) fn new(setup: Setup, history: Shared, mut draw: SeededRng) -> Self {
        let clock = Clock::of(&mut draw);
        let draw = draw.part(history.borrow_mut().number());
        let (store, next_invalidation) = (DurableStore::of(Store::new(), None), Time::MAX);
        let (queries, next_keep_alive, out) = (Vec::new(), Time::ZERO, VecDeque::new());
        let etcd = (setup.sessions == Sessions::Etcd).then(Etcd::default);
        Agent { setup, history, draw, clock, store, etcd, queries, next_keep_alive, next_invalidation, out }
    }

    fn has(&self, mistake: Mistake) -> bool {
        self.setup.mistake == Some(super::Mistake::Agent(mistake))
    }

    fn start(&mut self, now: Time, log: &[u8]) {
        self.store = if log.is_empty() {
            let last = std::mem::take(&mut self.history.borrow_mut().last_store);
            DurableStore::of(moved(&last, self.has(Mistake::RestartsIndex)), None)
        } else {
            DurableStore::open(now, log, None)
        };
        if let Some(etcd) = &mut self.etcd {
            for session in self.store.ahead.sessions() {
                etcd.keep_alive(now, session);
                etcd.record_renewal(now, session.id);
            }
        }
        self.plan_invalidation(now);
    }

    fn reply(&mut self, (id, answer): Reply) {
        for action in [StreamAction::Send(answer.encode()), StreamAction::Close] {
            self.out.push_back(RiderOutput::Stream { id, action });
        }
    }

    fn settle(&mut self, now: Time, commit: Option<Commit>, reply: Option<Reply>) {
        if let Some(reply) = self.store.settle(now, commit, reply) {
            self.reply(reply);
        }
    }

    /// Ends sessions whose time is over, and perhaps another one.
    fn expire(&mut self, now: Time) {
        while let Some(commit) = self.store.expire(now) {
            self.settle(now, Some(commit), None);
        }
        self.clean_up_leases(now);
        if now >= self.next_invalidation {
            self.plan_invalidation(now);
            let holders = self.store.ahead.with_prefix(b"").filter_map(|entry| entry.session);
            let holders: Vec<SessionId> = holders.collect();
            if let Some(holder) = holders.get(self.draw.index(holders.len())) {
                self.invalidate(now, *holder);
            }
        }
    }

    fn clean_up_leases(&mut self, now: Time) {
        let Some(etcd) = &mut self.etcd else { return };
        for session in etcd.clean_up(now, &self.store.ahead) {
            let commit = self.store.ahead.destroy_session(now, session);
            self.settle(now, commit, None);
        }
    }

    /// Whether etcd no longer has the session, although its keys may still be locked.
    fn is_revoked(&self, id: SessionId) -> bool {
        self.etcd.as_ref().is_some_and(|etcd| !etcd.is_live(id))
    }

    fn plan_invalidation(&mut self, now: Time) {
        if self.setup.sessions != Sessions::Leases {
            self.next_invalidation = now + self.draw.between(Duration::ZERO, 2 * INVALIDATION);
        }
    }

    fn invalidate(&mut self, now: Time, session: SessionId) {
        if self.history.borrow().is_calm {
            return;
        }
        if let Some(etcd) = &mut self.etcd {
            etcd.revoke(session);
        }
        if self.etcd.is_none() || self.has(Mistake::TrustsRevocation) {
            let commit = self.store.ahead.destroy_session(now, session);
            self.settle(now, commit, None);
        }
    }

    fn answer_queries(&mut self, now: Time) {
        let store = &self.store.durable;
        let is_due = |query: &mut BlockingQuery| {
            query.until <= now || api::index(store, &query.key, query.is_prefix) > query.after
        };
        let due: Vec<BlockingQuery> = self.queries.extract_if(.., is_due).collect();
        for BlockingQuery { stream, key, is_prefix, .. } in due {
            self.reply((stream, api::read(&self.store.durable, &key, is_prefix)));
        }
        if now >= self.next_keep_alive {
            self.next_keep_alive = now + KEEP_ALIVE;
            let keep_alive = || StreamAction::Send(Bytes::new());
            let streams = self.queries.iter().map(|query| query.stream);
            self.out.extend(streams.map(|id| RiderOutput::Stream { id, action: keep_alive() }));
        }
    }

    fn serve(&mut self, now: Time, stream: RiderStream, call: Call) {
        let (commit, answer) = match call {
            Call::Read { key, is_prefix, after: Some(after) } => {
                let until = now + WAIT;
                return self.queries.push(BlockingQuery { stream, key, is_prefix, after, until });
            }
            Call::Read { key, is_prefix, after: None } => {
                return self.reply((stream, api::read(&self.store.durable, &key, is_prefix)));
            }
            Call::Write(Operation::Put { condition: Condition::Lock(id), .. }) if self.is_revoked(id) => {
                (None, answer(StatusCode::INTERNAL_SERVER_ERROR, Failure::InvalidSession(id).to_string()))
            }
            Call::Write(operation) => {
                let locker = match operation {
                    Operation::Put { condition: Condition::Lock(id), .. } => Some(id),
                    _ => None,
                };
                let (outcome, commit) = self.store.ahead.transact(now, &[operation]);
                if let (Some(etcd), Some(id), Ok(_)) = (&mut self.etcd, locker, &outcome) {
                    etcd.record_renewal(now, id);
                }
                let failure = outcome.err().and_then(|failed| Some(failed.into_iter().next()?.failure));
                (
                    commit,
                    match failure {
                        None => answer(StatusCode::OK, "true"),
                        Some(failure @ Failure::InvalidSession(_)) => {
                            answer(StatusCode::INTERNAL_SERVER_ERROR, failure.to_string())
                        }
                        Some(_) => answer(StatusCode::OK, "false"),
                    },
                )
            }
            Call::Begin(fields) => {
                let session = self.session(&fields);
                if let Some(etcd) = &mut self.etcd {
                    etcd.keep_alive(now, &session);
                }
                let id = format!("{{\"ID\":\"{}\"}}", session.id);
                let commit = self.store.ahead.create_session(now, session).expect("it is new");
                (Some(commit), answer(StatusCode::OK, id))
            }
            Call::Renew(id) => return self.renew(now, stream, id),
            Call::End(id) => (self.store.ahead.destroy_session(now, id), answer(StatusCode::OK, "true")),
        };
        self.settle(now, commit, Some((stream, answer)));
    }

    fn renew(&mut self, now: Time, stream: RiderStream, id: SessionId) {
        self.store.durable.renew_session(now, id);
        let is_live = !self.is_revoked(id);
        let Some(session) = self.store.ahead.renew_session(now, id).filter(|_| is_live) else {
            return self.reply((stream, answer(StatusCode::NOT_FOUND, "no such session")));
        };
        if let Some(etcd) = &mut self.etcd {
            etcd.keep_alive(now, session);
            etcd.record_renewal(now, id);
        }
        self.reply((stream, answer(StatusCode::OK, "[]")));
        if self.store.ahead.held_by(id).next().is_some() {
            self.history.borrow_mut().renewal_is(Stage::Received);
        }
        if self.setup.sessions != Sessions::Leases && self.draw.chance(INVALIDATED_AFTER_RENEWAL) {
            self.invalidate(now, id);
        }
    }

    /// A session as each kind of agent makes it. The store ends it after twice its TTL.
    fn session(&self, fields: &SessionFields) -> Session {
        let id = self.history.borrow_mut().session_id();
        let (ttl, lock_delay) = match self.setup.sessions {
            Sessions::Etcd => {
                return Session { behavior: fields.behavior(), ..etcd::session(id, fields.lease()) };
            }
            Sessions::Leases if self.has(Mistake::ShortLease) => (fields.lease() / 3, Duration::ZERO),
            Sessions::Leases => (fields.lease() / 2, Duration::ZERO),
            Sessions::Consul if self.has(Mistake::ForgetsDelay) => (fields.ttl(), Duration::ZERO),
            Sessions::Consul if self.has(Mistake::ShortDelay) => (fields.ttl(), fields.lock_delay() / 2),
            Sessions::Consul => (fields.ttl(), fields.lock_delay()),
        };
        Session { ttl, lock_delay, behavior: fields.behavior(), ..Session::new(id) }
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.history.borrow_mut().last_store = std::mem::take(&mut self.store.durable);
    }
}

/// A new store with the keys of another one, but not its sessions. Its indexes continue above those of that one.
fn moved(last: &Store, restarts_index: bool) -> Store {
    let index = if restarts_index { 1 } else { last.index() + 1 };
    let indexes = Change::Indexes { keys: index, sessions: index, forgotten: index };
    let copies = last.with_prefix(b"").map(|entry| {
        let (create_index, modify_index) = (index, index);
        Change::Put(Entry { session: None, lock_index: 0, create_index, modify_index, ..entry.clone() })
    });
    let changes = [indexes].into_iter().chain(copies).collect();
    let mut store = Store::new();
    store.apply(Time::ZERO, Commit { index, changes });
    store
}
