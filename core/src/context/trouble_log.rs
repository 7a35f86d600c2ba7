//! A node's log of recent problems, for diagnosis (`core/docs/serf.md#evidence`).
//!
//! A healthy node allocates nothing for it.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::interface::error::Refusal;
use crate::interface::evidence::Mismatch;
use crate::interface::holdings::ResourceUsage;
use crate::interface::time::Time;

/// Maximum members in the log. The one with the oldest problem is evicted.
const PEERS_MAX: usize = 32;
/// Maximum senders of refused input. The least refused is evicted, so that a flood with forged senders does not
/// displace a persistent one.
const REFUSED_MAX: usize = 16;
/// Bytes of a name that is remembered with a refusal.
const ABOUT_MAX: usize = 64;
/// How long trouble is remembered.
pub(crate) const RETENTION: Duration = Duration::from_secs(180);

/// How a probe was answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum ProbeOutcome {
    /// By the member itself, in time.
    InTime = 0,
    /// By the member itself, after the time-out.
    Late = 1,
    /// Through a helper alone: others reach it by datagrams.
    ByHelper = 2,
    /// Over a stream alone.
    ByStream = 3,
    /// Not at all.
    Never = 4,
}

/// The last [`PROBES`](Self::PROBES) probes of a member: four bits each, the newest lowest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct History(u32);

impl History {
    const PROBES: u32 = 8;

    const fn push(&mut self, outcome: ProbeOutcome) {
        self.0 = self.0 << 4 | outcome as u32;
    }

    /// Whether the member itself answered the last one.
    const fn is_direct(self) -> bool {
        self.0 & 0xf <= ProbeOutcome::Late as u32
    }

    /// How many of them had this outcome.
    pub(crate) fn count(self, outcome: ProbeOutcome) -> u8 {
        let of = |nth: &u32| self.0 >> (4 * nth) & 0xf == outcome as u32;
        (0..Self::PROBES).filter(of).count() as u8
    }
}

/// A member that has, or had, trouble with this node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Peer {
    pub(crate) history: History,
    /// How often it accused this node of having failed.
    pub(crate) accusations: u8,
    /// Whether it has pinged this node since the last probe that it did not answer, and before that: a bit each.
    pinged: u8,
    /// Whether it has pinged this node over TCP.
    pub(crate) connects: bool,
    last: Time,
}

impl Peer {
    fn probed(&mut self, outcome: ProbeOutcome) {
        self.history.push(outcome);
        self.pinged = if self.history.is_direct() { 0 } else { self.pinged << 1 & 0b11 };
    }

    /// Whether it pings this node, though it does not answer.
    pub(crate) const fn is_pinging(&self) -> bool {
        self.pinged != 0
    }
}

/// A sender whose input was refused as incompatible.
#[derive(Clone, Debug)]
pub(crate) struct Refused {
    /// Port 0: it came over a stream, whose source port is ephemeral.
    pub(crate) source: SocketAddr,
    pub(crate) why: Mismatch,
    /// The member that it was about; empty: none.
    pub(crate) about: Arc<str>,
    pub(crate) count: u32,
    last: Time,
}

/// Periods in which the process was not scheduled.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stalls {
    pub(crate) longest: Duration,
    pub(crate) count: u32,
    last: Time,
}

#[derive(Clone, Debug, Default)]
struct Entries {
    peers: BTreeMap<Arc<str>, Peer>,
    refused: Vec<Refused>,
    stalls: Stalls,
}

/// The trouble of the last minutes.
#[derive(Clone, Debug, Default)]
pub(crate) struct TroubleLog(Option<Box<Entries>>);

impl TroubleLog {
    /// A probe has ended. Good answers count only where there was trouble.
    pub(crate) fn probed(&mut self, now: Time, member: &Arc<str>, outcome: ProbeOutcome) {
        if outcome != ProbeOutcome::InTime {
            return self.trouble(now, member).probed(outcome);
        }
        let Some(entries) = &mut self.0 else { return };
        let Some(peer) = entries.peers.get_mut(member) else { return };
        peer.probed(outcome);
        if peer.history == History::default() && peer.accusations == 0 {
            entries.peers.remove(member);
        }
    }

    /// A member has pinged this node.
    pub(crate) fn on_ping(&mut self, member: &str) {
        if let Some(entries) = &mut self.0
            && let Some(peer) = entries.peers.get_mut(member)
        {
            // A ping from a member that still answers is no evidence about later failures.
            peer.pinged |= u8::from(!peer.history.is_direct());
        }
    }

