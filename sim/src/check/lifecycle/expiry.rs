//! R14: a property lasts for its TTL, and not much longer.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::registry::record::Record;
use tidings_core::{Command, Decision, Input, Output, Time};

use crate::check::bounds;
use crate::check::context::CheckContext;
use crate::faults::Severity;
use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

const INVARIANT: &str = invariant!(R14);
/// An owner does not defend a property that has less than a second left.
const EARLY: Duration = Duration::from_millis(1100);
/// Gossip does not carry the time left, and can be held back for 10 s.
const LATE: Duration = Duration::from_secs(15);

#[derive(Clone, Debug, Default)]
pub(super) struct Expiry {
    /// By owner and key, in world time.
    ttls: BTreeMap<(String, String), Ttl>,
    /// When the last message that a fault has delayed arrives. Its receiver starts the TTL again.
    calm_from: Time,
    next_scan: Time,
}

#[derive(Clone, Copy, Debug, Default)]
struct Ttl {
    /// The end of the current version.
    kept_until: Time,
    /// The latest end of any version.
    gone_by: Time,
    longest: Duration,
}

impl Expiry {
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        match observed {
            Observation::Fault { what, .. } => {
                self.calm_from = self.calm_from.max(cx.world_time + what.packet_delay());
            }
            Observation::Output(Output::Trace(trace)) => {
                let Decision::RecordWritten { key, digest, .. } = &trace.decision else { return None };
                if !key.is_property() || *key.owner != **cx.name {
                    return None;
                }
                let (host, id) = (world.host(cx.host), (cx.name.clone(), key.id.to_string()));
                if let Some(ttl) = host.node()?.registry().get(key).and_then(Record::ttl) {
                    exercised!(cx, R14);
                    let (entry, end) = (self.ttls.entry(id).or_default(), cx.world_time + ttl);
                    *entry = Ttl {
                        kept_until: end,
                        gone_by: end.max(entry.gone_by),
                        longest: ttl.max(entry.longest),
                    };
                } else if digest.is_none() {
                    let left = Some(self.ttls.get(&id)?.kept_until.since(cx.world_time))
                        .filter(|left| *left > EARLY)?;
                    if cx.exercised.excuses(INVARIANT, left - EARLY <= host.stalls.clock_error(cx.world_time))
                    {
                        return None;
                    }
                    return cx.violation(
                        INVARIANT,
                        "",
                        format!("the owner deleted {} with {left:?} left", key.id),
                    );
                }
            }
            _ if self.ttls.is_empty() => {}
            Observation::Input(Input::Command { command: Command::SetProperty { key, .. }, .. }) => {
                self.ttls.get_mut(&(cx.name.clone(), key.clone()))?.kept_until = Time::ZERO;
            }
            Observation::Stopped => {
                let own = self.ttls.iter_mut().filter(|((owner, _), _)| owner == cx.name);
                own.for_each(|(_, ttl)| ttl.kept_until = Time::ZERO);
            }
            Observation::Input(_)
                if cx.world_time >= self.next_scan && world.severity() < Severity::Severe =>
            {
                self.next_scan = cx.world_time + Duration::from_secs(1);
                return self.overdue(world, cx);
            }
            _ => {}
        }
        None
    }

    fn overdue<R: Rider>(&mut self, world: &World<R>, cx: CheckContext<'_>) -> Option<Violation> {
        let allowance = bounds::time_lost_by_all(world);
        let end = |it: &Ttl| it.gone_by.max(self.calm_from + it.longest) + allowance;
        let over: BTreeMap<_, _>;
        (over, self.ttls) =
            std::mem::take(&mut self.ttls).into_iter().partition(|(_, it)| end(it) + LATE < cx.world_time);
        cx.exercised.excuse(INVARIANT, over.values().filter(|it| end(it) > it.gone_by).count());
        let is_over = |it: &&Record| {
            it.ttl().is_some() && over.contains_key(&(it.key().owner.to_string(), it.key().id.to_string()))
        };
        world.hosts().iter().filter(|_| !over.is_empty()).find_map(|host| {
            let registry = host.node()?.registry();
            let key = registry.records().iter().find(is_over)?.key();
            let what = format!("the node still has {}, {LATE:?} after its TTL has ended", key.id);
            CheckContext { name: &host.config().name, ..cx }.violation(INVARIANT, &key.owner, what)
        })
    }
}
