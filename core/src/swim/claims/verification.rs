//! Pings a member when this node and a peer disagree on whether that member is gone
//! (`core/docs/gossip.md#outdated-member-lists`).
//!
//! Incarnations cannot settle this. A member that restarts begins at 1 again, so its claim looks just like the old news
//! of a peer that was suspended. Only nodes with a registry verify, because their lookups depend on the outcome.

use alloc::collections::BTreeMap;
use core::net::SocketAddr;
use core::time::Duration;

use crate::cluster::Cluster;
use crate::collections::id_map::IdMap;
use crate::collections::trie::Record as _;
use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::trace::Cause;
use crate::members::claim::{Accusation, AliveClaim};
use crate::members::member::{Incarnation, Member, State};
use crate::members::table::{Members, Name};
use crate::swim::Swim;
use crate::swim::claims::address_conflict::Claim;
use crate::swim::claims::own_failures::{departure_notice, unknown_notice};
use crate::swim::detection::probe::suspect_info;
use crate::swim::detection::suspicion::Suspicion;
use crate::swim::joining::catch_up::CatchUp;
use crate::swim::joining::reconnect::is_established;
use crate::transport::streams::Purpose;
use crate::wire::message::{IndirectPing, Ping, Source, Suspect};

/// Rounds of pings before a member counts as gone. They take longer than a throttled process usually pauses.
const ROUNDS: u8 = 7;
/// The same if no peer has said that the member is gone: about the shortest suspicion timeout.
const ROUNDS_UNREPORTED: u8 = 16;

/// What a node knows while its member list is in question. Allocated on demand.
#[derive(Clone, Debug, Default)]
pub(crate) struct Verifications {
    /// At most `members.max` entries.
    by_name: BTreeMap<Name, Verification>,
    by_seq: IdMap<u32, Name>,
    pub(in crate::swim) catch_up: Option<CatchUp>,
    /// A peer has responded since the last catch-up began, so silence is not due to this node's own network.
    pub(in crate::swim) has_contact: bool,
}

#[derive(Clone, Debug)]
struct Verification {
    question: Question,
    addr: SocketAddr,
    seq: u32,
    round: u8,
    rounds: u8,
    has_dialed: bool,
}

#[derive(Clone, Debug)]
enum Question {
    /// The member may have departed after this claim, which is accepted if the member responds.
    IsBack(Claim),
    /// The member is live here, and is declared dead unless it responds. Has the incarnation at which a peer considers it
    /// gone, if one does.
    IsGone(Option<Incarnation>),
}

impl Verifications {
    pub(crate) fn len(&self) -> usize {
        self.by_name.len()
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.by_name.is_empty() && self.catch_up.is_none()
    }

    pub(in crate::swim) fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    fn remove(&mut self, cx: &mut Context, name: &str) -> Option<(Name, Verification)> {
        let (name, verification) = self.by_name.remove_entry(name)?;
        self.by_seq.remove(&verification.seq);
        cx.timers.cancel(&Key::Verification(name.clone()));
        Some((name, verification))
    }
}

/// Time between rounds: 250 ms in the LAN profile.
fn gap(cx: &Context) -> Duration {
    cx.config.probe.timeout / 2
}

/// Whether a claim about a member that SWIM has forgotten may predate that member's departure.
pub(super) fn may_be_outdated(cx: &Context, forgotten: &Member, claim: &AliveClaim<'_>) -> bool {
    let is_first_hand = cx.cause == Cause::Packet(claim.addr);
    cx.config.registry.enabled && claim.incarnation <= forgotten.incarnation && !is_first_hand
}

/// Whether the unknown members in a state that a peer has pushed may be ones that the cluster has reaped.
///
/// A peer whose clock stood still while it was suspended cannot know that its state is outdated. In a cluster that has
/// formed, such a state rarely has other unknown members. A state of two members is that of a peer that is catching up.
pub(crate) fn may_list_reaped_members(cx: &Context, members: &Members, listed: usize) -> bool {
    cx.config.registry.enabled && listed > 2 && is_established(cx, members)
}

