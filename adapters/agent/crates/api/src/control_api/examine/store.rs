//! Findings about the store. Gossip can be healthy while every request for keys, sessions and locks fails.

use std::time::Duration;

use http::Method;
use tidings_agent_member::control::Control;
use tidings_agent_runtime::version;
use tidings_agent_store::StoreBackend;
use tidings_agent_store::etcd::EtcdHealth;
use tidings_agent_store::forward::{read_answer, write_request};
use tidings_agent_store::replicated::status::{ReplicaReport, ReplicaRow};
use tidings_agent_store::tracker::{Location, StoreState};
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::Body;
use tidings_core::RequestError;
use tidings_replica::Role;
use tokio::time::timeout;

use super::finding::Finding;
use super::recent::Recent;
use super::{divergence, other_stores, settings, store_tls};

/// The path at which the store host gives its [`own_finding`] to other members. HTTP does not serve it.
pub(crate) const PATH: &str = "/member/store/finding";
/// Time for the store host to accept that request, and for the whole exchange.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(3);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);
/// How long [`RecentFinding`] reuses a result.
const REUSE_TIME: Duration = Duration::from_secs(2);
/// A replica whose writes usually take this long is reported.
const SLOW_SYNC_MS: u64 = 200;

const ALL_FAIL: &str = "All KV, session and lock requests are failing.";
pub(super) const UNREACHABLE: &str = "store-unreachable";
pub const OUT_OF_SPACE: &str = "store-space";
const MISSING: &str = "store-missing";
const LEADERLESS: &str = "store-leaderless";
const DUPLICATE: &str = "store-duplicate";
const REPLACED: &str = "store-replaced";
const WRITE_FAILED: &str = "store-error";

/// The last result of [`findings`], for clients that poll.
pub type RecentFinding = Recent<Vec<Finding>>;

impl RecentFinding {
    pub async fn get(&self, control: &Control) -> Vec<Finding> {
        self.get_or(REUSE_TIME, findings(control)).await
    }
}

/// Whether a finding says that no member can use the store.
pub(super) fn is_outage(finding: &Finding) -> bool {
    seems_lost(finding) || [DUPLICATE, REPLACED].contains(&&*finding.trouble)
}

pub(super) fn seems_lost(finding: &Finding) -> bool {
    [MISSING, LEADERLESS].contains(&&*finding.trouble)
}

/// Probes the store that this agent uses. Finds nothing if it works, or if the cluster has never had one.
pub(super) async fn findings(control: &Control) -> Vec<Finding> {
    let Examined { report, finding, .. } = examine(control).await;
    finding.into_iter().chain(warnings(control, report.as_ref())).collect()
}

pub struct Examined {
    pub(crate) location: Location,
    /// Set if the store is replicated.
    pub report: Option<ReplicaReport>,
    pub(crate) finding: Option<Finding>,
}

pub async fn examine(control: &Control) -> Examined {
    // An agent without a catalog has no store, and its tracker never starts.
    if control.node().config().registry.enabled {
        let _ = timeout(RESPONSE_TIMEOUT, control.store().synced()).await;
    }
    let location = control.store().location();
    if let Some(replication) = &location.replication {
        let report =
            ReplicaReport::gather(control.node(), control.store().tls(), location.id.as_deref(), replication)
                .await;
        return Examined {
            finding: divergence::problem(&report).or_else(|| of_replicas(&report, location.id.is_some())),
            report: Some(report),
            location,
        };
    }
    let finding = match (&location.state, control.backend()) {
        (StoreState::Private, Some(backend)) => of_etcd(control, &backend).await,
        (StoreState::At { host }, _) => of_host(control, host.clone()).await,
        (StoreState::None | StoreState::Starting, None) => {
            settings::without_etcd(control, vec![control.node().config().name.clone()])
        }
        _ => own_finding(control),
    };
    Examined { location, report: None, finding }
}

