//! The checks of TCP connections.

use std::io::{Read as _, Write as _};
use std::net::Shutdown;
use std::thread;
use std::time::Duration;

use tidings_core::diagnosis::StreamTrial;
use tidings_core::wire::frame::Side;
use tidings_core::{Command, Event, MemberEventKind, Reply};

use super::application::FORWARD;
use super::large_states::{has_large_events, request_state, start_large, state_request};
use crate::member::{Driver, Member, Outcome, ensure, join, retry};
use crate::peer::{Peer, accept, ends, listen, reset};

/// More than a typical thread pool, but within the 256 file descriptors that macOS allows by default.
const CONNECTIONS: usize = 40;

pub(crate) fn incoming(driver: &Driver) -> Outcome {
    let mut member = driver.start("a")?;
    let unanswered = "a ping over TCP got no ack. Report StreamEvent::Accepted and then Data, and write each StreamAction::Send \
                      before you act on Close";
    let concurrent = "one of several connections got no ack. Accept all that are waiting, give each a new StreamId::accepted, and \
                      never wait for one of them";
    let later =
        "after many connections, a new one got no ack. Release all that a connection holds when it ends";
    ping_at_once(&member.peer, 1, unanswered)?;
    ping_at_once(&member.peer, CONNECTIONS, concurrent)?;
    (0..6).try_for_each(|_| ping_at_once(&member.peer, CONNECTIONS, later))?;
    half_closed(&member.peer)?;
    invalid_request(&mut member)?;
    resets(&member.peer)
}

fn ping_at_once(peer: &Peer, count: usize, problem: &str) -> Outcome {
    let streams = (0..count).map(|_| peer.connect()).collect::<Outcome<Vec<_>>>()?;
    // The last connection is served while all others are silent.
    let (last, others) = streams.split_last().expect("there is a connection");
    ensure(peer.ping_over(last), problem)?;
    let pings = Vec::from_iter(others.iter().map(|stream| (stream, peer.ping())));
    ensure(pings.iter().all(|&(mut stream, (_, ref ping))| stream.write_all(ping).is_ok()), problem)?;
    ensure(pings.iter().all(|(stream, (seq, _))| peer.reads_ack(stream, *seq)), problem)?;
    ensure(
        streams.iter().all(|mut stream| matches!(stream.read(&mut [0]), Ok(0))),
        "a connection did not end after its response. Close it on StreamAction::Close",
    )
}

fn half_closed(peer: &Peer) -> Outcome {
    let (mut stream, (seq, ping)) = (peer.connect()?, peer.ping());
    stream.write_all(&ping)?;
    // This fails on some systems if the member has already responded and closed.
    let _ = stream.shutdown(Shutdown::Write);
    ensure(
        peer.reads_ack(&stream, seq),
        "a peer that had finished sending got no response. Report all Data before StreamEvent::Closed, and keep writing until \
         StreamAction::Close",
    )?;
    let stream = peer.connect()?;
    stream.shutdown(Shutdown::Write)?;
    ensure(
        ends(&stream),
        "a connection stayed open after its peer hung up. Report StreamEvent::Closed when a read returns 0",
    )
}

/// The node reports who has sent invalid bytes, which shows the address that the driver passed.
fn invalid_request(member: &mut Member) -> Outcome {
    let mut stream = member.peer.connect()?;
    let addr = stream.local_addr()?;
    stream.write_all(&[200; 16])?;
    let source = member.event(|event| if let Event::Refused(it) = event { Some(it.source) } else { None });
    ensure(
        source.ok_or(format!("an invalid request was not reported. {FORWARD}"))? == addr,
        "the node got a wrong address for a connection. Put the peer's address in StreamEvent::Accepted",
    )
}

/// The node accepts 128 connections at a time, so those that it wrongly considers open soon lock out all peers.
fn resets(peer: &Peer) -> Outcome {
    for _ in 0..4 {
        // This one may be gone before the driver accepts it.
        reset(peer.connect()?);
        let streams = (0..CONNECTIONS).map(|_| peer.connect()).collect::<Outcome<Vec<_>>>()?;
        retry(
            || Ok(peer.ping_over(&peer.connect()?)),
            "after peers had reset their connections, a new one got no ack. Report a failed read as StreamEvent::Failed, and keep \
             accepting",
        )?;
        streams.into_iter().for_each(reset);
    }
    Ok(())
}

