//! Tracks the members of a cluster and detects their failures, using the SWIM gossip protocol. The Lifeguard extensions
//! to SWIM make a slow node less likely to declare healthy members dead.
//!
//! A [`Node`](crate::Node) drives this layer with decoded messages and expired timers. Membership changes go to the
//! [Serf layer](crate::serf), which reports them to the application.

// | source | contents |
// |---|---|
// | `table/` | the member table, a member, its tags and meta |
// | `detection/` | probes (`probe.rs`), suspicions, local health |
// | `claims/` | applying alive, suspect and dead messages (`merge.rs`), address conflicts |
// | `spreading/` | gossip of updates, random or on rings |
// | `joining/` | joins, seed addresses, push/pull, TCP streams |
// | `packets.rs` | assembling and encrypting outgoing datagrams |
// | `encrypting_peers.rs` | the peers that encrypt before this node does |
// | `usage.rs` | the size and limit of each table |

pub(crate) mod claims;
pub(crate) mod detection;
mod encrypting_peers;
pub(crate) mod joining;
pub(crate) mod packets;
pub(crate) mod spreading;
pub(crate) mod table;
mod usage;
pub use crate::released::swim::*;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::collections::trie::Record as _;
use crate::config::Config;
use crate::context::Context;
use crate::context::timers::Tick;
use crate::interface::error::ConfigError;
use crate::interface::event::Event;
use crate::interface::input::StreamId;
use crate::interface::lamport::LamportTime;
use crate::interface::time::Time;
use crate::swim::claims::address_conflict::AddressConflicts;
use crate::swim::claims::own_failures::OwnFailures;
use crate::swim::claims::own_name::OwnName;
use crate::swim::detection::awareness::Awareness;
use crate::swim::detection::diagnostic_probe::DiagnosticProbe;
use crate::swim::detection::firewall::Firewalls;
use crate::swim::detection::probe_state::ProbeState;
use crate::swim::detection::stall::Stall;
use crate::swim::detection::suspicion_table::Suspicions;
use crate::swim::joining::join_table::{JoinOutcome, Joins};
use crate::swim::joining::reconnect::start_young_time;
use crate::swim::joining::seeds::SeedSearch;
use crate::swim::joining::streams::Streams;
use crate::swim::packets::Packets;
use crate::swim::spreading::gossip::{BroadcastQueues, Class, Limits, Waiter};
use crate::swim::spreading::retransmit_limit::{change_limit, transmit_limit};
use crate::swim::spreading::rings::Rings;
use crate::swim::table::claim::Accusation;
use crate::swim::table::member::{Identity, Incarnation, Member, State, Status, Versions};
use crate::swim::table::members::{Members, Name, ProbeOrder};
use crate::swim::table::meta::encode_meta;
use crate::swim::table::tags::Tags;
use crate::wire::limits::{COMPOUND_PART_OVERHEAD, CRC_OVERHEAD};
use crate::wire::member::CRC_SINCE;

/// Limit of recent gossip targets that the next round skips.
const RECENT_TARGETS_MAX: usize = 12;

/// A change that SWIM reports to the layers above.
#[derive(Clone, Debug)]
pub(crate) enum Notice {
    /// A member is new, or has come back.
    Alive {
        name: Name,
        /// How long it was gone.
        departed_for: Option<Duration>,
    },
    /// A member is dead or has left.
    Departed(Name),
    /// A member's meta changed.
    Updated(Name),
    /// SWIM forgets a member that departed long ago; the Serf layer may retain it.
    Forgotten(Name),
    /// A peer has described a member that departed before this node knew it.
    Learned(Name),
    /// A member has left, or is about to be erased without having left.
    Left(Name),
    /// A member is forgotten for good.
    Erased(Name),
    /// This node has refuted an accusation.
    Refuted,
    /// A live node at another address claims this node's name.
    OwnNameClaimed,
    /// This node's name is no longer in doubt.
    OwnNameConfirmed,
    /// Another address claims the name of a member that is still running.
    DuplicateFound(Name),
    /// An address conflict is decided.
    ConflictResolved(Name),
    /// A join has succeeded or failed.
    JoinEnded(JoinOutcome),
    /// A probe got no response over UDP. Has the target's name if it answered over TCP.
    UdpFailed(Option<Name>),
    /// Repeated requests for a message that this member has advertised got no response.
    RepairFailed(Name),
    /// A stream of the registry has failed.
    SessionFailed { id: StreamId, peer: SocketAddr, reason: String },
    /// The stream of a request has failed.
    RequestFailed { id: StreamId, reason: String },
    /// The stream of a message of the Serf layer has failed.
    TransferFailed(StreamId),
}

