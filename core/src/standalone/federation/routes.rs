//! The gateways to query for each remote datacenter, and the round-trip time to it.
//!
//! A gateway derives its routes from the WAN pool, and announces a summary to the local cluster in the metadata of its
//! [`GATEWAY_SERVICE`] instance. Other agents derive their routes from these announcements, so they need no
//! configuration.
//!
//! The metadata has one entry for each remote datacenter. The key is the datacenter's name, and the value has the form
//! `STATE DISTANCE`, such as `up 82ms`. The distance is the median of the estimated round-trip times to that
//! datacenter's gateways. A gateway updates the instance when a state changes, or when a distance changes by more than
//! 5 ms and also by more than 25%. Other agents use the live local gateways that announce the datacenter as `up`.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use super::pool::{PEERS_MAX, confirmed, datacenter_of, is_datacenter};
use super::reading::BorderError;
use crate::interface::view::View;
use crate::members::member::{Member, Status};
use crate::node::Node;
use crate::registry::catalog::Catalog;
use crate::registry::service::{Meta, Service, Text};

/// Name and ID of the reserved service instance with which a gateway announces itself to the local cluster.
pub const GATEWAY_SERVICE: &str = "tidings-gateway";
/// Maximum number of remote datacenters. Beyond it, those whose names sort last are ignored.
pub const DATACENTERS_MAX: usize = 128;
/// The RTT assumed for a datacenter until one of its gateways has a coordinate.
const UNMEASURED: Duration = Duration::from_millis(200);
/// An RTT change smaller than this is never announced.
const NOTABLE: Duration = Duration::from_millis(5);

const UP: &str = "up";
const DOWN: &str = "down";
const DISPUTED: &str = "disputed";

/// The route to one datacenter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Route {
    /// The names of the members to query. On a gateway, these are the remote datacenter's gateways. On any other agent,
    /// they are the local gateways that can reach that datacenter.
    pub gateways: Vec<Text>,
    /// The estimated round-trip time of the WAN link.
    pub round_trip: Duration,
    /// Whether several clusters claim the datacenter's name and none of them has a majority of its gateways.
    pub is_disputed: bool,
}

/// The routes to all known remote datacenters, reachable or not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Routes(BTreeMap<Text, Route>);

impl Routes {
    /// The routes of a gateway, from its node in the WAN pool.
    #[must_use]
    pub fn of_pool(wan: &Node) -> Routes {
        let view = wan.view();
        let own = datacenter_of(view.local_name());
        let mut members = BTreeMap::<&str, Vec<&Member>>::new();
        // Include members that have left: restarting a datacenter's gateways must not make its DNS names cease to
        // exist.
        for member in view.iter() {
            if let Some(datacenter) = datacenter_of(member.name()).filter(|it| Some(*it) != own) {
                members.entry(datacenter).or_default().push(member);
            }
        }
        let origin = wan.coordinate(view.local_name());
        let distance = |member: &&Member| Some(origin?.distance(&wan.coordinate(member.name())?));
        let route = |mut members: Vec<&Member>| {
            let mut distances: Vec<Duration> = members.iter().filter_map(distance).collect();
            distances.sort();
            members.retain(|it| it.status() == Status::Alive && it.identity().takes_requests());
            members.sort_by_key(|member| member.name());
            members.truncate(PEERS_MAX);
            let gateways: Vec<Text> = confirmed(&members).iter().map(|it| it.name().into()).collect();
            Route {
                is_disputed: gateways.is_empty() && !members.is_empty(),
                gateways,
                round_trip: distances.get(distances.len() / 2).copied().unwrap_or(UNMEASURED),
            }
        };
        Routes(
            members.into_iter().take(DATACENTERS_MAX).map(|(name, all)| (name.into(), route(all))).collect(),
        )
    }

