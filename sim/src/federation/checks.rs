//! Checks the invariants of multi-datacenter runs, which [the parent module](super) defines.

use std::time::Duration;

use tidings_core::federation::{BorderError, Reading, strangers};
use tidings_core::{Member, Output, StreamAction, Time};

use super::agent::ClientReply;
use super::clients::{Kind, Question, Watch};
use super::figures::Figure;
use super::gateway::CatalogVersion;
use super::layout::{ClusterId, Layout};
use super::mailbox::Mailbox;
use super::outages::latest;
use super::simulation::Simulation;
use crate::net::HostId;
use crate::watch::{Observation, Violation};
use crate::world::World;

const LOCAL: &str = invariant!(D1);
const FAILOVER: &str = invariant!(D2);
const SPEED: &str = invariant!(D3);
const HEAL: &str = invariant!(D4);
const CLOSED: &str = invariant!(D5);
const ONE_NAME: &str = invariant!(D6);

/// Time limit for agents to rediscover a datacenter after an outage. The other bounds apply only after this time.
pub(super) const SETTLE: Duration = Duration::from_secs(30);
/// Time limit for a request within a datacenter: three times the longest LAN round trip.
const LOCAL_MAX: Duration = Duration::from_micros(3 * 1400);
const FAILOVER_MAX: Duration = Duration::from_secs(2);
/// Time that a change may take in addition to the round trips of the WAN link.
const CHANGE_SLACK: Duration = Duration::from_millis(100);

pub(super) type Checked = Result<(), Violation>;

/// Tracks how long one cluster takes to discover another after it becomes reachable.
#[derive(Clone, Copy, Debug)]
pub(super) struct Recovery {
    since: Time,
    /// When an agent last had no route, a stale cached response, or an error.
    unknown_at: Time,
    is_measured: bool,
}

/// The worst state of the route from an agent to a cluster, from `SETTLE` before a given time until now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Calm,
    /// Some gateways were down, but each side kept at least one running.
    Degraded,
    Lossy,
    Broken,
}

/// D5: a LAN node sends only to its own cluster.
pub(super) fn only_gateways_use_the_wan(
    layout: &Layout,
    world: &World<Mailbox>,
    host: HostId,
    observed: &Observation<'_>,
) -> Option<Violation> {
    let Observation::Output(
        Output::Datagram { to, .. } | Output::Stream { action: StreamAction::Connect { to }, .. },
    ) = observed
    else {
        return None;
    };
    let is_local = |other| layout.agents(layout.cluster_of(host)).contains(other);
    let crosses = layout.agent_of(host) == host && !world.net().addresses.get(to).is_some_and(is_local);
    crosses.then(|| {
        violation(
            world,
            CLOSED,
            host,
            format!(
                "the agent sent LAN traffic to {}, which is outside the agent's datacenter",
                world.name_at(*to)
            ),
        )
    })
}

fn violation(world: &World<Mailbox>, invariant: &str, agent: HostId, what: String) -> Violation {
    let members = vec![world.host(agent).name().into()];
    Violation { invariant: invariant.into(), at: world.now(), members, what }
}

fn has_settled(since: Option<Time>, by: Time) -> bool {
    since.is_some_and(|since| since + SETTLE <= by)
}

