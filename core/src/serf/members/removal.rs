//! Removal of a member, verified at all members (`core/docs/serf.md#removing-a-member`).
//!
//! Gossip of an intent may miss some members. So this node then queries the member's status everywhere with Serf's
//! conflict query, which Serf agents answer too. Members that disagree get the intent directly and are queried again,
//! with back-off. The removed member gets it as well: if it is alive, it refutes, and must then be alive everywhere.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::context::timers::Key;
use crate::context::{Context, reply};
use crate::gossip::random::{Class, Waiter};
use crate::gossip::retransmit_limit::decades;
use crate::interface::command::{CommandError, QueryParams, RemovalReport, Reply, Token};
use crate::interface::time::Time;
use crate::interface::trace::Cause;
use crate::members::member::{Member, State, Status};
use crate::members::table::{Members, Name};
use crate::serf::queries::expected_replies::QUERIES_SINCE;
use crate::serf::queries::internal::CONFLICT_QUERY;
use crate::serf::queries::open_queries::QueryPurpose;
use crate::serf::queries::send::retry_filter;
use crate::serf::queries::tallies::RemovalTally;
use crate::serf::{Serf, Wait, user_message};
use crate::swim::joining::push_pull::return_to;
use crate::wire::serf_message::Leave;

/// Limits of running removals, and of the commands that wait for one.
pub(crate) const REMOVALS_MAX: usize = 1024;
const WAITING_MAX: usize = 64;
/// Limit of concurrent queries, since all members respond. Other removals wait.
const QUERYING_MAX: usize = 4;
/// Up to this many members get the intent directly; for more it is gossiped.
const DIRECT_MAX: usize = 16;
/// First and longest interval between queries; it doubles each time.
const RETRY_INTERVALS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(16));
/// The application gets a report after this time at the latest. Longer than the detection of a failure.
const REPORT_AFTER: Duration = Duration::from_secs(40);
/// The removal stops after this time, and leaves the rest to push/pull.
const GIVE_UP_AFTER: Duration = Duration::from_secs(300);

/// A running removal. One under this node's name means that it was pruned while alive.
#[derive(Clone, Debug)]
pub(crate) struct Removal {
    /// Erase the member instead of marking it as left.
    prune: bool,
    /// Commands that wait for the report.
    waiting: Vec<Token>,
    /// The leave intent was sent. At first it is not, for a member that is unknown here.
    is_sent: bool,
    /// The member has refuted the intent.
    objected: bool,
    /// When the next query is due; `None` while one is open.
    next: Option<Time>,
    /// When the first query was sent.
    since: Option<Time>,
    gap: Duration,
    /// Members that still have to agree, if they fit a node filter.
    open: Vec<String>,
}

/// Whether this status is the goal of the removal.
const fn is_settled(status: Status, lives: bool, prune: bool) -> bool {
    match status {
        Status::Alive => lives,
        Status::None => !lives,
        Status::Left => !lives && !prune,
        Status::Leaving | Status::Failed => false,
    }
}

const fn is_live(member: &Member) -> bool {
    matches!(member.state, State::Alive | State::Suspect)
}

/// The members to query, in view order: those that are alive and support queries, limited to `open` unless it is empty.
/// The removed member is excluded.
fn queried<'s>(members: &'s Members, name: &'s str, open: &'s [String]) -> impl Iterator<Item = &'s Member> {
    members.view().iter().filter(move |member| {
        member.status == Status::Alive
            && member.identity.versions.delegate_cur >= QUERIES_SINCE
            && member.name() != name
            && (open.is_empty() || open.iter().any(|name| name == member.name()))
    })
}

impl Serf {
    /// Marks a member as left everywhere. Replies once the intent has been gossiped.
    pub(crate) fn force_leave(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        token: Token,
        node: &str,
        prune: bool,
    ) {
        let is_known = cluster.members.view().get(node).is_some();
        let waiter = (is_known && cluster.members.others_alive())
            .then(|| self.wait(cx, Wait::Command { token, late: CommandError::RemovalTimedOut }));
        self.broadcast_leave(cx, cluster, node, prune, waiter);
        if !is_known {
            reply(cx, token, Err(CommandError::UnknownMember(node.into())));
        } else if waiter.is_none() {
            reply(cx, token, Ok(Reply::Done));
        }
        // With too many removals running, gossip and push/pull must suffice.
        let _ = self.start_removal(cx, &cluster.members, node, prune, None);
    }

