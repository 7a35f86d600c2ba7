//! UDP checks. UDP has no handshake and many servers ignore an empty datagram, so a check passes unless the target's
//! host reports that the port is closed.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tidings_agent_catalog::NonstandardIpv4;
use tidings_agent_runtime::util::errors::reason;
use tidings_core::registry::check::Health;
use tidings_net::resolve::lookup_host;
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};

use super::outcome::Outcome;

/// Maximum time to wait for a response or an ICMP error.
const SILENCE_MAX: Duration = Duration::from_secs(1);

pub(super) async fn probe(address: &str, timeout: Duration) -> Outcome {
    // Silence is a success, so the result must be in well before the node gives up on the probe.
    let deadline = Instant::now() + timeout / 2;
    let targets = match resolve(address, deadline).await {
        Ok(targets) => targets,
        Err(error) => return Outcome::critical(format!("dial udp {address}: {error}")),
    };
    let mut errors = Vec::new();
    for target in targets {
        match send(target, deadline.min(Instant::now() + SILENCE_MAX)).await {
            Ok(()) => return Outcome::new(Health::Passing, format!("UDP connect {address}: Success")),
            Err(error) => errors.push(format!("dial udp {target}: {}", reason(&error))),
        }
    }
    Outcome::critical(errors.join("; "))
}

async fn resolve(address: &str, deadline: Instant) -> Result<Vec<SocketAddr>, String> {
    if let Some(nonstandard) = NonstandardIpv4::in_address(address) {
        return Err(nonstandard.to_string());
    }
    let (host, port) = address.rsplit_once(':').ok_or("missing port in address")?;
    let port: u16 = port.parse().map_err(|_| "invalid port")?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let found = timeout_at(deadline, lookup_host(&format!("{host}:{port}")))
        .await
        .map_err(|_| "lookup: i/o timeout")?;
    found.map_err(|error| reason(&error))
}

/// Sends an empty datagram, as Consul does, and waits until the deadline for a response or an error.
async fn send(target: SocketAddr, deadline: Instant) -> io::Result<()> {
    let local: SocketAddr =
        if target.is_ipv4() { (Ipv4Addr::UNSPECIFIED, 0).into() } else { (Ipv6Addr::UNSPECIFIED, 0).into() };
    let socket = UdpSocket::bind(local).await?;
    socket.connect(target).await?;
    socket.send(&[]).await?;
    match timeout_at(deadline, socket.recv(&mut [0])).await {
        Ok(received) => received.map(drop),
        Err(_) => socket.take_error()?.map_or(Ok(()), Err),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_silent_port_passes_and_a_closed_one_is_critical() {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let addr = socket.local_addr().unwrap();
        let expected = Outcome::new(Health::Passing, format!("UDP connect {addr}: Success"));
        assert_eq!(probe(&addr.to_string(), Duration::from_millis(200)).await, expected);
        assert_eq!(socket.recv(&mut [0; 8]).await.unwrap(), 0);
        // A connected socket keeps its port, but the kernel treats the port as closed for other senders.
        socket.connect(addr).await.unwrap();
        let expected = Outcome::critical(format!("dial udp {addr}: connection refused"));
        assert_eq!(probe(&addr.to_string(), Duration::from_secs(30)).await, expected);
    }

    #[tokio::test]
    async fn an_invalid_address_is_critical() {
        for (address, expected) in [
            ("127.0.0.1", "missing port in address"),
            ("127.0.0.1:x", "invalid port"),
            ("127.0.0.010:53", "not a standard IPv4 address"),
        ] {
            let Outcome { status, output } = probe(address, Duration::from_secs(30)).await;
            assert!(status == Health::Critical && output.contains(expected), "{address}: {output}");
        }
    }
}
