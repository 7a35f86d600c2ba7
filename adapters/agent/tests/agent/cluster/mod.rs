//! One agent hosts the store, and the others forward to it. These tests need real processes, for their sockets, memory or
//! commands. The rest are in `tests/simulation/single`.

mod channel;
mod early;
mod elsewhere;
mod large;
mod threads;
