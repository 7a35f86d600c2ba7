//! Tracks the members of a cluster and detects their failures, using the SWIM gossip protocol. The Lifeguard extensions
//! to SWIM make a slow node less likely to declare healthy members dead.
//!
//! A [`Node`](crate::Node) drives this layer with decoded messages and expired timers. Membership changes go to the
//! [Serf layer](crate::serf), which reports them to the application.

// | source | contents |
// |---|---|
// | `detection/` | probes (`probe.rs`), suspicions, local health |
// | `claims/` | applying alive, suspect and dead messages (`merge.rs`), address conflicts |
// | `joining/` | joins, seed addresses, push/pull |
// | `usage.rs` | the size and limit of each table |

pub(crate) mod claims;
pub(crate) mod detection;
pub(crate) mod joining;
mod usage;
pub use crate::released::swim::*;

use alloc::boxed::Box;
use core::net::SocketAddr;

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::context::notice::Notice;
use crate::context::timers::{Key, Tick};
use crate::gossip::random::Waiter;
use crate::interface::event::Event;
use crate::interface::evidence::HostNetwork;
use crate::interface::lamport::LamportTime;
use crate::interface::time::Time;
use crate::members::claim::{Accusation, AliveClaim};
use crate::members::member::{Incarnation, Member, State, Status};
use crate::members::table::{Members, ProbeOrder};
use crate::members::tags::Tags;
use crate::swim::claims::address_conflict::{AddressConflicts, Claim};
use crate::swim::claims::own_failures::OwnFailures;
use crate::swim::claims::verification::Verifications;
use crate::swim::detection::awareness::Awareness;
use crate::swim::detection::diagnostic_probe::DiagnosticProbe;
use crate::swim::detection::firewall::Firewalls;
use crate::swim::detection::probe_state::ProbeState;
use crate::swim::detection::suspicion_table::Suspicions;
use crate::swim::joining::join_table::Joins;
use crate::swim::joining::push_pull::{plan_push_pull, start_push_pull};
use crate::swim::joining::reconnect::start_young_time;
use crate::swim::joining::seeds::SeedSearch;

/// The failure detector, and the rules by which members join and change their state.
#[derive(Clone, Debug)]
pub(crate) struct Swim {
    awareness: Awareness,
    /// This node's incarnation: 1 at each start, and only growing.
    incarnation: Incarnation,
    own_failures: OwnFailures,
    suspicions: Suspicions,
    probing: ProbeState,
    firewalls: Firewalls,
    /// The running diagnostic probe.
    diagnostic_probe: Option<Box<DiagnosticProbe>>,
    walk: ProbeOrder,
    joins: Joins,
    conflicts: AddressConflicts,
    verifications: Option<Box<Verifications>>,
    /// The latest claim to this node's name from another address.
    rival: Option<Box<Claim>>,
    /// The current packet contained this node's own alive claim.
    own_claim_received: bool,
    /// The search for the cluster, if there are seeds.
    search: Option<Box<SeedSearch>>,
}

impl Swim {
    /// Adds this node to `members`, and starts to probe.
    pub(crate) fn new(cx: &mut Context, members: &mut Members, hash_seed: u64) -> Self {
        let (me, incarnation) = (members.local.name.clone(), 1);
        members.put(Member {
            hash: members.hash(&me),
            identity: members.own_identity(&cx.config),
            status: Status::None,
            status_ltime: LamportTime(0),
            incarnation,
            state: State::Alive,
        });
        cx.notices.push(Notice::Alive { name: me, departed_for: None });
        let first = cx.now + cx.rng.part_of(cx.config.probe.interval);
        cx.timers.set_tick(Tick::Probe, first);
        plan_push_pull(cx, members);
        start_young_time(cx);
        check_addr(cx, members);
        Swim {
            awareness: Awareness::default(),
            incarnation,
            own_failures: OwnFailures::default(),
            suspicions: Suspicions::new(hash_seed),
            probing: ProbeState::default(),
            firewalls: Firewalls::default(),
            diagnostic_probe: None,
            walk: ProbeOrder::default(),
            joins: Joins::default(),
            conflicts: AddressConflicts::default(),
            verifications: None,
            rival: None,
            own_claim_received: false,
            search: None,
        }
    }