    /// A member has pinged this node over TCP.
    pub(crate) fn on_stream_ping(&mut self, member: &str) {
        if let Some(peer) = self.0.as_mut().and_then(|entries| entries.peers.get_mut(member)) {
            peer.connects = true;
        }
    }

    /// A member accused this node of having failed.
    pub(crate) fn accused(&mut self, now: Time, by: &Arc<str>) {
        let peer = self.trouble(now, by);
        peer.accusations = peer.accusations.saturating_add(1);
    }

    fn trouble(&mut self, now: Time, member: &Arc<str>) -> &mut Peer {
        let peers = &mut self.0.get_or_insert_default().peers;
        if peers.len() >= PEERS_MAX && !peers.contains_key(member) {
            let oldest = peers.iter().min_by_key(|(_, peer)| peer.last).map(|(name, _)| name.clone());
            oldest.and_then(|oldest| peers.remove(&oldest));
        }
        let peer = peers.entry(member.clone()).or_default();
        peer.last = now;
        peer
    }

    pub(crate) fn refused(&mut self, now: Time, source: SocketAddr, reason: &Refusal) {
        let (why, about) = match reason {
            Refusal::Decrypt => (Mismatch::Key, ""),
            Refusal::Plaintext => (Mismatch::Plain, ""),
            Refusal::Encrypted => (Mismatch::Encrypted, ""),
            Refusal::Label => (Mismatch::Label, ""),
            Refusal::Version { node } => (Mismatch::Version, node.as_str()),
            Refusal::Datacenter { node, .. } => (Mismatch::Datacenter, node.as_str()),
            Refusal::NotAllowed(_) => (Mismatch::Network, ""),
            Refusal::SharedAddress { node, .. } => (Mismatch::Address, node.as_str()),
            Refusal::Checksum | Refusal::Malformed { .. } | Refusal::UnknownType(_) => {
                (Mismatch::Damaged, "")
            }
            _ => return,
        };
        self.record_mismatch(now, source, why, about);
    }

    /// Another address claims a member's name.
    pub(crate) fn claimed(&mut self, now: Time, name: &str, at: SocketAddr) {
        self.record_mismatch(now, at, Mismatch::Name, name);
    }

    fn record_mismatch(&mut self, now: Time, source: SocketAddr, why: Mismatch, about: &str) {
        let about = if about.len() > ABOUT_MAX { "" } else { about };
        let refused = &mut self.0.get_or_insert_default().refused;
        let known = |it: &&mut Refused| it.source == source && it.why == why && *it.about == *about;
        if let Some(known) = refused.iter_mut().find(known) {
            known.count = known.count.saturating_add(1);
            known.last = now;
            return;
        }
        if refused.len() >= REFUSED_MAX {
            let rank = |nth: &usize| (refused[*nth].count, refused[*nth].last);
            let least = (0..refused.len()).min_by_key(rank);
            least.map(|least| refused.swap_remove(least));
        }
        refused.push(Refused { source, why, about: about.into(), count: 1, last: now });
    }

    /// The process was not scheduled for this long while a timer was due.
    pub(crate) fn stalled(&mut self, now: Time, time: Duration) {
        let stalls = &mut self.0.get_or_insert_default().stalls;
        stalls.longest = stalls.longest.max(time);
        stalls.count = stalls.count.saturating_add(1);
        stalls.last = now;
    }

    /// Drops expired entries and frees their memory.
    pub(crate) fn release_memory(&mut self, now: Time) {
        let Some(entries) = &mut self.0 else { return };
        let is_kept = |last: Time| now.since(last) <= RETENTION;
        entries.peers.retain(|_, peer| is_kept(peer.last));
        entries.refused.retain(|refused| is_kept(refused.last));
        if !is_kept(entries.stalls.last) {
            entries.stalls = Stalls::default();
        }
        if entries.peers.is_empty() && entries.refused.is_empty() && entries.stalls.count == 0 {
            self.0 = None;
        }
    }

    /// The members with whom there was trouble, by name.
    pub(crate) fn peers(&self) -> impl Iterator<Item = (&Arc<str>, &Peer)> {
        self.0.iter().flat_map(|entries| &entries.peers)
    }

