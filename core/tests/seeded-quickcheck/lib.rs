//! quickcheck, with the same inputs each time: a change is not to fail for what chance found in another one.
//!
//! The workspace gives this crate the name `quickcheck`, so that `#[quickcheck]` and `quickcheck!` end up here, too.
//! `QUICKCHECK_SEED=7` tries other inputs, `QUICKCHECK_TESTS=10000` more of them.

use std::env;

pub use ::quickcheck::*;

/// The size that quickcheck gives a generator.
const SIZE: usize = 100;

/// Tests a law with inputs of the seed.
///
/// # Panics
/// With an input for which the law does not hold.
pub fn quickcheck<A: Testable>(law: A) {
    let seed =
        env::var("QUICKCHECK_SEED").map_or(1, |seed| seed.parse().expect("QUICKCHECK_SEED is a number"));
    // The harness shows this only of tests that fail.
    println!("QUICKCHECK_SEED={seed}");
    QuickCheck::new().rng(Gen::from_size_and_seed(SIZE, seed)).quickcheck(law);
}

/// Tests of laws, as quickcheck's own macro writes them.
#[macro_export]
macro_rules! quickcheck {
    ($($(#[$attribute:meta])* fn $name:ident($($input:ident: $type:ty),* $(,)?) -> $answer:ty $law:block)*) => {
        $(
            #[test]
            $(#[$attribute])*
            fn $name() {
                fn law($($input: $type),*) -> $answer $law
                $crate::quickcheck(law as fn($($type),*) -> $answer);
            }
        )*
    };
}