    /// Removes a member, and replies with a report on whether all members agree.
    pub(crate) fn remove(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        token: Token,
        node: &str,
        prune: bool,
    ) {
        if self.leaving.is_leaving() {
            return reply(cx, token, Err(CommandError::LeaveInProgress));
        }
        if let Err(error) = self.start_removal(cx, &cluster.members, node, prune, Some(token)) {
            return reply(cx, token, Err(error));
        }
        if cluster.members.view().get(node).is_some() {
            self.broadcast_leave(cx, cluster, node, prune, None);
        }
    }

    /// Applies and gossips a leave intent. A member that may be alive is pruned only after it has departed: Serf agents
    /// would hide it, and block for seconds.
    fn broadcast_leave(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        node: &str,
        prune: bool,
        waiter: Option<Waiter>,
    ) {
        let prune_now = prune && cluster.members.view().get(node).is_some_and(Member::has_departed);
        let leave = Leave { ltime: self.clocks.member.now(), node, prune: prune_now };
        self.clocks.member.increment();
        self.on_leave_intent(cx, cluster, &leave);
        if prune && !prune_now && *node != *cluster.members.local.name {
            self.record_prune(cx, node, leave.ltime);
        }
        self.broadcast(cx, cluster, Class::Intent, user_message(|out| leave.encode(out)), waiter);
    }

    /// Starts a removal, or merges it with a running one of the same member.
    fn start_removal(
        &mut self,
        cx: &mut Context,
        members: &Members,
        node: &str,
        prune: bool,
        token: Option<Token>,
    ) -> Result<(), CommandError> {
        let is_known = members.view().get(node).is_some();
        let removals = &mut self.non_members().removals;
        let is_full = match removals.get(node) {
            Some(removal) => removal.waiting.len() >= WAITING_MAX,
            None => removals.len() >= REMOVALS_MAX,
        };
        if is_full {
            return Err(CommandError::TooManyRemovals);
        }
        let before = removals.remove(node);
        // Repeating the command must not postpone the next query, or the report that an earlier command waits for.
        let planned = before.as_ref().and_then(|it| it.next).unwrap_or(Time::MAX);
        let since = before.as_ref().filter(|it| !it.waiting.is_empty()).and_then(|it| it.since);
        let (pruned, mut waiting) = before.map_or((false, Vec::new()), |it| (it.prune, it.waiting));
        waiting.extend(token);
        let is_sent = is_known || token.is_none();
        // Lets the intent spread before the first query.
        let rounds = if is_sent { 2 + 2 * decades(members.serf_len() + 1) } else { 0 };
        let removal = Removal {
            prune: prune || pruned,
            waiting,
            is_sent,
            objected: *node == *members.local.name,
            next: Some(planned.min(cx.now + cx.config.gossip.interval.saturating_mul(rounds))),
            since,
            gap: RETRY_INTERVALS.0,
            open: Vec::new(),
        };
        removals.insert(node.into(), removal);
        self.plan_removals(cx);
        Ok(())
    }

    /// This node was pruned while alive. Tidings members retain it, but Serf agents erase it after a while and hide it
    /// for as long as it runs. So it queries them, and reintroduces itself.
    pub(crate) fn reassert_membership(&mut self, cx: &mut Context, members: &Members) {
        let removals = &mut self.non_members().removals;
        if removals.contains_key(&*members.local.name) || removals.len() >= REMOVALS_MAX {
            return;
        }
        let leave = &cx.config.leave;
        let delay = leave.broadcast_timeout + leave.propagate_delay;
        let removal = Removal {
            prune: true,
            waiting: Vec::new(),
            is_sent: true,
            objected: true,
            next: Some(cx.now + delay + cx.rng.part_of(delay)),
            since: None,
            gap: RETRY_INTERVALS.0,
            open: Vec::new(),
        };
        removals.insert(members.local.name.clone(), removal);
        self.plan_removals(cx);
    }

    /// Treats a member's join intent as an objection to its removal.
    pub(crate) fn on_objection(&mut self, cx: &Context, name: &str) {
        // A push/pull only repeats earlier intents.
        let Some(non_members) = self.non_members.as_mut().filter(|_| matches!(cx.cause, Cause::Packet(_)))
        else {
            return;
        };
        if let Some(removal) = non_members.removals.get_mut(name) {
            removal.objected = true;
        }
    }