impl Simulation<'_> {
    fn demand(&self, holds: bool, invariant: &str, agent: HostId, what: impl FnOnce() -> String) -> Checked {
        if holds { Ok(()) } else { Err(violation(&self.world, invariant, agent, what())) }
    }

    fn way(&self, agent: HostId, remote: ClusterId, at: Time) -> Way {
        let (local, outages) = (self.layout.cluster_of(agent), &self.outages);
        let reachable =
            latest([outages.reachable_since(&self.layout, local, remote), outages.running_since(agent)]);
        if !has_settled(reachable, at) {
            Way::Broken
        } else if !has_settled(outages.lossless_since(local, remote), at) {
            Way::Lossy
        } else if !has_settled(outages.calm_since(&self.layout, local, remote), at) {
            Way::Degraded
        } else {
            Way::Calm
        }
    }

    /// D1: a member of the local cluster is declared failed only if it or the reporting agent was down.
    pub(super) fn check_failures(&self, agent: HostId, members: &[Member]) -> Checked {
        let was_down = |agent| {
            let since = self.outages.running_since(agent);
            since != Some(Time::ZERO) && !has_settled(since, self.world.now())
        };
        members.iter().try_for_each(|member| {
            let is_true = was_down(agent) || self.world.host_at(member.addr()).is_some_and(was_down);
            self.demand(is_true, LOCAL, agent, || {
                format!("the agent declared {} failed, but that member is running", member.name())
            })
        })
    }

    pub(super) fn check_reply(&mut self, question: &Question, reply: &ClientReply) -> Checked {
        let (error, watch) = match (reply, question.kind) {
            (
                ClientReply::Foreign(result),
                Kind::First(n) | Kind::Current(n) | Kind::Last(n) | Kind::Change(n),
            ) => {
                if let Ok(reading) = result {
                    self.check_reading(question, n, reading)?;
                }
                (result.as_ref().err().map(BorderError::to_string), Some(n))
            }
            (ClientReply::Local(Err(error)), _) => (Some(error.to_string()), None),
            _ => (None, None),
        };
        let took = self.world.now().since(question.asked);
        if let Some((figure, bound)) = self.expectation(question) {
            if let Some((invariant, most)) = bound {
                self.demand(error.is_none() && took <= most, invariant, question.agent, || {
                    let result = error.clone().unwrap_or_else(|| "success".into());
                    format!(
                        "{} should succeed within {most:?}, but it finished after {took:?} with this result: {result}",
                        self.describe(question)
                    )
                })?;
            }
            let figure = if error.is_some() && figure == Figure::QuestionWithLoss {
                Figure::ErrorWithLoss
            } else {
                figure
            };
            self.figures.add(figure, took, self.round_trip(watch));
        }
        if let Some(Watch { agent, datacenter, responder, .. }) = watch.map(|n| &self.clients.watches[n])
            && error.is_some()
            && matches!(question.kind, Kind::First(_))
        {
            let local = self.layout.cluster_of(*agent);
            let is_old = |it: &&mut Recovery| {
                self.outages.running_since(*agent).is_some_and(|since| since <= it.since)
            };
            match responder {
                Some(remote) => {
                    let recovery = self.recoveries.get_mut(&(local, *remote)).filter(is_old);
                    recovery.into_iter().for_each(|it| it.unknown_at = it.unknown_at.max(question.asked));
                }
                None if self.layout.claimants(local, datacenter).is_empty() => {
                    self.figures.add(Figure::OtherKey, took, None)
                }
                None => self.figures.add(Figure::Disputed, took, None),
            }
        }
        Ok(())
    }

    /// The RTT of the WAN link that a watch uses, if some cluster must respond to the watch.
    fn round_trip(&self, watch: Option<usize>) -> Option<Duration> {
        let Watch { agent, responder, .. } = &self.clients.watches[watch?];
        Some(self.layout.round_trip(self.layout.cluster_of(*agent), (*responder)?))
    }

    /// The figure that a query counts toward and, if its latency is bounded, the invariant and the bound. `None` if
    /// nothing is expected of the query, because it is a blocking query or faults excuse it.
    fn expectation(&self, question: &Question) -> Option<(Figure, Option<(&'static str, Duration)>)> {
        let &Question { agent, asked, kind } = question;
        let number = match kind {
            Kind::Local(other) => {
                let since = latest([agent, other].map(|agent| self.outages.running_since(agent)));
                let is_due = since == Some(Time::ZERO) || has_settled(since, asked);
                return is_due.then_some((Figure::LocalQuestion, Some((LOCAL, LOCAL_MAX))));
            }
            Kind::First(number) | Kind::Current(number) | Kind::Last(number) => number,
            Kind::Change(_) => return None,
        };
        let watch = &self.clients.watches[number];
        let at_once = (Figure::LaterQuestion, Some((SPEED, Duration::ZERO)));
        match (kind, self.way(agent, watch.responder?, asked)) {
            // A cached response survives any partition. The datacenter can be forgotten only if local gateways restart.
            (Kind::Last(_), _) => {
                let complete = self.outages.complete_since(&self.layout, self.layout.cluster_of(agent))?;
                watch.answered.filter(|answered| complete < *answered && *answered < asked).map(|_| at_once)
            }
            (Kind::First(_), Way::Calm) => {
                let most = 3 * self.round_trip(Some(number))? + LOCAL_MAX;
                Some((Figure::FirstQuestion, Some((SPEED, most))))
            }
            (_, Way::Calm) => Some(at_once),
            (Kind::First(_), Way::Degraded) => {
                Some((Figure::FirstWithGatewaysDown, Some((FAILOVER, FAILOVER_MAX))))
            }
            (_, Way::Degraded) => Some((Figure::LaterWithGatewaysDown, Some((FAILOVER, FAILOVER_MAX)))),
            (Kind::First(_), Way::Lossy) => Some((Figure::QuestionWithLoss, None)),
            (_, Way::Lossy | Way::Broken) => None,
        }
    }

    fn describe(&self, question: &Question) -> String {
        let about = |watch: usize| &self.clients.watches[watch].datacenter;
        match question.kind {
            Kind::Local(other) => format!("a request to {}", self.world.host(other).name()),
            Kind::First(watch) => format!("the first query to datacenter {}", about(watch)),
            Kind::Current(watch) => format!("a consistent query to datacenter {}", about(watch)),
            Kind::Last(watch) | Kind::Change(watch) => {
                format!("a repeated query to datacenter {}", about(watch))
            }
        }
    }

    /// D5, D6: the response is from the right cluster. D3: a change arrived in time.
    fn check_reading(&mut self, question: &Question, number: usize, reading: &Reading) -> Checked {
        let CatalogVersion { cluster, version } =
            CatalogVersion::decode(&reading.body).expect("gateways send valid answers");
        let Watch { agent, ref datacenter, responder, .. } = self.clients.watches[number];
        let (layout, local) = (&self.layout, self.layout.cluster_of(agent));
        let what = || {
            format!(
                "{} was answered by the wrong cluster (number {cluster} in the script)",
                self.describe(question)
            )
        };
        self.demand(layout.clusters[cluster].key == layout.clusters[local].key, CLOSED, agent, what)?;
        // Which claimant has the majority of gateways is known only once all of them are in the pool.
        let claimants = layout.claimants(local, datacenter);
        let calm = latest(claimants.iter().map(|remote| self.outages.calm_since(layout, local, *remote)));
        let is_undecided = !has_settled(calm, self.world.now()) || !reading.age.is_zero();
        let is_right = responder == Some(cluster) || is_undecided && claimants.contains(&cluster);
        self.demand(is_right, ONE_NAME, agent, what)?;
        if question.kind == Kind::Change(number) && responder == Some(cluster) {
            let known = self.clients.watches[number].version;
            (known..version).try_for_each(|change| self.check_change(number, cluster, change))?;
            self.clients.watches[number].version = known.max(version);
        }
        Ok(())
    }

    fn check_change(&mut self, number: usize, remote: ClusterId, change: usize) -> Checked {
        let Watch { agent, answered, .. } = self.clients.watches[number];
        let made = self.clients.changes[remote][change];
        let took = self.world.now().since(made);
        let round_trip = self.layout.round_trip(self.layout.cluster_of(agent), remote);
        // After a response, the next blocking query takes half a round trip to reach the remote gateway.
        let is_reopening = answered.is_some_and(|answered| made < answered + round_trip / 2);
        let (figure, most) = match self.way(agent, remote, made) {
            Way::Calm if is_reopening => (Figure::CloseChange, Some(2 * round_trip)),
            Way::Calm => (Figure::Change, Some(2 * round_trip)),
            Way::Degraded => (Figure::ChangeWithGatewaysDown, None),
            Way::Lossy | Way::Broken => return Ok(()),
        };
        self.figures.add(figure, took, Some(round_trip));
        self.demand(most.is_none_or(|most| took <= most + CHANGE_SLACK), SPEED, agent, || {
            format!(
                "a change in datacenter {remote} took {took:?} to reach the agent, which is too slow for a WAN link \
                 with a round-trip time of {round_trip:?}"
            )
        })
    }

    /// Checks for overdue responses, and checks the agents' state.
    pub(super) fn inspect(&mut self) -> Checked {
        for question in self.clients.open.values() {
            if let Some((_, Some((invariant, most)))) = self.expectation(question) {
                self.demand(self.world.now() <= question.asked + most, invariant, question.agent, || {
                    format!("{} still has no response after {most:?}", self.describe(question))
                })?;
            }
        }
        (0..self.clients.watches.len()).try_for_each(|watch| self.check_known(watch))?;
        self.measure_recoveries();
        self.layout.all_agents().try_for_each(|agent| self.check_pool(agent))
    }

    /// D4: the agent has a route, and its cached response includes the changes that the outage delayed.
    fn check_known(&mut self, number: usize) -> Checked {
        let Watch { agent, ref datacenter, responder: Some(remote), version, .. } =
            self.clients.watches[number]
        else {
            return Ok(());
        };
        let (now, local) = (self.world.now(), self.layout.cluster_of(agent));
        let Some(since) = self.outages.reachable_since(&self.layout, local, remote) else { return Ok(()) };
        let has_route =
            self.agents[agent].border.routes().get(datacenter).is_some_and(|it| !it.gateways.is_empty());
        let is_behind = self.clients.changes[remote]
            .get(version)
            .is_some_and(|made| *made <= since || *made + SETTLE < now);
        let is_known = has_route && !is_behind;
        let new = Recovery { since, unknown_at: since, is_measured: false };
        let recovery = self.recoveries.entry((local, remote)).or_insert(new);
        if recovery.since != since {
            *recovery = new;
        }
        if !is_known && self.outages.running_since(agent).is_some_and(|running| running <= since) {
            recovery.unknown_at = now;
        }
        let is_due = matches!(self.way(agent, remote, now), Way::Calm | Way::Degraded);
        self.demand(is_known || !is_due, HEAL, agent, || {
            let lack = if has_route {
                "the agent's cached response from that datacenter is still out of date"
            } else {
                "the agent still has no route to that datacenter"
            };
            format!("{datacenter} has been reachable since {since}, but {lack}")
        })
    }

    fn measure_recoveries(&mut self) {
        for (&(local, remote), recovery) in &mut self.recoveries {
            let since = Some(recovery.since);
            let is_complete = has_settled(since, self.world.now())
                && self.outages.reachable_since(&self.layout, local, remote) == since;
            if is_complete && !std::mem::replace(&mut recovery.is_measured, true) {
                let figure = match recovery.since {
                    Time::ZERO => Figure::KnownAfterStart,
                    _ if self.outages.uncut_since(local, remote) == since => Figure::KnownAfterCut,
                    _ => Figure::KnownAfterReturn,
                };
                self.figures.add(figure, recovery.unknown_at.since(recovery.since), None);
            }
        }
    }

    /// D5: all members of a WAN pool have the same WAN key. D6: gateways of another cluster that claims the local
    /// datacenter's name are never queried, and are reported by `strangers`.
    fn check_pool(&self, agent: HostId) -> Checked {
        let (layout, local) = (&self.layout, self.layout.cluster_of(agent));
        let name = &layout.clusters[local].name;
        let has_route = self.agents[agent].border.routes().get(name).is_some();
        self.demand(!has_route, ONE_NAME, agent, || {
            "the agent has a WAN route to a datacenter with the same name as its own, but must never use the WAN for \
             that name".into()
        })?;
        let wan = layout.wan_host(agent).and_then(|host| self.world.host(host).node());
        let (Some(lan), Some(wan)) = (self.world.host(agent).node(), wan) else { return Ok(()) };
        for member in wan.members().iter() {
            let key =
                self.world.host_at(member.addr()).map(|host| layout.clusters[layout.cluster_of(host)].key);
            let what = || {
                format!(
                    "{} is a member of the agent's WAN pool, although it does not have that pool's WAN \
                     key",
                    member.name()
                )
            };
            self.demand(key == Some(layout.clusters[local].key), CLOSED, agent, what)?;
        }
        let others: Vec<ClusterId> =
            layout.claimants(local, name).into_iter().filter(|it| *it != local).collect();
        let calm = others.iter().map(|other| self.outages.calm_since(layout, local, *other));
        if !has_settled(latest(calm.chain([self.outages.running_since(agent)])), self.world.now()) {
            return Ok(());
        }
        let named: Vec<&str> =
            strangers(wan.members(), lan.members(), name).into_iter().map(Member::name).collect();
        let hosts = others.iter().flat_map(|other| layout.wan_hosts(*other));
        let mut expected: Vec<&str> = hosts.map(|host| self.world.host(host).name()).collect();
        expected.sort_unstable();
        self.demand(named == expected, ONE_NAME, agent, || {
            format!(
                "the agent should report {expected:?} as the gateways of other clusters that use its datacenter name, \
                 but it reports {named:?}"
            )
        })
    }
}
