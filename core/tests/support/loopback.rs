//! Addresses on the loopback that one test alone has, for tests that come back to a port, take one by its number, or
//! need it closed.
//!
//! A port that was free a moment ago may be another test's by now: the system draws ports for connections, too. It draws
//! none below 32768, and connections come from 127.0.0.1. So an address of one's own has all of these ports free.
//!
//! Linux and Windows treat all of 127.0.0.0/8 as local, but macOS has only 127.0.0.1. There, tests get their own ports
//! instead, and those that need a whole IP address are skipped.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{LazyLock, Mutex};

/// The process that binds this port owns the address until it exits.
const CLAIM: u16 = 20_000;

static CLAIMS: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());

/// Reserves the first free address.
fn claim<T>(places: impl IntoIterator<Item = (SocketAddr, T)>) -> T {
    let is_free = |(claim, place)| UdpSocket::bind(claim).ok().map(|socket| (socket, place));
    let (socket, place) = places.into_iter().find_map(is_free).expect("a place is free");
    CLAIMS.lock().unwrap().push(socket);
    place
}

/// Whether there are loopback addresses other than 127.0.0.1. Wine accepts them, but treats them all as one.
pub fn has_many_ips() -> bool {
    static HAS_MANY: LazyLock<bool> = LazyLock::new(|| {
        let Ok(first) = UdpSocket::bind((Ipv4Addr::new(127, 63, 0, 1), 0)) else { return false };
        let second = UdpSocket::bind((Ipv4Addr::new(127, 63, 0, 2), first.local_addr().unwrap().port()));
        second.is_ok()
    });
    *HAS_MANY
}

/// An address that no other test has, neither in this process nor in others. It requires [`has_many_ips`].
pub fn own_ip() -> Ipv4Addr {
    assert!(has_many_ips(), "this test must declare that it needs `MANY_IPS`, or use `own_addr`");
    // Processes begin at different places, so that they seldom meet.
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let ips = (0..1 << 22).map(|_| {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let [_, high, middle, low] = std::process::id().wrapping_mul(64).wrapping_add(number).to_be_bytes();
        Ipv4Addr::new(127, 64 + high % 64, middle, low)
    });
    claim(ips.map(|ip| (SocketAddr::from((ip, CLAIM)), ip)))
}

/// An address and port that no other test has.
pub fn own_addr() -> SocketAddr {
    if has_many_ips() { SocketAddr::from((own_ip(), CLAIM + 1)) } else { own_port(Ipv4Addr::LOCALHOST) }
}

/// A port that no other test has, at an address that others use: 127.0.0.1 or `::1`.
pub fn own_port(ip: impl Into<IpAddr>) -> SocketAddr {
    let ip = ip.into();
    // The port before it is the claim. Both addresses share the claims, because some programs listen on both.
    let ports = (CLAIM..CLAIM + 10_000).step_by(2);
    claim(ports.map(|port| ((Ipv4Addr::LOCALHOST, port).into(), SocketAddr::new(ip, port + 1))))
}
