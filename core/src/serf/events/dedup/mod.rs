//! Deduplication of user events and queries (`core/docs/serf.md#user-events`). Internal: public only for benchmarks and
//! released programs.
//!
//! Serf uses a ring with a slot for each Lamport time modulo its size. A time is too old once the clock is a full ring
//! ahead, so two valid times never share a slot. A map ordered by time is therefore equivalent, and needs memory only
//! for its entries.

mod events;
mod queries;
mod window;

pub use self::events::{EVENTS_PER_TIME_MAX, EventBody, EventBuffer};
pub use self::queries::QueryBuffer;
pub use self::window::DedupResult;
#[doc(hidden)]
pub use self::window::Heard;
