//! The check of the UDP socket.

use tidings_core::wire::compound::Compound;
use tidings_core::wire::message::Ack;

use crate::member::{Driver, Outcome, ensure};

/// Within the 9,216 bytes that macOS can send by default.
const PADDING: [u8; 9000] = [0; 9000];

pub(crate) fn pings(driver: &Driver) -> Outcome {
    let mut member = driver.start("a")?;
    let peer = &member.peer;
    let from = peer.exchange(&[(); 32].map(|()| peer.ping())).ok_or(
        "some pings of a burst got no ack. Read the socket until it would block, and call poll_output until it returns None",
    )?;
    ensure(
        from == member.addr(),
        "an ack came from another port. Send datagrams from the socket that receives them",
    )?;

    let ((seq, ping), mut parts, mut large) = (peer.ping(), Compound::new(), Vec::new());
    parts.push_with(|out| Ack { seq: 0, payload: &PADDING }.encode(out));
    parts.push(&ping);
    parts.encode(&mut large);
    peer.exchange(&[(seq, large)])
        .ok_or("a datagram of 9 kB was lost or cut short. Receive into a buffer of 65,535 bytes")?;
    member.stop()
}
