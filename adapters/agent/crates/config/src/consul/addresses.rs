//! Combines Consul's separate hosts and ports into addresses.

use std::mem::take;
use std::net::{IpAddr, Ipv6Addr};

use serde_json::json;
use socket2::{Domain, Socket, Type};
use tidings_client::socket_path;

use super::translator::{Overlay, Translator};
use super::upgrade;
use super::values::Values;
use crate::template::{self, Up};
use crate::{net, seeds};

impl Translator<'_> {
    pub(super) fn gossip_addresses(&mut self) {
        let default = if self.is_dev { "127.0.0.1" } else { "0.0.0.0" };
        let given =
            |values: &Values, key| values.first_text(&[key, "bind_addr"]).unwrap_or(default).to_owned();
        let host = |values: &Values, key| only_address(&given(values, key));
        let Some(port) = self.port("ports.serf_lan", 8301) else {
            return self
                .problems
                .push("'ports.serf_lan' must be a port, because gossip cannot be disabled".to_owned());
        };
        let overlay = take(&mut self.overlay.settings.bind);
        let hosts = [self.as_in_consul(&host(self.consul, "serf_lan"))];
        let before = self.released.map(|it| addresses("bind", &[host(it, "serf_lan")], Some(port), &overlay));
        self.listen("bind", addresses("bind", &hosts, Some(port), &overlay), before);
        self.record_templates("bind", &given(self.consul, "serf_lan"), Some(port), &overlay);
        if let Some(text) = self.ours.text("advertise").map(str::to_owned) {
            let advertise = self.as_in_consul(&only_address(&text));
            self.ours.set("advertise", advertise);
            if !self.overlay.has("advertise") {
                self.mode.templates.extend(templates(&text).map(|it| ("advertise", it.to_owned())));
            }
        }
        self.lan_seeds(Some(port).filter(|_| !overlay.is_empty()));
        self.gateway(|values| given(values, "serf_wan"));
    }

    /// Keeps the templates among Consul's `hosts`, with the ports that [`addresses`] gives their results.
    fn record_templates(&mut self, key: &'static str, hosts: &str, port: Option<u16>, overlay: &str) {
        let own_ports =
            net::split_addresses(overlay).into_iter().filter_map(|it| it.strip_prefix(':')?.parse().ok());
        for port in port.filter(|_| overlay.is_empty()).into_iter().chain(own_ports) {
            self.mode.templates.extend(templates(hosts).map(|it| (key, with_port(it, port))));
        }
    }

    /// Expands a template for one address, if our own format would select another.
    fn as_in_consul(&self, host: &str) -> String {
        match template::expand_all(host, Up::ByFlag).as_deref() {
            Ok([theirs])
                if self.released.is_none() && template::expand(host).is_ok_and(|it| it != *theirs) =>
            {
                theirs.clone()
            }
            _ => host.to_owned(),
        }
    }

    /// Consul has retried `start_join` too since 1.15.
    fn lan_seeds(&mut self, old_port: Option<u16>) {
        self.seeds("retry_join", &self.consul.texts("retry_join"), old_port);
        if !self.overlay.has("start_join") {
            let started = moved(&self.consul.texts("start_join"), old_port);
            if self.overlay.has("retry_join") {
                self.overlay.settings.retry_join.extend(started.iter().map(|it| (*it).to_owned()));
                self.overlay.values.merge("retry_join", json!(started));
            } else if !started.is_empty() {
                self.ours.merge("retry_join", json!(started));
            }
        }
        if !["start_join", "discover"].iter().any(|key| self.overlay.has(key)) {
            self.require_usable_seed("retry_join");
        }
    }

    fn require_usable_seed(&mut self, key: &str) {
        let mut all = self.ours.texts(key).into_iter().filter(|seed| !seed.is_empty()).peekable();
        if !self.overlay.has(key) && all.peek().is_some() && all.all(seeds::is_auto_join) {
            self.reject_if_new(format!(
                "The agent has no address to join, because cloud auto-join (provider=...) is not supported. Add \
                 {key} = [\"exec=COMMAND\"] or {key} = [\"srv=NAME\"] to the overlay; docs/cloud.md has the commands \
                 for AWS, GCE and Azure"
            ));
        }
    }

    /// Every Consul server is in the WAN pool. Here that takes a separate key, which only the overlay can supply.
    fn gateway(&mut self, given: impl Fn(&Values) -> String) {
        let host = |values: &Values| only_address(&given(values));
        let seeds = [self.consul.texts("start_join_wan"), self.consul.texts("retry_join_wan")].concat();
        let port = self.port("ports.serf_wan", 8302).filter(|_| self.is_server());
        if self.overlay.has("wan_encrypt") {
            let overlay = take(&mut self.overlay.settings.wan.bind);
            let before = self.released.map(|values| {
                let port =
                    as_port(values.number("ports.serf_wan").unwrap_or(8302)).filter(|_| self.is_server());
                addresses("wan_bind", &[host(values)], port, &overlay)
            });
            let hosts = [self.as_in_consul(&host(self.consul))];
            self.listen("wan_bind", addresses("wan_bind", &hosts, port, &overlay), before);
            self.record_templates("wan_bind", &given(self.consul), port, &overlay);
            self.seeds("wan_join", &seeds, port.filter(|_| !overlay.is_empty()));
            self.require_usable_seed("wan_join");
        } else if port.is_some() && !seeds.is_empty() {
            self.problems.push(
                "This server joins other datacenters, which needs a WAN key. Generate one with `tidings keygen`, and set \
                 'wan_encrypt' to a list with that key in the overlay of the servers of all datacenters"
                    .to_owned(),
            );
        } else {
            self.mark_unused(&["serf_wan", "ports.serf_wan", "start_join_wan", "retry_join_wan"]);
        }
    }

    fn seeds(&mut self, key: &str, seeds: &[&str], old_port: Option<u16>) {
        if !seeds.is_empty() {
            self.ours.set(key, moved(seeds, old_port));
        }
    }

    pub(super) fn client_addresses(&mut self) {
        let overlay = &mut self.overlay.settings;
        for (name, key, default_port, overlay) in [
            ("http", "http_addr", 8500, take(&mut overlay.http_addr)),
            ("https", "https_addr", -1, take(&mut overlay.https_addr)),
            ("dns", "dns_addr", 8600, take(&mut overlay.dns.addr)),
        ] {
            let port_key = format!("ports.{name}");
            let port = self.port(&port_key, default_port);
            let of = |hosts: Result<Vec<String>, String>, port: Option<u16>| match port {
                None if overlay.is_empty() => Ok(Vec::new()),
                _ => addresses(key, &hosts?, port, &overlay),
            };
            let before = self.released.map(|values| {
                let port = as_port(values.number(&port_key).unwrap_or(default_port));
                of(client_hosts(values, name, Up::WithCarrier), port)
            });
            let now = of(client_hosts(self.consul, name, Up::ByFlag).map(with_ipv6), port);
            if now.as_ref().is_ok_and(Vec::is_empty) && self.is_dev && name != "https" {
                self.problems
                    .push(format!("'{port_key}' cannot be disabled with -dev: use -data-dir instead"));
            }
            self.listen(key, now, before);
            self.record_templates(key, client_setting(self.consul, name), port, &overlay);
        }
        if self.ours.text("dns_addr").is_none() && self.ours.0.remove("recursors").is_some() {
            self.mark_unused(&["recursors"]);
        }
        self.single_address("rpc_addr", |overlay| &mut overlay.settings.rpc_addr);
        self.single_address("rest_addr", |overlay| &mut overlay.settings.rest_addr);
    }

    /// Resolves `:PORT` for a server that Consul lacks. It has one address, so a loopback address is preferred.
    fn single_address(&mut self, key: &'static str, field: fn(&mut Overlay) -> &mut String) {
        if !field(&mut self.overlay).starts_with(':') {
            return;
        }
        let overlay = take(field(&mut self.overlay));
        let is_loopback =
            |host: &String| host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let all = client_hosts(self.consul, "http", Up::ByFlag).and_then(|mut hosts| {
            hosts.sort_by_key(|host| !is_loopback(host));
            addresses(key, &hosts, None, &overlay)
        });
        let before = self.released.map(|_| Ok(vec![format!("0.0.0.0{overlay}")]));
        self.listen(key, all.map(|all| all.into_iter().take(1).collect()), before);
        // A literal address in the list may be the one in use, and a reload has to notice when that changes.
        let hosts = client_setting(self.consul, "http");
        if net::split_addresses(hosts).into_iter().eq(templates(hosts)) {
            self.record_templates(key, hosts, None, &overlay);
        }
    }

    /// Returns `None` if the port is disabled.
    fn port(&mut self, key: &str, default: i64) -> Option<u16> {
        let number = self.consul.number(key).unwrap_or(default);
        if number > u16::MAX.into() {
            self.problems.push(format!("'{key}' is {number}, but must be at most 65535"));
        }
        as_port(number)
    }

    /// Sets one of our address settings. An upgraded agent gets no address that it lacked `before`.
    fn listen(&mut self, key: &str, now: Addresses, before: Option<Addresses>) {
        let mut all = now.map_err(|problem| self.problems.push(problem)).unwrap_or_default();
        match before.map(|before| upgrade::common_addresses(&all, &before.unwrap_or_default())) {
            Some(None) => self.differs_from_before("address", key),
            Some(Some(common)) if !all.iter().all(|it| common.contains(it)) => {
                let theirs = std::mem::replace(&mut all, common).join(" ");
                self.suggest(
                    format!("Consul would listen on {theirs}, but this agent did not before the upgrade."),
                    format!(
                        "To do the same, set `{key} = \"{theirs}\"` in the overlay, and restart the agent."
                    ),
                );
            }
            _ => {}
        }
        self.overlay.values.0.remove(key);
        if !all.is_empty() {
            self.ours.set(key, all.join(" "));
        }
    }
}

