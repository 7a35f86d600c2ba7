//! Encoded states that the nodes of one process share, for simulators that hold a whole cluster.
//!
//! A push/pull between nodes that agree is wasted work: a thousand records are encoded, compressed, decoded and found
//! to be known. The cache encodes a state once for all nodes that would send the same bytes, and stores it with its
//! view. A node that receives those bytes (the same memory, not an equal copy) compares the views instead, and merges
//! only the relevant records. Its behaviour is the same.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::collections::trie::Trie;
use crate::config::Config;
use crate::interface::lamport::LamportTime;
use crate::interface::view::View;
use crate::members::member::{Member, State, Status};
use crate::wire::frame::{PushPull, Side};
use crate::wire::message::PushNode;
use crate::wire::serf_message::{self, encode_push_pull};

/// Maximum cached states: those in flight, and those that many nodes send.
const STATES_MAX: usize = 32;
/// Bytes of encoded states kept; the newest is kept whatever its size.
const STATE_BYTES_MAX: usize = 128 << 20;

/// Recently sent states.
#[derive(Clone, Debug, Default)]
pub(crate) struct StateCache {
    /// The most recently used is last.
    states: VecDeque<Arc<SentState>>,
    /// Bytes of all their encoded forms.
    bytes: usize,
}

impl StateCache {
    /// The cached encoding for this view and key.
    pub(crate) fn sent(&mut self, view: &View, key: &CacheKey<'_>) -> Option<Bytes> {
        let index = self.states.iter().rposition(|state| state.matches(view, key))?;
        Some(self.used(index)?.frame.clone())
    }

    /// The state whose encoded form is this very memory.
    pub(crate) fn received(&mut self, frame: &[u8]) -> Option<Arc<SentState>> {
        let same = |state: &Arc<SentState>| core::ptr::eq::<[u8]>(&*state.frame, frame);
        let index = self.states.iter().rposition(same)?;
        self.used(index)
    }

    pub(crate) fn insert(&mut self, state: SentState) {
        self.bytes += state.frame.len();
        self.states.push_back(Arc::new(state));
        let is_over = |cache: &Self| {
            cache.states.len() > STATES_MAX || cache.states.len() > 1 && cache.bytes > STATE_BYTES_MAX
        };
        while is_over(self)
            && let Some(oldest) = self.states.pop_front()
        {
            self.bytes -= oldest.frame.len();
        }
    }

    fn used(&mut self, index: usize) -> Option<Arc<SentState>> {
        let state = self.states.remove(index)?;
        self.states.push_back(state.clone());
        Some(state)
    }
}

/// Everything besides the view that determines a state's bytes.
#[derive(Clone, Debug)]
pub(crate) struct CacheKey<'a> {
    pub(crate) join: bool,
    pub(crate) side: Side,
    pub(crate) config: &'a Config,
    /// The state of the Serf layer without the members: clocks, events, registry and former members, encoded.
    pub(crate) serf_state: Vec<u8>,
}

/// A state as it was sent, and what it was made of.
#[derive(Debug)]
pub(crate) struct SentState {
    /// On the wire, unencrypted.
    frame: Bytes,
    /// Bytes of it before it was compressed.
    len: usize,
    join: bool,
    side: Side,
    label: String,
    compressed: bool,
    /// Slots of the ring of events, most of them empty.
    event_slots: usize,
    serf_state: Vec<u8>,
    view: Trie<Member>,
    hash_seed: u64,
    counts: Counts,
    /// Members that left: merging one advances its time even if it is known.
    left: Vec<Member>,
    /// The latest status time of any member, which the receiver witnesses.
    latest: LamportTime,
}

/// Number of member records by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) alive: u64,
    pub(crate) suspect: u64,
    pub(crate) left: u64,
}

impl Counts {
    pub(crate) fn of<'a>(members: impl IntoIterator<Item = &'a Member>) -> Self {
        let mut counts = Counts::default();
        for member in members {
            match member.state {
                State::Alive => counts.alive += 1,
                // Merged as suspicions, both.
                State::Suspect | State::Dead => counts.suspect += 1,
                State::Left => counts.left += 1,
                State::Forgotten => {}
            }
        }
        counts
    }

    pub(crate) const fn minus(self, other: Counts) -> Counts {
        Counts {
            alive: self.alive - other.alive,
            suspect: self.suspect - other.suspect,
            left: self.left - other.left,
        }
    }
}

