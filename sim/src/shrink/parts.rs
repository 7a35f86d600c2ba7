//! Shrinks individual faults, jobs and settings.

use std::time::Duration;

use super::Shrinker;
use crate::faults::{FaultKind, Pick, Shape};
use crate::script::Script;

/// Faults are not shortened below this duration, because they would have no effect.
const SHORTEST: Duration = Duration::from_millis(100);

impl Shrinker<'_> {
    /// Shortens faults, and reduces their targets and kinds of forgery.
    pub(super) fn smaller_faults(&mut self) -> bool {
        let mut helped = false;
        for number in 0..self.best.fault.len() {
            for divisor in [2, 4] {
                while self.attempt(|script| shorten(&mut script.fault[number].lasts, divisor)) {
                    helped = true;
                }
            }
            helped |= self.fewer_forgeries(number);
            helped |= self.plainer_partition(number);
            helped |= self.attempt(|script| {
                if let FaultKind::Replace { crash, .. } = &mut script.fault[number].what {
                    *crash = false;
                }
            });
            for pick in 0..self.best.fault[number].what.picks().len() {
                helped |= self.smaller_pick(|script| script.fault[number].what.picks().remove(pick));
            }
        }
        helped
    }

    /// Tries removing each kind of forgery in turn.
    fn fewer_forgeries(&mut self, number: usize) -> bool {
        self.drop_items(|script| match &mut script.fault[number].what {
            FaultKind::Hostile { lies, .. } => Some(lies),
            _ => None,
        })
    }

    /// Tries to drop each item of a list, down to one item.
    fn drop_items<T>(&mut self, list: impl Fn(&mut Script) -> Option<&mut Vec<T>>) -> bool {
        let (mut helped, mut index) = (false, 0);
        while list(&mut self.best).is_some_and(|items| items.len() > index.max(1)) {
            let left_out = self.attempt(|script| drop(list(script).map(|items| items.remove(index))));
            helped |= left_out;
            index += usize::from(!left_out);
        }
        helped
    }

    /// Simplifies a flapping or gradually healing partition to a plain one. Then tries splitting the cluster into
    /// halves, because a split by zones needs a network that has zones.
    fn plainer_partition(&mut self, number: usize) -> bool {
        let mut helped = self.attempt(|script| {
            let what = &mut script.fault[number].what;
            if let FaultKind::Flap { shape, .. } | FaultKind::Mend { shape, .. } = what {
                let shape = shape.clone();
                *what = FaultKind::Partition { shape };
            }
        });
        helped |= self.attempt(|script| {
            if let Some(shape) = script.fault[number].what.shape_mut()
                && !matches!(shape, Shape::Apart(_) | Shape::OneWay(_))
            {
                *shape = Shape::Halves;
            }
        });
        helped
    }

    /// Makes each job run less often and on fewer members.
    pub(super) fn less_work(&mut self) -> bool {
        let mut helped = false;
        for number in 0..self.best.work.len() {
            helped |=
                self.attempt(|script| (script.work[number].times, script.work[number].every) = (1, None));
            while self.attempt(|script| {
                let work = &mut script.work[number];
                work.times = work.times.div_ceil(2);
                work.every = work.every.filter(|_| work.times > 1);
            }) {
                helped = true;
            }
            for pick in 0..self.best.work[number].what.picks().len() {
                helped |= self.smaller_pick(|script| script.work[number].what.picks().remove(pick));
            }
        }
        helped
    }

    /// Makes the script easier to read by rounding times and removing explicit RNG stream numbers.
    pub(super) fn rounder(&mut self) -> bool {
        let mut helped = false;
        for grain in [Duration::from_secs(1), Duration::from_millis(100), Duration::from_millis(1)] {
            for number in 0..self.best.fault.len() {
                helped |= self.attempt(|script| round(&mut script.fault[number].at, grain));
                helped |= self.attempt(|script| {
                    script.fault[number].lasts.iter_mut().for_each(|lasts| round(lasts, grain));
                });
            }
            for number in 0..self.best.work.len() {
                helped |= self.attempt(|script| round(&mut script.work[number].at, grain));
                helped |= self.attempt(|script| {
                    script.work[number].every.iter_mut().for_each(|every| round(every, grain));
                });
            }
        }
        for number in 0..self.best.fault.len() {
            helped |= self.attempt(|script| script.fault[number].stream = None);
        }
        for number in 0..self.best.work.len() {
            helped |= self.attempt(|script| script.work[number].stream = None);
        }
        helped
    }

    /// Selects fewer members: tries a single member, then half as many, then dropping each listed member in turn. A
    /// single random member is replaced with a specific host.
    fn smaller_pick(&mut self, find: impl Fn(&mut Script) -> &mut Pick) -> bool {
        let mut helped = self.attempt(|script| {
            let pick = find(script);
            if matches!(pick, Pick::All | Pick::Share(_) | Pick::Zone(_) | Pick::Random(2..)) {
                *pick = Pick::Random(1);
            }
        });
        while self.attempt(|script| {
            if let Pick::Random(count @ 2..) = find(script) {
                *count = count.div_ceil(2);
            }
        }) {
            helped = true;
        }
        for host in [1, 0] {
            helped |= self.attempt(|script| {
                let pick = find(script);
                if *pick == Pick::Random(1) {
                    *pick = Pick::These(vec![host]);
                }
            });
        }
        helped |= self.drop_items(|script| match find(script) {
            Pick::These(hosts) => Some(hosts),
            _ => None,
        });
        helped
    }
}

/// Rounds `time` down to a multiple of `grain`, unless the result would be zero.
fn round(time: &mut Duration, grain: Duration) {
    let over = Duration::from_nanos((time.as_nanos() % grain.as_nanos()) as u64);
    if over < *time {
        *time -= over;
    }
}

fn shorten(lasts: &mut Option<Duration>, divisor: u64) {
    if let Some(lasts) = lasts.as_mut().filter(|lasts| **lasts > SHORTEST) {
        *lasts = (*lasts - Duration::from_millis(lasts.as_millis() as u64 / divisor)).max(SHORTEST);
    }
}
