//! The maximum of a sequence of values, from any moment to its end.

/// Values in time order. A value is dropped once a later one equals or exceeds it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SlidingMax<M, V>(Vec<(M, V)>);

impl<M: Ord, V: Ord + Copy + Default> SlidingMax<M, V> {
    /// Records a value. `moment` must not be earlier than any previous moment.
    pub(crate) fn put(&mut self, moment: M, value: V) {
        while self.0.last().is_some_and(|(_, known)| *known <= value) {
            self.0.pop();
        }
        self.0.push((moment, value));
    }

    /// The largest value at or after `moment`, or the default if there is none.
    pub(crate) fn since(&self, moment: M) -> V {
        let first = self.0.partition_point(|(known, _)| *known < moment);
        self.0.get(first).map(|(_, value)| *value).unwrap_or_default()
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
