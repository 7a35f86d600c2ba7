//! Combines Consul's separate hosts and ports into addresses.

use std::mem::take;
use std::net::Ipv6Addr;

use tidings_client::socket_path;

use super::translator::Translator;
use crate::config::{net, template};

impl Translator<'_> {
    pub(super) fn gossip_addresses(&mut self) {
        let default = if self.is_dev { "127.0.0.1" } else { "0.0.0.0" };
        let host = self.consul.first_text(&["serf_lan", "bind_addr"]).unwrap_or(default);
        let Some(port) = self.port("ports.serf_lan", 8301) else {
            return self
                .problems
                .push("'ports.serf_lan' must be a port, because gossip cannot be disabled".to_owned());
        };
        let overlay = take(&mut self.overlay.settings.bind);
        self.listen("bind", &[host.to_owned()], Some(port), &overlay);
        for key in ["start_join", "retry_join"] {
            self.seeds(key, &self.consul.texts(key), Some(port).filter(|_| !overlay.is_empty()));
        }
        self.gateway(self.consul.first_text(&["serf_wan", "bind_addr"]).unwrap_or(default));
    }

    /// Every Consul server is in the WAN pool. Here that takes a separate key, which only the overlay can supply.
    fn gateway(&mut self, host: &str) {
        let seeds = [self.consul.texts("start_join_wan"), self.consul.texts("retry_join_wan")].concat();
        let port = self.port("ports.serf_wan", 8302).filter(|_| self.is_server());
        if self.overlay.has("wan_encrypt") {
            let overlay = take(&mut self.overlay.settings.wan.bind);
            self.listen("wan_bind", &[host.to_owned()], port, &overlay);
            self.seeds("wan_join", &seeds, port.filter(|_| !overlay.is_empty()));
        } else if port.is_some() && !seeds.is_empty() {
            self.problems.push(
                "This server joins other datacenters, which needs a WAN key. Generate one with `tidings keygen`, and set \
                 'wan_encrypt' to it in the overlay of the servers of all datacenters"
                    .to_owned(),
            );
        } else {
            self.mark_unused(&["serf_wan", "ports.serf_wan", "start_join_wan", "retry_join_wan"]);
        }
    }

    /// If the overlay moves gossip, Consul still has `old_port`. A seed without a port gets the agent's own.
    fn seeds(&mut self, key: &str, seeds: &[&str], old_port: Option<u16>) {
        let suffix = old_port.map(|port| format!(":{port}")).unwrap_or_default();
        let moved =
            seeds.iter().map(|seed| seed.strip_suffix(&suffix).filter(|_| has_port(seed)).unwrap_or(seed));
        if !seeds.is_empty() {
            self.ours.set(key, Vec::from_iter(moved));
        }
    }

    pub(super) fn client_addresses(&mut self) {
        let overlay = &mut self.overlay.settings;
        for (name, default_port, overlay) in [
            ("http", 8500, take(&mut overlay.http_addr)),
            ("https", -1, take(&mut overlay.https_addr)),
            ("dns", 8600, take(&mut overlay.dns.addr)),
        ] {
            let port = self.port(&format!("ports.{name}"), default_port);
            if port.is_none() && overlay.is_empty() {
                if self.is_dev && name != "https" {
                    self.problems
                        .push(format!("'ports.{name}' cannot be disabled with -dev: use -data-dir instead"));
                }
                continue;
            }
            let hosts =
                self.consul.first_text(&[&format!("addresses.{name}"), "client_addr"]).unwrap_or("127.0.0.1");
            match template::expand_all(hosts) {
                Ok(hosts) => self.listen(&format!("{name}_addr"), &hosts, port, &overlay),
                Err(error) => {
                    self.problems.push(format!("Invalid 'addresses.{name}' or 'client_addr': {error}"))
                }
            }
        }
    }

    /// Returns `None` if the port is disabled.
    fn port(&mut self, key: &str, default: i64) -> Option<u16> {
        let number = self.consul.number(key).unwrap_or(default);
        if number > u16::MAX.into() {
            self.problems.push(format!("'{key}' is {number}, but must be at most 65535"));
        }
        u16::try_from(number).ok().filter(|port| *port > 0)
    }

    /// Sets one of our address settings. In the overlay's value, `:PORT` stands for that port on each of Consul's hosts.
    fn listen(&mut self, key: &str, hosts: &[String], port: Option<u16>, overlay: &str) {
        if hosts.iter().any(|host| has_port(host)) {
            self.problems.push(format!(
                "Consul's address for '{key}' must not include a port: set the port in 'ports'"
            ));
        }
        let mut all = Vec::new();
        if let Some(port) = port.filter(|_| overlay.is_empty()) {
            all.extend(hosts.iter().map(|host| with_port(host, port)));
        }
        for address in net::split_addresses(overlay) {
            let mut ips = hosts.iter().filter(|host| socket_path(host).is_none()).peekable();
            match address.strip_prefix(':').and_then(|port| port.parse().ok()) {
                Some(_) if ips.peek().is_none() => {
                    self.problems.push(format!(
                        "'{key}' in the overlay needs a host, because Consul uses only a Unix socket"
                    ));
                }
                Some(port) => all.extend(ips.map(|host| with_port(host, port))),
                None => all.push(address.to_owned()),
            }
        }
        self.overlay.values.0.remove(key);
        self.ours.set(key, all.join(" "));
    }
}

pub(super) fn has_port(address: &str) -> bool {
    address.parse::<Ipv6Addr>().is_err()
        && address.rsplit_once(':').is_some_and(|(_, end)| end.parse::<u16>().is_ok())
}

fn with_port(host: &str, port: u16) -> String {
    match host.parse::<Ipv6Addr>() {
        Ok(_) => format!("[{host}]:{port}"),
        Err(_) if socket_path(host).is_some() => host.to_owned(),
        Err(_) => format!("{host}:{port}"),
    }
}
