//! One attempt to get a response: which gateway is tried first, and when the others are.

use alloc::vec::Vec;
use core::time::Duration;

use super::routes::Route;
use crate::collections::hash;
use crate::interface::time::Time;
use crate::registry::service::Text;

/// A request takes three round trips: one to connect, one for the peer to accept it, and one for the response.
const ROUND_TRIPS: u32 = 3;
/// Time allowed for a gateway to compute a response.
const GRACE: Duration = Duration::from_millis(500);
/// Caps the hedging delay, which a wrong coordinate could inflate. On links that need longer than this, several
/// gateways respond to every uncached query.
const DELAY_MAX: Duration = Duration::from_millis(1200);
/// Number of gateways tried at once after a slow one. Two out of three gateways may be frozen.
const TOGETHER: usize = 2;

#[derive(Debug)]
pub(super) struct Attempt {
    /// Gateways not tried yet, in reverse order: the next one is last.
    remaining: Vec<Text>,
    delay: Duration,
    /// When to hedge, that is, to try more gateways even though no request has failed.
    pub(super) hedge_at: Option<Time>,
}

impl Attempt {
    /// Ranks the gateways by a hash of the query, so that identical queries go to the same gateway and different
    /// queries are spread over all of them.
    pub(super) fn new(route: &Route, question: &[u8]) -> Attempt {
        let seed = hash::bytes(0, question);
        let mut remaining = route.gateways.clone();
        remaining.sort_by_cached_key(|gateway| hash::name_hash(seed, gateway));
        let delay = route.round_trip.saturating_mul(ROUND_TRIPS).saturating_add(GRACE).min(DELAY_MAX);
        Attempt { remaining, delay, hedge_at: None }
    }

    /// Returns the gateways to try first. `hedges` says whether the query may be in flight at several gateways at once.
    pub(super) fn begin(&mut self, now: Time, hedges: bool, is_urgent: bool) -> Vec<Text> {
        let first = self.take(if hedges && is_urgent { 1 + TOGETHER } else { 1 });
        self.hedge_at = (hedges && !self.remaining.is_empty()).then(|| now + self.delay);
        first
    }

    /// Returns additional gateways to try because the earlier ones are slow.
    pub(super) fn hedge(&mut self, now: Time) -> Vec<Text> {
        let more = self.take(TOGETHER);
        self.hedge_at = (!self.remaining.is_empty()).then(|| now + self.delay);
        more
    }

    /// Returns the gateway to try in place of one that has failed.
    pub(super) fn replace(&mut self) -> Option<Text> {
        self.remaining.pop()
    }

    /// Drops the untried gateways that are not in `gateways`.
    pub(super) fn restrict(&mut self, gateways: &[Text]) {
        self.remaining.retain(|gateway| gateways.contains(gateway));
    }

    /// Adds a gateway that has joined the route. If all others have been tried, it is due at once.
    pub(super) fn add(&mut self, now: Time, gateway: Text) {
        self.remaining.insert(0, gateway);
        self.hedge_at.get_or_insert(now);
    }

    fn take(&mut self, count: usize) -> Vec<Text> {
        (0..count).map_while(|_| self.remaining.pop()).collect()
    }
}
