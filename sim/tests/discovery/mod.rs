//! Programs that use a store: they keep themselves registered, and contend for locks. The store is killed, cut off and moved, the
//! network loses and delays, and all clocks run up to 10 % wrong.
//!
//! `TIDINGS_SIM_SEEDS=0..10000 cargo test -p tidings-sim-tests --test simulator discovery::` tries more seeds.

mod clock;
mod elections;
mod registrations;
mod time;
