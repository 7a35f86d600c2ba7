//! The two sockets of a node, and the address it advertises.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

use socket2::{Domain, Socket, Type};
use tidings_core::Config;

use crate::error::SpawnError;
use crate::os;
use crate::runtime::{Bound, Runtime};

/// Ports tried when any will do, before giving up: one that is free for TCP may be taken for UDP.
const PORTS_TRIED: usize = 16;

/// Requested size of the receive buffer; halved until the OS accepts it.
const SOCKET_BUFFER: usize = 2 << 20;

/// Connections that may wait to be accepted. The system lowers this to its own limit.
const BACKLOG: i32 = i32::MAX;

/// The listening sockets, both on one port.
#[derive(Debug)]
struct Sockets {
    tcp: TcpListener,
    udp: UdpSocket,
    local: SocketAddr,
}

/// Opens the system's sockets, and passes them to a runtime.
pub(crate) fn bind_system<R: Runtime>(runtime: &R, addr: SocketAddr) -> Result<Bound<R>, SpawnError> {
    let Sockets { tcp, udp, local } = bind(addr)?;
    enlarge_buffer(&udp);
    let register = || {
        udp.set_nonblocking(true)?;
        tcp.set_nonblocking(true)?;
        let datagrams = runtime.datagrams(udp)?;
        Ok(Bound { datagrams, listener: runtime.listener(tcp)?, local, is_system: true })
    };
    register().map_err(SpawnError::Socket)
}

/// Opens both sockets; with port 0, on a port that is free for both.
fn bind(addr: SocketAddr) -> Result<Sockets, SpawnError> {
    let mut tries = if addr.port() == 0 { PORTS_TRIED } else { 1 };
    loop {
        tries -= 1;
        let tcp = listen(addr).map_err(|error| SpawnError::Bind { network: "tcp", addr, error })?;
        let local = tcp.local_addr().map_err(SpawnError::Socket)?;
        match open(local, Type::DGRAM) {
            Ok(udp) => return Ok(Sockets { tcp, udp: udp.into(), local }),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && tries > 0 => {}
            Err(error) => return Err(SpawnError::Bind { network: "udp", addr: local, error }),
        }
    }
}

fn listen(addr: SocketAddr) -> io::Result<TcpListener> {
    let socket = open(addr, Type::STREAM)?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

fn open(addr: SocketAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(addr), kind, None)?;
    if addr.is_ipv6() {
        // `[::]` must accept IPv4 too, which is not the default on Windows. Some systems support only IPv6 on it.
        let _ = socket.set_only_v6(false);
    }
    // Lets a restarted node listen while old connections linger. On Windows, it would let a node steal a port in use.
    if kind == Type::STREAM && cfg!(unix) {
        socket.set_reuse_address(true)?;
    }
    os::bind(&socket, addr)?;
    Ok(socket)
}

/// Requests a large receive buffer: it must hold a burst until the node's next wake-up.
fn enlarge_buffer(socket: &UdpSocket) {
    let socket = socket2::SockRef::from(socket);
    let mut size = SOCKET_BUFFER;
    while size > 0 && socket.set_recv_buffer_size(size).is_err() {
        size /= 2;
    }
}

/// Completes the advertised address: the real port, and an address others can use
/// (`core/docs/gossip.md#transport`).
pub(crate) fn complete_advertise(config: &mut Config, local: SocketAddr) -> Result<(), SpawnError> {
    if config.advertise.port() == 0 {
        config.advertise.set_port(local.port());
    }
    if config.advertise.ip().is_unspecified() {
        let ip = if local.ip().is_unspecified() {
            best_address(local.ip(), None).ok_or(SpawnError::NoPrivateAddress)?
        } else {
            local.ip()
        };
        config.advertise.set_ip(ip);
    }
    // Drop the zone, which is not gossiped.
    config.advertise = SocketAddr::new(config.advertise.ip().to_canonical(), config.advertise.port());
    Ok(())
}

/// An address of this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Found {
    ip: IpAddr,
    /// It leads to containers or virtual machines on this host, or to a network that is not connected.
    is_inner: bool,
}

/// The address that other members should use, of one interface or of all.
#[must_use]
pub fn best_address(listening: IpAddr, interface: Option<&str>) -> Option<IpAddr> {
    ranked_addresses(listening, |entry| interface.is_none_or(|name| entry.name == name)).first().copied()
}

/// The eligible addresses that other members could use, the best one first.
pub(crate) fn ranked_addresses(
    listening: IpAddr,
    is_eligible: impl Fn(&if_addrs::Interface) -> bool,
) -> Vec<IpAddr> {
    let mut all = if_addrs::get_if_addrs().unwrap_or_default();
    all.retain(is_eligible);
    let all: Vec<Found> =
        all.iter().map(|entry| Found { ip: entry.ip(), is_inner: os::is_bridge_or_down(entry) }).collect();
    rank(&all, listening, default_route_source())
}

