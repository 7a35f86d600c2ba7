//! Verifies the members that claim to be servers, and keeps what each of them has said over TLS.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::Method;
use tidings_agent_access::Mode as AclMode;
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_core::Status;
use tidings_core::registry::REPLICA_PROPERTY;
use tidings_tokio::Handle;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::announce;
use crate::forward::message::write_request;
use crate::statement::{PATH, Statement, Statements};
use crate::tls::{Chain, Mode, Policy, StoreTls};

const TIMEOUT: Duration = Duration::from_secs(5);
/// The shortest time between two requests to one member. It doubles with each failure.
const PAUSE: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// A server is asked this often even if its gossip stays the same.
const REFRESH_INTERVAL: Duration = Duration::from_secs(600);
/// Unverified members that are asked at a time. They never delay a verified one.
const UNVERIFIED_MAX: usize = 16;

pub(super) struct Servers {
    tls: StoreTls,
    state: Mutex<State>,
    /// Notified when a request has ended.
    pub(super) changed: Notify,
    log: Log,
}

#[derive(Default)]
struct State {
    candidates: BTreeMap<String, Candidate>,
    /// All candidates had been asked at some point.
    has_asked_all: bool,
}

struct Candidate {
    /// What gossip says. A change is a reason to ask again.
    hint: (Statement, Status),
    policy: Arc<Policy>,
    is_outdated: bool,
    verified: Option<(Statement, Chain)>,
    /// When the last request ended.
    asked: Option<Instant>,
    failures: u32,
    is_being_asked: bool,
}

impl Candidate {
    /// `None`: at once.
    fn due(&self, has_problem: bool) -> Option<Instant> {
        let pause = match self.failures {
            _ if self.is_outdated => PAUSE,
            0 if has_problem => PAUSE_MAX,
            0 => REFRESH_INTERVAL,
            failures => PAUSE_MAX.min(PAUSE * (1 << failures.min(10))),
        };
        Some(self.asked? + pause)
    }
}

impl Servers {
    pub(super) fn new(tls: StoreTls, log: Log) -> Arc<Servers> {
        Arc::new(Servers { tls, state: Mutex::default(), changed: Notify::new(), log })
    }

    /// `None` unless TLS is required, in which case nothing else counts.
    pub(super) fn verified(&self) -> Option<Statements> {
        self.tls.is_required().then(|| {
            let candidates = &lock(&self.state).candidates;
            candidates
                .iter()
                .filter_map(|(name, it)| Some((name.clone(), it.verified.as_ref()?.0.clone())))
                .collect()
        })
    }

    pub(super) fn acl_mode_of(&self, name: &str) -> Option<AclMode> {
        Some(announce::mode_in(&lock(&self.state).candidates.get(name)?.verified.as_ref()?.0))
    }

    /// Whether a live member that may be a server has not been asked yet.
    pub(super) fn is_pending(&self) -> bool {
        self.tls.is_required() && lock(&self.state).is_pending()
    }

    pub(super) fn is_synced(&self) -> bool {
        !self.tls.is_required() || lock(&self.state).has_asked_all
    }

