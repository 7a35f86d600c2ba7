//! Which thread runs what (`.github/ARCHITECTURE.md#threads`).

pub(crate) mod bulk;
mod node;

pub(crate) use self::node::{NodeThread, inspect_each};
