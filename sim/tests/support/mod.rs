//! Helpers for the simulations of the store and of its clients.

pub(crate) mod durable;
pub(crate) mod roles;
