//! Moves the listeners that came from address templates when the host loses their addresses
//! (`adapters/agent/docs/configuration.md#when-an-address-changes`). The node moves its gossip sockets by the same rules.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};

use tidings_agent_api::rpc;
use tidings_agent_catalog::pairs;
use tidings_agent_config::{AddressOrigins, AddressTemplate, AgentConfig, RegistryConfig};
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::errors::ListenError;
use tidings_agent_runtime::util::listen::{self, RpcListener};
use tidings_agent_runtime::util::socket::Listener;
use tidings_core::Time;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::node::NodeInfo;
use tidings_tokio::{AddressFollower, Error, Handle, Options};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::error::ReloadError;
use super::listeners::ListenerChange;
use super::parts::Parts;

/// The keys whose addresses a reload can change too.
const RELOADABLE: [&str; 3] = ["http_addr", "https_addr", "dns_addr"];

/// Lets the node follow the origins of its addresses.
pub(super) fn configure_node(config: &AgentConfig, options: &mut Options) {
    let origins = &config.registry.origins;
    options.interface.clone_from(&origins.interface);
    options.bind_selector = origins.template("bind", config.bind).map(AddressTemplate::selector);
    options.advertise_selector =
        origins.template("advertise", config.core.advertise).map(AddressTemplate::selector);
}

/// An address that came from a template.
struct Followed {
    key: &'static str,
    addr: SocketAddr,
    template: AddressTemplate,
    follower: AddressFollower,
    /// The last address that could not be opened, so that the error is logged only once.
    failed: Option<SocketAddr>,
}

impl Followed {
    fn new(origins: &AddressOrigins, key: &'static str, addr: SocketAddr) -> Option<Followed> {
        let template = origins.template(key, addr)?.clone();
        let follower = AddressFollower::new(addr.ip(), template.selector());
        Some(Followed { key, addr, template, follower, failed: None })
    }
}

/// The addresses that the agent uses now, and the node record that depends on them. Reloads change both too.
pub(super) struct Addresses {
    /// The configuration at startup, with the addresses that the servers listen on now.
    pub(super) served: RegistryConfig,
    followed: Vec<Followed>,
    /// Unspecified if the node detects the address to advertise.
    configured_advertise: IpAddr,
    /// `None`: the registry is off.
    record: Option<NodeInfo>,
    /// False after a failed update, so that the next one tries again.
    is_published: bool,
}

impl Addresses {
    pub(super) fn new(config: &AgentConfig, node: &Handle, rpc_addr: SocketAddr) -> Addresses {
        let served = config.registry.clone();
        let wan = served.wan.address.map(|ip| ("wan_advertise", SocketAddr::new(ip, 0)));
        let all = served.tcp_addrs().into_iter().chain([("rpc_addr", rpc_addr)]).chain(wan);
        Addresses {
            followed: all.filter_map(|(key, addr)| Followed::new(&served.origins, key, addr)).collect(),
            served,
            configured_advertise: config.core.advertise.ip(),
            record: node.config().registry.node.as_deref().cloned(),
            is_published: true,
        }
    }

    /// Follows the templates of a reloaded configuration, whose addresses are already in `served`.
    pub(super) fn on_reload(&mut self, origins: &AddressOrigins) {
        let open = self.served.tcp_addrs();
        self.followed.retain(|it| {
            !RELOADABLE.contains(&it.key)
                || open.contains(&(it.key, it.addr))
                    && origins.template(it.key, it.addr) == Some(&it.template)
        });
        for (key, addr) in open {
            if RELOADABLE.contains(&key) && !self.followed.iter().any(|it| (it.key, it.addr) == (key, addr)) {
                self.followed.extend(Followed::new(origins, key, addr));
            }
        }
    }