    /// The gateways of this cluster, alive or failed, with their announcements, sorted by name.
    #[must_use]
    pub fn announced<'a>(lan: &'a View, catalog: &'a Catalog) -> Vec<(&'a Member, &'a Meta)> {
        let gateways = catalog.service(GATEWAY_SERVICE).filter_map(|instance| {
            let key = instance.shown.record().key();
            // Older agents do not reserve the name, and any member can write about external nodes.
            let member = lan.get(&key.owner).filter(|member| member.identity().takes_requests())?;
            (key.owner == key.node && *key.id == *GATEWAY_SERVICE).then_some((member, &instance.service.meta))
        });
        let mut gateways: Vec<_> = gateways.collect();
        gateways.sort_by_key(|(member, _)| member.name());
        gateways
    }

    /// The routes of an agent that is not a gateway, derived from the gateways' [announcements](Self::announced).
    #[must_use]
    pub fn of_announcements<'a>(gateways: impl IntoIterator<Item = (&'a Member, &'a Meta)>) -> Routes {
        let mut routes = BTreeMap::<Text, Route>::new();
        // Failed gateways stay until they are reaped, and must not crowd out their successors.
        let mut gateways: Vec<_> = gateways.into_iter().collect();
        gateways.sort_by_key(|(member, _)| member.status() != Status::Alive);
        for (member, meta) in gateways.into_iter().take(PEERS_MAX) {
            let is_alive = member.status() == Status::Alive;
            for (datacenter, summary) in meta.iter().filter(|(name, _)| is_datacenter(name)) {
                let Some((state, round_trip)) = parse(summary) else { continue };
                if routes.len() == DATACENTERS_MAX && !routes.contains_key(datacenter) {
                    continue;
                }
                let route =
                    routes.entry(datacenter.clone()).or_insert(Route { round_trip, ..Route::default() });
                if is_alive
                    && state == UP
                    && route.gateways.last().is_none_or(|last| **last != *member.name())
                {
                    let is_first = route.gateways.is_empty();
                    route.round_trip = if is_first { round_trip } else { route.round_trip.min(round_trip) };
                    route.gateways.push(member.name().into());
                }
                route.is_disputed |= is_alive && state == DISPUTED;
            }
        }
        routes.values_mut().for_each(|route| route.is_disputed &= route.gateways.is_empty());
        Routes(routes)
    }

    /// The service instance that announces these routes to the local cluster.
    #[must_use]
    pub fn announcement(&self) -> Service {
        let summary = |route: &Route| format!("{} {}ms", route.state(), route.round_trip.as_millis());
        let meta = self.0.iter().map(|(name, route)| (name.clone(), summary(route).into())).collect();
        Service { name: GATEWAY_SERVICE.into(), meta, ..Service::default() }
    }

    /// Whether these routes differ enough from `announced` to be announced again. RTTs change with every probe, and
    /// each announcement is gossiped to the whole cluster.
    #[must_use]
    pub fn differ_from(&self, announced: &Routes) -> bool {
        let differs = |((name, now), (other, before)): ((&Text, &Route), (&Text, &Route))| {
            let moved = now.round_trip.abs_diff(before.round_trip);
            name != other || now.state() != before.state() || moved > NOTABLE.max(before.round_trip / 4)
        };
        self.0.len() != announced.0.len() || self.0.iter().zip(&announced.0).any(differs)
    }

    /// The route to a datacenter, if it is known.
    #[must_use]
    pub fn get(&self, datacenter: &str) -> Option<&Route> {
        self.0.get(datacenter)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&Text, &mut Route)> {
        self.0.iter_mut()
    }

    /// The gateways to query for a datacenter. Empty if the datacenter is unknown.
    pub(super) fn gateways(&self, datacenter: &str) -> &[Text] {
        self.get(datacenter).map_or(&[], |route| &route.gateways)
    }

    /// The route to a datacenter, or an error if it has no gateway to query.
    pub(super) fn usable(&self, datacenter: &str) -> Result<&Route, BorderError> {
        match self.get(datacenter) {
            Some(route) if !route.gateways.is_empty() => Ok(route),
            Some(route) if route.is_disputed => Err(BorderError::Disputed(datacenter.into())),
            _ => Err(BorderError::NoPath),
        }
    }

    /// Whether `self` and `other` have the same datacenters, with the same gateways.
    pub(super) fn has_gateways_of(&self, other: &Routes) -> bool {
        let [own, other] = [self, other].map(|it| it.0.iter().map(|(name, route)| (name, &route.gateways)));
        own.eq(other)
    }

    /// All datacenters, the nearest first.
    #[must_use]
    pub fn by_distance(&self) -> Vec<(&Text, &Route)> {
        let mut all: Vec<_> = self.0.iter().collect();
        all.sort_by_key(|(_, route)| route.round_trip);
        all
    }
}

impl FromIterator<(Text, Vec<Text>, Duration)> for Routes {
    /// Routes from each datacenter's name, gateways and round trip.
    fn from_iter<I: IntoIterator<Item = (Text, Vec<Text>, Duration)>>(routes: I) -> Self {
        let route = |(name, gateways, round_trip)| (name, Route { gateways, round_trip, is_disputed: false });
        Routes(routes.into_iter().map(route).collect())
    }
}

impl Route {
    /// `up`, `down` or `disputed`.
    #[must_use]
    pub const fn state(&self) -> &'static str {
        match (self.gateways.is_empty(), self.is_disputed) {
            (false, _) => UP,
            (true, false) => DOWN,
            (true, true) => DISPUTED,
        }
    }
}

/// Parses `STATE 12ms`. Further words are ignored, so that later versions can add some.
fn parse(summary: &str) -> Option<(&str, Duration)> {
    let mut words = summary.split(' ');
    let (state, millis) = (words.next()?, words.next()?.strip_suffix("ms")?.parse::<u32>().ok()?);
    Some((state, Duration::from_millis(millis.into())))
}
