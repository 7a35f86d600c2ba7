//! Chooses the IP version and the address that an agent uses, when it starts.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use tidings_agent_config::{AgentConfig, SeedHost, seed_host};
use tidings_agent_runtime::files::read_at_most;
use tidings_agent_runtime::log::{Console, Log};
use tidings_core::Restored;
use tidings_tokio::best_address;
use tokio::net::lookup_host;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// Time between two checks whether the host has an address.
const RETRY: Duration = Duration::from_secs(1);
/// How long a host with an IPv6 address waits for an IPv4 one, if nothing shows which version its cluster uses.
const IPV4_GRACE: Duration = Duration::from_secs(5);
/// Timeout for resolving the seeds to learn their IP version.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of names resolved for that.
const LOOKUPS_MAX: usize = 8;
/// The address that Debian and Ubuntu give the host's own name in `/etc/hosts`.
const DEBIAN_HOSTNAME: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

/// The IP versions of a set of addresses, ignoring loopback addresses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct IpVersions {
    v4: bool,
    v6: bool,
}

impl IpVersions {
    const V4_ONLY: IpVersions = IpVersions { v4: true, v6: false };
    const V6_ONLY: IpVersions = IpVersions { v4: false, v6: true };

    fn of(addresses: impl IntoIterator<Item = IpAddr>) -> IpVersions {
        let remote = addresses.into_iter().map(|ip| ip.to_canonical()).filter(|ip| !ip.is_loopback());
        remote.fold(IpVersions::default(), |all, ip| IpVersions {
            v4: all.v4 || ip.is_ipv4(),
            v6: all.v6 || ip.is_ipv6(),
        })
    }

    /// The versions for which this host has an address that it could advertise.
    pub(super) fn of_host() -> IpVersions {
        // If the interfaces cannot be listed, there is no point in waiting: the node reports the error.
        let Ok(all) = if_addrs::get_if_addrs() else { return IpVersions::V4_ONLY };
        IpVersions::of(all.iter().filter(|it| !it.is_link_local()).map(if_addrs::Interface::ip))
    }

    pub(super) const fn any(self) -> bool {
        self.v4 || self.v6
    }
}

/// Whether the agent keeps looking for its cluster, and so can wait for the network.
pub(super) fn joins_later(config: &AgentConfig) -> bool {
    let has_seeds = !config.retry_join.is_empty() || !config.invalid_seeds.is_empty();
    has_seeds || config.mdns.is_some() || config.snapshot.is_some()
}

/// Waits until the host has an address to advertise, and switches wildcard addresses to IPv6 where IPv4 cannot work.
pub(super) async fn prepare_network(config: &mut AgentConfig, console: &Console) {
    if config.bind.ip().is_unspecified() && config.core.advertise.ip().is_unspecified() {
        wait_for_address(config, console).await;
    }
    let host = IpVersions::of_host();
    if needs_ipv6(host, config.core.advertise, literal_addresses(seeds(config))) {
        config.listen_on_ipv6();
    }
    if let Some(gateway) = &mut config.registry.wan.gateway
        && needs_ipv6(host, gateway.advertise, literal_addresses(&gateway.seeds))
    {
        gateway.listen_on_ipv6();
    }
}

fn needs_ipv6(host: IpVersions, advertise: SocketAddr, seeds: Vec<IpAddr>) -> bool {
    if !advertise.ip().is_unspecified() {
        return host.v6 && advertise.ip().to_canonical().is_ipv6();
    }
    host.v6 && (!host.v4 || IpVersions::of(seeds) == IpVersions::V6_ONLY)
}

/// At boot the agent may start before DHCP has answered. A dual-stack host often gets its IPv6 address first, and must not
/// advertise that to a cluster that uses IPv4.
async fn wait_for_address(config: &AgentConfig, console: &Console) {
    let (mut ipv6_since, mut last_said) = (None, "");
    loop {
        let host = IpVersions::of_host();
        if host.v4 || host.v6 && config.bind.is_ipv6() || !host.v6 && !joins_later(config) {
            return;
        }
        let waiting = if host.v6 {
            let since = *ipv6_since.get_or_insert_with(Instant::now);
            match cluster_versions(config).await {
                IpVersions::V6_ONLY => return,
                IpVersions::V4_ONLY if joins_later(config) => {
                    "Waiting for this host to get an IPv4 address, because its cluster uses IPv4 (pass -bind=[::] to \
                     use IPv6)..."
                }
                _ if since.elapsed() >= IPV4_GRACE => return,
                _ => {
                    "This host has only IPv6. Waiting briefly for an IPv4 address (pass -bind=[::] to skip the wait)..."
                }
            }
        } else {
            "Waiting for this host to get a network address (or set one with -bind or -advertise)..."
        };
        if std::mem::replace(&mut last_said, waiting) != waiting {
            console.headline(waiting);
        }
        sleep(RETRY).await;
    }
}

