//! Tracks whether this agent has found its cluster, for lookups, the readiness endpoint and for `doctor`.
//!
//! An agent that is alone may be a cluster of one, or a host that cannot join. Only its join attempts tell the two apart.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tidings_agent_runtime::util::mutex::lock;
use tidings_core::{CommandError, Event, JoinFailure, Member, MemberEventKind, Status, View};
use tidings_tokio::{Error, Handle, Joined};
use tokio::time::Instant;

/// How long a failed `tidings join` is reported. `doctor` remembers its other observations equally long.
const COMMAND_MEMORY: Duration = Duration::from_secs(180);
/// Maximum number of addresses or failures kept for each join method.
const ADDRESSES_MAX: usize = 64;

/// A way in which an agent joins its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JoinMethod {
    RetryJoin,
    StartJoin,
    Snapshot,
    Mdns,
    /// An agent in Consul mode that cannot be a cluster by itself waits for any join, even without seeds.
    Any,
    /// A client's request. It does not affect readiness, or a typo would take a single-node cluster out of service.
    Command,
}

/// A join that has not succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// There is no result yet for these addresses.
    Pending(Vec<String>),
    Failed(Vec<JoinFailure>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// The agent expects other members, and has reached none.
    Joining,
    /// It has joined, but has not received the catalog yet.
    Syncing,
    Ready,
    Leaving,
}

/// The error for a lookup whose result would lack the other nodes.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error(
    "This agent has not joined its cluster and received the catalog yet. Run `tidings doctor` \
     to see why. To serve lookups from this agent's own services in the meantime, set serve_before_join = true"
)]
pub struct NotJoined;

#[derive(Default)]
pub struct JoinState(Mutex<State>);

#[derive(Default)]
struct State {
    /// The latest attempt of each method and its time, since the last successful join.
    attempts: BTreeMap<JoinMethod, (Attempt, Instant)>,
    /// No seeds are configured, so the members of the snapshot take their place.
    seeds_are_from_snapshot: bool,
    /// The snapshot's members have all been tried, and those that did not respond are listed as failed.
    has_rejoin_ended: bool,
    has_joined: bool,
    /// When the agent started on a restored store, whose cluster probably has other members.
    restored_at: Option<Instant>,
    /// Readiness is permanent. Otherwise a network partition would take every agent out of its load balancer.
    was_ready: bool,
}

impl JoinState {
    /// Records that a join through these addresses has begun, or is about to. Configured seeds must be recorded before
    /// the snapshot.
    pub fn begin(&self, method: JoinMethod, addresses: impl IntoIterator<Item = String>) {
        let mut state = lock(&self.0);
        if method == JoinMethod::Snapshot {
            let configured = [JoinMethod::RetryJoin, JoinMethod::StartJoin];
            state.seeds_are_from_snapshot = !configured.iter().any(|it| state.attempts.contains_key(it));
        }
        // During a retry, the errors of the last attempt are more useful than "no result yet".
        let pending = Attempt::Pending(addresses.into_iter().take(ADDRESSES_MAX).collect());
        state.attempts.entry(method).or_insert((pending, Instant::now()));
    }

    /// Records that this is the agent's first start on a store that was restored from a backup.
    pub fn start_on_restored_store(&self) {
        lock(&self.0).restored_at = Some(Instant::now());
    }

    /// The time since that start, unless the agent has met another member.
    pub fn time_alone_since_restore(&self, view: &View) -> Option<Duration> {
        let state = lock(&self.0);
        state.restored_at.filter(|_| !state.has_joined && peers(view).next().is_none()).map(|it| it.elapsed())
    }

    /// Whether any join has begun that has not succeeded.
    pub fn is_join_expected(&self) -> bool {
        !lock(&self.0).attempts.is_empty()
    }

    /// Records the result of a join.
    pub fn finish(&self, method: JoinMethod, result: &Result<Joined, Error>) {
        match result {
            Ok(_) => lock(&self.0).on_joined(),
            Err(Error::Command(CommandError::Join(failures) | CommandError::OnlyItself(failures))) => {
                self.set_failures(method, failures);
            }
            // The node has stopped, or has too many joins in progress. Neither says anything about the addresses.
            Err(_) => {}
        }
    }

    /// Replaces the errors of a method. An empty list means that the method has found no other agent to join.
    pub fn set_failures(&self, method: JoinMethod, failures: &[JoinFailure]) {
        lock(&self.0).set_failures(method, failures);
    }

    /// Records that the members of the snapshot have all been tried.
    pub fn end_rejoin(&self) {
        lock(&self.0).has_rejoin_ended = true;
    }

