//! Tracks which built-in invariants had something to check in a run.

use std::cell::Cell;
use std::fmt;

use crate::invariant::{self, FAMILIES, FAMILY_SIZE, NAMES};

/// A set of built-in invariants. Checkers add to it through a shared reference to the world.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Exercised(Cell<u128>);

/// Records that the situation which these invariants are about has occurred, as in `exercised!(cx, M1, M3)`.
macro_rules! exercised {
    ($context:expr, $($id:ident),+) => {
        $context.exercised.add_bits(const { 0 $(| $crate::watch::Exercised::bit(stringify!($id)))+ })
    };
}
pub(crate) use exercised;

impl Exercised {
    /// The bit of an invariant, whose name starts with its ID.
    pub(crate) const fn bit(name: &str) -> u128 {
        1 << invariant::index(name)
    }

    #[inline]
    pub(crate) fn add_bits(&self, bits: u128) {
        self.0.set(self.0.get() | bits);
    }

    pub(crate) fn add(&self, name: &str) {
        self.add_bits(Self::bit(name));
    }

    pub(crate) fn merge(&self, other: &Exercised) {
        self.add_bits(other.0.get());
    }

    pub(crate) fn complement(&self) -> Exercised {
        Exercised(Cell::new(!self.0.get()))
    }
}

/// Lists the IDs, with ranges such as `M1-M4`.
impl fmt::Display for Exercised {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut ranges = Vec::new();
        for (family, letter) in FAMILIES.into_iter().map(char::from).enumerate() {
            let is_in_set = |index: usize| !NAMES[index].is_empty() && self.0.get() >> index & 1 == 1;
            let numbers =
                Vec::from_iter((0..FAMILY_SIZE).filter(|number| is_in_set(FAMILY_SIZE * family + number)));
            ranges.extend(numbers.chunk_by(|a, b| a + 1 == *b).map(|range| match range {
                [first, .., last] => format!("{letter}{first}-{letter}{last}"),
                _ => format!("{letter}{}", range[0]),
            }));
        }
        if ranges.is_empty() { f.write_str("none") } else { f.write_str(&ranges.join(" ")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_set_covers_the_table_of_invariants() {
        let all = Exercised::default();
        let rows = include_str!("../check/invariants.md").lines().filter_map(|line| line.strip_prefix("| "));
        rows.skip(1).for_each(|row| all.add(row));
        assert_eq!(all.complement().to_string(), "none");
        let some = Exercised::default();
        ["M2", "M3", "M4", "M21", "R1"].into_iter().for_each(|id| some.add(id));
        assert_eq!(some.to_string(), "M2-M4 M21 R1");
    }
}