impl SentState {
    /// Remembers what `frame` (before compression `len` bytes long) was made of.
    pub(crate) fn new(frame: Bytes, len: usize, view: &View, key: CacheKey<'_>) -> Self {
        let CacheKey { join, side, config, serf_state } = key;
        let members = || view.all().iter();
        SentState {
            frame,
            len,
            join,
            side,
            label: config.security.label.clone(),
            compressed: config.packet.compression,
            event_slots: config.events.buffer,
            serf_state,
            view: view.all().clone(),
            hash_seed: view.hash_seed(),
            counts: Counts::of(members()),
            left: members().filter(|member| member.status == Status::Left).cloned().collect(),
            latest: members().map(|member| member.status_ltime).max().unwrap_or_default(),
        }
    }

    fn matches(&self, view: &View, key: &CacheKey<'_>) -> bool {
        let CacheKey { join, side, config, serf_state } = key;
        self.view.digest() == view.all().digest()
            && self.view.len() == view.all().len()
            && self.hash_seed == view.hash_seed()
            && (self.join, self.side) == (*join, *side)
            && (self.compressed, self.event_slots) == (config.packet.compression, config.events.buffer)
            && self.serf_state == *serf_state
            && self.label == config.security.label
    }

    /// Whether an unencrypted node with this configuration and view can skip decoding: as far as the views show, it
    /// would refuse nothing.
    pub(crate) fn is_compatible(&self, side: Side, config: &Config, view: &View) -> bool {
        let (security, stream) = (&config.security, &config.stream);
        let labelled = if security.skip_inbound_label_check { "" } else { &security.label };
        self.side != side
            && (side == Side::Dialled || self.label == labelled)
            && security.allowed.is_empty()
            && config.members.datacenter.is_empty()
            && self.frame.len().max(self.len) <= stream.message_max.min(stream.decompressed_max)
            && self.hash_seed == view.hash_seed()
            && self.latest <= LamportTime::LAST_AT_ONCE
    }

    /// The records that can affect a node with this view, in the state's order: those that differ, those of members
    /// that left, those of the `named` members, such as its suspects, and one that both know, which shows that they are in
    /// the same cluster.
    pub(crate) fn relevant_members<'a>(
        &self,
        view: &View,
        named: impl Iterator<Item = &'a str>,
    ) -> Vec<Member> {
        let mut relevant = self.left.clone();
        view.all().diff(&self.view, |_, theirs| relevant.extend(theirs.cloned()));
        relevant.extend(named.filter_map(|name| self.view.get(view.hash_of(name), name)).cloned());
        let is_common = |theirs: &&Member| {
            theirs.state != State::Forgotten
                && view.find(theirs.name()).is_some_and(|ours| ours.addr() == theirs.addr())
        };
        relevant.extend(self.view.iter().find(is_common).cloned());
        relevant.sort_unstable_by(|a, b| (a.hash, a.name()).cmp(&(b.hash, b.name())));
        relevant.dedup_by(|a, b| a.name() == b.name());
        relevant
    }

    /// The state reduced to these members, with the rest of the sender's Serf state.
    pub(crate) fn with_members(&self, members: &[Member]) -> Option<crate::wire::frame::Frame> {
        let (serf_state, extension) =
            serf_message::PushPull::decode_with_extension(self.serf_state.get(1..)?).ok()?;
        let listed = || members.iter().filter(|member| member.status != Status::None);
        let mut user_state = Vec::new();
        encode_push_pull(
            [serf_state.ltime, serf_state.event_ltime, serf_state.query_ltime],
            listed().map(|member| (member.name(), member.pushed_ltime())),
            listed().filter(|member| member.status == Status::Left).map(Member::name),
            serf_state.events.flatten().map(|slot| Some((slot.ltime, slot.events))),
            serf_state.registry,
            &mut user_state,
        );
        user_state.extend_from_slice(extension);
        let nodes = members.iter().filter_map(PushNode::of);
        Some(PushPull::frame(self.join, nodes, &user_state))
    }

    pub(crate) const fn counts(&self) -> Counts {
        self.counts
    }

    pub(crate) const fn latest(&self) -> LamportTime {
        self.latest
    }
}
