//! Which thread runs what (`.github/ARCHITECTURE.md#threads`).

pub mod bulk;
mod node;

pub use self::node::{NodeThread, inspect_each};
