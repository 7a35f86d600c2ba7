//! Changes the addresses of the HTTP and DNS servers at a reload (`adapters/agent/docs/process.md#changing-addresses`).
//!
//! New sockets are opened before anything else changes, so that a busy port fails the whole reload. They are served last,
//! once the ACLs that protect them are in effect.

use std::net::SocketAddr;

use tidings_agent_config::{HttpConfig, RegistryConfig};
use tidings_agent_dns::BoundAddr;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::errors::ListenError;
use tidings_agent_runtime::util::listen::overlap;
use tidings_agent_web::{BoundEndpoint, Endpoint};

use super::error::ReloadError;
use super::parts::Parts;

/// The new sockets of a reload. Dropping this closes them again.
#[derive(Default)]
pub(super) struct ListenerChange {
    /// `None`: the server keeps its addresses.
    http: Option<Vec<BoundEndpoint>>,
    dns: Option<Vec<BoundAddr>>,
}

impl ListenerChange {
    /// Opens the addresses that `next` adds to `served`. `needs_restart` has the configuration keys that wait for a restart,
    /// and gains the addresses that have to wait too.
    ///
    /// # Errors
    /// An address cannot be opened.
    pub(super) fn prepare(
        served: &RegistryConfig,
        next: &RegistryConfig,
        socket_mode: u32,
        has_certificates: bool,
        needs_restart: &mut Vec<&'static str>,
    ) -> Result<ListenerChange, ReloadError> {
        let mut change = ListenerChange::default();
        let open = served.tcp_addrs();
        // Closing the old socket first could not be undone if the new one then failed to open.
        let is_own_port = |addr: SocketAddr| open.iter().any(|(_, own)| overlap(addr, *own));

        let (before, after) = (served.http_endpoints(), next.http_endpoints());
        let added = || after.iter().filter(|it| !before.contains(it));
        let mode = |it: &RegistryConfig| it.http.as_ref().map(HttpConfig::has_tls_on_http_addr);
        let has_tls = |it: &RegistryConfig| it.http.as_ref().is_some_and(|http| http.tls.is_some());
        let is_switched = mode(served) != mode(next);
        if has_certificates != has_tls(next) {
            needs_restart.push("http_cert_file");
        }
        if is_switched
            || !has_certificates && added().any(Endpoint::is_https)
            || added().filter_map(Endpoint::tcp_addr).any(is_own_port)
        {
            let changed = || added().chain(before.iter().filter(|it| !after.contains(it)));
            // The same address may serve TLS instead of plain HTTP.
            let is_changed = |key: &str| {
                changed().any(|it| it.key() == key) || is_switched && before == after && key == "http_addr"
            };
            needs_restart.extend(["http_addr", "https_addr"].into_iter().filter(|key| is_changed(key)));
        } else if before != after {
            let bind = |it: &Endpoint| {
                it.bind(socket_mode).map_err(|error| ReloadError::Listen { key: it.key(), error })
            };
            change.http = Some(added().map(bind).collect::<Result<_, _>>()?);
        }

        let (before, after) = (served.dns_addrs(), next.dns_addrs());
        let added = || after.iter().copied().filter(|it| !before.contains(it));
        if before.is_empty() != after.is_empty() || added().any(is_own_port) {
            needs_restart.push("dns_addr");
        } else if before != after {
            let bound = added().map(BoundAddr::bind).collect::<Result<_, _>>();
            change.dns = Some(bound.map_err(|error| ReloadError::Listen { key: "dns_addr", error })?);
        }
        Ok(change)
    }

    /// Opens the one address to which an address of `http_addr`, `https_addr` or `dns_addr` moves.
    pub(super) fn moving(key: &str, to: SocketAddr) -> Result<ListenerChange, ListenError> {
        let endpoint = match key {
            "dns_addr" => return Ok(ListenerChange { http: None, dns: Some(vec![BoundAddr::bind(to)?]) }),
            "https_addr" => Endpoint::Https(to),
            _ => Endpoint::Http(to),
        };
        // Only a socket file has a mode.
        Ok(ListenerChange { http: Some(vec![endpoint.bind(0)?]), dns: None })
    }

    /// Serves the new addresses, closes the removed ones, and records the result in `served`.
    pub(super) async fn commit(
        self,
        parts: &Parts,
        served: &mut RegistryConfig,
        next: &RegistryConfig,
        log: &Log,
    ) {
        if let Some((server, added)) = parts.http.as_ref().zip(self.http) {
            server.listen_on(&next.http_endpoints(), added).await;
            served.http.clone_from(&next.http);
            log_addresses(log, "The HTTP API", &server.endpoints());
        }
        if let Some((server, added)) = parts.dns.as_ref().zip(self.dns) {
            server.listen_on(&next.dns_addrs(), added).await;
            served.dns.clone_from(&next.dns);
            served.more_dns_addrs.clone_from(&next.more_dns_addrs);
            log_addresses(log, "DNS", &server.addrs());
        }
    }
}

fn log_addresses(log: &Log, server: &str, addrs: &[impl ToString]) {
    let addrs: Vec<String> = addrs.iter().map(ToString::to_string).collect();
    log.info("agent", format_args!("{server} is now served on {}", addrs.join(" ")));
}
