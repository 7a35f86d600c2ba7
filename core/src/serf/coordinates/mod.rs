//! Network coordinates, which estimate round-trip times (`core/docs/serf.md#coordinates`).
//!
//! | source | contents |
//! |---|---|
//! | `coordinate.rs` | a coordinate, distances, the wire format |
//! | `vivaldi.rs` | updating the local coordinate from a round trip |
//! | `peers.rs` | the coordinates and round trips of other nodes |
//! | `acks.rs` | sending and receiving coordinates on acks |

mod acks;
pub mod coordinate;
mod peers;
pub mod vivaldi;
