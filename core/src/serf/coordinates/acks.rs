//! The coordinates that acks carry.
//!
//! A coordinate is encoded as the version byte 1 followed by `{Adjustment, Error, Height, Vec}`, with distances in
//! seconds.

use core::net::SocketAddr;
use core::time::Duration;

use crate::context::Context;
use crate::interface::error::Refusal;
use crate::serf::Serf;
use crate::serf::coordinates::coordinate::{Coordinate, PAYLOAD};
use crate::swim::detection::probe_state::RoundTrip;

impl Serf {
    /// Updates the coordinate from an ack (`core/docs/serf.md#coordinates`).
    pub(crate) fn on_round_trip(
        &mut self,
        cx: &mut Context,
        from: SocketAddr,
        trip: &RoundTrip,
        payload: &[u8],
    ) {
        let Some(client) = &mut self.coordinates else { return };
        let updated = match Coordinate::decode(payload) {
            Ok(None) => return,
            Ok(Some(other)) => client.update(&trip.name, &other, trip.time, || cx.rng.unit()),
            Err(bad) => Err(bad),
        };
        if updated.is_err() {
            cx.metrics.coordinates_rejected += 1;
            cx.refuse(from, Refusal::Other("an invalid coordinate"));
        }
    }

    /// The round trip to a member as probes have measured it; zero without coordinates, and before the first ack.
    pub(crate) fn round_trip(&self, name: &str) -> Duration {
        let seconds = self.coordinates.as_ref().and_then(|client| client.round_trip(name));
        seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).unwrap_or_default()
    }

    /// The local coordinate. Sent even before the first measurement, or no node could ever make one.
    pub(crate) fn ack_payload(&self) -> Option<[u8; PAYLOAD]> {
        self.coordinates.as_ref().map(|client| client.coordinate().payload())
    }
}
