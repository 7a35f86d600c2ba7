//! Asks every live member to check itself, and combines the results (`adapters/agent/docs/doctor.md#checks-on-each-member`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidings_agent_access::{Caller, Level, Resource};
use tidings_agent_runtime::task;
use tidings_core::{CommandError, RequestError, Status};
use tidings_tokio::{Error, Handle};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::finding::{Finding, abridged};
use super::results::{Results, SelfCheck, Unchecked};
use super::self_check::{self, CLIENT_FAILURES, NOT_READY, STORE_REQUESTS};
use super::{DoctorReport, store};
use crate::control_api::operator::Operator;

/// Members that are asked at the same time.
const CONCURRENCY: usize = 64;
/// Time for a member to accept the request, and for all members to respond.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(7);
/// Bytes of one member's response.
const RESPONSE_MAX: usize = 16 << 10;
/// Findings of one member, and kinds of findings in a report. There are fewer kinds than this.
const FINDINGS_MAX: usize = 32;

pub(super) async fn check_all(operator: &Operator) -> Results {
    let check = async {
        let (own, mut results) =
            tokio::join!(self_check::read_store(operator), ask_some(operator.control.node(), |_| true));
        results.insert(operator.control.node().config().name.clone(), Ok(own));
        Arc::new(results)
    };
    operator.local.member_checks.get_or(Duration::ZERO, task::boxed(check)).await
}

/// Asks the other live members whose names are selected.
pub(super) async fn ask_some(
    node: &Handle,
    is_selected: impl Fn(&str) -> bool,
) -> BTreeMap<String, Result<SelfCheck, Unchecked>> {
    let (end, mut results, mut waiting) = (Instant::now() + TIMEOUT, BTreeMap::new(), Vec::new());
    for member in node.view().iter().filter(|it| {
        it.status() == Status::Alive && it.name() != node.config().name && is_selected(it.name())
    }) {
        let can_ask = member.identity().takes_requests();
        waiting.extend(can_ask.then(|| member.name().to_owned()));
        results.insert(
            member.name().to_owned(),
            Err(if can_ask { Unchecked::NoResponse } else { Unchecked::Unsupported }),
        );
    }
    let mut running = JoinSet::new();
    loop {
        while running.len() < CONCURRENCY
            && let Some(name) = waiting.pop()
        {
            let node = node.clone();
            running.spawn(task::boxed(async move { (name.clone(), ask(&node, &name).await) }));
        }
        let Ok(Some(result)) = timeout_at(end, running.join_next()).await else { return results };
        results.extend(result);
    }
}

async fn ask(node: &Handle, name: &str) -> Result<SelfCheck, Unchecked> {
    let failed = |error| match error {
        Error::Command(CommandError::Request(RequestError::Refused { .. })) => Unchecked::Unsupported,
        _ => Unchecked::NoResponse,
    };
    let request = Bytes::from_static(self_check::REQUEST);
    let (mut response, mut json) =
        (node.ask_member(name, request, ACCEPT_TIMEOUT).await.map_err(failed)?, Vec::new());
    while let Some(part) = response.next().await.map_err(failed)? {
        if json.len() + part.len() > RESPONSE_MAX {
            return Err(Unchecked::NoResponse);
        }
        json.extend_from_slice(&part);
    }
    let check = serde_json::from_slice::<SelfCheck>(&json).ok();
    check.filter(|it| it.findings.len() <= FINDINGS_MAX).ok_or(Unchecked::NoResponse)
}

impl DoctorReport {
    /// Adds what the report does not say yet, with one finding for each kind.
    pub(super) fn add_member_checks(&mut self, results: &Results, caller: &Caller, own_name: &str) {
        let (mut by_kind, mut unchecked) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
        let mut is_restricted = false;
        for (name, result) in results.iter() {
            let may_read = !caller.is_enforced() || caller.may(Level::Read, Resource::Agent, name);
            is_restricted |= !may_read;
            let (findings, why) = match result {
                Ok(check) => (&check.findings[..], check.is_starting.then_some(Unchecked::Starting)),
                Err(why) => (&[][..], Some(*why)),
            };
            if let Some(why) = why.filter(|_| may_read) {
                unchecked.entry(why).or_default().push(name.as_str());
            }
            for found in findings.iter().filter(|it| !self.covers(it, name, name == own_name)) {
                // A member speaks only for itself.
                let found = Finding::new(&found.trouble, vec![name.clone()], &found.seen, &found.advice);
                let shown = match &*found.trouble {
                    _ if may_read => Some(found),
                    trouble if CLIENT_FAILURES.contains(&trouble) => found.without_details(caller),
                    _ => None,
                };
                if let Some(found) = shown {
                    by_kind.entry((found.trouble.clone(), may_read)).or_default().push(found);
                }
            }
        }
        self.more += by_kind.len().saturating_sub(FINDINGS_MAX);
        for found in by_kind.values().take(FINDINGS_MAX).filter_map(|it| combine(it)) {
            match self.findings.iter_mut().find(|it| (&it.trouble, &it.seen) == (&found.trouble, &found.seen))
            {
                Some(same) => same.members.extend(found.members),
                None => self.findings.push(found),
            }
        }
        let what = "lookups, store requests and local problems";
        for (why, names) in unchecked {
            self.unchecked.push(format!("{what} on {} ({why})", abridged(names.into_iter(), ", ")));
        }
        self.unchecked.extend(
            is_restricted.then(|| format!("{what} on members for which this token lacks agent:read")),
        );
    }

    /// Whether the report already has a member's finding, or its cause.
    fn covers(&self, found: &Finding, member: &String, is_own: bool) -> bool {
        self.findings.iter().any(|it| match &*found.trouble {
            STORE_REQUESTS => store::is_outage(it) || is_own && it.trouble == store::UNREACHABLE,
            NOT_READY => is_own && it.trouble == "join",
            trouble => it.trouble == trouble && it.members.contains(member),
        })
    }
}

/// Merges findings of one kind. If their texts differ, the first serves as an example.
fn combine(findings: &[Finding]) -> Option<Finding> {
    let mut first = findings.first()?.clone();
    if findings.iter().any(|it| it.seen != first.seen) {
        first.seen = format!("On {}, for example: {}", first.members.first()?, first.seen);
    }
    Some(Finding { members: findings.iter().flat_map(|it| it.members.clone()).collect(), ..first })
}
