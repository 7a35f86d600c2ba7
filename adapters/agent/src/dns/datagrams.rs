//! The UDP socket. An answer is sent from the address that received the query: on a wildcard socket the system might
//! choose another, and the client would drop the answer.

use std::io;
use std::net::{IpAddr, SocketAddr};

use tokio::io::Interest;
use tokio::net::UdpSocket;

use super::truncate::Transport;

#[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
use self::addressed as system;
#[cfg(not(any(target_os = "linux", target_os = "android", target_vendor = "apple")))]
use self::plain as system;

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
        self.0.try_io(Interest::READABLE, || system::receive(&self.0, buffer))
    }

    /// Sends an answer. One that cannot be sent is lost, as any datagram may be.
    pub(super) async fn answer(&self, mut client: ClientAddrs, answer: &[u8]) {
        loop {
            match self.0.try_io(Interest::WRITABLE, || system::send(&self.0, client, answer)) {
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

/// Where the system reports to which address a datagram was sent.
#[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
mod addressed {
    use std::io::{self, IoSlice, IoSliceMut};
    use std::net::{SocketAddr, SocketAddrV4, SocketAddrV6};
    use std::os::fd::AsRawFd;

    use nix::libc::{in_pktinfo, in6_pktinfo};
    use nix::sys::socket::{
        ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt, sockopt,
    };
    use tokio::net::UdpSocket;

    use super::ClientAddrs;

    /// The address a datagram was sent to.
    #[derive(Clone, Copy, Debug)]
    pub(super) enum LocalAddr {
        V4(in_pktinfo),
        V6(in6_pktinfo),
    }

    pub(super) fn prepare(socket: &UdpSocket) -> io::Result<()> {
        match socket.local_addr()? {
            SocketAddr::V4(_) => setsockopt(socket, sockopt::Ipv4PacketInfo, &true)?,
            SocketAddr::V6(_) => setsockopt(socket, sockopt::Ipv6RecvPacketInfo, &true)?,
        }
        Ok(())
    }

    pub(super) fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, ClientAddrs)> {
        let mut space = nix::cmsg_space!(in6_pktinfo);
        let mut slices = [IoSliceMut::new(buffer)];
        let flags = MsgFlags::empty();
        let message = recvmsg::<SockaddrStorage>(socket.as_raw_fd(), &mut slices, Some(&mut space), flags)?;
        let at = message.cmsgs()?.find_map(|control| match control {
            // The system chooses the interface: the return route may differ.
            ControlMessageOwned::Ipv4PacketInfo(at) => {
                // Apple's systems fill in only the one, and read only the other.
                // So does Linux for a query that arrived while the agent started, before `prepare`.
                let is_unset = cfg!(target_vendor = "apple") || at.ipi_spec_dst.s_addr == 0;
                let own = if is_unset { at.ipi_addr } else { at.ipi_spec_dst };
                Some(LocalAddr::V4(in_pktinfo { ipi_ifindex: 0, ipi_spec_dst: own, ..at }))
            }
            ControlMessageOwned::Ipv6PacketInfo(at) => {
                Some(LocalAddr::V6(in6_pktinfo { ipi6_ifindex: 0, ..at }))
            }
            _ => None,
        });
        let from = message.address.as_ref().and_then(address);
        let from = from.ok_or_else(|| io::Error::other("received a datagram without a source address"))?;
        Ok((message.bytes, ClientAddrs { from, at }))
    }

    fn address(of: &SockaddrStorage) -> Option<SocketAddr> {
        if let Some(addr) = of.as_sockaddr_in() {
            return Some(SocketAddrV4::new(addr.ip(), addr.port()).into());
        }
        let addr = of.as_sockaddr_in6()?;
        Some(SocketAddrV6::new(addr.ip(), addr.port(), addr.flowinfo(), addr.scope_id()).into())
    }

    pub(super) fn send(socket: &UdpSocket, client: ClientAddrs, answer: &[u8]) -> io::Result<usize> {
        let at = client.at.as_ref().map(|at| match at {
            LocalAddr::V4(at) => ControlMessage::Ipv4PacketInfo(at),
            LocalAddr::V6(at) => ControlMessage::Ipv6PacketInfo(at),
        });
        let to = SockaddrStorage::from(client.from);
        let slices = [IoSlice::new(answer)];
        Ok(sendmsg(socket.as_raw_fd(), &slices, at.as_slice(), MsgFlags::empty(), Some(&to))?)
    }
}

/// On other platforms the system chooses the source address.
#[cfg(not(any(target_os = "linux", target_os = "android", target_vendor = "apple")))]
mod plain {
    use std::io;

    use tokio::net::UdpSocket;

    use super::ClientAddrs;

    #[derive(Clone, Copy, Debug)]
    pub(super) enum LocalAddr {}

    pub(super) fn prepare(_: &UdpSocket) -> io::Result<()> {
        Ok(())
    }

    pub(super) fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, ClientAddrs)> {
        let (len, from) = socket.try_recv_from(buffer)?;
        Ok((len, ClientAddrs { from, at: None }))
    }

    pub(super) fn send(socket: &UdpSocket, client: ClientAddrs, answer: &[u8]) -> io::Result<usize> {
        socket.try_send_to(answer, client.from)
    }
}