/// The membership layer of a node.
#[derive(Clone, Debug)]
pub(crate) struct Swim {
    pub(crate) me: Name,
    pub(crate) addr: SocketAddr,
    pub(crate) tags: Tags,
    pub(crate) members: Members,
    pub(crate) gossip: BroadcastQueues,
    pub(crate) rings: Rings,
    pub(crate) packets: Packets,
    pub(crate) awareness: Awareness,
    /// This node's incarnation: 1 at each start, and only growing.
    incarnation: Incarnation,
    /// This node has left, or is about to.
    pub(crate) leaving: bool,
    pub(crate) own_failures: OwnFailures,
    suspicions: Suspicions,
    pub(crate) probing: ProbeState,
    firewalls: Firewalls,
    pub(crate) stall: Stall,
    /// The running diagnostic probe.
    pub(crate) diagnostic_probe: Option<Box<DiagnosticProbe>>,
    walk: ProbeOrder,
    /// Hashes of the members gossiped to last, oldest first.
    recent_targets: Vec<u64>,
    pub(crate) streams: Streams,
    pub(crate) joins: Joins,
    pub(crate) conflicts: AddressConflicts,
    /// The current packet contained this node's own alive claim.
    pub(crate) own_claim_received: bool,
    /// The search for the cluster, if there are seeds.
    search: Option<Box<SeedSearch>>,
    /// This node has never merged another member's state, in this run or an earlier one.
    pub(crate) is_new: bool,
    pub(crate) name_vote_running: bool,
    pub(crate) own_name: OwnName,
    pub(crate) notices: Vec<Notice>,
}

impl Swim {
    pub(crate) fn new(cx: &mut Context, hash_seed: u64) -> Result<Self, ConfigError> {
        let config = cx.config.clone();
        let me: Name = config.name.as_str().into();
        let mut swim = Swim {
            me: me.clone(),
            addr: config.advertise,
            tags: config.tags.clone(),
            members: Members::new(hash_seed, me.clone()),
            gossip: BroadcastQueues::new(cx),
            rings: Rings::new(hash_seed),
            packets: Packets::new(&config)?,
            awareness: Awareness::default(),
            incarnation: 1,
            leaving: false,
            own_failures: OwnFailures::default(),
            suspicions: Suspicions::new(hash_seed),
            probing: ProbeState::default(),
            firewalls: Firewalls::default(),
            stall: Stall::default(),
            diagnostic_probe: None,
            walk: ProbeOrder::default(),
            recent_targets: Vec::new(),
            streams: Streams::default(),
            joins: Joins::default(),
            conflicts: AddressConflicts::default(),
            own_claim_received: false,
            search: None,
            is_new: true,
            name_vote_running: false,
            own_name: OwnName::default(),
            notices: Vec::new(),
        };
        let identity = swim.own_identity(&config);
        swim.members.put(Member {
            hash: swim.members.hash(&me),
            identity,
            status: Status::None,
            status_ltime: LamportTime(0),
            incarnation: swim.incarnation,
            state: State::Alive,
        });
        swim.notices.push(Notice::Alive { name: me, departed_for: None });
        let first = cx.now + cx.rng.part_of(config.probe.interval);
        cx.timers.set_tick(Tick::Probe, first);
        swim.plan_push_pull(cx);
        start_young_time(cx);
        swim.check_addr(cx);
        Ok(swim)
    }

    /// This is not an error, because a program may learn its address only after it has created the node.
    fn check_addr(&self, cx: &mut Context) {
        if self.addr.ip().to_canonical().is_unspecified() || self.addr.port() == 0 {
            cx.event(Event::UnreachableAddress { addr: self.addr });
        }
    }

    fn own_identity(&self, config: &Config) -> Arc<Identity> {
        let mut meta = Vec::new();
        encode_meta(&self.tags, config, &mut meta);
        Arc::new(Identity::new(self.me.clone(), self.addr, meta.into(), Versions::ours(config.protocol)))
    }

    /// What the table holds of this node.
    fn own_record(&self) -> Option<Member> {
        let own = self.members.get(&self.me).cloned();
        debug_assert!(own.is_some(), "the own record is put in at the start and never taken out");
        own
    }