    pub(crate) fn peer(&self, name: &str) -> Option<&Peer> {
        self.0.as_ref()?.peers.get(name)
    }

    pub(crate) fn refused_senders(&self) -> &[Refused] {
        self.0.as_ref().map_or(&[], |entries| &entries.refused)
    }

    pub(crate) fn stalls(&self) -> Stalls {
        self.0.as_ref().map_or_else(Stalls::default, |entries| entries.stalls)
    }

    pub(crate) fn holdings(&self) -> [ResourceUsage; 2] {
        [
            ResourceUsage::new("members with trouble", self.peers().count(), PEERS_MAX),
            ResourceUsage::new("senders of refused input", self.refused_senders().len(), REFUSED_MAX),
        ]
    }
}

#[cfg(test)]
mod tests {
    use std::format;

    use super::*;

    fn secs(n: u64) -> Time {
        Time::ZERO + Duration::from_secs(n)
    }

    fn addr(n: usize) -> SocketAddr {
        SocketAddr::from(([10, 0, (n >> 8) as u8, n as u8], 7946))
    }

    #[test]
    fn only_trouble_takes_memory_and_good_answers_end_it() {
        let (mut log, b): (TroubleLog, Arc<str>) = (TroubleLog::default(), "b".into());
        log.probed(secs(1), &b, ProbeOutcome::InTime);
        log.on_ping("b");
        assert!(log.0.is_none(), "nothing happened");
        log.probed(secs(2), &b, ProbeOutcome::Late);
        log.on_ping("b");
        assert!(!log.peer("b").unwrap().is_pinging(), "it answers");
        log.probed(secs(3), &b, ProbeOutcome::ByHelper);
        assert!(!log.peer("b").unwrap().is_pinging(), "it pinged while it still answered");
        log.on_ping("b");
        let peer = *log.peer("b").expect("it had trouble");
        let counts = [ProbeOutcome::InTime, ProbeOutcome::Late, ProbeOutcome::ByHelper]
            .map(|it| peer.history.count(it));
        assert_eq!((counts, peer.is_pinging()), ([6, 1, 1], true));
        let pinged = [(); 2].map(|()| {
            log.probed(secs(3), &b, ProbeOutcome::ByHelper);
            log.peer("b").unwrap().is_pinging()
        });
        assert_eq!(pinged, [true, false], "a ping counts for two probes");
        (0..8).for_each(|n| log.probed(secs(4 + n), &b, ProbeOutcome::InTime));
        assert!(log.peer("b").is_none(), "eight good answers in a row");
        log.release_memory(secs(12));
        assert!(log.0.is_none());
    }

    #[test]
    fn it_is_over_after_three_minutes() {
        let mut log = TroubleLog::default();
        log.accused(secs(1), &"b".into());
        log.refused(secs(2), addr(9), &Refusal::Decrypt);
        log.stalled(secs(3), Duration::from_secs(2));
        log.release_memory(secs(181));
        assert_eq!((log.peers().count(), log.refused_senders().len(), log.stalls().count), (1, 1, 1));
        log.release_memory(secs(182));
        assert_eq!((log.peers().count(), log.refused_senders().len(), log.stalls().count), (0, 1, 1));
        log.release_memory(secs(184));
        assert!(log.0.is_none());
    }

    /// A persistent sender stays in the log despite a flood with forged senders.
    #[test]
    fn what_others_can_make_grow_is_bounded() {
        let mut log = TroubleLog::default();
        for n in 0..10 {
            log.refused(secs(n), addr(7), &Refusal::Decrypt);
        }
        for n in 0..1000 {
            log.refused(secs(10), addr(1000 + n), &Refusal::Label);
            log.accused(secs(10 + n as u64), &format!("n{n}").as_str().into());
        }
        assert!(log.refused_senders().iter().any(|it| it.source == addr(7) && it.count == 10));
        assert!(log.holdings().iter().all(|holding| holding.held == holding.most), "{:?}", log.holdings());
        assert!(log.peer("n999").is_some() && log.peer("n0").is_none());
    }

    #[test]
    fn refusals_of_a_busy_node_are_not_logged() {
        let mut log = TroubleLog::default();
        log.refused(secs(1), addr(1), &Refusal::Full("the table of streams"));
        log.refused(secs(1), addr(1), &Refusal::StreamTimedOut);
        assert!(log.0.is_none());
    }
}
