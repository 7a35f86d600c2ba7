//! Sends one query to an agent's DNS interface, as its clients would.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::time::timeout;

use super::{by_stream, is_answer, is_final, random, receive_answer};
use crate::encode::query;
use crate::name::Name;
use crate::record::{IN, Rcode, kind};

/// Long enough for an agent that asks its recursors about an instance's host name.
const TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Probe {
    /// Any record, over UDP.
    Node,
    /// SRV records, over TCP, because a UDP response lists only a few instances.
    Service,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ProbeResult {
    /// The number of records in the answer section. NXDOMAIN counts as none.
    Records(u16),
    Refused,
    /// Another error, such as SERVFAIL.
    Failed,
    NoResponse,
}

impl Probe {
    /// Returns `None` if `name` is not a valid domain name.
    pub async fn send(self, addr: SocketAddr, name: &str) -> Option<ProbeResult> {
        let kind = if self == Probe::Node { kind::ANY } else { kind::SRV };
        let query = query(random().unwrap_or_default(), 0, (&Name::parse(name)?, kind, IN), None);
        let response = match self {
            Probe::Node => timeout(TIMEOUT, by_datagram(addr, &query)).await,
            Probe::Service => timeout(TIMEOUT, by_stream(addr, &query)).await,
        };
        Some(match response.ok().flatten().filter(|response| is_answer(&query, response)) {
            None => ProbeResult::NoResponse,
            Some(it) if is_final(&it) => ProbeResult::Records(u16::from_be_bytes([it[6], it[7]])),
            Some(it) if it[3] & 0xf == Rcode::Refused as u8 => ProbeResult::Refused,
            Some(_) => ProbeResult::Failed,
        })
    }
}

async fn by_datagram(addr: SocketAddr, query: &[u8]) -> Option<Vec<u8>> {
    let any: IpAddr =
        if addr.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await.ok()?;
    socket.connect(addr).await.ok()?;
    socket.send(query).await.ok()?;
    receive_answer(&socket, query).await.ok()
}
