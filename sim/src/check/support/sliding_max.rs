//! The maximum of a sequence of sizes, from any position to its end.

/// Sizes in time order. A size is dropped once a later one equals or exceeds it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SlidingMax(Vec<(u32, usize)>);

impl SlidingMax {
    /// Records a size. `moment` must be later than all previous moments.
    pub(crate) fn put(&mut self, moment: u32, size: usize) {
        while self.0.last().is_some_and(|(_, known)| *known <= size) {
            self.0.pop();
        }
        self.0.push((moment, size));
    }

    /// The largest size at or after `moment`, or 0 if there is none.
    pub(crate) fn since(&self, moment: u32) -> usize {
        let first = self.0.partition_point(|(known, _)| *known < moment);
        self.0.get(first).map_or(0, |(_, size)| *size)
    }
}

#[cfg(test)]
mod tests {
    use quickcheck_macros::quickcheck;

    use super::*;

    #[quickcheck]
    fn it_agrees_with_a_search(sizes: Vec<u8>) -> bool {
        let mut sliding_max = SlidingMax::default();
        for (moment, size) in sizes.iter().enumerate() {
            sliding_max.put(moment as u32, usize::from(*size));
        }
        (0..=sizes.len()).all(|moment| {
            let largest = sizes[moment..].iter().max().map_or(0, |size| usize::from(*size));
            sliding_max.since(moment as u32) == largest
        })
    }
}
