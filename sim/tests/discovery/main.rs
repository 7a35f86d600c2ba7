//! Programs that use a store: they keep themselves registered, and contend for locks. The store is killed, cut off and moved, the
//! network loses and delays, and all clocks run up to 10 % wrong.
//!
//! `TIDINGS_SIM_SEEDS=0..10000 cargo test -p tidings-sim-tests --test discovery` tries more seeds.

mod clock;
#[path = "../support/durable.rs"]
#[allow(dead_code, reason = "its mistakes are for the tests of the store")]
mod durable;
mod elections;
mod registrations;
#[path = "../support/roles.rs"]
mod roles;
mod time;
