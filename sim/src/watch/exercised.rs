//! Tracks which built-in invariants had something to check in a run.

use std::cell::Cell;
use std::fmt;

/// The letters of the invariants, and the highest number for each.
const FAMILIES: [(u8, u32); 4] = [(b'M', 21), (b'S', 9), (b'L', 24), (b'R', 17)];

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
        let (name, mut family, mut number, mut at) = (name.as_bytes(), 0, 0, 1);
        while FAMILIES[family].0 != name[0] {
            family += 1;
        }
        while at < name.len() && name[at].is_ascii_digit() {
            number = 10 * number + (name[at] - b'0') as u32;
            at += 1;
        }
        assert!(number <= FAMILIES[family].1, "add the invariant to `FAMILIES`");
        1 << (32 * family as u32 + number)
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
        for (family, (letter, highest)) in (0..).zip(FAMILIES) {
            let letter = char::from(letter);
            let numbers = Vec::from_iter(
                (1..=highest).filter(|number| self.0.get() >> (32 * family + number) & 1 == 1),
            );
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
        let rows = include_str!("../check/mod.rs").lines().filter_map(|line| line.strip_prefix("//! | "));
        rows.skip(1).for_each(|row| all.add(row));
        assert_eq!(all.complement().to_string(), "none");
        let some = Exercised::default();
        ["M2", "M3", "M4", "M21", "R1"].into_iter().for_each(|id| some.add(id));
        assert_eq!(some.to_string(), "M2-M4 M21 R1");
    }
}