    /// Replaces this node's tags, and gossips them.
    pub(crate) fn set_tags(&mut self, cx: &mut Context, tags: Tags, waiter: Option<Waiter>) {
        if self.leaving {
            // An alive message would undo the leave. The waiter times out.
            return;
        }
        self.tags = tags;
        self.describe_self(cx, waiter);
    }

    /// This node is at another address from now on.
    pub(crate) fn set_addr(&mut self, cx: &mut Context, addr: SocketAddr) {
        if self.leaving || addr == self.addr {
            return;
        }
        self.addr = addr;
        self.check_addr(cx);
        self.describe_self(cx, None);
        // Members that could not reach the old address may have declared this node failed.
        self.exchange(cx);
    }

    fn describe_self(&mut self, cx: &mut Context, waiter: Option<Waiter>) {
        let identity = self.own_identity(&cx.config);
        let Some(member) = self.own_record() else { return };
        self.members.put(Member { identity, ..member });
        self.incarnation = self.incarnation.saturating_add(1);
        self.assert_self(cx, waiter);
        self.notices.push(Notice::Updated(self.me.clone()));
    }

    /// Marks this node as left, and gossips that.
    pub(crate) fn leave(&mut self, cx: &mut Context, waiter: Option<Waiter>) {
        self.leaving = true;
        let me = self.me.clone();
        let accusation = Accusation::new(&me, &me, self.incarnation);
        self.apply_dead(cx, &accusation, waiter);
    }

    /// Sends a round of random gossip.
    pub(crate) fn on_gossip_tick(&mut self, cx: &mut Context) {
        if self.retire_queue(cx) {
            return;
        }
        let targets = self.gossip_targets(cx);
        let marked = self.registry_targets(cx, &targets);
        if !self.others_alive() && targets.is_empty() {
            // No targets. A new member is itself an update, which restarts the rounds.
            return;
        }
        let limits = self.limits(cx);
        for target in &targets {
            self.send_gossip(cx, target, Class::understood(target.identity.keeps_registry()), limits);
        }
        for target in &marked {
            self.send_gossip(cx, target, Class::REGISTRY, limits);
        }
        let message_max = self.message_max(cx);
        self.gossip.round_done(cx, limits, message_max);
    }

    /// Sends a packet of a round to one member, if the round has something for it.
    fn send_gossip(&mut self, cx: &mut Context, target: &Member, classes: &[Class], limits: Limits) {
        if !self.gossip.is_round_due(cx, limits, classes) {
            return;
        }
        let crc = target.identity.versions.protocol_max >= CRC_SINCE;
        let mut budget = self.room(cx, if crc { CRC_OVERHEAD } else { 0 });
        if bug!(cx, DoublesLimits) {
            budget *= 2;
        }
        let parts = self.packets.begin();
        if self.gossip.fill(cx, budget, limits, classes, parts) == 0 {
            return;
        }
        if cx.config.gossip.rings && target.identity.on_rings() {
            // The target gets ring gossip. The copy still counts, so others get as many as without rings.
            return;
        }
        cx.metrics.gossip_packets += 1;
        self.packets.finish(cx, target.identity.addr, crc);
    }

    /// Bytes for messages in a packet with such a checksum.
    fn room(&self, cx: &Context, checksum: usize) -> usize {
        cx.config.packet.size - COMPOUND_PART_OVERHEAD - checksum - self.packets.overhead()
    }

    /// Bytes of the largest message that can be gossiped.
    pub(crate) fn message_max(&self, cx: &Context) -> usize {
        self.room(cx, CRC_OVERHEAD) - COMPOUND_PART_OVERHEAD
    }

    fn limits(&self, cx: &Context) -> Limits {
        Limits {
            member: transmit_limit(&cx.config.gossip, self.members.known_len()),
            serf: transmit_limit(&cx.config.gossip, self.members.serf_len()),
            registry: change_limit(&cx.config.gossip, self.members.trie().marked()),
        }
    }

    /// Draws this round's targets, skipping those of recent rounds so that the few copies of an update reach more
    /// members. Otherwise one update in twenty would miss a member of a small cluster.
    fn gossip_targets(&mut self, cx: &mut Context) -> SmallVec<[Member; 4]> {
        if self.gossip.len(Class::Registry) > 0 && self.gossip.is_silent(Class::COMMON) {
            // Only registry changes are queued.
            return SmallVec::new();
        }
        let count = cx.config.gossip.nodes;
        trim_recent(&mut self.recent_targets, self.members.trie().live(), count);
        let (me, recent) = (self.me.clone(), &self.recent_targets);
        let targets = self.members.gossip_targets(&mut cx.rng, count, |member| {
            *member.name() != *me && !recent.contains(&member.hash)
        });
        self.recent_targets.extend(targets.iter().map(|target| target.hash));
        targets
    }

