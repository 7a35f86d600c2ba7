//! The formats and the storage. The agent's simulation tests whole stores.

mod formats;
mod storage;