/// The IP versions of the seeds or, if they show none, of the members in the snapshot.
async fn cluster_versions(config: &AgentConfig) -> IpVersions {
    let mut addresses = literal_addresses(seeds(config));
    let mut lookups = JoinSet::new();
    for host in seeds(config).filter_map(|seed| seed_host(seed)) {
        if let SeedHost::Name(name) = host
            && lookups.len() < LOOKUPS_MAX
        {
            lookups.spawn(timeout(LOOKUP_TIMEOUT, lookup_host((name.to_owned(), 0))));
        }
    }
    let resolved = lookups.join_all().await.into_iter().filter_map(|lookup| lookup.ok()?.ok());
    addresses.extend(resolved.flatten().map(|addr| addr.ip()));
    let versions = IpVersions::of(addresses);
    match config
        .snapshot
        .as_ref()
        .filter(|_| !versions.any())
        .map(|it| read_at_most(it, super::SNAPSHOT_MIB_MAX))
    {
        Some(Ok(bytes)) => {
            let known = Restored::read(&bytes, config.core.rejoin_after_leave, config.core.members.max).alive;
            IpVersions::of(known.iter().map(|(_, addr)| addr.ip()))
        }
        _ => versions,
    }
}

fn seeds(config: &AgentConfig) -> impl Iterator<Item = &String> {
    config.start_join.iter().chain(&config.retry_join)
}

fn literal_addresses<'a>(seeds: impl IntoIterator<Item = &'a String>) -> Vec<IpAddr> {
    let ip = |seed: &String| match seed_host(seed)? {
        SeedHost::Ip(ip) => Some(ip),
        SeedHost::Name(_) | SeedHost::Srv(_) => None,
    };
    seeds.into_iter().filter_map(ip).collect()
}

/// The address that an agent without address settings would advertise now. On a dual-stack host, that is an IPv6 address
/// only for some seeds, so this function returns the IPv4 address.
#[doc(hidden)]
#[must_use]
pub fn default_address() -> Option<IpAddr> {
    best_address(Ipv4Addr::UNSPECIFIED.into(), None)
        .or_else(|| best_address(Ipv6Addr::UNSPECIFIED.into(), None))
}

/// Whether a member had this address when the snapshot was last written. A snapshot lists the agent itself too.
#[doc(hidden)]
#[must_use]
pub fn is_in_snapshot(snapshot: &Path, ip: IpAddr) -> bool {
    let lists_it =
        |bytes: Vec<u8>| Restored::read(&bytes, true, usize::MAX).alive.iter().any(|(_, it)| it.ip() == ip);
    read_at_most(snapshot, super::SNAPSHOT_MIB_MAX).is_ok_and(lists_it)
}

/// Logs why this address is advertised, and warns of one that is probably a mistake.
pub(super) fn explain(config: &AgentConfig, addr: SocketAddr, log: &Log) {
    if config.core.advertise.ip().is_unspecified() {
        let why =
            "private addresses are preferred and bridge addresses are used last; override with -advertise";
        log.info("agent", format_args!("auto-detected advertise address: {addr} ({why})"));
    }
    if addr.ip() == DEBIAN_HOSTNAME {
        let advice = "if /etc/hosts maps the hostname to this address, pass an IP address instead of the hostname to \
            -bind or -advertise";
        log.warn("agent", format_args!("advertising {addr}, which other hosts cannot reach; {advice}"));
    }
    // Switching these servers to IPv6 could expose them past a firewall that only filters IPv4.
    for (key, server) in config.registry.tcp_addrs() {
        if server.ip() == Ipv4Addr::UNSPECIFIED && IpVersions::of_host() == IpVersions::V6_ONLY {
            let advice = format!("to serve other hosts, set '{key}' to [::]:{}", server.port());
            log.warn("agent", format_args!("'{key}' is {server}, but this host has only IPv6; {advice}"));
        }
    }
}

/// Replaces a wildcard address with the loopback address.
pub(super) fn reachable(mut addr: SocketAddr) -> SocketAddr {
    if addr.ip().is_unspecified() {
        addr.set_ip(if addr.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    addr
}
