//! Network coordinates: a position for every node such that distances predict round-trip times
//! (`core/docs/serf.md#coordinates`).
//!
//! Positions are computed with the same variant of the Vivaldi algorithm as in HashiCorp Serf, so Tidings and Serf
//! coordinates can be compared. Distances are in seconds.

use core::time::Duration;

use bytes::BufMut;
use thiserror::Error;

use crate::interface::error::Malformed;
use crate::wire::msgpack::Reader;

/// Number of dimensions in a network coordinate. Coordinates with a different number are rejected.
pub const DIMENSIONS: usize = 8;
/// The initial error, which is also the maximum.
pub(crate) const ERROR_MAX: f64 = 1.5;
/// Smallest height, also the initial one.
pub(crate) const HEIGHT_MIN: f64 = 1e-5;
/// Lengths, times and errors below this count as zero.
pub(crate) const ZERO: f64 = 1e-6;
/// First byte of a coordinate on an ack.
const VERSION: u8 = 1;

/// Bytes of a coordinate on an ack.
pub(crate) const PAYLOAD: usize = 130;
/// The canonical encoding of a coordinate: only the numbers vary.
const TEMPLATE: [u8; PAYLOAD] = *b"\x01\x84\
    \xaaAdjustment\xcb\0\0\0\0\0\0\0\0\xa5Error\xcb\0\0\0\0\0\0\0\0\xa6Height\xcb\0\0\0\0\0\0\0\0\xa3Vec\x98\
    \xcb\0\0\0\0\0\0\0\0\xcb\0\0\0\0\0\0\0\0\xcb\0\0\0\0\0\0\0\0\xcb\0\0\0\0\0\0\0\0\
    \xcb\0\0\0\0\0\0\0\0\xcb\0\0\0\0\0\0\0\0\xcb\0\0\0\0\0\0\0\0\xcb\0\0\0\0\0\0\0\0";
/// Offsets of the adjustment, the error, the height and the first component of the position.
const NUMBERS: [usize; 4] = [14, 29, 45, 59];
/// Bytes from one component of the position to the next.
const STRIDE: usize = 9;

const _: () = assert!(NUMBERS[3] + (DIMENSIONS - 1) * STRIDE + 8 == TEMPLATE.len());

/// A node's network coordinate. The [distance](Self::distance) between two coordinates estimates the round-trip time
/// between their nodes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Coordinate {
    /// The node's position in an 8-dimensional space, in which distance represents round-trip time in seconds.
    pub vec: [f64; DIMENSIONS],
    /// The estimated relative error of this coordinate's predictions, from 0 (accurate) to 1.5.
    pub error: f64,
    /// A correction in seconds that is added to each round-trip time predicted for this node. The value is half the
    /// mean of (measured time - uncorrected prediction) over the last 20 measurements. It is halved because the nodes
    /// at both ends add their corrections.
    pub adjustment: f64,
    /// The estimated delay of the node's own link to the network, in seconds. All of the node's traffic crosses that
    /// link, so the delay is added to every predicted round-trip time.
    pub height: f64,
}

/// Why a network coordinate received from another node was rejected. The local coordinate is left unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BadCoordinate {
    /// The coordinate was encoded with this format version, which is not supported.
    #[error("unsupported coordinate version {0}, expected 1")]
    Version(u8),
    /// The received bytes cannot be decoded as a coordinate.
    #[error("malformed coordinate: {0}")]
    Malformed(#[from] Malformed),
    /// The coordinate has this number of dimensions instead of [`DIMENSIONS`].
    #[error("coordinate has {0} dimensions, expected 8")]
    Dimensions(usize),
    /// A number in the coordinate is NaN or infinite, or its `error` or `height` is negative.
    #[error("coordinate is not valid")]
    Invalid,
    /// The round trip to the node that sent the coordinate took more than 10 s, too long to be a useful measurement.
    #[error("round-trip time is longer than 10 s")]
    RoundTrip,
}