fn of_replicas(report: &ReplicaReport, is_created: bool) -> Option<Finding> {
    // A reason can begin with the name of a node, so it is not capitalized.
    let waiting = &report.waiting;
    let advice = |default: &str| {
        if waiting.is_empty() { default.to_owned() } else { format!("Status: {}.", waiting.join("; ")) }
    };
    let Some(leader) = &report.leader else {
        let what = if is_created { "has no leader" } else { "has not been created yet" };
        let members = report.replicas.iter().map(|it| it.node.clone()).collect();
        let advice =
            advice("Check that the replicas are running, and can reach each other's gossip port over TCP.");
        return Some(Finding::new(
            LEADERLESS,
            members,
            format!("The replicated store {what}. {ALL_FAIL}"),
            advice,
        ));
    };
    if report.is_healthy() {
        return Some(out_of_space(leader, report.leader_status.shortage.as_ref()?));
    }
    let mut members: Vec<String> = report.failing_voters().map(|it| it.node.clone()).collect();
    let current = report.voters - members.len();
    let wanted = report.voters.max(report.wanted_voters.into());
    let defect = match current {
        _ if current == wanted => "its voters cannot all reach each other".to_owned(),
        1 => format!("only 1 of its {wanted} voters is up to date"),
        _ => format!("only {current} of its {wanted} voters are up to date"),
    };
    if members.is_empty() {
        members.extend(
            report.disconnected.iter().chain(report.disconnected.is_empty().then_some(leader)).cloned(),
        );
    }
    let seen = match report.failure_tolerance {
        0 => format!("The store is available, but {defect}. Another failure would make it unavailable."),
        more => format!("The store is available, but {defect}. It can lose {more} more."),
    };
    let advice = advice(
        if report.replicas.iter().any(|it| matches!(it.role, Some(Role::Spare | Role::Learner))) {
            "Start the missing agents again. A spare replaces a voter that stays down for 60 s, or 10 s in Consul mode."
        } else {
            "Start the missing agents again, or start a spare: there is none to replace them."
        },
    );
    Some(Finding::new("store-degraded", members, seen, advice))
}

fn out_of_space(host: &str, error: &str) -> Finding {
    let seen =
        "The store rejects writes that would make it larger. Reads, deletes, sessions and locks still work.";
    Finding::new(OUT_OF_SPACE, vec![host.to_owned()], seen, as_sentence(error))
}

/// Problems that leave the store working.
pub(crate) fn warnings(control: &Control, report: Option<&ReplicaReport>) -> Vec<Finding> {
    let mut found = other_stores::findings(control);
    found.extend(store_tls::findings(control));
    found.extend(of_backups(control));
    let Some(report @ ReplicaReport { replicas, leader, leader_status, .. }) = report else { return found };
    found.extend(divergence::warnings(report));
    for ReplicaRow { node, sync_ms, contact, .. } in replicas {
        if *sync_ms >= SLOW_SYNC_MS {
            let seen = format!(
                "The disk of the replica {node} takes {sync_ms} ms for a write, which delays writes and elections."
            );
            let advice = "Move the data directory to a faster disk, or move other work off this disk.";
            found.push(Finding::new("store-slow-disk", vec![node.clone()], seen, advice));
        }
        let heartbeat = leader_status.heartbeat_ms;
        if let Some((leader, time)) =
            leader.as_ref().zip(contact.map(|it| it.round_trip_ms).filter(|time| *time >= heartbeat))
        {
            let seen = format!(
                "The round trip between the replicas {leader} and {node} takes {time} ms, but store_heartbeat is {heartbeat} ms."
            );
            let advice = "Set store_heartbeat above the round-trip time on all replicas, or move them closer together.";
            found.push(Finding::new("store-slow-link", vec![leader.clone(), node.clone()], seen, advice));
        }
    }
    found
}

pub(super) fn of_backups(control: &Control) -> Option<Finding> {
    let (backups, members) = (control.store().backups(), vec![control.node().config().name.clone()]);
    let Some(problem) = backups.problem() else {
        let seen = format!("Fewer backups are kept than configured: {}.", backups.shortage()?);
        let advice = "New backups still work, and replace the oldest ones. Add disk space, which the next backup will \
                      notice, or lower `backup_keep` and reload.";
        return Some(Finding::new("store-backup-space", members, seen, advice));
    };
    let seen = format!("Scheduled backups are failing: {}.", problem.trim_end_matches('.'));
    let advice = "Check that `backup_dir` has free space, and is writable for the agent. Under systemd, it must be in \
                  ReadWritePaths. The agent retries every minute, and after a reload.";
    Some(Finding::new("store-backup", members, seen, advice))
}

/// What this agent knows to be wrong with the cluster's store, without contacting any other.
pub(crate) fn own_finding(control: &Control) -> Option<Finding> {
    let state = control.store().state();
    if state == (StoreState::Here { write_error: None }) {
        return Some(out_of_space(
            &control.node().config().name,
            &control.backend()?.shortage()?.to_string(),
        ));
    }
    let details = as_sentence(&state.problem()?);
    let (trouble, members, seen) = match state {
        StoreState::Away(away) => (MISSING, vec![away.host], format!("The store is missing. {ALL_FAIL}")),
        StoreState::Several(stores) => {
            let hosts = stores.hosts().cloned().collect();
            (DUPLICATE, hosts, format!("The cluster has more than one store. {ALL_FAIL}"))
        }
        StoreState::Replaced(replaced) => {
            let seen = format!(
                "The store on this host is not the store that the cluster has been using. {ALL_FAIL}"
            );
            (REPLACED, vec![replaced.host], seen)
        }
        StoreState::Here { .. } => (
            WRITE_FAILED,
            vec![control.node().config().name.clone()],
            "The store cannot write to its disk.".into(),
        ),
        StoreState::Starting
        | StoreState::None
        | StoreState::Private
        | StoreState::At { .. }
        | StoreState::Leaderless(_) => return None,
    };
    Some(Finding::new(trouble, members, seen, details))
}

