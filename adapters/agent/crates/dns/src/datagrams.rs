//! The UDP socket. An answer is sent from the address that received the query: on a wildcard socket the system might
//! choose another, and the client would drop the answer.

use std::io;
use std::net::{IpAddr, SocketAddr};

use tidings_agent_runtime::os::datagrams as system;
use tokio::io::Interest;
use tokio::net::UdpSocket;

use super::truncate::Transport;

pub(super) struct Datagrams(UdpSocket);

/// The client's address, and the local address that it queried.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClientAddrs {
    from: SocketAddr,
    at: Option<system::LocalAddr>,
}

impl ClientAddrs {
    pub(super) const fn ip(&self) -> IpAddr {
        self.from.ip()
    }

    /// The transport to this client.
    pub(super) fn transport(&self) -> Transport {
        if self.from.ip().to_canonical().is_loopback() { Transport::Local } else { Transport::Udp }
    }
}

impl Datagrams {
    /// Wraps a bound socket.
    ///
    /// # Errors
    /// The system does not report to which address a datagram was sent.
    pub(super) fn new(socket: UdpSocket) -> io::Result<Self> {
        system::prepare(&socket)?;
        Ok(Datagrams(socket))
    }

    /// Waits until there may be a question.
    pub(super) async fn readable(&self) -> io::Result<()> {
        self.0.readable().await
    }

    /// The next question, if one has arrived.
    ///
    /// # Errors
    /// None has ([`io::ErrorKind::WouldBlock`]), or the system fails.
    pub(super) fn try_receive(&self, buffer: &mut [u8]) -> io::Result<(usize, ClientAddrs)> {
        let (len, from, at) = self.0.try_io(Interest::READABLE, || system::receive(&self.0, buffer))?;
        Ok((len, ClientAddrs { from, at }))
    }

    /// Sends an answer. One that cannot be sent is lost, as any datagram may be.
    pub(super) async fn answer(&self, mut client: ClientAddrs, answer: &[u8]) {
        loop {
            match self.0.try_io(Interest::WRITABLE, || system::send(&self.0, client.from, client.at, answer))
            {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    if self.0.writable().await.is_err() {
                        return;
                    }
                }
                // That address cannot be a source (multicast, for example): let the system choose.
                Err(_) if client.at.take().is_some() => {}
                _ => return,
            }
        }
    }
}