impl Default for Coordinate {
    fn default() -> Self {
        Self::new()
    }
}

impl Coordinate {
    /// Creates a coordinate at the origin, where every node starts.
    #[must_use]
    pub const fn new() -> Self {
        Coordinate { vec: [0.0; DIMENSIONS], error: ERROR_MAX, adjustment: 0.0, height: HEIGHT_MIN }
    }

    /// Returns the estimated round-trip time between the nodes at `self` and `other`.
    #[must_use]
    pub fn distance(&self, other: &Coordinate) -> Duration {
        Duration::from_nanos(self.distance_nanos(other).max(0) as u64)
    }

    /// Returns whether all components are finite, and `error` and `height` are not negative.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.is_finite() && self.error >= 0.0 && self.height >= 0.0
    }

    pub(crate) fn is_finite(&self) -> bool {
        self.vec.iter().chain([&self.error, &self.adjustment, &self.height]).all(|part| part.is_finite())
    }

    /// Predicted time in seconds, truncated to nanoseconds like Go's durations.
    pub(crate) fn distance_seconds(&self, other: &Coordinate) -> f64 {
        let nanos = self.distance_nanos(other);
        (nanos / 1_000_000_000) as f64 + (nanos % 1_000_000_000) as f64 / 1e9
    }

    /// Predicted time without adjustments.
    pub(crate) fn raw_distance(&self, other: &Coordinate) -> f64 {
        magnitude(&difference(&self.vec, &other.vec)) + self.height + other.height
    }

    /// Moves away from `other` by `force` seconds (towards it if negative). Nodes at the same position separate in a
    /// random direction; `random` draws uniformly from `[0, 1)`.
    pub(crate) fn apply_force(&mut self, force: f64, other: &Coordinate, random: &mut impl FnMut() -> f64) {
        let mut unit = difference(&self.vec, &other.vec);
        let mut distance = magnitude(&unit);
        if distance > ZERO {
            self.height = ((self.height + other.height) * force / distance + self.height).max(HEIGHT_MIN);
        } else {
            unit.fill_with(|| random() - 0.5);
            distance = magnitude(&unit);
            if distance <= ZERO {
                unit = [0.0; DIMENSIONS];
                unit[0] = 1.0;
                distance = 1.0;
            }
        }
        let scale = 1.0 / distance;
        for (part, unit) in self.vec.iter_mut().zip(unit) {
            *part += unit * scale * force;
        }
    }

    /// Appends the coordinate's 130-byte encoding to `out`. Nodes send this encoding when they acknowledge a ping.
    pub fn encode(&self, out: &mut impl BufMut) {
        out.put_slice(&self.payload());
    }

    pub(crate) fn payload(&self) -> [u8; PAYLOAD] {
        let mut payload = TEMPLATE;
        let mut put = |at: usize, number: f64| payload[at..at + 8].copy_from_slice(&number.to_be_bytes());
        put(NUMBERS[0], self.adjustment);
        put(NUMBERS[1], self.error);
        put(NUMBERS[2], self.height);
        for (index, part) in self.vec.into_iter().enumerate() {
            put(NUMBERS[3] + index * STRIDE, part);
        }
        payload
    }

    /// Fast path for the output of [`encode`](Self::encode); `None` for other encodings.
    fn as_written(payload: &[u8; TEMPLATE.len()]) -> Option<Self> {
        let mut rest = *payload;
        let mut take = |at: usize| {
            let number: &mut [u8; 8] = rest[at..].first_chunk_mut()?;
            Some(f64::from_be_bytes(core::mem::take(number)))
        };
        let mut vec = [0.0; DIMENSIONS];
        let (adjustment, error, height) = (take(NUMBERS[0])?, take(NUMBERS[1])?, take(NUMBERS[2])?);
        for (index, part) in vec.iter_mut().enumerate() {
            *part = take(NUMBERS[3] + index * STRIDE)?;
        }
        (rest == TEMPLATE).then_some(Coordinate { vec, error, adjustment, height })
    }

    /// Decodes the coordinate that a node attached to its acknowledgment of a ping. Returns `None` if `payload` is
    /// empty, which means that the node sent no coordinate.
    ///
    /// # Errors
    /// Returns [`BadCoordinate`] if the payload cannot be decoded or the coordinate is not [valid](Self::is_valid).
    pub fn decode(payload: &[u8]) -> Result<Option<Self>, BadCoordinate> {
        if let Ok(coordinate) = <&[u8; TEMPLATE.len()]>::try_from(payload)
            && let Some(coordinate) = Self::as_written(coordinate)
        {
            return if coordinate.is_valid() { Ok(Some(coordinate)) } else { Err(BadCoordinate::Invalid) };
        }
        let Some((&version, body)) = payload.split_first() else { return Ok(None) };
        if version != VERSION {
            return Err(BadCoordinate::Version(version));
        }
        let mut coordinate = Coordinate { vec: [0.0; DIMENSIONS], error: 0.0, adjustment: 0.0, height: 0.0 };
        let mut dimensions = 0;
        Reader::new(body).fields(&["Vec", "Error", "Adjustment", "Height"], |index, value| {
            match index {
                0 => {
                    dimensions = value.array_len()?;
                    for index in 0..dimensions {
                        let part = value.f64()?;
                        if let Some(slot) = coordinate.vec.get_mut(index) {
                            *slot = part;
                        }
                    }
                }
                1 => coordinate.error = value.f64()?,
                2 => coordinate.adjustment = value.f64()?,
                _ => coordinate.height = value.f64()?,
            }
            Ok(())
        })?;
        match dimensions {
            DIMENSIONS if coordinate.is_valid() => Ok(Some(coordinate)),
            DIMENSIONS => Err(BadCoordinate::Invalid),
            _ => Err(BadCoordinate::Dimensions(dimensions)),
        }
    }

    fn distance_nanos(&self, other: &Coordinate) -> i64 {
        let raw = self.raw_distance(other);
        let adjusted = raw + self.adjustment + other.adjustment;
        // Saturates where the number is out of range.
        (if adjusted > 0.0 { adjusted * 1e9 } else { raw * 1e9 }) as i64
    }
}