    /// Lifeguard's local health: 0 is healthy.
    pub(crate) fn health_score(&self) -> u32 {
        self.awareness.score()
    }

    pub(crate) const fn is_probing(&self) -> bool {
        self.probing.current.is_some()
    }

    /// Whether two addresses claim this name, and it is not yet decided which one has it.
    pub(crate) fn has_conflict(&self, name: &str) -> bool {
        self.conflicts.is_open(name)
    }

    pub(crate) const fn begin_packet(&mut self) {
        self.own_claim_received = false;
    }

    /// Records whether the packet being read has this node's own claim.
    pub(crate) fn note_own_claim(&mut self, members: &Members, claim: &AliveClaim<'_>) {
        self.own_claim_received |= *claim.name == *members.local.name && claim.addr == members.local.addr;
    }

    pub(crate) const fn has_own_claim_in_packet(&self) -> bool {
        self.own_claim_received
    }

    pub(crate) fn on_network(&mut self, network: HostNetwork) {
        self.diagnostic_probe.iter_mut().for_each(|it| it.network = network);
    }

    /// Skips what a node does only after its start, for a simulation that begins with an established cluster.
    pub(crate) fn skip_startup(&mut self, cx: &mut Context, members: &Members) {
        self.skip_first_port_test();
        cx.timers.cancel(&Key::Young);
        cx.timers.release_if_empty();
        self.own_failures.on_other_member(cx);
        plan_push_pull(cx, members);
    }

    /// Replaces this node's tags, and gossips them.
    pub(crate) fn set_tags(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        tags: Tags,
        waiter: Option<Waiter>,
    ) {
        if cluster.members.local.is_leaving() {
            // An alive message would undo the leave. The waiter times out.
            return;
        }
        cluster.members.local.tags = tags;
        self.describe_self(cx, cluster, waiter);
    }

    /// This node is at another address from now on.
    pub(crate) fn set_addr(&mut self, cx: &mut Context, cluster: &mut Cluster, addr: SocketAddr) {
        if cluster.members.local.is_leaving() || addr == cluster.members.local.addr {
            return;
        }
        cluster.members.local.addr = addr;
        check_addr(cx, &cluster.members);
        self.describe_self(cx, cluster, None);
        // Members that could not reach the old address may have declared this node failed.
        start_push_pull(cx, &cluster.members, &mut cluster.transport);
    }

    fn describe_self(&mut self, cx: &mut Context, cluster: &mut Cluster, waiter: Option<Waiter>) {
        let identity = cluster.members.own_identity(&cx.config);
        let Some(member) = cluster.members.own_record() else { return };
        cluster.members.put(Member { identity, ..member });
        self.incarnation = self.incarnation.saturating_add(1);
        self.assert_self(cx, cluster, waiter);
        cx.notices.push(Notice::Updated(cluster.members.local.name.clone()));
    }

    /// Gossips that this node is alive, in a claim that overrides all accusations so far.
    pub(crate) fn raise_incarnation(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        self.incarnation = self.incarnation.saturating_add(1);
        self.assert_self(cx, cluster, None);
    }

    /// Marks this node as left, and gossips that.
    pub(crate) fn leave(&mut self, cx: &mut Context, cluster: &mut Cluster, waiter: Option<Waiter>) {
        cluster.members.local.mark_leaving();
        let me = cluster.members.local.name.clone();
        let accusation = Accusation::new(&me, &me, self.incarnation);
        self.apply_dead(cx, cluster, &accusation, waiter);
    }

    pub(crate) fn release_memory(&mut self, now: Time) {
        self.probing.release_memory();
        self.firewalls.release_memory(now);
        self.joins.release_memory();
        self.conflicts.release_memory();
        self.verifications.take_if(|it| it.is_idle());
        self.suspicions.release_memory();
    }
}

/// Copies bytes that must outlive their packet.
pub(crate) fn owned(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

/// This is not an error, because a program may learn its address only after it has created the node.
fn check_addr(cx: &mut Context, members: &Members) {
    if members.local.addr.ip().to_canonical().is_unspecified() || members.local.addr.port() == 0 {
        cx.event(Event::UnreachableAddress { addr: members.local.addr });
    }
}
