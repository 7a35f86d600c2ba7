//! The names of Blued's events and query.

/// The event that announces an app's services.
pub(super) const REGISTER: &str = "rs";
/// The event that withdraws an app's address.
pub(super) const UNREGISTER: &str = "us";
/// These must not be coalesced, or only the last app of each second would be announced.
pub(crate) const EVENTS: [&str; 2] = [REGISTER, UNREGISTER];
/// The query for the address of the RPC.
pub const RPC_ADDR: &str = "qr";
