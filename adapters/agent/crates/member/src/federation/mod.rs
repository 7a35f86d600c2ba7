//! The border to other datacenters (`adapters/agent/docs/datacenters.md`). The decisions are those of
//! [`tidings_core::federation`]; this module gives them sockets and a clock.
//!
//! | file | purpose |
//! |---|---|
//! | `driver` | runs the core's `Border`: its requests, its timer, and the clients that wait |
//! | `gateway` | a gateway's node in the WAN pool: joins, announces itself at home, logs |
//!
//! Which HTTP requests cross, and how a gateway answers them, is in `consul/remote_dc.rs`.

mod driver;
mod gateway;

use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use tidings_agent_access::{Caller, Resource};
use tidings_agent_catalog::{LiveCatalog, Watch};
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::Status;
use tidings_core::federation::{
    BorderError, BorderStats, Fetch, Fetched, GATEWAY_SERVICE, Limits, Read, Reading, Routes,
};
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::Text;
use tidings_tokio::Handle;
use tokio::sync::watch;

use self::driver::Driver;
pub use self::gateway::Gateway;
use crate::control::Control;

/// Requests that an agent may have open at one gateway: its copies, and as many questions that are passed on.
const REQUESTS_PER_AGENT: u16 = 2 * Limits::AGENT.copies_max as u16;
/// Requests of all agents that a gateway serves at a time, if it may open that many files.
pub const SERVED_MAX: u16 = 16384;

/// Adds the border's share to a node's limits of requests, so that it takes none from the store's.
pub fn reserve_requests(requests: &mut tidings_core::config::Requests, is_gateway: bool) {
    requests.per_member_max = requests.per_member_max.saturating_add(REQUESTS_PER_AGENT);
    // A first question may be open at three gateways.
    let more = if is_gateway { SERVED_MAX } else { 3 * REQUESTS_PER_AGENT };
    requests.open_max = requests.open_max.saturating_add(more);
}

/// This agent's view of other datacenters, and its copies of their answers. Clones share them.
#[derive(Clone)]
pub struct Federation(Arc<Inner>);

struct Inner {
    datacenter: String,
    translates: bool,
    gateway: Option<Gateway>,
    driver: Driver,
    /// The gateways of this cluster.
    local_gateways: Mutex<Vec<LocalGateway>>,
    /// Whether a datacenter without a route can be taken as unknown: not just after the start.
    settled: watch::Sender<bool>,
}

/// A gateway of this cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalGateway {
    pub name: Text,
    pub is_alive: bool,
    /// Its address in this cluster.
    pub ip: IpAddr,
}

impl Federation {
    /// A border that knows no other datacenter until [`follow`](Self::follow) runs.
    pub fn new(lan: &Handle, gateway: Option<Gateway>, datacenter: &str, translates: bool) -> Federation {
        let driver = match &gateway {
            Some(gateway) => Driver::new(gateway.node().clone(), Limits::GATEWAY),
            None => Driver::new(lan.clone(), Limits::AGENT),
        };
        let (local_gateways, settled) = (Mutex::default(), watch::Sender::new(true));
        Federation(Arc::new(Inner {
            datacenter: datacenter.to_owned(),
            translates,
            gateway,
            driver,
            local_gateways,
            settled,
        }))
    }

    /// Keeps the routes up to date and renews the copies, until the result is dropped.
    pub fn follow(&self, catalog: LiveCatalog, log: Log) -> impl Future<Output = ()> + use<> {
        self.0.settled.send_replace(false);
        let federation = self.clone();
        async move {
            let routes = async {
                match federation.gateway() {
                    Some(gateway) => gateway.run(&federation, &catalog).await,
                    None => federation.follow_announcements(&catalog, &log).await,
                }
            };
            tokio::join!(routes, federation.0.driver.run_timer());
        }
    }

    async fn follow_announcements(&self, catalog: &LiveCatalog, log: &Log) {
        let mut changed = catalog.watch(Watch::Service(GATEWAY_SERVICE.into()));
        let node = catalog.node();
        let own = |it: &tidings_core::registry::catalog::Node| it.service(GATEWAY_SERVICE).is_some();
        let was_gateway = catalog.snapshot().node(&node.config().name).is_some_and(own);
        let withdrawal = RegistryCommand::Announce { id: GATEWAY_SERVICE.into(), service: None };
        if was_gateway && let Err(error) = node.register(withdrawal).await {
            log.error(
                "wan",
                format_args!("Failed to announce that this agent is no longer a gateway: {error}"),
            );
        }
        catalog.synced().await;
        loop {
            let routes = Routes::of_announcements(Routes::announced(&node.view(), &catalog.snapshot()));
            self.update_local_gateways(catalog);
            self.0.driver.set_routes(routes);
            self.settle();
            if changed.changed().await.is_err() {
                return;
            }
        }
    }

    fn update_local_gateways(&self, catalog: &LiveCatalog) {
        let (view, catalog) = (catalog.node().view(), catalog.snapshot());
        let gateways = Routes::announced(&view, &catalog).into_iter().map(|(member, _)| LocalGateway {
            name: member.name().into(),
            is_alive: member.status() == Status::Alive,
            ip: member.addr().ip(),
        });
        *lock(&self.0.local_gateways) = gateways.collect();
    }