    /// Additional targets for registry changes: one for each of `targets` that has no registry.
    fn registry_targets(&mut self, cx: &mut Context, targets: &[Member]) -> SmallVec<[Member; 4]> {
        if self.gossip.len(Class::Registry) == 0 {
            return SmallVec::new();
        }
        if self.others_with_registry() == 0 {
            // A member that joins later gets them by anti-entropy.
            self.gossip.drop_changes(cx);
            return SmallVec::new();
        }
        let covered: SmallVec<[u64; 4]> =
            targets.iter().filter(|target| target.marked()).map(|target| target.hash).collect();
        let nodes = cx.config.gossip.nodes;
        let recent = self.gossip.recent_registry_targets();
        debug_assert!(recent.is_some(), "there are changes to gossip");
        let Some(recent) = recent else { return SmallVec::new() };
        trim_recent(recent, self.members.trie().marked(), nodes);
        recent.extend(&covered);
        let me = self.me.clone();
        let marked = self.members.random_marked(&mut cx.rng, nodes.saturating_sub(covered.len()), |member| {
            *member.name() != *me && !recent.contains(&member.hash)
        });
        recent.extend(marked.iter().map(|target| target.hash));
        marked
    }

    /// Whether fast failure detection is in effect (`core/docs/gossip.md#fast-failure-detection`).
    fn has_fast_detection(&self) -> bool {
        self.members.view().has_fast_detection()
    }

    /// Whether another member is alive or suspect.
    pub(crate) fn others_alive(&self) -> bool {
        self.members.trie().live() > usize::from(!self.leaving)
    }

    /// Number of other live members with a registry.
    pub(crate) fn others_with_registry(&self) -> usize {
        let own = self.members.get(&self.me).is_some_and(Member::marked);
        self.members.trie().marked() - usize::from(own)
    }

    pub(crate) fn release_memory(&mut self, now: Time) {
        self.gossip.release_memory();
        self.rings.release_memory(now);
        if self.members.lent.is_none() {
            // Borrowed buffers are not this node's to free.
            self.packets.release_memory();
        }
        self.probing.release_memory();
        self.firewalls.release_memory(now);
        self.members.release_memory();
        self.joins.release_memory();
        self.conflicts.release_memory();
        self.suspicions.release_memory();
        if self.gossip.is_empty() {
            // The next round is long after the last one.
            self.recent_targets = Vec::new();
        }
        self.notices.shrink_to(0);
    }

    /// Sends one message with piggybacked updates. `name` is the member at `to`, empty if unknown.
    fn send(&mut self, cx: &mut Context, to: SocketAddr, name: &str, encode: impl FnOnce(&mut Vec<u8>)) {
        let parts = self.packets.begin();
        parts.push_with(encode);
        let len = parts.encoded_len();
        // Usually there are no updates.
        if self.rings.has_updates() || !self.gossip.is_empty() {
            self.piggyback(cx, len, name);
        }
        self.packets.finish(cx, to, false);
    }

    /// Fills a packet after a message of `len` bytes: with a digest for a member on the rings, otherwise with updates.
    fn piggyback(&mut self, cx: &mut Context, len: usize, name: &str) {
        let taken = len + 2 * COMPOUND_PART_OVERHEAD + self.packets.overhead();
        let free = cx.config.packet.size.saturating_sub(taken);
        let known = self.members.known(name);
        let (on_rings, keeps_registry) = known.map_or((false, false), |member| {
            (cx.config.gossip.rings && member.identity.on_rings(), member.identity.keeps_registry())
        });
        let classes = Class::understood(keeps_registry);
        if on_rings {
            self.piggyback_digest(cx, classes, free);
        } else if cx.config.gossip.piggyback {
            let limits = self.limits(cx);
            self.gossip.fill(cx, free, limits, classes, self.packets.parts());
        }
    }
}

/// Drops the oldest recent targets, so that enough candidates remain.
fn trim_recent(recent: &mut Vec<u64>, members: usize, count: usize) {
    let spared = members.saturating_sub(1 + count).min(RECENT_TARGETS_MAX);
    let excess = recent.len().saturating_sub(spared);
    recent.drain(..excess);
}

/// Copies bytes that must outlive their packet.
pub(crate) fn owned(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}