    /// Sends the queries of all due removals.
    pub(crate) fn on_removals(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        if self.leaving.is_leaving() {
            return self.drop_removals(cx);
        }
        while let Some(name) = self.next_removal().filter(|(at, _)| *at <= cx.now).map(|(_, name)| name) {
            self.query_status(cx, cluster, &name);
        }
        self.plan_removals(cx);
    }

    /// Cancels all removals: a leaving node removes no other member.
    fn drop_removals(&mut self, cx: &mut Context) {
        let removals =
            self.non_members.as_mut().map(|non_members| core::mem::take(&mut non_members.removals));
        for token in removals.into_iter().flatten().flat_map(|(_, removal)| removal.waiting) {
            reply(cx, token, Err(CommandError::LeaveInProgress));
        }
    }

    /// The next removal that is due, if another query may be opened.
    fn next_removal(&self) -> Option<(Time, Name)> {
        let removals = &self.non_members.as_ref()?.removals;
        let querying = removals.values().filter(|removal| removal.next.is_none()).count();
        let waiting = removals.iter().filter_map(|(name, removal)| Some((removal.next?, name)));
        waiting.min().filter(|_| querying < QUERYING_MAX).map(|(at, name)| (at, name.clone()))
    }

    fn plan_removals(&mut self, cx: &mut Context) {
        match self.next_removal() {
            Some((at, _)) => cx.timers.set(Key::Removals, at.max(cx.now)),
            None => cx.timers.cancel(&Key::Removals),
        }
    }

    /// Queries the members for the status of `name`.
    fn query_status(&mut self, cx: &mut Context, cluster: &mut Cluster, name: &Name) {
        let Some(removal) = self.non_members().removals.get_mut(name) else { return };
        if *name == cluster.members.local.name
            && removal.waiting.is_empty()
            && cluster.members.all_have_registry()
        {
            // So there are no Serf agents.
            self.non_members().removals.remove(name);
            return;
        }
        removal.next = None;
        let since = *removal.since.get_or_insert(cx.now);
        let expected = queried(&cluster.members, name, &removal.open).count();
        let tally = RemovalTally { name: name.clone(), expected, answers: BTreeMap::new() };
        if expected == 0 {
            return self.on_removal_tally(cx, cluster, tally);
        }
        let params = QueryParams {
            name: CONFLICT_QUERY.into(),
            payload: Bytes::copy_from_slice(name.as_bytes()),
            nodes: removal.open.clone(),
            ..QueryParams::default()
        };
        let Err(error) = self.send_query(cx, cluster, &params, QueryPurpose::Tally(Box::new(tally)), None)
        else {
            return;
        };
        let Some(removal) = self.non_members().removals.get_mut(name) else { return };
        let limit = if removal.waiting.is_empty() { GIVE_UP_AFTER } else { REPORT_AFTER };
        if error == CommandError::TooManyQueries && cx.now < since + limit || !removal.open.is_empty() {
            removal.open = Vec::new();
            removal.next = Some(cx.now + removal.gap);
            return;
        }
        // The name is too long for a query, the protocol has no queries, or the table of queries stays full.
        let removal = self.non_members().removals.remove(name);
        for token in removal.into_iter().flat_map(|removal| removal.waiting) {
            reply(cx, token, Err(error.clone()));
        }
    }