fn difference(a: &[f64; DIMENSIONS], b: &[f64; DIMENSIONS]) -> [f64; DIMENSIONS] {
    core::array::from_fn(|index| a[index] - b[index])
}

fn magnitude(vec: &[f64; DIMENSIONS]) -> f64 {
    libm::sqrt(vec.iter().map(|part| part * part).sum())
}

#[cfg(test)]
mod tests {
    use core::time::Duration;
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::{BadCoordinate, Coordinate, DIMENSIONS, HEIGHT_MIN};

    fn at(x: f64, y: f64) -> Coordinate {
        let mut coordinate = Coordinate::new();
        coordinate.vec[0] = x;
        coordinate.vec[1] = y;
        coordinate
    }

    fn encoded(coordinate: &Coordinate) -> Vec<u8> {
        let mut payload = Vec::new();
        coordinate.encode(&mut payload);
        payload
    }

    #[test]
    fn distance_is_position_plus_heights_plus_adjustments_unless_those_eat_it_up() {
        let (mut a, mut b) = (at(0.003, 0.0), at(0.0, 0.004));
        (a.height, b.height) = (0.001, 0.002);
        assert_eq!(a.distance(&b), Duration::from_nanos(8_000_000));
        (a.adjustment, b.adjustment) = (0.001, -0.003);
        assert_eq!(a.distance(&b), Duration::from_nanos(6_000_000));
        b.adjustment = -0.1;
        assert_eq!(a.distance(&b), Duration::from_nanos(8_000_000), "not below zero");
    }