    /// Publishes the node record if it has changed. `meta` replaces its metadata.
    pub(super) async fn update_record(
        &mut self,
        node: &Handle,
        meta: Option<&BTreeMap<String, String>>,
    ) -> Result<(), Error> {
        let Some(record) = &mut self.record else { return Ok(()) };
        let mut next = record.clone();
        let advertised = if self.configured_advertise.is_unspecified() {
            self.configured_advertise
        } else {
            node.advertised().ip()
        };
        next.answers_dns = self.served.answers_dns_at(advertised);
        if self.followed.iter().any(|it| it.key == "wan_advertise") {
            next.tagged_addresses = self.served.wan.tagged_addresses();
        }
        if let Some(meta) = meta {
            next.meta = pairs(&Vec::from_iter(meta.clone()));
        }
        if next != *record || !self.is_published {
            record.clone_from(&next);
            self.is_published = false;
            node.register(RegistryCommand::DescribeNode(next)).await?;
            self.is_published = true;
        }
        Ok(())
    }

    /// Returns whether any address has moved. One that cannot be opened is tried again at the next call.
    async fn move_lost(&mut self, now: Time, parts: &Parts, rpc: &rpc::Server, log: &Log) -> bool {
        let mut has_moved = false;
        for index in 0..self.followed.len() {
            let Followed { key, addr: from, .. } = self.followed[index];
            // One template can select several addresses.
            let others = self.served.tcp_addrs().into_iter().map(|(_, addr)| addr);
            let taken: Vec<IpAddr> =
                others.filter(|it| *it != from && it.port() == from.port()).map(|it| it.ip()).collect();
            let Some(ip) = self.followed[index].follower.successor(now, from.ip(), &taken) else { continue };
            let to = SocketAddr::new(ip, from.port());
            let result = self.move_address(key, from, to, parts, rpc, log).await;
            let followed = &mut self.followed[index];
            match result {
                Ok(()) => (followed.addr, followed.failed, has_moved) = (to, None, true),
                Err(_) if followed.failed == Some(to) => {}
                Err(error) => {
                    followed.failed = Some(to);
                    log.error(
                        "agent",
                        format_args!("Cannot move from {from} to {to}, and will keep trying: {error}"),
                    );
                }
            }
        }
        has_moved
    }

    async fn move_address(
        &mut self,
        key: &'static str,
        from: SocketAddr,
        to: SocketAddr,
        parts: &Parts,
        rpc: &rpc::Server,
        log: &Log,
    ) -> Result<(), ReloadError> {
        let failed = |error: ListenError| ReloadError::Listen { key, error };
        match (key, &parts.rest) {
            ("wan_advertise", _) => self.served.wan.address = Some(to.ip()),
            ("rpc_addr", _) => {
                open(to).and_then(|listener| Ok(rpc.listen_on(listener)?)).map_err(failed)?;
                log.info("agent", format_args!("RPC is now served on {to}"));
            }
            ("rest_addr", Some(rest)) => {
                rest.listen_on(open(to).map_err(failed)?);
                self.served.move_listener(from, to);
                log.info("agent", format_args!("The REST API is now served on {to}"));
            }
            _ => {
                let mut next = self.served.clone();
                next.move_listener(from, to);
                ListenerChange::moving(key, to)
                    .map_err(failed)?
                    .commit(parts, &mut self.served, &next, log)
                    .await;
            }
        }
        Ok(())
    }
}

fn open(addr: SocketAddr) -> Result<Listener, ListenError> {
    Ok(Listener::new(RpcListener::Tcp(listen::tcp(&addr.to_string())?))?)
}

/// Runs until the agent is dropped. The weak references let a dropped agent close its servers at once.
pub(super) async fn follow(
    addresses: Arc<Mutex<Addresses>>,
    parts: Weak<Parts>,
    rpc: Weak<rpc::Server>,
    node: Handle,
    log: Log,
) {
    let (started, mut advertised) = (Instant::now(), node.advertised());
    loop {
        sleep(AddressFollower::INTERVAL).await;
        let mut addresses = addresses.lock().await;
        let has_moved = match (parts.upgrade(), rpc.upgrade()) {
            (Some(parts), Some(rpc)) => {
                addresses.move_lost(Time::ZERO + started.elapsed(), &parts, &rpc, &log).await
            }
            _ => return,
        };
        let before = std::mem::replace(&mut advertised, node.advertised());
        if (has_moved || advertised != before)
            && let Err(error) = addresses.update_record(&node, None).await
        {
            log.error(
                "agent",
                format_args!("Failed to update this node's addresses in the catalog: {error}"),
            );
        }
    }
}
