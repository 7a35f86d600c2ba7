//! One attempt to get an answer: which gateway is asked first, and when the next ones are.

use alloc::vec::Vec;
use core::time::Duration;

use super::routes::Route;
use crate::hash;
use crate::registry::service::Text;
use crate::time::Time;

/// A request takes three round trips: the connection, its acceptance, the answer.
const ROUND_TRIPS: u32 = 3;
/// Time for a gateway to compute an answer.
const GRACE: Duration = Duration::from_millis(500);
/// Bounds the delay that a wrong coordinate can cause. On longer links several gateways answer each first question.
const DELAY_MAX: Duration = Duration::from_millis(1200);
/// Gateways that are asked together after a slow one: of three, two may be frozen.
const TOGETHER: usize = 2;

#[derive(Debug)]
pub(super) struct Attempt {
    /// Not asked yet; the next one is last.
    remaining: Vec<Text>,
    delay: Duration,
    /// When more gateways are asked although no request has failed.
    pub(super) hedge_at: Option<Time>,
}

impl Attempt {
    /// Ranks the gateways by a hash of the question, so that equal questions meet at one gateway, and different ones
    /// spread over all.
    pub(super) fn new(route: &Route, question: &[u8]) -> Attempt {
        let seed = hash::bytes(0, question);
        let mut remaining = route.gateways.clone();
        remaining.sort_by_cached_key(|gateway| hash::name_hash(seed, gateway));
        let delay = route.round_trip.saturating_mul(ROUND_TRIPS).saturating_add(GRACE).min(DELAY_MAX);
        Attempt { remaining, delay, hedge_at: None }
    }

    /// The gateways to ask first. `hedges`: the question may be open at several.
    pub(super) fn begin(&mut self, now: Time, hedges: bool, is_urgent: bool) -> Vec<Text> {
        let first = self.take(if hedges && is_urgent { 1 + TOGETHER } else { 1 });
        self.hedge_at = (hedges && !self.remaining.is_empty()).then(|| now + self.delay);
        first
    }

    /// The gateways to ask as well, since those before are slow.
    pub(super) fn hedge(&mut self, now: Time) -> Vec<Text> {
        let more = self.take(TOGETHER);
        self.hedge_at = (!self.remaining.is_empty()).then(|| now + self.delay);
        more
    }

    /// The gateway to ask in place of one that has failed.
    pub(super) fn replace(&mut self) -> Option<Text> {
        self.remaining.pop()
    }

    /// Drops the gateways that may no longer be asked.
    pub(super) fn restrict(&mut self, gateways: &[Text]) {
        self.remaining.retain(|gateway| gateways.contains(gateway));
    }

    fn take(&mut self, count: usize) -> Vec<Text> {
        (0..count).map_while(|_| self.remaining.pop()).collect()
    }
}