/// Orders the addresses of this host that others could use, if the sockets listen on all of a family: private ones (the one
/// on the default route before others), then any that is not this host's own. Those of bridges and of interfaces that are
/// down come last, unless the default route leads there.
fn rank(all: &[Found], listening: IpAddr, preferred: Option<IpAddr>) -> Vec<IpAddr> {
    let mut usable = all.to_vec();
    usable.retain(|Found { ip, .. }| {
        (ip.is_ipv4() || listening.is_ipv6()) && !ip.is_loopback() && !is_link_local(ip)
    });
    usable.sort_by_key(|Found { ip, is_inner }| {
        let is_preferred = Some(*ip) == preferred;
        (*is_inner && !is_preferred, !is_private(ip), !is_preferred, ip.is_ipv6())
    });
    usable.into_iter().map(|found| found.ip).collect()
}

pub(crate) fn is_link_local(ip: &IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

/// The source address of packets to the world. Connecting a UDP socket sends nothing.
pub(crate) fn default_route_source() -> Option<IpAddr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    // TEST-NET-1 (RFC 5737): routed like any public address, never assigned.
    socket.connect((Ipv4Addr::new(192, 0, 2, 1), 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Whether the address is of a private network whose packets may be forwarded (RFC 6890).
fn is_private(ip: &IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => {
            let [a, b, ..] = ip.octets();
            ip.is_private() || (a == 100 && b & 0xc0 == 64) || (a == 198 && b & 0xfe == 18)
        }
        IpAddr::V6(ip) => ip.is_unique_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_networks_are_those_that_are_forwarded() {
        for (ip, private) in [
            ("10.0.0.1", true),
            ("172.16.0.1", true),
            ("172.32.0.1", false),
            ("192.168.1.1", true),
            ("100.64.0.1", true),
            ("100.128.0.1", false),
            ("198.19.0.1", true),
            ("127.0.0.1", false),
            ("169.254.1.1", false),
            ("8.8.8.8", false),
            ("fd00::1", true),
            ("fe80::1", false),
            ("::1", false),
        ] {
            assert_eq!(is_private(&ip.parse().unwrap()), private, "{ip}");
        }
    }

    #[test]
    fn the_advertised_address_is_reachable() {
        let choose = |all: &[Found], listening, route| rank(all, listening, route).first().copied();
        let all =
            ["127.0.0.1", "169.254.0.9", "203.0.113.7", "fd00::2", "10.0.0.5", "192.168.1.4", "fe80::1"];
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        for (have, listening, route, expected) in [
            (&all[..], "0.0.0.0", Some("192.168.1.4"), Some("192.168.1.4")),
            (&all[..], "0.0.0.0", Some("203.0.113.7"), Some("10.0.0.5")),
            (&all[..4], "0.0.0.0", Some("203.0.113.7"), Some("203.0.113.7")),
            (&all[..4], "::", Some("203.0.113.7"), Some("fd00::2")),
            (&all[..2], "0.0.0.0", None, None),
        ] {
            let found: Vec<_> = have.iter().map(|text| Found { ip: ip(text), is_inner: false }).collect();
            let chosen = choose(&found, ip(listening), route.map(ip));
            assert_eq!(chosen, expected.map(ip), "{have:?}, listening on {listening}");
        }
        // A bridge of containers, and the bridge through which a host of virtual machines is itself connected.
        let found = |text: &str, is_inner| Found { ip: ip(text), is_inner };
        let bridges = [found("172.17.0.1", true), found("203.0.113.7", false)];
        assert_eq!(choose(&bridges, ip("0.0.0.0"), Some(ip("203.0.113.7"))), Some(ip("203.0.113.7")));
        let bridges = [found("172.17.0.1", true), found("203.0.113.7", true)];
        assert_eq!(choose(&bridges, ip("0.0.0.0"), Some(ip("203.0.113.7"))), Some(ip("203.0.113.7")));
    }

    #[test]
    fn any_port_means_one_that_both_sockets_have() {
        let sockets = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        assert_ne!(sockets.local.port(), 0);
        assert_eq!(sockets.udp.local_addr().unwrap(), sockets.local);
    }

    #[test]
    fn a_port_taken_for_udp_alone_is_reported_as_such() {
        let taken = UdpSocket::bind("127.0.0.1:0").unwrap();
        let addr = taken.local_addr().unwrap();
        // The port may happen to be taken for TCP as well; then that is what is reported.
        let text = bind(addr).unwrap_err().to_string();
        assert!(text.starts_with("Failed to start "), "{text}");
        assert!(text.ends_with(&format!("{addr}: bind: address already in use")), "{text}");
    }

    #[test]
    fn the_advertised_address_is_completed_from_the_bound_one() {
        let local = "127.0.0.5:1234".parse().unwrap();
        for (advertise, expected) in [
            ("0.0.0.0:0", "127.0.0.5:1234"),
            ("0.0.0.0:7946", "127.0.0.5:7946"),
            ("10.0.0.1:0", "10.0.0.1:1234"),
            ("10.0.0.1:99", "10.0.0.1:99"),
            ("[::]:0", "127.0.0.5:1234"),
        ] {
            let mut config = Config::lan("a", advertise.parse().unwrap());
            complete_advertise(&mut config, local).unwrap();
            assert_eq!(config.advertise, expected.parse().unwrap());
        }
    }
}