/// Asks the store host, over the same kind of connection that forwarded requests use.
async fn of_host(control: &Control, host: String) -> Option<Finding> {
    let request = write_request(&Request::of_agent(Method::GET, PATH.to_owned()), &Params::default());
    let exchange = control.store().tls().ask(control.node(), &host, request, ACCEPT_TIMEOUT);
    let knows_request = version::release_of(&control.node().registry(), &host) >= Some((0, 3));
    let reason = match timeout(RESPONSE_TIMEOUT, exchange).await {
        Ok(Ok(response)) => {
            let Body::Written(json) = read_answer(&response).ok()?.body else { return None };
            return serde_json::from_slice(json.plain()).ok()?;
        }
        Ok(Err(RequestError::NotReached { reason, .. } | RequestError::AnswerLost { reason, .. })) => reason,
        Ok(Err(RequestError::Refused { reason, .. })) if knows_request => reason,
        // Version 0.2.0 rejects the request, which shows that the host is reachable.
        Ok(Err(_)) => return None,
        Err(_) => format!("no response within {} s", RESPONSE_TIMEOUT.as_secs()),
    };
    let own = &control.node().config().name;
    let seen = format!("This member hosts the store, but {own} cannot send requests to it: {reason}.");
    let advice = format!(
        "Check that the store host's agent is running, and that firewalls allow TCP from {own} to its gossip port."
    );
    Some(Finding { by: vec![own.clone()], ..Finding::new(UNREACHABLE, vec![host], seen, advice) })
}

async fn of_etcd(control: &Control, backend: &StoreBackend) -> Option<Finding> {
    let StoreBackend::Etcd(etcd) = backend else { return None };
    let (trouble, seen, advice) = match etcd.health().await {
        EtcdHealth::Healthy => (
            "store-restore",
            "A restore into etcd has not finished, so keys may be missing.".to_owned(),
            as_sentence(&backend.unfinished_restore().await?),
        ),
        EtcdHealth::Full => (
            "store-full",
            "etcd has reached its quota (\"database space exceeded\"), and rejects writes, sessions and locks.".to_owned(),
            "Run `etcdctl compact REVISION`, `etcdctl defrag` and `etcdctl alarm disarm`. To keep etcd from filling up \
             again, start it with --auto-compaction-retention=1h."
                .to_owned(),
        ),
        EtcdHealth::Unreachable(reason) => (
            UNREACHABLE,
            format!("The agent cannot reach etcd, or etcd has no quorum: {reason}."),
            "Check the endpoints in `store`, and run `etcdctl endpoint health` on this host.".to_owned(),
        ),
        EtcdHealth::Rejected(reason) => (
            WRITE_FAILED,
            format!("etcd rejects this agent's writes: {reason}."),
            "Check this agent's etcd user, password and permissions, and run `etcdctl alarm list`.".to_owned(),
        ),
    };
    Some(Finding::new(trouble, vec![control.node().config().name.clone()], seen, advice))
}

/// Capitalizes an error message, and ends it with a period.
fn as_sentence(message: &str) -> String {
    let mut sentence = format!("{}.", message.trim_end_matches('.'));
    if let Some(first) = sentence.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    sentence
}

/// Changes to the store that an upgrade does not make by itself.
pub(super) fn suggestions(control: &Control) -> Vec<Finding> {
    let Location { state, replication: None, .. } = control.store().location() else { return Vec::new() };
    let host = match &state {
        StoreState::Here { .. } => &control.node().config().name,
        StoreState::At { host } => host,
        _ => return Vec::new(),
    };
    let others = control.store().live_servers().iter().filter(|server| *server != host).count();
    if others < 2 || !control.store().is_single_host(host) {
        return Vec::new();
    }
    let seen = format!(
        "The store has only one copy, on {host}. The other {others} servers hold no data, so the cluster tolerates no \
         failure of that host."
    );
    let advice = format!(
        "To replicate it, take a backup, set `store = {}` in the overlay on {host}, and restart that agent. With ACLs or \
         TLS between agents, it also needs the other servers' `store_key`, or `store_tls`.",
        if others < 4 { 3 } else { 5 }
    );
    vec![Finding::new("store-single-copy", vec![host.clone()], seen, advice)]
}
