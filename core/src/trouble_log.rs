//! What a node remembers of trouble, for who looks for its cause (`core/docs/serf.md#evidence`).
//!
//! A node that is well has nothing to remember, and no memory for it.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::error::Refusal;
use crate::evidence::Mismatch;
use crate::holdings::ResourceUsage;
use crate::time::Time;

/// Members remembered at most. Whoever had trouble longest ago makes room.
const PEERS_MAX: usize = 32;
/// Senders of refused input remembered at most. Whoever was refused least makes room, so that a flood with forged
/// senders does not wash away who tries again and again.
const MISFITS_MAX: usize = 16;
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

    const fn push(&mut self, answered: ProbeOutcome) {
        self.0 = self.0 << 4 | answered as u32;
    }

    /// Whether the member itself answered the last one.
    const fn is_direct(self) -> bool {
        self.0 & 0xf <= ProbeOutcome::Late as u32
    }

    /// How many of them were answered so.
    pub(crate) fn count(self, answered: ProbeOutcome) -> u8 {
        let of = |nth: &u32| self.0 >> (4 * nth) & 0xf == answered as u32;
        (0..Self::PROBES).filter(of).count() as u8
    }
}

/// A member that has, or had, trouble with this node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Peer {
    pub(crate) history: History,
    /// How often it held this node for failed.
    pub(crate) accusations: u8,
    /// Whether it has pinged this node since the last probe that it did not answer, and before that: a bit each.
    heard: u8,
    last: Time,
}

impl Peer {
    fn probed(&mut self, answered: ProbeOutcome) {
        self.history.push(answered);
        self.heard = if self.history.is_direct() { 0 } else { self.heard << 1 & 0b11 };
    }

    /// Whether it pings this node, though it does not answer.
    pub(crate) const fn is_heard(&self) -> bool {
        self.heard != 0
    }
}

/// Somebody whose input was refused for what it is.
#[derive(Clone, Debug)]
pub(crate) struct Refused {
    /// Port 0: it came by a stream, whose port says nothing.
    pub(crate) source: SocketAddr,
    pub(crate) why: Mismatch,
    /// The member that it was about; empty: none.
    pub(crate) about: Arc<str>,
    pub(crate) count: u32,
    last: Time,
}

/// When the process did not get to run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stalls {
    pub(crate) longest: Duration,
    pub(crate) count: u32,
    last: Time,
}

/// What there is to remember.
#[derive(Clone, Debug, Default)]
struct Book {
    peers: BTreeMap<Arc<str>, Peer>,
    refused: Vec<Refused>,
    stalls: Stalls,
}

/// The trouble of the last minutes.
#[derive(Clone, Debug, Default)]
pub(crate) struct TroubleLog(Option<Box<Book>>);

impl TroubleLog {
    /// A probe has ended. Good answers count only where there was trouble.
    pub(crate) fn probed(&mut self, now: Time, member: &Arc<str>, answered: ProbeOutcome) {
        if answered != ProbeOutcome::InTime {
            return self.trouble(now, member).probed(answered);
        }
        let Some(book) = &mut self.0 else { return };
        let Some(peer) = book.peers.get_mut(member) else { return };
        peer.probed(answered);
        if peer.history == History::default() && peer.accusations == 0 {
            book.peers.remove(member);
        }
    }

    /// A member has pinged this node.
    pub(crate) fn heard(&mut self, member: &str) {
        if let Some(book) = &mut self.0
            && let Some(peer) = book.peers.get_mut(member)
        {
            // What comes from somebody who still answers says nothing of the time after.
            peer.heard |= u8::from(!peer.history.is_direct());
        }
    }

    /// A member held this node for failed.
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

