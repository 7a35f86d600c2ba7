//! A gateway's second node, a member of the WAN pool.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tidings_agent_catalog::{LiveCatalog, Watch};
use tidings_agent_config::{AddressTemplate, GatewayConfig};
use tidings_agent_runtime::log::{ConditionLog, Log};
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::federation::{GATEWAY_SERVICE, GatewayPolicy, Routes, strangers};
use tidings_core::registry::command::RegistryCommand;
use tidings_core::{Config, Event, JoinFailure, MemberEventKind, SeedsTried, Status, Time};
use tidings_tokio::{Handle, MemberRequest, Notice, Options, SpawnError};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use super::Federation;
use crate::control::Control;

/// Time after the start for which questions about unknown datacenters wait for the first join.
const JOIN_TIME: Duration = Duration::from_secs(3);
/// Time for the other gateways to learn of a leave.
const LEAVE_TIME: Duration = Duration::from_secs(2);
/// Capacity of the queue of other gateways' requests; further ones are refused.
const REQUESTS_MAX: usize = 4096;

pub struct Gateway {
    node: Handle,
    control: Control,
    seeds: Vec<String>,
    log: Log,
    /// The configured seeds that the last round could not join.
    join_failures: Mutex<Vec<JoinFailure>>,
}

/// What the log has already reported.
#[derive(Default)]
struct Logged {
    routes: Routes,
    strangers: Vec<String>,
}

impl Gateway {
    /// Opens the port. The node contacts no other before [`run`](Self::run). Also returns the requests of other
    /// gateways.
    ///
    /// # Errors
    /// The port cannot be opened, or the name is too long.
    pub fn start(
        config: &GatewayConfig,
        lan: &Config,
        lan_options: &Options,
        datacenter: &str,
        log: &Log,
    ) -> Result<(Gateway, mpsc::Receiver<MemberRequest>), SpawnError> {
        let (sender, requests) = mpsc::channel(REQUESTS_MAX);
        let mut options = Options::default();
        options.bind = Some(config.bind);
        options.bind_selector = config.bind_template.as_ref().map(AddressTemplate::selector);
        options.advertise_selector = config.advertise_template.as_ref().map(AddressTemplate::selector);
        options.requests = Some(sender);
        options.custom_lookup.clone_from(&lan_options.custom_lookup);
        let node = tidings_tokio::spawn(config.core(lan, datacenter), options)?;
        let (seeds, join_failures) = (config.seeds.clone(), Mutex::default());
        let control = Control::new(node.clone(), log.clone(), BTreeMap::new(), None);
        Ok((Gateway { node, control, seeds, log: log.clone(), join_failures }, requests))
    }

    /// The node in the WAN pool.
    pub const fn node(&self) -> &Handle {
        &self.node
    }

    /// Operators' commands to that node.
    pub const fn control(&self) -> &Control {
        &self.control
    }

    pub fn join_failures(&self) -> Vec<JoinFailure> {
        lock(&self.join_failures).clone()
    }

    /// Stops the node. With `leaves` the other datacenters stop asking this gateway at once.
    pub async fn stop(&self, leaves: bool) {
        if leaves {
            let _ = timeout(LEAVE_TIME, self.node.leave()).await;
        }
        // It has nothing to write to disk.
        let _ = self.node.shutdown().await;
    }

    /// Joins the pool, and keeps the routes and their announcement up to date.
    pub(super) async fn run(&self, federation: &Federation, catalog: &LiveCatalog) {
        let (mut events, mut pool) = (self.node.subscribe(), self.node.changes());
        let mut local_gateways = catalog.watch(Watch::Service(GATEWAY_SERVICE.into()));
        let conditions = ConditionLog::new(self.log.clone(), "wan");
        // Other datacenters must not be answered from an empty catalog.
        if catalog.check_ready().await.is_err() {
            federation.settle();
            catalog.ready().await;
        }
        let mut policy = GatewayPolicy::new(federation.datacenter(), self.seeds.clone());
        let (mut logged, mut is_joined, began) = (Logged::default(), false, Instant::now());
        let mut ticks = interval(GatewayPolicy::REFRESH_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let now = Time::ZERO + began.elapsed();
            if self.refresh(now, federation, catalog, &mut policy, &mut logged).await.is_err() {
                return federation.settle();
            }
            if is_joined || !policy.has_seeds() || began.elapsed() >= JOIN_TIME {
                federation.settle();
            }
            task::select! {
                _ = ticks.tick() => {}
                Ok(()) = pool.changed() => {}
                Ok(()) = local_gateways.changed() => {}
                Some(notice) = events.next() => if let Notice::Event(event) = notice {
                    is_joined |= matches!(&*event, Event::SeedsTried(_));
                    self.on_event(&event, &conditions);
                },
            }
        }
    }

