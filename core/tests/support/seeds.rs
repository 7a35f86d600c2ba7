//! How many seeds a test runs.

use std::ops::Range;

use crate::skip::is_full_run;

/// All of these seeds in a [full run](is_full_run). Otherwise the first fifth of them, and at least one.
pub fn sample(seeds: Range<u64>) -> Range<u64> {
    if is_full_run() { seeds } else { seeds.start..seeds.start + (seeds.end - seeds.start).div_ceil(5) }
}
