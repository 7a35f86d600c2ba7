//! Decides the next change of the members.

#[cfg(test)]
mod model;
mod size;
mod spares;
mod voters;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

pub(super) use self::spares::LEARNER_GRACE;
use self::voters::Rank;
pub(super) use self::voters::STABILIZATION_TIME;
use crate::host::Settings;
use crate::links::Failure;
use crate::status::{MemberState, Peer, StoreName};

/// A voter that has been silent or failing for this long is replaced. Until then, it may be restarting.
const RESTART_GRACE: Duration = Duration::from_secs(60);

/// What the leader knows about a member.
#[derive(Clone, Debug)]
pub(super) struct Observed {
    pub(super) state: MemberState,
    /// The time since its last response.
    pub(super) silence: Duration,
    pub(super) round_trip: Duration,
    /// The time since `state.is_current` last changed, or since this leader first saw the member.
    pub(super) stable_for: Duration,
    /// How many times in a row it has gone silent or lost its connection before it had been up to date for [`STABILIZATION_TIME`].
    pub(super) short_lives: u8,
    pub(super) failure: Option<Failure>,
    /// Its node has left the cluster, and it is silent. Only an elastic leader takes that into account.
    pub(super) is_gone: bool,
    /// It is a voter that stays one however long it is down, or however often it crashes. See [`KEEP_FAILED_VOTERS`](super::KEEP_FAILED_VOTERS).
    pub(super) is_kept: bool,
}

impl Observed {
    /// For how long it has been silent, or has rejected all data.
    fn outage(&self) -> Duration {
        self.silence.max(self.failure.as_ref().map_or(Duration::ZERO, |it| it.duration))
    }

    /// One short life proves nothing: an operator may have restarted it twice.
    pub(super) const fn keeps_crashing(&self) -> bool {
        self.short_lives > 1
    }

    /// Whether a quorum can rely on it right now.
    pub(super) fn is_working(&self, settings: &Settings) -> bool {
        self.state.is_current && self.silence < settings.election_timeout_max()
    }
}

/// Why a spare has not become a voter.
pub(super) struct Setback {
    pub(super) reason: String,
    /// It is not invited again before then.
    pub(super) retry_at: Instant,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Idle,
    /// This learner is catching up.
    Await(String),
    /// This learner has caught up, but has not been healthy for long enough.
    AwaitStable(String),
    /// This node was removed, and becomes a spare as soon as it learns that.
    AwaitSpare(String),
    /// No spare is running. The text says what to do, once that is due.
    NoSpare(Option<String>),
    /// A learner is ready, but may not replace the voter that is down. The text says what to do.
    Kept(String),
    /// Why the spares cannot be used.
    Blocked(String),
    Invite {
        replica: u64,
        node: String,
    },
    SetVoters(BTreeSet<u64>),
    /// Records the new node name of a replica.
    Rename(u64, String),
    /// With the reason, unless the learner is merely no longer needed.
    RemoveLearner(u64, Option<String>),
}

pub(super) struct Situation<'a> {
    pub(super) settings: &'a Settings,
    /// This agent's `-store=N`, which a reload can change.
    pub(super) configured_voters: u8,
    pub(super) store: &'a StoreName,
    pub(super) store_size: u64,
    pub(super) members: &'a [Observed],
    pub(super) peers: &'a [Peer],
    /// By node, because a spare changes its ID each time.
    pub(super) setbacks: &'a BTreeMap<String, Setback>,
    /// The voter that has asked to leave.
    pub(super) leaving: Option<u64>,
    /// The store was bootstrapped, and has never served a request.
    pub(super) is_new: bool,
    /// The data of some replica differs from the leader's.
    pub(super) has_difference: bool,
    /// See [`Cluster::has_other_store`](crate::status::Cluster::has_other_store).
    pub(super) has_other_store: bool,
}

