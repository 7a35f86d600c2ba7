//! Responses, logs and messages during routine operations. The drill in `slow/drill` combines these operations.

mod duplicate;
mod external;
mod input;
mod lookups;
mod secrets;
mod unit;

use std::net::{SocketAddr, UdpSocket};

use crate::dns::client::Question;
use crate::support::wait::TIMEOUT;

/// The response code of a query, which is given in the words of `dig`.
pub(crate) fn dns_status(server: SocketAddr, words: &[&str]) -> &'static str {
    let (socket, mut response) = (UdpSocket::bind("127.0.0.1:0").unwrap(), [0; 2048]);
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.send_to(&Question::of(words).bytes(), server).unwrap();
    socket.recv(&mut response).unwrap();
    ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"][usize::from(response[3] & 15)]
}