pub(crate) fn joins(driver: &Driver) -> Outcome {
    let (mut member, listener) = (driver.start("a")?, listen()?);
    let hung_up =
        "a join did not fail when its peer hung up. Report StreamEvent::Closed when a read returns 0";
    let was_reset =
        "a join did not fail when its connection was reset. Report a failed read as StreamEvent::Failed";
    for (end, problem) in [(drop as fn(_), hung_up), (reset, was_reset)] {
        let token = member.submit(join(listener.local_addr()?));
        let stream =
            accept(&listener).ok_or("a join opened no connection. Carry out StreamAction::Connect")?;
        member
            .peer
            .read_frame(&stream, Side::Accepted)
            .ok_or("a join sent nothing on its connection. Report StreamEvent::Connected")?;
        end(stream);
        member.reply(token).and_then(Result::err).ok_or(problem)?;
    }
    driver.pair().map(drop)
}

pub(crate) fn refused(driver: &Driver) -> Outcome {
    // A report takes several probe timeouts, so a short one is tried first. Windows tries a closed port for two seconds.
    ensure(
        reports_refusal(driver, Duration::from_millis(250))?
            || reports_refusal(driver, Duration::from_secs(2))?,
        "the node did not learn that a port is closed. Report ErrorKind::ConnectionRefused as StreamEvent::Refused",
    )
}

fn reports_refusal(driver: &Driver, probe_timeout: Duration) -> Outcome<bool> {
    let mut member = driver.start_with("a", |config| config.probe.timeout = probe_timeout)?;
    let closed = member.peer.addr;
    let token = member.submit(join(closed));
    member.reply(token).and_then(Result::err).ok_or("a join through a closed port did not fail. Report each failed Connect as StreamEvent::Refused or Failed")?;

    // Both events fail a join, but the node's diagnostic report tells them apart.
    member.peer.send(&member.peer.alive("b"))?;
    member
        .until_member(MemberEventKind::Join, "b")
        .ok_or(format!("a new member was not reported. {FORWARD}"))?;
    Ok(match member.command(Command::Examine, FORWARD)? {
        Reply::Examined(evidence) => evidence
            .witnesses
            .iter()
            .flat_map(|it| &it.said.peers)
            .any(|it| it.stream == StreamTrial::Refused),
        _ => false,
    })
}

pub(crate) fn slow(driver: &Driver) -> Outcome {
    let member = start_large(driver, |_| {})?;
    let peer = &member.peer;
    let (mut stream, request) = (peer.connect()?, state_request());
    let unanswered = "a request that came in pieces got no response. Keep reading a connection until it ends";
    for piece in request.chunks(4) {
        peer.exchange(&[peer.ping()])
            .ok_or("a peer that sends slowly stalled the member. Never block on a read")?;
        thread::sleep(Duration::from_millis(30));
        stream.write_all(piece).map_err(|_| unanswered)?;
    }
    ensure(matches!(stream.peek(&mut [0]), Ok(1)), unanswered)?;
    // The buffers fill up meanwhile.
    thread::sleep(Duration::from_millis(500));
    peer.exchange(&[peer.ping()])
        .ok_or("a peer that does not read stalled the member. Never block on a write")?;

    ensure(
        has_large_events(peer.read_frame(&stream, Side::Dialled)),
        "a response of 12 MB to a slow reader was cut short or damaged. Keep the bytes that a socket does not accept, and write \
         them in order, even after StreamAction::Close",
    )?;

    let stream = request_state(peer)?;
    let _ = stream.shutdown(Shutdown::Write);
    thread::sleep(Duration::from_millis(1500));
    ensure(
        has_large_events(peer.read_frame(&stream, Side::Dialled)),
        "a response was cut short for a peer that had finished sending, and then paused. Keep writing after a read returns 0, \
         and give a peer about 10 s to read the rest",
    )?;

    reset(request_state(peer)?);
    thread::sleep(Duration::from_millis(100));
    ensure(
        peer.exchange(&[peer.ping()]).is_some() && peer.ping_over(&peer.connect()?),
        "a peer that went away during a response stopped the member. After a failed write, drop only that connection",
    )
}

pub(crate) fn host_names(driver: &Driver) -> Outcome {
    let (a, mut b, c) = (driver.start("a")?, driver.start("b")?, driver.start("c")?);
    let by_name = |member: &Member| format!("localhost:{}", member.addr().port());
    let advice = "Respond to Output::Resolve with Input::Resolved, and include every address of the name";
    b.command(join(by_name(&a)), advice)?;

    // A label has at most 63 bytes, so resolvers reject this name without a DNS query.
    let invalid = format!("{}.invalid", "x".repeat(64));
    let token = b.submit(join(&invalid));
    b.reply(token).and_then(Result::err).ok_or(
        "a join through an invalid name did not fail. Pass a failed lookup as an error in Input::Resolved",
    )?;

    let advice =
        "Respond to each Output::Resolve with its own ID and port, even while other lookups are in progress";
    b.command(Command::Join { addresses: vec![by_name(&c), invalid, by_name(&a)], replay: false }, advice)?;
    Ok(b.until_member(MemberEventKind::Join, "c")
        .ok_or(format!("a join through several names missed one. {advice}"))?)
}