impl Swim {
    /// Accepts the claim once the member responds at the claimed address.
    pub(in crate::swim) fn verify_return(&mut self, cx: &mut Context, name: Name, claim: &AliveClaim<'_>) {
        let all = self.verifications.get_or_insert_default();
        let is_running = all.by_name.get(&name).is_some_and(|it| it.addr == claim.addr);
        if is_running || all.len() >= cx.config.members.max {
            return;
        }
        // The pings make the member refute. If every receiver of the gossip pinged at once, that would come too late to
        // spare the member a ping from each of them.
        let delay = if matches!(cx.cause, Cause::Stream(_)) { Duration::ZERO } else { gap(cx) };
        self.begin_verification(cx, name, claim.addr, Question::IsBack(Claim::of(claim)), ROUNDS, delay);
    }

    /// Whether a peer declares a member dead, although this node has seen no confirmed suspicion of it. That happens when a
    /// partition heals, and the other side's gossip about this side arrives.
    pub(super) fn is_doubtful_death(&self, cx: &Context, accusation: &Accusation<'_>) -> bool {
        cx.config.registry.enabled
            && matches!(cx.cause, Cause::Packet(_))
            && accusation.from != accusation.node
            && !self.suspicions.get(accusation.node).is_some_and(Suspicion::is_attested)
    }

    /// Declares a live member dead unless it responds. `reported` is the incarnation at which a peer considers it gone.
    pub(in crate::swim) fn verify_departure(
        &mut self,
        cx: &mut Context,
        member: &Member,
        reported: Option<Incarnation>,
    ) {
        let rounds = if reported.is_some() { ROUNDS } else { ROUNDS_UNREPORTED };
        let (name, all) = (member.identity.name.clone(), self.verifications.get_or_insert_default());
        all.has_contact |= reported.is_some();
        if let Some(running) = all.by_name.get_mut(&name) {
            running.rounds = running.rounds.min(rounds);
        } else if all.len() < cx.config.members.max {
            self.begin_verification(
                cx,
                name,
                member.addr(),
                Question::IsGone(reported),
                rounds,
                Duration::ZERO,
            );
        }
    }

    fn begin_verification(
        &mut self,
        cx: &mut Context,
        name: Name,
        addr: SocketAddr,
        question: Question,
        rounds: u8,
        delay: Duration,
    ) {
        self.end_verification(cx, &name);
        let seq = self.probing.seq();
        cx.timers.set(Key::Verification(name.clone()), cx.now + delay);
        let all = self.verifications.get_or_insert_default();
        all.by_seq.insert(seq, name.clone());
        all.by_name.insert(name, Verification { question, addr, seq, round: 0, rounds, has_dialed: false });
    }

    /// Ends the pings to a member, because newer information about it has arrived.
    pub(in crate::swim) fn end_verification(&mut self, cx: &mut Context, name: &str) {
        if let Some(all) = &mut self.verifications {
            all.remove(cx, name);
        }
    }

