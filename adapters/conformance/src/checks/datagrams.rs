//! The check of the UDP socket.

use std::collections::BTreeSet;
use std::net::{Ipv6Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use tidings_core::wire::compound::Compound;
use tidings_core::wire::message::{Ack, Ping, Source};

use super::application::without_timers;
use crate::member::{Driver, Outcome, ensure, retry};
use crate::peer::Peer;

/// A socket's default buffer holds this many small datagrams.
const BURST: usize = 150;

pub(crate) fn check(driver: &Driver) -> Outcome {
    let mut member = driver.start_with("a", without_timers)?;
    let peer = &member.peer;
    let from = peer.exchange(&[(); 32].map(|()| peer.ping())).ok_or(
        "some pings of a burst got no ack. Read the socket until it would block, and call poll_output until it returns None",
    )?;
    ensure(
        from == member.addr(),
        "an ack came from another port. Send datagrams from the socket that receives them",
    )?;
    // macOS sends at most 9,216 bytes by default.
    large(peer, 9)?;
    if cfg!(target_os = "linux") {
        large(peer, 65)?;
    }
    retry(
        || burst_is_drained(peer),
        "some pings of a burst were only answered after another datagram. Read the socket until it would block, and call \
         poll_output until it returns None",
    )?;
    failed_send(peer)?;
    member.stop()
}

fn large(peer: &Peer, kilobytes: usize) -> Outcome {
    let ((seq, ping), mut parts, mut large) = (peer.ping(), Compound::new(), Vec::new());
    parts.push_with(|out| Ack { seq: 0, payload: &vec![0; kilobytes * 1000] }.encode(out));
    parts.push(&ping);
    parts.encode(&mut large);
    let lost =
        format!("a datagram of {kilobytes} kB was lost or cut short. Receive into a buffer of 65,535 bytes");
    Ok(peer.exchange(&[(seq, large)]).map(drop).ok_or(lost)?)
}

/// A driver may drop part of a large burst, but must not leave it waiting for the next datagram.
fn burst_is_drained(peer: &Peer) -> Outcome<bool> {
    let pings = [(); BURST].map(|()| peer.ping());
    pings.iter().try_for_each(|(_, bytes)| peer.send(bytes))?;
    let mut missing = BTreeSet::from(pings.map(|(seq, _)| seq));
    let mut receives_any = || {
        let (before, mut last) = (missing.len(), Instant::now());
        while !missing.is_empty() && last.elapsed() < Duration::from_secs(1) {
            if peer.receive_ack().is_some_and(|(seq, _)| missing.remove(&seq)) {
                last = Instant::now();
            }
        }
        missing.len() < before
    };
    receives_any();
    peer.wake();
    let was_stuck = receives_any();
    // The next attempt needs an empty socket.
    while {
        peer.wake();
        receives_any()
    } {}
    Ok(!was_stuck)
}

/// Asks for an ack at an IPv6 address, to which the member's IPv4 socket cannot send.
fn failed_send(peer: &Peer) -> Outcome {
    let socket = UdpSocket::bind((Ipv6Addr::LOCALHOST, 0));
    let addr = match &socket {
        Ok(socket) => socket.local_addr()?,
        Err(_) => SocketAddr::from((Ipv6Addr::LOCALHOST, peer.addr.port())),
    };
    let mut ping = Vec::new();
    Ping { seq: 0, node: "a", source: Source::new(addr, "b") }.encode(&mut ping);
    peer.send(&ping)?;
    // The first ping may be answered before the driver tries that send.
    retry(
        || Ok(peer.responds() && peer.exchange(&[peer.ping()]).is_some()),
        "the member stopped responding after a datagram could not be sent. Drop that datagram and continue",
    )
}
