//! Finds members behind a firewall that rejects TCP (`core/docs/gossip.md#firewalls`).
//!
//! Such a member's port always looks closed, so a short pause would look like a crash. Each member tests the port of its
//! ring neighbor while that is healthy. A member that knows of a firewall tells the cluster when a suspicion begins.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::num::NonZeroU16;

use crate::cluster::Cluster;
use crate::collections::hash;
use crate::collections::trie::Record as _;
use crate::context::Context;
use crate::interface::time::{Time, nanos};
use crate::members::member::{Identity, Member, State};
use crate::members::table::{Members, Name};
use crate::swim::Swim;
use crate::transport::Transport;
use crate::transport::streams::Purpose;
use crate::wire::message::{Ping, Source};

/// Maximum number of firewalled members that a node remembers, and of pings that wait for an ack.
pub(crate) const FIREWALLED_MAX: usize = 8;
/// Targets of the round robin that are tested after each test of the neighbor. They cover members whose predecessor on the
/// ring is down, runs an older version, or is let through by the firewall.
const RANDOM_TESTS: u8 = 2;
/// Stands for a test of the current neighbor in the current period. The IDs of real tests are odd.
const ALREADY_TESTED: Option<NonZeroU16> = NonZeroU16::new(2);

#[derive(Clone, Debug, Default)]
pub(crate) struct Firewalls {
    /// `None` as long as no connection is refused.
    refusals: Option<Box<Refusals>>,
}

#[derive(Clone, Debug, Default)]
struct Refusals {
    /// Members that refused a connection while they were running, oldest first.
    firewalled: Vec<Name>,
    pings: Vec<PingAfterRefusal>,
    /// The period in which the firewalled members were tested last.
    tested_in: u64,
}

/// A ping to a member that has just refused a connection. An ack proves that its process is running.
#[derive(Clone, Debug)]
struct PingAfterRefusal {
    seq: u32,
    member: Name,
    /// A later ack may come from a process that has started since.
    until: Time,
}

impl Firewalls {
    pub(crate) fn members(&self) -> &[Name] {
        self.refusals.as_ref().map_or(&[], |refusals| &refusals.firewalled)
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.members().iter().any(|member| **member == *name)
    }

    pub(crate) fn insert(&mut self, name: &Name) {
        if !self.contains(name) {
            push_bounded(&mut self.refusals.get_or_insert_default().firewalled, name.clone());
        }
    }

    fn renew(&mut self, name: &Name) {
        if self.contains(name) {
            self.remove(name);
            self.insert(name);
        }
    }

    fn remove(&mut self, name: &str) {
        if let Some(refusals) = &mut self.refusals {
            refusals.firewalled.retain(|member| **member != *name);
        }
    }

    /// Handles an ack; returns whether it answers a ping that followed a refusal.
    pub(crate) fn on_ack(&mut self, now: Time, seq: u32) -> bool {
        let Some(refusals) = &mut self.refusals else { return false };
        let Some(index) = refusals.pings.iter().position(|ping| ping.seq == seq) else { return false };
        let ping = refusals.pings.remove(index);
        if now <= ping.until {
            self.insert(&ping.member);
        }
        true
    }

    pub(crate) fn release_memory(&mut self, now: Time) {
        self.refusals.take_if(|it| it.firewalled.is_empty() && it.pings.iter().all(|ping| ping.until < now));
    }
}

fn push_bounded<T>(list: &mut Vec<T>, item: T) {
    if list.len() == FIREWALLED_MAX {
        list.remove(0);
    }
    list.push(item);
}

impl Swim {
    /// Tests the port of a new ring neighbor at once. Once per push/pull interval it tests the neighbor again, along with
    /// the firewalled members, because firewalls come and go.
    pub(super) fn test_ports(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        neighbor: &Identity,
    ) {
        let Some(interval) = cx.config.push_pull.interval.map(|interval| nanos(interval).max(1)) else {
            return;
        };
        if !trusts_closed_ports(cx, members) || !cx.config.probe.stream_fallback {
            return;
        }
        // The offset keeps members that started together from testing at the same moment.
        let period = cx.now.as_nanos().saturating_add(neighbor.ring_hash % interval) / interval;
        // An idle node has only two bytes to spare for this. A collision skips one test.
        let test = NonZeroU16::new(hash::mix(neighbor.ring_hash, period) as u16 | 1);
        if [test, ALREADY_TESTED].contains(&core::mem::replace(&mut self.probing.port_tested, test)) {
            return;
        }
        self.probing.random_port_tests = RANDOM_TESTS;
        // The neighbor must not be the next one to be evicted.
        self.firewalls.renew(&neighbor.name);
        test_port(cx, transport, neighbor);
        let Some(refusals) = self.firewalls.refusals.as_mut().filter(|it| it.tested_in != period) else {
            return;
        };
        refusals.tested_in = period;
        refusals.firewalled.retain(|name| members.get(name).is_some_and(Member::live));
        let others = refusals.firewalled.iter().filter(|name| **name != neighbor.name);
        let others: Vec<Member> = others.filter_map(|name| members.get(name).cloned()).collect();
        others.iter().for_each(|member| test_port(cx, transport, &member.identity));
    }

