//! Looks up SRV records at the name servers in `/etc/resolv.conf`. The C library has no portable function for that.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _};
use std::time::Duration;
use std::{fs, io};

use resolv_conf::Config;
use thiserror::Error;
use tidings_agent_config::host_and_port;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::errors::reason;
use tokio::time::timeout;

use super::decode::Content;
use super::name::Name;
use super::record::kind;
use super::recursor::{Recursors, answers};

const RESOLV_CONF: &str = "/etc/resolv.conf";
const DNS_PORT: u16 = 53;
/// The time that each name server gets. It is short, so that the next server is tried before the join gives up.
const SERVER_TIMEOUT: Duration = Duration::from_secs(2);
/// The time for all servers and search domains together.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Error)]
pub enum SrvError {
    #[error("cannot read {RESOLV_CONF}: {}", reason(.0))]
    Config(io::Error),
    #[error("the name servers in {RESOLV_CONF} did not respond, or returned an error")]
    Unavailable,
    #[error("the name has no SRV records")]
    NotFound,
}

/// Returns the target and port of every SRV record. Priorities and weights do not matter, because all seeds are joined.
pub async fn look_up(name: &str, log: &Log) -> Result<Vec<(String, u16)>, SrvError> {
    // Read every time, because DHCP may write the file after the agent has started.
    let text = match fs::read(RESOLV_CONF) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read.map_err(SrvError::Config)?,
    };
    // Like the C library, skip lines that are not understood.
    let (config, _) = Config::parse_with_errors(&text);
    let servers = Recursors::new(name_servers(&config), SERVER_TIMEOUT, log.clone());
    timeout(TIMEOUT, search(&servers, &candidates(name, &config))).await.unwrap_or(Err(SrvError::Unavailable))
}

fn name_servers(config: &Config) -> Vec<SocketAddr> {
    if config.nameservers.is_empty() {
        return vec![(IpAddr::from(Ipv4Addr::LOCALHOST), DNS_PORT).into()];
    }
    // These are all IP addresses, but only the system can convert the zone in `fe80::1%eth0`.
    let convert =
        |server: &resolv_conf::ScopedIp| (server.to_string(), DNS_PORT).to_socket_addrs().ok()?.next();
    config.nameservers.iter().filter_map(convert).collect()
}

/// The names to try, in the order that the `search` and `ndots` settings define.
fn candidates(name: &str, config: &Config) -> Vec<String> {
    if name.ends_with('.') {
        return vec![name.to_owned()];
    }
    let domains = config.get_last_search_or_domain().map(|domain| domain.trim_matches('.'));
    let mut names: Vec<String> =
        domains.filter(|domain| !domain.is_empty()).map(|domain| format!("{name}.{domain}.")).collect();
    let is_qualified = name.matches('.').count() >= config.ndots as usize;
    names.insert(if is_qualified { 0 } else { names.len() }, format!("{name}."));
    names
}

/// Returns the targets of the first name that has any.
async fn search(servers: &Recursors, names: &[String]) -> Result<Vec<(String, u16)>, SrvError> {
    let mut error = SrvError::NotFound;
    for name in names.iter().filter_map(|name| Name::parse(name)) {
        match servers.query(&name, kind::SRV).await.as_deref().map(targets) {
            Some(found) if !found.is_empty() => return Ok(found),
            Some(_) => {}
            None => error = SrvError::Unavailable,
        }
    }
    Err(error)
}

fn targets(response: &[u8]) -> Vec<(String, u16)> {
    let target = |content| match content {
        // This also skips the target ".", which means that the service is not available (RFC 2782).
        Content::Server { port: port @ 1.., target } => {
            let labels: Vec<_> = target.labels().map(String::from_utf8_lossy).collect();
            let host = format!("{}.", labels.join("."));
            host_and_port(&host).is_some().then_some((host, port))
        }
        _ => None,
    };
    answers(response).into_iter().flatten().filter_map(|record| target(record.content)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_domains_are_applied_as_by_the_c_library() {
        let pod = "search ns.svc.local svc.local.\noptions ndots:3 no-such-option\nnonsense\n";
        for (file, name, expected) in [
            ("", "_a._tcp", &["_a._tcp."][..]),
            ("search .", "_a._tcp", &["_a._tcp."]),
            ("domain corp", "_a._tcp", &["_a._tcp.", "_a._tcp.corp."]),
            (pod, "_a._tcp.b", &["_a._tcp.b.ns.svc.local.", "_a._tcp.b.svc.local.", "_a._tcp.b."]),
            (pod, "_a._tcp.b.c", &["_a._tcp.b.c.", "_a._tcp.b.c.ns.svc.local.", "_a._tcp.b.c.svc.local."]),
            (pod, "_a._tcp.b.", &["_a._tcp.b."]),
        ] {
            assert_eq!(
                candidates(name, &Config::parse_with_errors(file.as_bytes()).0),
                expected,
                "{file}: {name}"
            );
        }
    }

    #[test]
    fn the_default_name_server_is_the_local_host() {
        let servers =
            |file: &str| format!("{:?}", name_servers(&Config::parse_with_errors(file.as_bytes()).0));
        assert_eq!(servers(""), "[127.0.0.1:53]");
        assert_eq!(servers("nameserver 10.0.0.2\r\nnameserver fd00::2 # b\n"), "[10.0.0.2:53, [fd00::2]:53]");
    }
}
