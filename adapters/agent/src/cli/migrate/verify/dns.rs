//! Sends the same DNS queries to the two agents of this host.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tidings_agent_dns::probe::{Probe, ProbeResult};

use super::agent::Description;
use super::checklist::Outcome;
use super::data::Names;
use crate::cli::migrate::api::System;
use crate::cli::migrate::report::some_of;

/// Counts are compared only up to this number, because the agents may truncate a long response differently.
const RECORDS_MAX: u16 = 100;

/// With `accepts_more`, Tidings may show names that Consul hides.
pub(super) async fn compare(both: &[Description; 2], names: &Names, accepts_more: bool) -> Outcome {
    let addrs = both.each_ref().map(Description::dns_addrs);
    let mut problems = unmatched_listeners(&addrs);
    let [Some(&old), Some(&new)] = addrs.each_ref().map(|it| it.first()) else {
        return match problems.is_empty() {
            true => Outcome::Absent("neither agent serves DNS"),
            false => Outcome::compared("the addresses that the agents listen on", problems),
        };
    };
    let (mut sent, mut found) = (0, 0);
    let (mut missing, mut extra) = (Vec::new(), Vec::new());
    for (probe, name) in queries(&both[0], names) {
        let results = tokio::join!(probe.send(reachable(old), &name), probe.send(reachable(new), &name));
        let (Some(in_consul), Some(in_tidings)) = results else { continue };
        let [Some(expected), Some(actual)] = [in_consul, in_tidings].map(|it| records(probe, it)) else {
            // Further queries would probably fail too, each after a timeout.
            problems.push(format!("DNS query for {}", describe(&name, in_consul, in_tidings)));
            break;
        };
        sent += 1;
        found += usize::from(actual > 0);
        if actual < expected {
            missing.push(describe(&name, in_consul, in_tidings));
        } else if actual > expected && !accepts_more {
            extra.push(describe(&name, in_consul, in_tidings));
        }
    }
    for (list, what) in [(missing, "less"), (extra, "more")] {
        if !list.is_empty() {
            problems.push(format!(
                "DNS shows {what} in Tidings than in Consul: {}. Compare the agents' DNS settings, and their default \
                 and DNS tokens",
                some_of(&list)
            ));
        }
    }
    Outcome::compared(format!("queries: {sent}, of which Tidings resolved {found}"), problems)
}

/// The agents have different ports, but must serve the same clients.
fn unmatched_listeners(addrs: &[Vec<SocketAddr>; 2]) -> Vec<String> {
    let mut problems = Vec::new();
    for system in System::BOTH {
        let other = system.other();
        let is_served = |ip| addrs[other as usize].iter().any(|it| it.ip() == ip || it.ip().is_unspecified());
        let only_here = addrs[system as usize].iter().map(SocketAddr::ip).filter(|ip| !is_served(*ip));
        problems.extend(
            only_here
                .map(|ip| format!("{system} serves DNS on {ip}, but {other} does not; correct `dns_addr`")),
        );
    }
    problems
}

fn queries(consul: &Description, names: &Names) -> Vec<(Probe, String)> {
    let domain = &consul.settings.domain;
    let nodes = names.nodes.iter().map(|name| (Probe::Node, format!("{name}.node.{domain}")));
    let services = names.services.iter().map(|name| (Probe::Service, format!("{name}.service.{domain}")));
    let alternative = Some(&consul.settings.alt_domain).filter(|domain| !domain.is_empty());
    let alternative =
        alternative.map(|domain| (Probe::Node, format!("{}.node.{domain}", consul.config.node_name)));
    services.chain(nodes).chain(alternative).collect()
}

fn reachable(addr: SocketAddr) -> SocketAddr {
    match addr.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => (Ipv4Addr::LOCALHOST, addr.port()).into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => (Ipv6Addr::LOCALHOST, addr.port()).into(),
        _ => addr,
    }
}

/// How much a client learns. `None` if the agent failed.
fn records(probe: Probe, result: ProbeResult) -> Option<u16> {
    match result {
        ProbeResult::Records(count) => Some(count.min(if probe == Probe::Node { 1 } else { RECORDS_MAX })),
        // Tidings refuses a client that may read nothing, where Consul responds with NXDOMAIN.
        ProbeResult::Refused => Some(0),
        ProbeResult::Failed | ProbeResult::NoResponse => None,
    }
}

fn describe(name: &str, in_consul: ProbeResult, in_tidings: ProbeResult) -> String {
    let [old, new] = [in_consul, in_tidings].map(|result| match result {
        ProbeResult::Records(1) => "1 record".to_owned(),
        ProbeResult::Records(count) => format!("{count} records"),
        ProbeResult::Refused => "REFUSED".to_owned(),
        ProbeResult::Failed => "an error".to_owned(),
        ProbeResult::NoResponse => "no response".to_owned(),
    });
    format!("{name} ({old} from Consul, {new} from Tidings)")
}
