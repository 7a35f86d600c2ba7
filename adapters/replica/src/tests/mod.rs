//! The formats and the storage. `sim/tests/replicas` tests whole stores.

mod formats;
mod storage;
