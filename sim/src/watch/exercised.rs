//! Tracks which built-in invariants had something to check in a run, and how many of their checks faults have excused.

use std::cell::Cell;
use std::fmt;

use crate::invariant::{self, FAMILIES, FAMILY_SIZE, NAMES};

/// A set of the built-in invariants of one cluster. Checkers add to it through a shared reference to the world.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Exercised(Cell<u128>, Excused);

/// The number of excused checks of each invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Excused(Box<[Cell<usize>; NAMES.len()]>);

impl Default for Excused {
    fn default() -> Self {
        Excused(Box::new([const { Cell::new(0) }; NAMES.len()]))
    }
}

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
        self.1.0.iter().zip(other.1.0.iter()).for_each(|(sum, count)| sum.update(|sum| sum + count.get()));
    }

    /// Counts checks of an invariant that a fault has prevented, canceled or given more time.
    #[inline]
    pub(crate) fn excuse(&self, name: &str, checks: usize) {
        if checks > 0 {
            self.1.0[invariant::index(name)].update(|sum| sum + checks);
        }
    }

    /// Counts one excused check if `is_excused`, and returns that argument.
    #[inline]
    pub(crate) fn excuses(&self, name: &str, is_excused: bool) -> bool {
        self.excuse(name, is_excused.into());
        is_excused
    }

    /// The ID of each invariant with excused checks, and their number.
    pub(crate) fn excused(&self) -> impl Iterator<Item = (&'static str, usize)> {
        let counts = NAMES.iter().zip(self.1.0.iter().map(Cell::get)).filter(|(_, count)| *count > 0);
        counts.filter_map(|(name, count)| Some((name.split(' ').next()?, count)))
    }

    pub(crate) fn complement(&self) -> Exercised {
        Exercised(Cell::new(!self.0.get()), Excused::default())
    }
}

/// Lists the IDs, with ranges such as `M1-M4`.
impl fmt::Display for Exercised {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut ranges = Vec::new();
        for (family, letter) in
            FAMILIES.into_iter().map(char::from).enumerate().take(u128::BITS as usize / FAMILY_SIZE)
        {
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
        rows.skip(1).filter(|row| !row.starts_with('D')).for_each(|row| all.add(row));
        assert_eq!(all.complement().to_string(), "none");
        let some = Exercised::default();
        ["M2", "M3", "M4", "M21", "R1"].into_iter().for_each(|id| some.add(id));
        assert_eq!(some.to_string(), "M2-M4 M21 R1");
    }
}
