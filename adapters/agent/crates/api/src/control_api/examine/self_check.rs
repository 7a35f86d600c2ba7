//! The checks that an agent runs on itself when `doctor` is called on any member.

use std::sync::Weak;
use std::time::Duration;

use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_store::tracker::StoreState;
use tidings_agent_web::response::written;
use tidings_tokio::MemberReply;
use tokio::time::timeout;

use super::finding::Finding;
use super::results::SelfCheck;
use super::{access, store, store_tls};
use crate::control_api::operator::Operator;

/// The whole request. Version 0.5.0 cannot decode it, and refuses it without a warning in its log.
pub(crate) const REQUEST: &[u8] = b"self-check/1";
pub(super) const STORE_REQUESTS: &str = "store-requests";
pub(super) const NOT_READY: &str = "not-ready";
/// The kinds of findings that any client of the member notices.
pub(super) const CLIENT_FAILURES: [&str; 3] = [STORE_REQUESTS, NOT_READY, access::DNS];
/// Time for an agent that has just started to sync its catalog.
const START_TIME: Duration = Duration::from_secs(1);

pub(crate) async fn answer(operator: &Operator, reply: MemberReply) {
    reply
        .answer(written(&operator.local.self_check.get_or(Duration::ZERO, task::boxed(run(operator))).await));
}

async fn run(operator: &Operator) -> SelfCheck {
    let Operator { control, local, .. } = operator;
    let (name, mut check) = (&control.node().config().name, read_store(operator).await);
    if !check.is_starting {
        check.findings.extend(access::own_findings(control, local));
    }
    check.findings.extend(store_tls::findings(control).into_iter().filter(|it| it.members.contains(name)));
    check.findings.extend(store::of_backups(control).into_iter().chain(local.certificate_finding(name)));
    // Any member can ask, and these texts can quote configuration files, commands and KV keys.
    let seen = "This agent reports a local problem. Run `tidings doctor` on its host for the details.";
    check.findings.extend(local.findings(name).map(|it| Finding { seen: seen.to_owned(), ..it }));
    check
}

/// Finds only why the requests of this agent's clients fail.
pub(crate) async fn try_requests(operator: &Operator) -> SelfCheck {
    let mut check = read_store(operator).await;
    if !check.is_starting {
        check.findings.extend(access::dns(&operator.control, &operator.local));
    }
    check
}

pub(super) async fn read_store(Operator { control, local, .. }: &Operator) -> SelfCheck {
    let (config, store) = (control.node().config(), local.store.get().and_then(Weak::upgrade));
    let zone_key = local.dns.get().and_then(|_| lock(&local.zone_key).clone());
    let rejects_lookups = || store.as_ref().is_some_and(|it| it.context().catalog.may_reject_lookups());
    let was_rejecting = rejects_lookups();
    let started = async {
        if let Some(store) = &store {
            store.context().catalog.ready().await;
        }
        control.store().synced().await;
    };
    if !config.registry.enabled
        || timeout(START_TIME, started).await.is_err()
        || control.store().state() == StoreState::Starting
    {
        let finding = (was_rejecting && rejects_lookups()).then(|| not_ready(&config.name));
        return SelfCheck {
            findings: Vec::from_iter(finding),
            is_starting: config.registry.enabled,
            zone_key,
        };
    }
    let error = match (control.store().state(), store) {
        // Retries would only delay the report.
        (state @ StoreState::Leaderless(_), _) | (state, None) => state.error().map(|it| it.to_string()),
        (_, Some(store)) => task::boxed(store.probe()).await.err().map(|it| it.to_string()),
    };
    let finding = error.map(|error| {
        let seen = format!("KV, session and lock requests are failing: {}.", error.trim_end_matches('.'));
        let advice = "Run `tidings doctor` on that host, or read its log. Check its store certificate, and that it can \
                      reach the servers' gossip port over TCP.";
        Finding::new(STORE_REQUESTS, vec![config.name.clone()], seen, advice)
    });
    SelfCheck { findings: Vec::from_iter(finding), is_starting: false, zone_key }
}

fn not_ready(name: &str) -> Finding {
    let seen = "Lookups are failing, because the agent has not synced its catalog since it started.";
    let advice = "If this lasts, check that the agent can reach the other members' gossip port over TCP.";
    Finding::new(NOT_READY, vec![name.to_owned()], seen, advice)
}
