//! Helpers that several simulations share.

pub(crate) mod durable;
pub(crate) mod roles;

use std::ops::Range;

pub(crate) use tidings_test_support::seeds::sample;

/// [`tidings_sim::each_seed`] with a [`sample`] of the seeds.
#[track_caller]
pub(crate) fn each_seed(seeds: Range<u64>, test: impl FnMut(u64)) {
    tidings_sim::each_seed(sample(seeds), test);
}