    /// The members whose announcement of a store is ignored.
    pub(super) fn unverified_hosts(&self) -> Vec<String> {
        let is_ignored = |it: &Candidate| {
            self.tls.is_required()
                && it.verified.is_none()
                && it.hint.0.announcement.is_some()
                && it.hint.1 != Status::Left
        };
        lock(&self.state)
            .candidates
            .iter()
            .filter(|(_, it)| is_ignored(it))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Starts the requests that are due, and returns the time until the next one. It also runs while TLS is only
    /// preferred, so that problems show before it is required.
    ///
    /// Adverts change with every election, so only a replica verifies them. To other agents, an advert only suggests which
    /// verified server to try.
    pub(super) fn refresh(self: &Arc<Self>, catalog: &LiveCatalog, is_replica: bool) -> Option<Duration> {
        let mut state = lock(&self.state);
        if self.tls.mode() < Mode::Prefer {
            state.candidates.clear();
        } else {
            state.read_gossip(catalog, is_replica, &self.tls.policy());
        }
        state.has_asked_all |= !state.is_pending();
        self.tls.retain_peers(|name| state.candidates.get(name).is_some_and(|it| it.hint.1 == Status::Alive));
        let mut unverified =
            state.candidates.values().filter(|it| it.is_being_asked && it.verified.is_none()).count();
        let idle =
            state.candidates.iter_mut().filter(|(_, it)| !it.is_being_asked && it.hint.1 != Status::Left);
        let mut idle: Vec<_> =
            idle.map(|(name, it)| (it.due(self.tls.problem_of(name).is_some()), name, it)).collect();
        idle.sort_by_key(|(due, ..)| *due);
        for (due, name, candidate) in idle {
            if let Some(wait) = due.map(|due| due - Instant::now()).filter(|wait| !wait.is_zero()) {
                // Another request may find a problem meanwhile.
                return Some(wait.min(6 * PAUSE_MAX));
            }
            unverified += usize::from(candidate.verified.is_none());
            if candidate.verified.is_some() || unverified <= UNVERIFIED_MAX {
                (candidate.is_being_asked, candidate.is_outdated) = (true, false);
                task::spawn(Arc::clone(self).ask(catalog.node().clone(), name.clone()));
            }
        }
        None
    }

    async fn ask(self: Arc<Self>, node: Handle, name: String) {
        let request = write_request(&Request::of_agent(Method::GET, PATH.to_owned()), &Params::default());
        let is_reported = self.tls.problem_of(&name).is_some();
        let response = timeout(TIMEOUT, self.tls.ask_verified(&node, &name, request)).await.ok().flatten();
        let verified = response.and_then(|(json, chain)| Some((serde_json::from_slice(&json).ok()?, chain)));
        if let Some(problem) = self.tls.problem_of(&name).filter(|_| !is_reported) {
            self.log
                .warn("store", format_args!("Cannot verify that {} is a server: {problem}", Quoted(&name)));
        }
        if let Some(it) = lock(&self.state).candidates.get_mut(&name) {
            (it.asked, it.is_being_asked) = (Some(Instant::now()), false);
            it.failures = if verified.is_some() { 0 } else { it.failures.saturating_add(1) };
            // A server that is down still counts, unless it has given up its role or this agent no longer trusts its CA.
            let earlier =
                it.verified.take().filter(|(_, chain)| it.hint.0.has_role() && self.tls.is_server(chain));
            it.verified = verified.or(earlier);
        }
        self.changed.notify_one();
    }
}

impl State {
    fn is_pending(&self) -> bool {
        self.candidates.values().any(|it| it.asked.is_none() && it.hint.1 == Status::Alive)
    }

    /// Runs in time proportional to the number of members.
    fn read_gossip(&mut self, catalog: &LiveCatalog, is_replica: bool, policy: &Arc<Policy>) {
        let (view, registry) = (catalog.node().view(), catalog.node().registry());
        let (hosts, mut names) = (announce::holders(catalog, false), BTreeSet::new());
        for member in view.iter().filter(|member| member.name() != view.local_name()) {
            let name = member.name();
            let verified = self.candidates.get(name).and_then(|it| it.verified.as_ref());
            let has_role = verified.is_some_and(|(statement, _)| statement.has_role());
            if !has_role && !hosts.contains(name) && registry.property(name, REPLICA_PROPERTY).is_none() {
                continue;
            }
            let mut hint = (Statement::of(&registry, name), member.status());
            hint.0.advert.iter_mut().filter(|_| !is_replica).for_each(String::clear);
            let candidate = self.candidates.entry(name.to_owned()).or_insert_with(|| Candidate {
                hint: hint.clone(),
                policy: Arc::clone(policy),
                is_outdated: true,
                verified: None,
                asked: None,
                failures: 0,
                is_being_asked: false,
            });
            if candidate.hint != hint || !Arc::ptr_eq(&candidate.policy, policy) {
                (candidate.hint, candidate.policy) = (hint, Arc::clone(policy));
                (candidate.is_outdated, candidate.failures) = (true, 0);
            }
            names.insert(name);
        }
        self.candidates.retain(|name, it| it.is_being_asked || names.contains(name.as_str()));
    }
}
