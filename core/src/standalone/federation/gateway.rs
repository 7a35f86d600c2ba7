//! What a gateway publishes: its tag and seeds in the WAN pool, and its routes in the local cluster.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use super::pool::{PEERS_TAG, peers_tag};
use super::routes::{GATEWAY_SERVICE, Routes};
use crate::interface::view::View;
use crate::registry::catalog::Catalog;
use crate::registry::command::RegistryCommand;
use crate::registry::service::{Service, Text};
use crate::{Command, Seeds, Status, Time};

/// How long a disputed route keeps its previous gateways. A new tag needs only a few rounds of WAN gossip.
const DISPUTE_GRACE: Duration = Duration::from_secs(10);

/// Decides which commands a gateway gives its two nodes. The agent and the simulator both run it.
#[doc(hidden)]
#[derive(Debug)]
pub struct GatewayPolicy {
    datacenter: String,
    configured_seeds: Vec<String>,
    /// The tag, seeds and routes that were last published.
    tag: String,
    seeds: Vec<String>,
    announced: Option<Routes>,
    /// For each datacenter, when its gateways last had a majority, and their names.
    confirmed: BTreeMap<Text, (Time, Vec<Text>)>,
}

impl GatewayPolicy {
    /// Pause between attempts to join while the gateway is alone in the pool.
    pub const SEEK_INTERVAL: Duration = Duration::from_secs(5);
    /// Coordinates change without an event, so routes must also be recomputed at this interval.
    pub const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

    #[must_use]
    pub fn new(datacenter: &str, configured_seeds: Vec<String>) -> GatewayPolicy {
        let (tag, seeds) = (String::new(), Vec::new());
        GatewayPolicy {
            datacenter: datacenter.into(),
            configured_seeds,
            tag,
            seeds,
            announced: None,
            confirmed: BTreeMap::new(),
        }
    }

    /// Returns the routes to use, given those of the pool. A route that has only just become disputed keeps its
    /// previous gateways.
    ///
    /// A gateway that starts can reach the pool before it and its peers list each other. Until their new tags arrive,
    /// they look like two clusters with the same name.
    pub fn stable_routes(&mut self, now: Time, mut routes: Routes) -> Routes {
        let mut previous = core::mem::take(&mut self.confirmed);
        for (name, route) in routes.iter_mut() {
            if !route.gateways.is_empty() {
                self.confirmed.insert(name.clone(), (now, route.gateways.clone()));
            } else if route.is_disputed
                && let Some((at, gateways)) = previous.remove(name)
                && now.since(at) < DISPUTE_GRACE
            {
                (route.gateways, route.is_disputed) = (gateways.clone(), false);
                self.confirmed.insert(name.clone(), (at, gateways));
            }
        }
        routes
    }

    /// Returns the commands that bring the WAN node up to date with the local cluster.
    ///
    /// The tag comes before the seeds, so that no other gateway sees this one without its tag. The cluster's other live
    /// gateways count as seeds, which lets a gateway find the pool without any configured ones.
    pub fn wan_commands(&mut self, lan: &View, catalog: &Catalog) -> Vec<Command> {
        let gateways = Routes::announced(lan, catalog);
        let others = gateways.iter().map(|(member, _)| *member);
        let others = others.filter(|it| it.status() == Status::Alive && it.name() != lan.local_name());
        let names = others.map(|member| member.name());
        let mut commands = Vec::new();

        let tag = peers_tag(&self.datacenter, names.clone().chain([lan.local_name()]));
        if tag != self.tag {
            let set = vec![(PEERS_TAG.into(), tag.clone())];
            commands.push(Command::UpdateTags { delete: Vec::new(), set, replace: false });
            self.tag = tag;
        }
        let addresses = names.filter_map(|name| wan_address(catalog, name)).map(|addr| addr.to_string());
        let seeds: Vec<String> = self.configured_seeds.iter().cloned().chain(addresses).collect();
        if seeds != self.seeds {
            commands.push(Command::Seek(Seeds::new(&seeds, Self::SEEK_INTERVAL)));
            self.seeds = seeds;
        }
        commands
    }

    /// Returns the command that announces `routes` to the local cluster, if they differ enough from the last ones.
    ///
    /// The first announcement is made even without routes, because it tells the other local gateways about this one.
    pub fn announcement(&mut self, wan_addr: SocketAddr, routes: &Routes) -> Option<RegistryCommand> {
        if self.announced.as_ref().is_some_and(|announced| !routes.differ_from(announced)) {
            return None;
        }
        self.announced = Some(routes.clone());
        let (address, port) = (wan_addr.ip().to_string().into(), wan_addr.port().into());
        let service = Some(Service { address, port, ..routes.announcement() });
        Some(RegistryCommand::Announce { id: GATEWAY_SERVICE.into(), service })
    }

    /// Whether the gateway knows any address to join.
    #[must_use]
    pub const fn has_seeds(&self) -> bool {
        !self.seeds.is_empty()
    }
}

/// The WAN address that the local gateway `name` has announced.
fn wan_address(catalog: &Catalog, name: &str) -> Option<SocketAddr> {
    let service = catalog.node(name)?.service(GATEWAY_SERVICE)?.record().service()?;
    Some(SocketAddr::new(service.address.parse().ok()?, service.port.try_into().ok()?))
}