/// A list of addresses, or why there is none.
type Addresses = Result<Vec<String>, String>;

/// Expands a list of templates if it selects one address. That lets one file serve hosts whose interfaces have different
/// names. Any other text is returned unchanged.
fn only_address(host: &str) -> String {
    if template::is_list(host)
        && let Ok([address]) = template::expand_all(host, Up::ByFlag).as_deref()
    {
        return address.clone();
    }
    host.to_owned()
}

fn templates(hosts: &str) -> impl Iterator<Item = &str> {
    net::split_addresses(hosts).into_iter().filter(|host| host.contains("{{"))
}

fn as_port(number: i64) -> Option<u16> {
    u16::try_from(number).ok().filter(|port| *port > 0)
}

/// If the overlay moves gossip, Consul still has `old_port`. A seed without a port gets the agent's own.
fn moved<'a>(seeds: &[&'a str], old_port: Option<u16>) -> Vec<&'a str> {
    let suffix = old_port.map(|port| format!(":{port}")).unwrap_or_default();
    seeds.iter().map(|seed| seed.strip_suffix(&suffix).filter(|_| has_port(seed)).unwrap_or(seed)).collect()
}

/// The hosts on which Consul serves `http`, `https` or `dns`. An empty `client_addr` means none.
fn client_setting<'a>(values: &'a Values, name: &str) -> &'a str {
    let default = if values.0.contains_key("client_addr") { "" } else { "127.0.0.1" };
    values.first_text(&[&format!("addresses.{name}"), "client_addr"]).unwrap_or(default)
}

