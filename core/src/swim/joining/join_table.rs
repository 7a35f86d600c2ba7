//! The table of joins under way, and what is still to be tried for each.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use crate::context::notice::ResolvedSeeds;
use crate::context::release_if_empty;
use crate::interface::command::{JoinFailure, Token};
use crate::interface::input::ResolveId;
use crate::members::table::Name;
use crate::transport::streams::JoinId;

/// Joins under way at the same time, at most.
pub(crate) const JOINS_MAX: usize = 64;

/// What to do with the user events in a peer's state, which were sent before the push/pull.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OldEvents {
    /// A join with replay.
    Deliver,
    /// A join without replay.
    Skip,
    /// Any other push/pull: a member catches up on what it has missed, but a new node has missed nothing.
    SkipIfNew,
}

/// What is still to be tried.
#[derive(Clone, Debug)]
pub(crate) enum JoinStep {
    Dial(SocketAddr),
    Resolve { host: String, port: u16 },
}

#[derive(Clone, Debug)]
pub(crate) struct Join {
    pub(crate) token: Token,
    pub(crate) old_events: OldEvents,
    /// Stop at the first success (re-entering through remembered members).
    pub(crate) first_only: bool,
    /// Announce the join to the cluster when it worked.
    pub(crate) announce: bool,
    /// A round of the seed search, which skips the addresses of known members.
    pub(crate) seeds: bool,
    pub(crate) former_members: bool,
    /// The former member that is expected at each address. Empty if any node may answer.
    pub(crate) expected: BTreeMap<SocketAddr, Name>,
    pub(crate) todo: VecDeque<JoinStep>,
    pub(crate) running: usize,
    pub(crate) contacted: usize,
    /// This node itself has answered.
    pub(crate) itself: bool,
    pub(crate) failures: Vec<JoinFailure>,
    pub(crate) resolved: ResolvedSeeds,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Joins {
    pub(crate) joins: BTreeMap<JoinId, Join>,
    pub(crate) next: u64,
    pub(crate) resolving: BTreeMap<ResolveId, (JoinId, String)>,
    pub(crate) next_resolve: u64,
}

impl Joins {
    pub(crate) fn len(&self) -> usize {
        self.joins.len()
    }

    /// The join that one of its addresses belongs to.
    pub(crate) fn running(&mut self, id: JoinId) -> Option<&mut Join> {
        let join = self.joins.get_mut(&id);
        debug_assert!(join.is_some(), "a join ends after its last address");
        join
    }

    pub(crate) fn release_memory(&mut self) {
        release_if_empty(&mut self.joins);
        release_if_empty(&mut self.resolving);
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct JoinRequest {
    pub(crate) token: Token,
    pub(crate) old_events: OldEvents,
    pub(crate) first_only: bool,
    pub(crate) announce: bool,
    pub(crate) seeds: bool,
    /// The addresses are `name/address` entries of former members.
    pub(crate) former_members: bool,
}

impl JoinRequest {
    pub(crate) const fn join(token: Token, replay: bool) -> Self {
        let old_events = if replay { OldEvents::Deliver } else { OldEvents::Skip };
        JoinRequest {
            token,
            old_events,
            first_only: false,
            announce: true,
            seeds: false,
            former_members: false,
        }
    }

    pub(crate) const fn rejoin(token: Token) -> Self {
        let old_events = OldEvents::SkipIfNew;
        JoinRequest {
            token,
            old_events,
            first_only: true,
            announce: false,
            seeds: false,
            former_members: true,
        }
    }
}