    /// Sends the next round, or draws the conclusion after the last one.
    pub(crate) fn on_verification_due(&mut self, cx: &mut Context, cluster: &mut Cluster, name: &Name) {
        let Some(all) = self.verifications.as_mut() else { return };
        let Some(it) = all.by_name.get_mut(name) else { return };
        // A late timer does no harm: the node reads the responses to one round before the round after next.
        let is_abandoned = cluster.transport.stall.is_stalled() || cluster.members.local.is_leaving();
        if it.round < it.rounds && !is_abandoned {
            cx.timers.set(Key::Verification(name.clone()), cx.now + gap(cx));
            return send_round(cx, cluster, name, it);
        }
        let has_contact = all.has_contact;
        let Some((_, Verification { question: Question::IsGone(reported), .. })) = all.remove(cx, name)
        else {
            return;
        };
        let Some(member) = cluster.members.known(name).filter(|it| it.live()).cloned() else { return };
        let me = cluster.members.local.name.clone();
        let accusation = Accusation::new(name, &me, member.incarnation.max(reported.unwrap_or(0)));
        if !is_abandoned && has_contact {
            // Peers know already, and those that do not must not take this node's word for it. As no dead message
            // replaces the earlier updates about the member, they are withdrawn.
            cluster.gossip.rings.withdraw(member.identity.ring_hash);
            cluster.gossip.queues.withdraw_member(cx, name);
            self.mark_departed(cx, &mut cluster.members, member, &accusation);
        } else if reported.is_some() && member.state == State::Alive {
            // With a blocked socket, silence proves nothing.
            self.apply_suspect(cx, cluster, &accusation);
        }
    }

    /// Handles an otherwise unexpected ack. Returns whether it belongs to a verification.
    pub(crate) fn on_verification_ack(&mut self, cx: &mut Context, cluster: &mut Cluster, seq: u32) -> bool {
        let Some(all) = &mut self.verifications else { return false };
        let Some((name, it)) = all.by_seq.get(&seq).cloned().and_then(|name| all.remove(cx, &name)) else {
            return false;
        };
        all.has_contact = true;
        if let Question::IsBack(claim) = &it.question {
            match cluster.members.get(&name).map(|member| member.state) {
                Some(State::Forgotten) => self.accept_alive(cx, cluster, &claim.about(&name), None),
                _ => self.merge_alive(cx, cluster, it.addr, &claim.about(&name)),
            }
        }
        true
    }
}

/// Pings the member. From the second round on, it also tries TCP and a helper, as a probe does.
fn send_round(cx: &mut Context, cluster: &mut Cluster, name: &Name, it: &mut Verification) {
    let Cluster { members, transport, .. } = cluster;
    let (me, seq) = (members.local.name.clone(), it.seq);
    let source = Source::new(members.local.addr, &me);
    let parts = transport.packets.begin();
    parts.push_with(|out| Ping { node: name, seq, source }.encode(out));
    // A refutation convinces all members, including those that cannot reach this one.
    match (&it.question, members.get(name)) {
        (Question::IsBack(_), member) => {
            let notice = member.map_or(unknown_notice(&me, name), |member| departure_notice(&me, member));
            parts.push_with(|out| notice.encode(out));
        }
        (Question::IsGone(reported), _) => {
            if let Some(incarnation) = suspect_info(cx, members, name).map(|(it, _)| it).or(*reported) {
                parts.push_with(|out| Suspect { node: name, from: &me, incarnation }.encode(out));
            }
        }
    }
    transport.packets.finish(cx, it.addr, false);
    it.round += 1;
    if it.round == 1 {
        return;
    }
    // After a mass failure, these connections must leave room for the streams of other layers.
    if !it.has_dialed && transport.has_spare_streams(cx) && cx.config.probe.stream_fallback {
        // The rounds of a node that keeps stalling take longer, and so does its connection.
        let remaining = gap(cx) * u32::from(it.rounds - it.round + 1);
        let until = cx.now
            + if transport.stall.is_recent(cx) { remaining.max(cx.config.stream.timeout) } else { remaining };
        let purpose = Purpose::Ping { seq, node: name.as_ref().into() };
        it.has_dialed = transport.dial_until(cx, it.addr, purpose, until).is_ok();
    }
    let is_helper = |it: &Member| it.state == State::Alive && *it.name() != *me && *it.name() != **name;
    for helper in members.random(&mut cx.rng, cx.config.probe.indirect_checks.min(1), is_helper) {
        let request =
            IndirectPing { node: name, target: it.addr.ip(), port: it.addr.port(), seq, nack: false, source };
        transport.packets.begin().push_with(|out| request.encode(out));
        transport.packets.finish(cx, helper.addr(), false);
    }
}