    fn settle(&self) {
        self.0.settled.send_if_modified(|settled| !std::mem::replace(settled, true));
    }

    /// Whether the routes can be relied on.
    pub fn is_settled(&self) -> bool {
        *self.0.settled.borrow()
    }

    /// Waits until the routes can be relied on: a few seconds after the start at most.
    pub async fn settled(&self) {
        let _ = self.0.settled.subscribe().wait_for(|settled| *settled).await;
    }

    /// The name of this agent's datacenter.
    pub fn datacenter(&self) -> &str {
        &self.0.datacenter
    }

    /// Whether foreign answers are to show `wan` addresses.
    pub fn translates(&self) -> bool {
        self.0.translates
    }

    /// The part in the WAN pool, if this agent is a gateway.
    pub fn gateway(&self) -> Option<&Gateway> {
        self.0.gateway.as_ref()
    }

    /// The commands of the WAN pool if `wan`, otherwise those of the cluster.
    ///
    /// # Errors
    /// This agent is no gateway; the message names those that are.
    pub fn control<'a>(
        &'a self,
        lan: &'a Control,
        wan: bool,
        caller: &Caller,
    ) -> Result<&'a Control, String> {
        if !wan {
            return Ok(lan);
        }
        self.gateway().map(Gateway::control).ok_or_else(|| {
            let visible =
                self.local_gateways().into_iter().filter(|it| caller.sees(Resource::Node, &*it.name));
            let names: Vec<String> = visible.map(|it| format!("{:?}", it.name)).collect();
            if names.is_empty() {
                "this agent is not a gateway and does not know of any gateway in its cluster: start an agent with \
                 -wan-bind"
                    .to_owned()
            } else {
                format!("this agent is not a gateway; send the request to one of these: {}", names.join(", "))
            }
        })
    }

    /// The commands of the pool that has a member of this name; those of the cluster if neither has.
    pub fn control_of<'a>(&'a self, lan: &'a Control, member: &str) -> &'a Control {
        let has = |control: &&Control| control.node().view().get(member).is_some();
        [lan].into_iter().chain(self.gateway().map(Gateway::control)).find(has).unwrap_or(lan)
    }

    /// The gateways of this cluster, by name.
    pub fn local_gateways(&self) -> Vec<LocalGateway> {
        lock(&self.0.local_gateways).clone()
    }

    /// Whether the way to every gateway that this agent may ask is private. The WAN pool always is.
    pub(crate) fn is_private(&self, is_private: impl Fn(IpAddr) -> bool) -> bool {
        self.gateway().is_some() || lock(&self.0.local_gateways).iter().all(|gateway| is_private(gateway.ip))
    }

    pub fn routes(&self) -> Routes {
        self.0.driver.inspect(|border| border.routes().clone())
    }

    /// Whether this is another datacenter that is known, reachable or not.
    pub fn knows(&self, datacenter: &str) -> bool {
        self.0.driver.inspect(|border| border.routes().get(datacenter).is_some())
    }

    /// Reads the copy of an answer.
    ///
    /// # Errors
    /// There is none, and none can be had.
    pub async fn read(&self, datacenter: &str, question: Bytes, read: Read) -> Result<Reading, BorderError> {
        self.0.driver.ask(|border, now, id| border.handle_read(now, id, datacenter, question, read)).await
    }

    /// Passes a question on.
    ///
    /// # Errors
    /// No gateway has answered.
    pub async fn pass(&self, fetch: Fetch) -> Result<Reading, BorderError> {
        self.0.driver.ask(|border, now, id| border.handle_pass(now, id, fetch)).await
    }

    /// Serves the request of another agent of this cluster.
    pub async fn serve(&self, fetch: Fetch) -> Option<Fetched> {
        self.0.driver.serve(fetch).await
    }

    /// Gauges and counters, under their names in the metrics. None where there is no border.
    pub fn metrics(&self) -> [Vec<(&'static str, u64)>; 2] {
        let (routes, local_gateways) = (self.routes(), self.local_gateways());
        if local_gateways.is_empty() && self.gateway().is_none() {
            return Default::default();
        }
        let routes = routes.by_distance();
        let BorderStats {
            copies, stale, bytes, reads, requests, hedged, failures, misdirected, evicted, ..
        } = self.0.driver.inspect(tidings_core::federation::Border::stats);
        let gauges = [
            ("wan.datacenters", routes.len()),
            ("wan.datacenters.unreachable", routes.iter().filter(|(_, it)| it.gateways.is_empty()).count()),
            ("wan.gateways", local_gateways.iter().filter(|gateway| gateway.is_alive).count()),
            ("wan.copies", copies),
            ("wan.copies.stale", stale),
            ("wan.copies.bytes", bytes),
        ];
        let counters = vec![
            ("wan.reads", reads),
            ("wan.requests", requests),
            ("wan.requests.hedged", hedged),
            ("wan.requests.failed", failures),
            ("wan.responses.misdirected", misdirected),
            ("wan.copies.evicted", evicted),
        ];
        [gauges.map(|(name, value)| (name, value as u64)).into(), counters]
    }
}
