//! The table of joins under way, and what is still to be tried for each.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use crate::command::{JoinFailure, Token};
use crate::context::give_back;
use crate::input::ResolveId;

/// Joins under way at the same time, at most.
pub(crate) const JOINS_MAX: usize = 64;

/// Names one join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct JoinId(pub(super) u64);

/// What is still to be tried.
#[derive(Clone, Debug)]
pub(super) enum JoinStep {
    Dial(SocketAddr),
    Resolve { host: String, port: u16 },
}

#[derive(Clone, Debug)]
pub(super) struct Join {
    pub(super) token: Token,
    /// Deliver user events from before the join.
    pub(super) replay: bool,
    /// Stop at the first success (re-entering through remembered members).
    pub(super) first_only: bool,
    /// Announce the join to the cluster when it worked.
    pub(super) announce: bool,
    /// It is a round of the search for the cluster: only where no member is known to be anybody is asked.
    pub(super) seeds: bool,
    pub(super) todo: VecDeque<JoinStep>,
    pub(super) running: usize,
    pub(super) contacted: usize,
    /// This node itself has answered.
    pub(super) itself: bool,
    pub(super) failures: Vec<JoinFailure>,
}

/// How a join went.
#[derive(Clone, Debug)]
pub(crate) struct JoinOutcome {
    pub(crate) token: Token,
    pub(crate) announce: bool,
    pub(crate) seeds: bool,
    pub(crate) contacted: usize,
    pub(crate) itself: bool,
    pub(crate) failures: Vec<JoinFailure>,
}

/// The joins under way.
#[derive(Clone, Debug, Default)]
pub(crate) struct Joins {
    pub(super) joins: BTreeMap<JoinId, Join>,
    pub(super) next: u64,
    pub(super) resolving: BTreeMap<ResolveId, (JoinId, String)>,
    pub(super) next_resolve: u64,
}

impl Joins {
    pub(crate) fn len(&self) -> usize {
        self.joins.len()
    }

    /// The join that one of its addresses belongs to.
    pub(super) fn running(&mut self, id: JoinId) -> Option<&mut Join> {
        let join = self.joins.get_mut(&id);
        debug_assert!(join.is_some(), "a join ends after its last address");
        join
    }

    /// Gives back memory that busier times needed.
    pub(crate) fn release_memory(&mut self) {
        give_back(&mut self.joins);
        give_back(&mut self.resolving);
    }
}

/// What a join asks for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JoinRequest {
    pub(crate) token: Token,
    pub(crate) replay: bool,
    pub(crate) first_only: bool,
    pub(crate) announce: bool,
    pub(crate) seeds: bool,
}