    /// # Errors
    /// The node in the pool has stopped.
    async fn refresh(
        &self,
        now: Time,
        federation: &Federation,
        catalog: &LiveCatalog,
        policy: &mut GatewayPolicy,
        logged: &mut Logged,
    ) -> Result<(), tidings_tokio::Error> {
        let routes = policy.stable_routes(now, self.node.inspect(Routes::of_pool).await?);
        federation.0.driver.set_routes(routes.clone());
        federation.update_local_gateways(catalog);
        let commands = policy.wan_commands(&catalog.node().view(), &catalog.snapshot());
        for command in commands {
            // A tag update is acknowledged only after its broadcast, and the routes must not wait for that. Yielding
            // keeps the commands in order.
            let node = self.node.clone();
            task::spawn(async move { node.command(command).await });
            tokio::task::yield_now().await;
        }
        self.warn_of_strangers(catalog, federation.datacenter(), &mut logged.strangers);
        if let Some(announcement) = policy.announcement(self.node.advertised(), &routes) {
            self.log_changes(&logged.routes, &routes);
            self.announce(catalog.node(), announcement).await;
            logged.routes = routes;
        }
        Ok(())
    }

    async fn announce(&self, lan: &Handle, announcement: RegistryCommand) {
        let announced = lan.register(announcement).await;
        let is_member = || lan.view().local().is_some_and(|it| it.status() == Status::Alive);
        if let Err(error) = announced
            && is_member()
        {
            self.log.error("wan", format_args!("Failed to announce this gateway to its cluster: {error}"));
        }
    }

    fn log_changes(&self, before: &Routes, now: &Routes) {
        for (name, route) in now.by_distance() {
            match route.state() {
                state if before.get(name).is_some_and(|it| it.state() == state) => {}
                "up" => self.log.info("wan", format_args!("Datacenter {name} is reachable")),
                _ if route.is_disputed => self.log.warn(
                    "wan",
                    format_args!(
                        "Not forwarding requests to datacenter {name}: gateways from several clusters claim that name"
                    ),
                ),
                _ => self.log.warn("wan", format_args!("Datacenter {name} has no live gateway")),
            }
        }
    }

    fn warn_of_strangers(&self, catalog: &LiveCatalog, datacenter: &str, known: &mut Vec<String>) {
        let (wan, lan) = (self.node.view(), catalog.node().view());
        let now: Vec<String> =
            strangers(&wan, &lan, datacenter).iter().map(|it| it.name().to_owned()).collect();
        for name in now.iter().filter(|name| !known.contains(name)) {
            let text = "claims this datacenter's name but is not a member of this cluster";
            self.log.warn(
                "wan",
                format_args!("Gateway {name:?} {text}: each cluster needs its own -datacenter name"),
            );
        }
        *known = now;
    }

    fn on_event(&self, event: &Event, conditions: &ConditionLog) {
        match event {
            Event::Members(event) => {
                let what = match event.kind {
                    MemberEventKind::Join => "has joined",
                    MemberEventKind::Leave => "has left",
                    MemberEventKind::Failed => "has failed",
                    _ => return,
                };
                for member in &event.members {
                    self.log.info("wan", format_args!("Gateway {:?} at {} {what}", member.name(), member.addr()));
                }
            }
            Event::SeedsTried(round) => self.on_round(round),
            Event::Refused(refused) => {
                conditions.on_refusal(&format!("Refused {}: {}", refused.source.ip(), refused.reason));
            }
            Event::Conflict { existing, addr } => conditions.on_refusal(&format!(
                "Gateway {:?} is at {}, but another gateway at {addr} claims the same name: each cluster needs its own \
                 -datacenter name",
                existing.name(),
                existing.addr()
            )),
            _ => {}
        }
    }

    /// Logs each failure once, however often it repeats.
    fn on_round(&self, round: &SeedsTried) {
        let mut known = lock(&self.join_failures);
        for failure in
            round.failures.iter().filter(|it| !known.iter().any(|known| known.address == it.address))
        {
            let advice = "retrying. Check that the address is a gateway's -wan-bind address and that both gateways use \
                 the same -wan-encrypt key";
            self.log.warn("wan", format_args!("{failure}; {advice}"));
        }
        known.clone_from(&round.failures);
    }
}