    /// Evaluates the responses to a removal's query: reports, retries or gives up.
    pub(crate) fn on_removal_tally(&mut self, cx: &mut Context, cluster: &mut Cluster, tally: RemovalTally) {
        if self.leaving.is_leaving() {
            return self.drop_removals(cx);
        }
        let RemovalTally { name, mut answers, .. } = tally;
        let Some(mut removal) = self.non_members().removals.remove(&name) else { return };
        let own = cluster.members.view().get(&name);
        if name != cluster.members.local.name {
            answers.insert(cluster.members.local.name.clone(), own.map_or(Status::None, Member::status));
        }
        if own.is_none() && !removal.is_sent && answers.values().all(|status| *status == Status::None) {
            for token in removal.waiting {
                reply(cx, token, Err(CommandError::UnknownMember((&*name).into())));
            }
            return self.plan_removals(cx);
        }
        // It may have departed since it objected.
        removal.objected &= own.is_some_and(is_live);
        let settled = |status: &Status| is_settled(*status, removal.objected, removal.prune);
        let others: Vec<&Member> = queried(&cluster.members, &name, &removal.open).collect();
        let silent = others.iter().map(|member| member.identity.name.clone());
        let silent: Vec<Name> = silent.filter(|member| !answers.contains_key(member)).collect();
        let differ: Vec<(Name, Status)> =
            answers.into_iter().filter(|(_, status)| !settled(status)).collect();
        let is_over = differ.is_empty() && silent.is_empty();

        let since = removal.since.unwrap_or(cx.now);
        if is_over || cx.now >= since + REPORT_AFTER {
            let report = report(&cluster.members, &name, &removal, (&differ, &silent));
            for token in removal.waiting.drain(..) {
                reply(cx, token, Ok(Reply::Removed(Box::new(report.clone()))));
            }
        }
        if !is_over && cx.now < since + GIVE_UP_AFTER {
            self.resend_removal(cx, cluster, &name, &removal, &differ);
            let open = differ.iter().map(|(member, _)| member).chain(&silent);
            removal.open = retry_filter(open.filter(|member| cluster.members.view().get(member).is_some()));
            let next = cx.now + removal.gap;
            // The back-off must not delay the report.
            let end = since + REPORT_AFTER;
            removal.next = Some(if cx.now < end { next.min(end) } else { next });
            removal.gap = (2 * removal.gap).min(RETRY_INTERVALS.1);
            removal.is_sent = true;
            self.non_members().removals.insert(name, removal);
        }
        self.plan_removals(cx);
    }

    /// Resends the intent to the members that disagree.
    fn resend_removal(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        name: &Name,
        removal: &Removal,
        differ: &[(Name, Status)],
    ) {
        if *name == cluster.members.local.name {
            self.announce_join(cx, cluster);
            // A member that still lacks this node after a second query will not learn of it otherwise.
            let hidden = differ
                .iter()
                .filter(|(_, status)| *status == Status::None && removal.gap > RETRY_INTERVALS.0);
            for to in hidden
                .filter_map(|(member, _)| cluster.members.get(member).map(Member::addr))
                .collect::<Vec<_>>()
            {
                return_to(cx, &mut cluster.transport, to);
            }
            return;
        }
        let there = cluster.members.get(name).filter(|member| is_live(member)).map(Member::addr);
        let mut leave = Leave { ltime: self.clocks.member.now(), node: name, prune: false };
        self.clocks.member.increment();
        if let Some(to) = there {
            // If the member is alive, it gossips a refutation.
            cluster.transport.packets.send_direct(cx, to, &user_message(|out| leave.encode(out)));
        }
        if removal.objected {
            return;
        }
        let may_live = |status: &Status| matches!(status, Status::Alive | Status::Leaving);
        leave.prune = removal.prune && there.is_none() && !differ.iter().any(|(_, status)| may_live(status));
        // Raising the status time only here would make this node ignore another member's prune.
        let status = cluster.members.get(name).map(Member::status);
        if leave.prune || !matches!(status, Some(Status::Leaving | Status::Left)) {
            self.on_leave_intent(cx, cluster, &leave);
        }
        let bytes = user_message(|out| leave.encode(out));
        let others = differ
            .iter()
            .filter(|(member, status)| *status != Status::Leaving && *member != cluster.members.local.name);
        let others: Vec<_> =
            others.filter_map(|(member, _)| cluster.members.get(member).map(Member::addr)).collect();
        if others.len() > DIRECT_MAX {
            return self.broadcast(cx, cluster, Class::Intent, bytes, None);
        }
        for to in others {
            cluster.transport.packets.send_direct(cx, to, &bytes);
        }
    }
}

fn report(
    members: &Members,
    name: &str,
    removal: &Removal,
    (differ, silent): (&[(Name, Status)], &[Name]),
) -> RemovalReport {
    let text = |name: &Name| String::from(&**name);
    let queried = queried(members, name, &[]).count();
    RemovalReport {
        node: name.into(),
        status: members.view().get(name).map_or(Status::None, Member::status),
        objected: removal.objected,
        asked: queried,
        agree: queried.saturating_sub(differ.len() + silent.len()),
        differ: differ
            .iter()
            .take(RemovalReport::NAMES_MAX)
            .map(|(name, status)| (text(name), *status))
            .collect(),
        silent: silent.iter().take(RemovalReport::NAMES_MAX).map(text).collect(),
    }
}
