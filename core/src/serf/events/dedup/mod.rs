//! What was heard already: user events and queries remembered against repetition
//! (`core/docs/serf.md#user-events`).
//!
//! The original keeps a ring with a slot for each Lamport time modulo its size. A time is too old
//! once the clock has moved a whole ring past it, so two times that are both young enough never
//! share a slot, and a map ordered by time says the same as the ring while it takes memory only
//! for what it holds.

mod events;
mod queries;
mod window;

pub use self::events::{EVENTS_PER_TIME_MAX, EventBody, EventBuffer};
pub use self::queries::QueryBuffer;
pub use self::window::DedupResult;
#[doc(hidden)]
pub use self::window::Heard;