    /// For a node that has been a member for a while: its next port test is the periodic one.
    pub(crate) const fn skip_first_port_test(&mut self) {
        self.probing.port_tested = ALREADY_TESTED;
    }

    /// Tests the port of the round robin's target, if such a test is due.
    pub(super) fn test_random_port(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        target: &Identity,
    ) {
        if self.probing.random_port_tests > 0 && trusts_closed_ports(cx, members) {
            self.probing.random_port_tests -= 1;
            test_port(cx, transport, target);
        }
    }

    pub(crate) fn on_port_open(&mut self, name: &str) {
        self.firewalls.remove(name);
    }

    /// A periodic push/pull was refused, which is as good as a test.
    pub(crate) fn on_sync_refused(&mut self, cx: &mut Context, cluster: &mut Cluster, addr: SocketAddr) {
        if !trusts_closed_ports(cx, &cluster.members) {
            return;
        }
        let member = cluster.members.trie().iter().find(|member| member.live() && member.addr() == addr);
        if let Some(name) = member.map(|member| member.identity.name.clone()) {
            self.on_port_refused(cx, cluster, &name);
        }
    }

    /// A member has refused a connection. Pings it, to tell a firewall from a crash.
    pub(crate) fn on_port_refused(&mut self, cx: &mut Context, cluster: &mut Cluster, name: &Name) {
        if self.firewalls.contains(name) || bug!(cx, OverlooksFirewalls) {
            return;
        }
        let Some(member) = cluster.members.known(name).filter(|member| member.state == State::Alive) else {
            return;
        };
        let addr = member.addr();
        if cluster.members.ring_neighbour().is_some_and(|neighbor| neighbor.identity.name == *name) {
            // The ping may get lost, so the test is repeated with the next probe.
            self.probing.port_tested = None;
        }
        let (seq, me) = (self.probing.seq(), cluster.members.local.name.clone());
        let pending = PingAfterRefusal { seq, member: name.clone(), until: cx.now + cx.config.probe.timeout };
        push_bounded(&mut self.firewalls.refusals.get_or_insert_default().pings, pending);
        let ping = Ping { node: name, seq, source: Source::new(cluster.members.local.addr, &me) };
        cluster.send(cx, addr, name, |out| ping.encode(out));
    }

    /// Handles a ping from a member. If its port was just found closed, a firewall must have refused the connection.
    #[inline]
    pub(super) fn on_sign_of_life(&mut self, cx: &mut Context, cluster: &mut Cluster, name: &str) {
        if let Some(probe) = self.probing.current.as_ref().filter(|probe| probe.is_refused)
            && *probe.target.name == *name
        {
            self.firewalls.insert(&probe.target.name);
        }
        if self.suspicions.len() > 0 && self.suspicions.get(name).is_some_and(|it| it.witnesses() > 0) {
            self.report_firewall(cx, cluster, name);
        }
    }

    /// Handles a ping over TCP. Its sender gets no acks over UDP, so a port test could not have shown a firewall there.
    pub(crate) fn on_stream_ping(&mut self, cx: &mut Context, cluster: &mut Cluster, name: &str) {
        let Some(member) = cluster.members.known(name).cloned() else { return };
        let was_refused = match member.state {
            State::Suspect => self.suspicions.get(name).is_some_and(|it| it.witnesses() > 0),
            State::Dead => cluster.members.departed(name).is_some_and(|it| it.crashed_at.is_some()),
            _ => false,
        };
        if was_refused && !self.firewalls.contains(name) && trusts_closed_ports(cx, &cluster.members) {
            self.firewalls.insert(&member.identity.name);
            // The port is open if the member has crashed and restarted instead.
            test_port(cx, &mut cluster.transport, &member.identity);
        }
        self.on_sign_of_life(cx, cluster, name);
    }
}

/// Whether a closed port counts as evidence of a crash in this cluster.
pub(super) fn trusts_closed_ports(cx: &Context, members: &Members) -> bool {
    members.has_fast_detection() && cx.config.suspicion.closed_port.is_some()
}

fn test_port(cx: &mut Context, transport: &mut Transport, member: &Identity) {
    let until = cx.now + cx.config.probe.interval;
    // If the stream table is full, the next periodic test makes up for it.
    let _ = transport.dial_until(cx, member.addr, Purpose::PortCheck(member.name.clone()), until);
}
