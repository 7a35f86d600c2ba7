//! Weighted round robin.

/// The order in which weighted items are picked.
///
/// Each item owns as many slots of a ring as it weighs, and picks walk the ring in strides that visit every slot once a
/// round. Only a counter is carried from one pick to the next, so frequent changes of the list favour no item.
#[derive(Debug, Default)]
pub(super) struct Rotation {
    /// For each item, the slot behind its last one.
    ends: Vec<u64>,
    stride: u64,
}

impl Rotation {
    /// A weight of 0 counts as 1.
    pub(super) fn new(weights: impl Iterator<Item = u16>) -> Rotation {
        let mut ends: Vec<u64> = weights.map(|weight| weight.max(1).into()).collect();
        let unit = ends.iter().copied().fold(0, gcd);
        let mut slots = 0;
        for end in &mut ends {
            slots += *end / unit;
            *end = slots;
        }
        // The golden ratio spreads the picks of a heavy item over the round. Equal items go in their order.
        let ideal = if slots == ends.len() as u64 { 1 } else { slots * 618 / 1000 };
        let stride = (ideal..slots).find(|stride| gcd(*stride, slots) == 1).unwrap_or(1);
        Rotation { ends, stride }
    }

    /// The index of the item for the pick with this number; `None`: there are no items.
    pub(super) fn index(&self, pick: u64) -> Option<usize> {
        let slot = u128::from(pick) * u128::from(self.stride) % u128::from(*self.ends.last()?);
        Some(self.ends.partition_point(|end| u128::from(*end) <= slot))
    }
}

fn gcd(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

#[cfg(test)]
mod tests {
    use super::*;

    quickcheck::quickcheck! {
        fn any_round_gives_each_item_its_weight(weights: Vec<u8>, start: u32) -> bool {
            let weights: Vec<u16> = weights.into_iter().map(|weight| u16::from(weight % 32) + 1).collect();
            let rotation = Rotation::new(weights.iter().copied());
            let mut picks = vec![0; weights.len()];
            for pick in 0..weights.iter().copied().map(u64::from).sum() {
                picks[rotation.index(u64::from(start) + pick).unwrap()] += 1;
            }
            picks == weights
        }
    }

    #[test]
    fn heavy_items_get_no_bursts() {
        let rotation = Rotation::new([1000, 999].into_iter());
        let order: Vec<_> = (0..4000).map(|pick| rotation.index(pick)).collect();
        assert!(order.windows(3).all(|run| run.contains(&Some(0)) && run.contains(&Some(1))));
    }
}