    #[test]
    fn nodes_at_one_position_part_in_a_random_direction() {
        let mut draws = [0.5, 0.5, 0.75, 0.5, 0.5, 0.5, 0.5, 0.5].into_iter();
        let mut a = Coordinate::new();
        a.apply_force(0.25, &Coordinate::new(), &mut || draws.next().unwrap_or(0.5));
        assert_eq!(a.vec, [0.0, 0.0, 0.25, 0.0, 0.0, 0.0, 0.0, 0.0]);
        assert_eq!(a.height, HEIGHT_MIN);
        let mut b = Coordinate::new();
        b.apply_force(0.25, &Coordinate::new(), &mut || 0.5);
        assert_eq!(b.vec[0], 0.25, "no direction drawn: along the first axis");
    }

    #[test]
    fn a_coordinate_takes_the_bytes_recorded_agents_send() {
        let recorded = [
            &b"\x01\x84\xaaAdjustment\xcb\0\0\0\0\0\0\0\0\xa5Error\xcb\x3f\xf8\0\0\0\0\0\0"[..],
            b"\xa6Height\xcb\x3e\xe4\xf8\xb5\x88\xe3\x68\xf1\xa3Vec\x98",
            &b"\xcb\0\0\0\0\0\0\0\0".repeat(8),
        ];
        let payload = encoded(&Coordinate::new());
        assert_eq!(payload, recorded.concat());
        assert_eq!(payload.len(), 130);
    }

    #[test]
    fn payloads_that_are_no_coordinate_are_refused_with_their_reason() {
        let good = encoded(&Coordinate::new());
        let mut infinite = good.clone();
        infinite[14..22].copy_from_slice(&f64::INFINITY.to_be_bytes());
        let mut negative = good.clone();
        negative[45..53].copy_from_slice(&(-1.0f64).to_be_bytes());
        let seven = [&good[..57], &[0x97], &good[58..121]].concat();
        assert_eq!(Coordinate::decode(&[]), Ok(None));
        assert_eq!(Coordinate::decode(&good), Ok(Some(Coordinate::new())));
        assert_eq!(Coordinate::decode(&[2, 0x80]), Err(BadCoordinate::Version(2)));
        assert_eq!(Coordinate::decode(&[1, 0x80]), Err(BadCoordinate::Dimensions(0)));
        assert_eq!(Coordinate::decode(&seven), Err(BadCoordinate::Dimensions(7)));
        assert_eq!(Coordinate::decode(&infinite), Err(BadCoordinate::Invalid));
        assert_eq!(Coordinate::decode(&negative), Err(BadCoordinate::Invalid));
        assert!(matches!(Coordinate::decode(&good[..129]), Err(BadCoordinate::Malformed(_))));
    }

    #[quickcheck]
    fn decoding_what_was_encoded_gives_the_same_coordinate(vec: Vec<f64>, rest: (f64, f64, f64)) -> bool {
        let coordinate = Coordinate {
            vec: core::array::from_fn(|index| vec.get(index).copied().unwrap_or_default()),
            error: rest.0.abs(),
            adjustment: rest.1,
            height: rest.2.abs(),
        };
        let payload = encoded(&coordinate);
        match Coordinate::decode(&payload) {
            Ok(decoded) => decoded == Some(coordinate) && encoded(&coordinate) == payload,
            Err(error) => error == BadCoordinate::Invalid && !coordinate.is_valid(),
        }
    }

    #[quickcheck]
    fn any_payload_is_refused_or_valid(bytes: Vec<u8>) -> bool {
        let payload = [&[1], &bytes[..]].concat();
        Coordinate::decode(&payload).is_ok_and(|c| c.is_some_and(|c| c.is_valid()))
            || Coordinate::decode(&payload).is_err()
    }

    #[quickcheck]
    fn distance_is_symmetric(a: (f64, f64), b: (f64, f64)) -> bool {
        let (a, b) = (at(a.0, a.1), at(b.0, b.1));
        a.distance(&b) == b.distance(&a) && DIMENSIONS == a.vec.len()
    }
}
