//! Helpers of the `availability` tests that both programs use.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
/// A DNS query for the A records of `web.service.consul`.
pub(crate) const QUESTION: &[u8] =
    b"\0\x01\x01\0\0\x01\0\0\0\0\0\0\x03web\x07service\x06consul\0\0\x01\0\x01";

pub(crate) fn dns_client(server: SocketAddr) -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.connect(server).unwrap();
    socket
}