fn client_hosts(values: &Values, name: &str, up: Up) -> Addresses {
    template::expand_all(client_setting(values, name), up)
        .map_err(|error| format!("Invalid 'addresses.{name}' or 'client_addr': {error}"))
}

/// In Consul, `0.0.0.0` stands for both IP versions, if the host has both.
fn with_ipv6(mut hosts: Vec<String>) -> Vec<String> {
    let accepts_both =
        || Socket::new(Domain::IPV6, Type::STREAM, None).and_then(|it| it.only_v6()).is_ok_and(|it| !it);
    if hosts.iter().any(|host| host == "0.0.0.0") && accepts_both() {
        hosts.retain(|host| socket_path(host).is_some());
        hosts.insert(0, "::".to_owned());
    }
    hosts
}

/// Combines Consul's hosts with its port. In the overlay's value, `:PORT` stands for that port on each of those hosts.
fn addresses(key: &str, hosts: &[String], port: Option<u16>, overlay: &str) -> Addresses {
    if hosts.iter().any(|host| has_port(host)) {
        return Err(format!("Consul's address for '{key}' must not include a port: set the port in 'ports'"));
    }
    let mut all = Vec::new();
    if let Some(port) = port.filter(|_| overlay.is_empty()) {
        all.extend(hosts.iter().map(|host| with_port(host, port)));
    }
    for address in net::split_addresses(overlay) {
        let mut ips = hosts.iter().filter(|host| socket_path(host).is_none()).peekable();
        match address.strip_prefix(':').and_then(|port| port.parse().ok()) {
            Some(_) if ips.peek().is_none() => {
                return Err(format!(
                    "'{key}' in the overlay needs a host, because Consul listens on no IP address"
                ));
            }
            Some(port) => all.extend(ips.map(|host| with_port(host, port))),
            None => all.push(address.to_owned()),
        }
    }
    Ok(all)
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