    /// Something was refused.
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
        self.misfit(now, source, why, about);
    }

    /// Somebody at another address has a member's name.
    pub(crate) fn claimed(&mut self, now: Time, name: &str, at: SocketAddr) {
        self.misfit(now, at, Mismatch::Name, name);
    }

    fn misfit(&mut self, now: Time, source: SocketAddr, why: Mismatch, about: &str) {
        let about = if about.len() > ABOUT_MAX { "" } else { about };
        let refused = &mut self.0.get_or_insert_default().refused;
        let known = |it: &&mut Refused| it.source == source && it.why == why && *it.about == *about;
        if let Some(known) = refused.iter_mut().find(known) {
            known.count = known.count.saturating_add(1);
            known.last = now;
            return;
        }
        if refused.len() >= MISFITS_MAX {
            let rank = |nth: &usize| (refused[*nth].count, refused[*nth].last);
            let least = (0..refused.len()).min_by_key(rank);
            least.map(|least| refused.swap_remove(least));
        }
        refused.push(Refused { source, why, about: about.into(), count: 1, last: now });
    }

    /// The process did not get to run for so long, though something was due.
    pub(crate) fn stalled(&mut self, now: Time, time: Duration) {
        let stalls = &mut self.0.get_or_insert_default().stalls;
        stalls.longest = stalls.longest.max(time);
        stalls.count = stalls.count.saturating_add(1);
        stalls.last = now;
    }

    /// Forgets what is over, and gives back its memory.
    pub(crate) fn release_memory(&mut self, now: Time) {
        let Some(book) = &mut self.0 else { return };
        let is_kept = |last: Time| now.since(last) <= RETENTION;
        book.peers.retain(|_, peer| is_kept(peer.last));
        book.refused.retain(|refused| is_kept(refused.last));
        if !is_kept(book.stalls.last) {
            book.stalls = Stalls::default();
        }
        if book.peers.is_empty() && book.refused.is_empty() && book.stalls.count == 0 {
            self.0 = None;
        }
    }

    /// The members with whom there was trouble, by name.
    pub(crate) fn peers(&self) -> impl Iterator<Item = (&Arc<str>, &Peer)> {
        self.0.iter().flat_map(|book| &book.peers)
    }

    /// What is known of a member.
    pub(crate) fn peer(&self, name: &str) -> Option<&Peer> {
        self.0.as_ref()?.peers.get(name)
    }

    /// Whose input was refused.
    pub(crate) fn misfits(&self) -> &[Refused] {
        self.0.as_ref().map_or(&[], |book| &book.refused)
    }

    pub(crate) fn stalls(&self) -> Stalls {
        self.0.as_ref().map_or_else(Stalls::default, |book| book.stalls)
    }

    pub(crate) fn holdings(&self) -> [ResourceUsage; 2] {
        [
            ResourceUsage::new("members with trouble", self.peers().count(), PEERS_MAX),
            ResourceUsage::new("senders of refused input", self.misfits().len(), MISFITS_MAX),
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
        let (mut notes, b): (TroubleLog, Arc<str>) = (TroubleLog::default(), "b".into());
        notes.probed(secs(1), &b, ProbeOutcome::InTime);
        notes.heard("b");
        assert!(notes.0.is_none(), "nothing happened");
        notes.probed(secs(2), &b, ProbeOutcome::Late);
        notes.heard("b");
        assert!(!notes.peer("b").unwrap().is_heard(), "it answers");
        notes.probed(secs(3), &b, ProbeOutcome::ByHelper);
        assert!(!notes.peer("b").unwrap().is_heard(), "it was heard while it answered");
        notes.heard("b");
        let peer = *notes.peer("b").expect("it had trouble");
        let counts = [ProbeOutcome::InTime, ProbeOutcome::Late, ProbeOutcome::ByHelper]
            .map(|it| peer.history.count(it));
        assert_eq!((counts, peer.is_heard()), ([6, 1, 1], true));
        let heard = [(); 2].map(|()| {
            notes.probed(secs(3), &b, ProbeOutcome::ByHelper);
            notes.peer("b").unwrap().is_heard()
        });
        assert_eq!(heard, [true, false], "who has not been heard for two probes is not");
        (0..8).for_each(|n| notes.probed(secs(4 + n), &b, ProbeOutcome::InTime));
        assert!(notes.peer("b").is_none(), "eight good answers in a row");
        notes.release_memory(secs(12));
        assert!(notes.0.is_none());
    }

    #[test]
    fn it_is_over_after_three_minutes() {
        let mut notes = TroubleLog::default();
        notes.accused(secs(1), &"b".into());
        notes.refused(secs(2), addr(9), &Refusal::Decrypt);
        notes.stalled(secs(3), Duration::from_secs(2));
        notes.release_memory(secs(181));
        assert_eq!((notes.peers().count(), notes.misfits().len(), notes.stalls().count), (1, 1, 1));
        notes.release_memory(secs(182));
        assert_eq!((notes.peers().count(), notes.misfits().len(), notes.stalls().count), (0, 1, 1));
        notes.release_memory(secs(184));
        assert!(notes.0.is_none());
    }

    /// Whoever knocks again and again is known in spite of a flood with forged senders.
    #[test]
    fn what_others_can_make_grow_is_bounded() {
        let mut notes = TroubleLog::default();
        for n in 0..10 {
            notes.refused(secs(n), addr(7), &Refusal::Decrypt);
        }
        for n in 0..1000 {
            notes.refused(secs(10), addr(1000 + n), &Refusal::Label);
            notes.accused(secs(10 + n as u64), &format!("n{n}").as_str().into());
        }
        assert!(notes.misfits().iter().any(|it| it.source == addr(7) && it.count == 10));
        assert!(
            notes.holdings().iter().all(|holding| holding.held == holding.most),
            "{:?}",
            notes.holdings()
        );
        assert!(notes.peer("n999").is_some() && notes.peer("n0").is_none());
    }

    #[test]
    fn refusals_of_a_busy_node_say_nothing_of_their_senders() {
        let mut notes = TroubleLog::default();
        notes.refused(secs(1), addr(1), &Refusal::Full("the table of streams"));
        notes.refused(secs(1), addr(1), &Refusal::StreamTimedOut);
        assert!(notes.0.is_none());
    }
}
