//! The flags with which a second agent starts on a host whose ports another agent has.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, UdpSocket};

use tidings_agent_config::{AgentConfig, Flags};
use tidings_agent_runtime::util::listen;

use super::address::reachable;
use crate::agent::error::StartError;

/// How far above the configured ports free ones are searched.
const OFFSET_MAX: u16 = 99;

/// A hint that names a free port for each server of the agent; `None`: the gossip port is not the cause, or more than
/// name and ports would have to change.
pub(super) fn hint(error: &StartError, flags: &Flags, config: &AgentConfig) -> Option<String> {
    let has_files = config.registry.data_dir.is_some() || config.snapshot.is_some();
    if !error.is_port_taken() || !is_taken(config.bind) || has_files || config.advertise.is_some() {
        return None;
    }
    let addrs = addresses(config)?;
    let (offset, moved) = (1..=OFFSET_MAX).find_map(|offset| Some((offset, moved(&addrs, offset)?)))?;
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    let name = Some(&*config.core.name).filter(|name| name.chars().all(is_plain)).unwrap_or("agent");
    let own = format!("-node={name}-{} {moved} -join={}", offset + 1, reachable(config.bind));
    let taken =
        format!("Gossip port {} is in use. If another agent is running on this host,", config.bind.port());
    Some(if Flags::parse(["-dev"]).as_ref() == Ok(flags) {
        format!("{taken} start a second one that joins it with:\n  tidings agent -dev {own}")
    } else {
        format!("{taken} add these flags to start a second one that joins it:\n  {own}")
    })
}

/// The fixed ports that the agent listens on, by flag; `None`: it has a socket file, or a list of addresses.
fn addresses(config: &AgentConfig) -> Option<Vec<(&'static str, SocketAddr)>> {
    let registry = &config.registry;
    let servers = registry.tcp_addrs();
    let has_list = servers.windows(2).any(|pair| pair[0].0 == pair[1].0);
    let addr_of = |key| servers.iter().find(|it| it.0 == key).map(|it| it.1);
    if has_list || registry.http_endpoints().iter().any(|it| it.socket_path().is_some()) {
        return None;
    }
    let rpc =
        if listen::is_off(&config.rpc_addr) { None } else { Some(listen::look_up(&config.rpc_addr).ok()?) };
    let all = [
        ("-bind", Some(config.bind)),
        ("-rpc-addr", rpc),
        ("-http-addr", addr_of("http_addr")),
        ("-https-addr", addr_of("https_addr")),
        ("-dns-addr", registry.dns.as_ref().map(|dns| dns.addr)),
        ("-rest-addr", registry.rest.as_ref().map(|rest| rest.addr)),
    ];
    Some(all.into_iter().filter_map(|(flag, addr)| Some((flag, addr.filter(|it| it.port() != 0)?))).collect())
}

/// The flags for all addresses at higher ports, if each of these is free.
fn moved(addrs: &[(&str, SocketAddr)], offset: u16) -> Option<String> {
    let flags = addrs.iter().map(|&(flag, mut addr)| {
        addr.set_port(addr.port().checked_add(offset)?);
        (!is_taken(addr)).then(|| format!("{flag}={addr}"))
    });
    Some(flags.collect::<Option<Vec<_>>>()?.join(" "))
}

fn is_taken(addr: SocketAddr) -> bool {
    let errors = [TcpListener::bind(addr).err(), UdpSocket::bind(addr).err()];
    errors.iter().flatten().any(|error| error.kind() == ErrorKind::AddrInUse)
}
