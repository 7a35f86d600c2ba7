//! Receives datagrams with the local address that they were sent to, and responds from that address.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{SocketAddr, SocketAddrV4, SocketAddrV6};
use std::os::fd::AsRawFd;

use nix::libc::{in_pktinfo, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt, sockopt,
};
use tokio::net::UdpSocket;

/// The address a datagram was sent to.
#[derive(Clone, Copy, Debug)]
pub enum LocalAddr {
    V4(in_pktinfo),
    V6(in6_pktinfo),
}

pub fn prepare(socket: &UdpSocket) -> io::Result<()> {
    match socket.local_addr()? {
        SocketAddr::V4(_) => setsockopt(socket, sockopt::Ipv4PacketInfo, &true)?,
        SocketAddr::V6(_) => setsockopt(socket, sockopt::Ipv6RecvPacketInfo, &true)?,
    }
    Ok(())
}

pub fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr, Option<LocalAddr>)> {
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
        ControlMessageOwned::Ipv6PacketInfo(at) => Some(LocalAddr::V6(in6_pktinfo { ipi6_ifindex: 0, ..at })),
        _ => None,
    });
    let from = message.address.as_ref().and_then(address);
    let from = from.ok_or_else(|| io::Error::other("received a datagram without a source address"))?;
    Ok((message.bytes, from, at))
}

fn address(of: &SockaddrStorage) -> Option<SocketAddr> {
    if let Some(addr) = of.as_sockaddr_in() {
        return Some(SocketAddrV4::new(addr.ip(), addr.port()).into());
    }
    let addr = of.as_sockaddr_in6()?;
    Some(SocketAddrV6::new(addr.ip(), addr.port(), addr.flowinfo(), addr.scope_id()).into())
}

pub fn send(socket: &UdpSocket, to: SocketAddr, at: Option<LocalAddr>, answer: &[u8]) -> io::Result<usize> {
    let at = at.as_ref().map(|at| match at {
        LocalAddr::V4(at) => ControlMessage::Ipv4PacketInfo(at),
        LocalAddr::V6(at) => ControlMessage::Ipv6PacketInfo(at),
    });
    let to = SockaddrStorage::from(to);
    let slices = [IoSlice::new(answer)];
    Ok(sendmsg(socket.as_raw_fd(), &slices, at.as_slice(), MsgFlags::empty(), Some(&to))?)
}