    pub fn on_event(&self, event: &Event, node: &Handle) {
        let is_peer = |member: &Member| member.name() != node.config().name;
        match event {
            Event::Members(event)
                if event.kind == MemberEventKind::Join && event.members.iter().any(is_peer) =>
            {
                lock(&self.0).on_joined();
            }
            // Once joined, an unreachable seed is not a failure.
            Event::SeedsTried(round) if round.alone && (round.itself || !round.failures.is_empty()) => {
                let mut state = lock(&self.0);
                let method =
                    if state.seeds_are_from_snapshot { JoinMethod::Snapshot } else { JoinMethod::RetryJoin };
                state.set_failures(method, &round.failures);
            }
            _ => {}
        }
    }

    pub async fn readiness(&self, node: &Handle) -> Readiness {
        let view = node.view();
        if view.local().is_none_or(|own| matches!(own.status(), Status::Leaving | Status::Left)) {
            return Readiness::Leaving;
        }
        if let Some(readiness) = lock(&self.0).readiness_without_sync(&view) {
            return readiness;
        }
        // Serf agents have no catalog to sync with.
        let has_only_serf_peers =
            peers(&view).next().is_some() && peers(&view).all(|member| !member.identity().keeps_registry());
        if has_only_serf_peers || node.inspect(|node| node.is_synced()).await.unwrap_or(false) {
            lock(&self.0).was_ready = true;
            return Readiness::Ready;
        }
        Readiness::Syncing
    }

    /// The attempts that explain why this agent is alone. Empty if it is not alone, or is meant to be.
    pub fn unsuccessful(&self, view: &View) -> Vec<(JoinMethod, Attempt)> {
        let state = lock(&self.0);
        // An agent that has lost its peers gets findings about them instead.
        if peers(view).next().is_some() || state.has_joined && has_failed_members(view) {
            return Vec::new();
        }
        let is_current = |method: JoinMethod, attempt: &Attempt, at: &Instant| match (method, attempt) {
            (JoinMethod::Command, Attempt::Pending(_)) => false,
            (JoinMethod::Command, Attempt::Failed(_)) => at.elapsed() < COMMAND_MEMORY,
            (_, Attempt::Pending(_)) if state.has_joined => false,
            (JoinMethod::Any, _) => state.attempts.len() == 1,
            _ => state.is_awaited(method, view),
        };
        let current =
            state.attempts.iter().filter(|(method, (attempt, at))| is_current(**method, attempt, at));
        current.map(|(method, (attempt, _))| (*method, attempt.clone())).collect()
    }
}

impl State {
    fn set_failures(&mut self, method: JoinMethod, failures: &[JoinFailure]) {
        if failures.is_empty() {
            self.attempts.remove(&method);
        } else {
            let failed = Attempt::Failed(failures.iter().take(ADDRESSES_MAX).cloned().collect());
            self.attempts.insert(method, (failed, Instant::now()));
        }
    }

    fn on_joined(&mut self) {
        // The first member of a cluster stays ready while the second one joins it.
        self.was_ready |=
            !self.has_joined && self.attempts.keys().all(|method| *method == JoinMethod::Command);
        self.has_joined = true;
        self.attempts.clear();
    }

    /// Whether the agent waits for an attempt of this method. If the members of the snapshot are its seeds, it waits
    /// until an operator has removed them all. Otherwise it tries them once.
    fn is_awaited(&self, method: JoinMethod, view: &View) -> bool {
        match method {
            JoinMethod::Command => false,
            JoinMethod::Snapshot => {
                !self.has_rejoin_ended || self.seeds_are_from_snapshot && has_failed_members(view)
            }
            _ => true,
        }
    }

    fn expects_members(&self, view: &View) -> bool {
        self.attempts.keys().any(|method| self.is_awaited(*method, view))
    }

    /// `None` if the agent has joined, so that its readiness depends on the catalog.
    fn readiness_without_sync(&mut self, view: &View) -> Option<Readiness> {
        if !self.has_joined && peers(view).next().is_some() {
            // The view changes before the event arrives.
            self.on_joined();
        }
        self.was_ready |= !self.has_joined && !self.expects_members(view);
        match (self.was_ready, self.has_joined) {
            (true, _) => Some(Readiness::Ready),
            (false, false) => Some(Readiness::Joining),
            (false, true) => None,
        }
    }
}

/// The other live members.
fn peers(view: &View) -> impl Iterator<Item = &Member> {
    view.iter().filter(|member| member.status() == Status::Alive && member.name() != view.local_name())
}

fn has_failed_members(view: &View) -> bool {
    view.iter().any(|member| member.status() == Status::Failed)
}
