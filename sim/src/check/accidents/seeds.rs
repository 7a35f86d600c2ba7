//! L11 and L12: a restarted seed rejoins quickly, and a seed search retries at the configured interval.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::{Command, Decision, Event, Input, Output, Seeds, Time};

use crate::check::bounds;
use crate::check::context::CheckContext;
use crate::check::liveness::{are_compatible, has_stalled_after};
use crate::faults::Severity;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

/// A restarted process must know a member within this time of first being probed.
const REJOIN_TIME: Duration = Duration::from_secs(2);
/// Allowance for timer rounding.
const SLACK: Duration = Duration::from_millis(1);

/// Checks L11.
#[derive(Clone, Debug, Default)]
pub(super) struct RestartedSeeds {
    /// Restarted processes that have been alone since they started, with no fault since, keyed by name.
    alone: BTreeMap<String, HostId>,
    /// For each process in `alone` that has been probed, who probed it first, and when.
    due: BTreeMap<HostId, (HostId, Time)>,
}

impl RestartedSeeds {
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        if let Some((&host, &(prober, probed))) =
            self.due.iter().find(|(_, (_, at))| *at + REJOIN_TIME < world.now())
        {
            self.due.remove(&host);
            if [host, prober]
                .iter()
                .any(|it| cx.exercised.excuses(invariant!(L11), has_stalled_after(world, *it, probed)))
            {
                return None;
            }
            let members = vec![world.host(host).name().to_owned()];
            let what = format!(
                "a seed node restarted and was probed by a member, but did not rejoin the cluster within \
                     {REJOIN_TIME:?} of that probe"
            );
            return Some(Violation { invariant: invariant!(L11).into(), at: world.now(), members, what });
        }
        let is_settled = match observed {
            Observation::Started => {
                let machine = world.host(cx.host);
                if machine.life() > 0 && machine.node()?.members().len() == 1 {
                    self.alone.insert(cx.name.clone(), cx.host);
                }
                false
            }
            Observation::Fault { .. } | Observation::Lost { .. } | Observation::Stopped => {
                cx.exercised.excuse(invariant!(L11), self.alone.len());
                *self = Self::default();
                false
            }
            _ if self.alone.is_empty() => false,
            Observation::Output(Output::Trace(trace)) => matches!(trace.decision, Decision::State { .. }),
            // The prober may be too busy to accept a stream.
            Observation::Output(Output::Event(Event::SyncFailed { .. }))
            | Observation::Input(Input::Command { command: Command::Leave, .. }) => true,
            _ => false,
        };
        if is_settled {
            self.alone.remove(cx.name);
            self.due.remove(&cx.host);
        }
        None
    }

    #[inline]
    pub(super) fn on_probe<R: Rider>(&mut self, world: &World<R>, prober: HostId, target: &str) {
        let Some(&host) = self.alone.get(target) else { return };
        let (from, to) = (world.host(prober), world.host(host));
        let arrives = from.member(target).is_some_and(|member| member.addr() == to.addr());
        if arrives
            && are_compatible(from.config(), to.config())
            && bounds::apply(world, to.config(), invariant!(L11), Severity::Negligible)
        {
            exercised!(world, L11);
            self.due.entry(host).or_insert((prober, world.now()));
        }
    }
}

/// Checks L12.
#[derive(Clone, Debug, Default)]
pub(super) struct Searches(BTreeMap<HostId, Search>);

/// One host's seed search. Times are measured on the host's clock.
#[derive(Clone, Debug)]
struct Search {
    seeds: Seeds,
    began: Time,
    /// When the last round ended, and the pause announced before the next round.
    pause: Option<(Time, Duration)>,
}

impl Searches {
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        let what = match observed {
            Observation::Stopped => {
                self.0.remove(&cx.host);
                return None;
            }
            Observation::Input(Input::Command { command: Command::Seek(seeds), .. }) => {
                self.0.insert(cx.host, Search { seeds: seeds.clone(), began: cx.local, pause: None });
                return None;
            }
            Observation::Output(Output::Event(Event::SeedsTried(round))) => {
                let search = self.0.get_mut(&cx.host)?;
                search.pause = Some((cx.local, round.next));
                let (took, interval) = (cx.local.since(search.began), search.seeds.interval);
                exercised!(cx, L12);
                let is_early = u128::from(round.retries) * interval.as_nanos() > took.as_nanos();
                is_early.then(|| {
                    format!(
                        "the node counted {} join retries in only {took:?}, but the retry interval is {interval:?}",
                        round.retries
                    )
                })
            }
            // A lookup of the first seed address marks the start of a round.
            Observation::Output(Output::Resolve { host, .. }) => {
                let search =
                    self.0.get_mut(&cx.host).filter(|it| it.seeds.addresses.first() == Some(host))?;
                let (ended, pause) = search.pause.take()?;
                let took = cx.local.since(ended);
                let is_late =
                    cx.is_overdue(invariant!(L12), world.host(cx.host), took, pause + pause / 8 + SLACK);
                is_late.then(|| {
                    format!("the node reported that it would retry joining in {pause:?}, but waited {took:?}")
                })
            }
            _ => None,
        };
        cx.violation(invariant!(L12), "", what?)
    }
}
