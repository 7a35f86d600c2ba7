//! The arguments of checkers that need more than their own state.

use super::context::CheckContext;
use super::support::names::Names;
use super::tainted::TaintedMembers;
use crate::rider::Rider;
use crate::world::World;

/// The host and time of an observation, with the cluster and the tables that all checkers share.
pub(super) struct Scene<'a, R: Rider> {
    pub(super) world: &'a World<R>,
    pub(super) cx: CheckContext<'a>,
    pub(super) names: &'a mut Names,
    pub(super) tainted: &'a mut TaintedMembers,
}