impl Situation<'_> {
    pub(super) fn plan(&self) -> Step {
        if let Some(step) = self.drop_learner() {
            return step;
        }
        let otherwise = self.adjust_learners();
        // A new store starts to serve after its first change, and should have all its voters by then.
        let is_incomplete = self.is_new && matches!(otherwise, Step::Invite { .. } | Step::Await(_));
        self.next_voters().filter(|_| !is_incomplete).unwrap_or(otherwise)
    }

    /// Adds or removes a learner, or says what the next change of the voters is waiting for.
    fn adjust_learners(&self) -> Step {
        let (settings, needed) = (self.settings, self.learners_needed());
        let mut learners = Vec::from_iter(self.learners());
        learners.sort_by_key(|it| (self.rank(it), !it.state.is_current));
        // A new leader does not know yet who is away or leaving.
        let is_settled =
            |it: &Observed| it.state.is_current && it.stable_for > settings.election_timeout_max();
        if let Some(extra) = learners.get(needed).filter(|_| self.voters().all(is_settled)) {
            return Step::RemoveLearner(extra.state.replica, None);
        }
        let pending = learners.iter().rfind(|it| self.rank(it) != Rank::StableLearner).map(|it| {
            let node = it.state.node.clone();
            if it.is_working(settings) { Step::AwaitStable(node) } else { Step::Await(node) }
        });
        let kept = self.voters().find(|it| it.is_kept && it.outage() >= RESTART_GRACE);
        let kept = kept.map(|Observed { state: MemberState { node, .. }, .. }| {
            format!(
                "{node} stays a voter, because CleanupDeadServers is off: start it, or run `tidings force-leave {node}`"
            )
        });
        if learners.len() >= needed {
            return pending.or(kept.map(Step::Kept)).unwrap_or(Step::Idle);
        }
        let due = self.voters().filter(|it| self.is_due(it)).min_by_key(|it| Reverse(self.rank(it)));
        // A lack of spares matters more to an operator than a wait that ends by itself, unless that wait leads to a replacement.
        let pending = pending.filter(|step| due.is_some() || !matches!(step, Step::AwaitStable(_)));
        match (self.find_spare(), pending) {
            (Some(invite @ Step::Invite { .. }), _) => invite,
            (_, Some(step)) | (Some(step), _) => step,
            _ if due.is_none() && (kept.is_some() || self.growth() == 0) => Step::NoSpare(kept),
            _ => Step::NoSpare(Some(self.advice(due, needed - learners.len()))),
        }
    }

    /// What an operator can do about a lack of spares. `due` is a voter that should be replaced.
    fn advice(&self, due: Option<&Observed>, missing: usize) -> String {
        let n = self.configured_voters;
        match (due.map(|it| &it.state.node), self.settings.is_elastic) {
            (Some(node), false) => {
                format!("waiting for a spare to replace {node}: start an agent with -store={n}")
            }
            (None, false) => format!("waiting for spares: start {missing} more with -store={n}"),
            (Some(node), true) if self.may_drop(due) => {
                format!(
                    "waiting for a server to replace {node}: start one, or run `tidings force-leave {node}`"
                )
            }
            (Some(node), true) => format!("waiting for a server to replace {node}: start one"),
            (None, true) => format!("waiting for servers: start {missing} more"),
        }
    }

    fn voters(&self) -> impl Iterator<Item = &Observed> + Clone {
        self.members.iter().filter(|it| it.state.is_voter)
    }

    fn learners(&self) -> impl Iterator<Item = &Observed> {
        self.members.iter().filter(|it| !it.state.is_voter)
    }

    fn is_leaving(&self, voter: &Observed) -> bool {
        Some(voter.state.replica) == self.leaving
    }

    fn has_new_id(&self, member: &Observed) -> bool {
        self.peers.iter().any(|it| it.node == member.state.node && it.advert.replica != member.state.replica)
    }

    /// Gossip can be outdated, so a new ID counts only if the member does not respond.
    fn is_lost(&self, member: &Observed) -> bool {
        member.outage() >= RESTART_GRACE && !member.is_kept
            || member.is_gone
            || member.silence >= self.settings.current_within() && self.has_new_id(member)
    }

    fn is_alive(&self, member: &Observed) -> bool {
        self.peers.iter().any(|it| it.is_alive && it.node == member.state.node)
    }
}
