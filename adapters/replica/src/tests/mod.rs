//! The formats and the storage. The agent's simulation tests whole stores.

mod evidence;
mod formats;
mod storage;
