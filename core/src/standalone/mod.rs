//! State machines that the agent and the client library drive, and that a [`Node`](crate::Node) never uses.
//!
//! They are in this crate because their paths are released. New logic of this kind belongs in the crate that uses it.

#[doc(hidden)]
pub mod diagnosis;
#[doc(hidden)]
pub mod discovery;
#[doc(hidden)]
pub mod federation;
#[doc(hidden)]
pub mod store;
