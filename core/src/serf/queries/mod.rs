//! FOLDER

pub(crate) mod direct_push;
pub(crate) mod event_receipts;
pub(crate) mod evidence;
pub(crate) mod expected_replies;
pub mod filter;
pub(crate) mod internal;
pub mod keys;
pub(crate) mod large_messages;
pub(crate) mod open_queries;
pub(crate) mod re2;
pub(crate) mod respond;
pub(crate) mod send;
pub(crate) mod tallies;
pub(crate) mod tidings_only;
pub(crate) mod transfer;
