//! The checks of TCP connections.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;
use std::{iter, thread};

use tidings_core::diagnosis::StreamTrial;
use tidings_core::wire::frame::{Side, StreamMessage, encode_push_pull};
use tidings_core::wire::message::Alive;
use tidings_core::wire::serf_message::PushPull;
use tidings_core::{Command, MemberEventKind, Reply, Versions};

use super::application::FORWARD;
use crate::member::{Driver, Outcome, ensure, join, wait};
use crate::peer::prepare;

/// Together, these events exceed the buffers of a connection, which Linux grows to 4 MiB.
const LARGE_EVENTS: usize = 12;
const EVENT_BYTES: u32 = 1_000_000;

pub(crate) fn incoming(driver: &Driver) -> Outcome {
    let member = driver.start("a")?;
    let peer = &member.peer;
    let unanswered = "a ping over TCP got no ack. Report StreamEvent::Accepted and then Data, and write each StreamAction::Send \
                      before you act on Close";
    let concurrent = "one of several connections got no ack. Give each a new StreamId::accepted, and never wait for one of them";
    for (count, problem) in [(1, unanswered), (8, concurrent)] {
        let streams = (0..count).map(|_| peer.connect()).collect::<Outcome<Vec<_>>>()?;
        for mut stream in streams.iter().rev() {
            let (seq, ping) = peer.ping();
            let frame = stream
                .write_all(&ping)
                .ok()
                .and_then(|()| peer.read_frame(stream, Side::Dialled))
                .ok_or(problem)?;
            ensure(matches!(frame.message(), Ok(StreamMessage::Ack(ack)) if ack.seq == seq), problem)?;
            ensure(
                matches!(stream.read(&mut [0]), Ok(0)),
                "a connection did not end after its response. Close it on StreamAction::Close",
            )?;
        }
    }
    Ok(())
}

pub(crate) fn joins(driver: &Driver) -> Outcome {
    let (mut member, listener) = (driver.start("a")?, TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?);
    listener.set_nonblocking(true)?;
    let token = member.submit(join(listener.local_addr()?));
    let (stream, _) = wait(|| listener.accept().ok())
        .ok_or("a join opened no connection. Carry out StreamAction::Connect")?;
    member
        .peer
        .read_frame(&prepare(stream)?, Side::Accepted)
        .ok_or("a join sent nothing on its connection. Report StreamEvent::Connected")?;
    member.reply(token).and_then(Result::err).ok_or(
        "a join did not fail when its peer hung up. Report StreamEvent::Closed when a read returns 0",
    )?;
    driver.pair().map(drop)
}

pub(crate) fn refused(driver: &Driver) -> Outcome {
    // Windows tries a closed port for two seconds.
    let mut member = driver.start_with("a", |config| config.probe.timeout = Duration::from_secs(2))?;
    let closed = member.peer.addr;
    let token = member.submit(join(closed));
    member.reply(token).and_then(Result::err).ok_or("a join through a closed port did not fail. Report each failed Connect as StreamEvent::Refused or Failed")?;

    // Both events fail a join, but the node's diagnostic report tells them apart.
    let (mut alive, versions) = (Vec::new(), Some(Versions::ours(5)));
    Alive { node: "b", addr: closed.ip(), port: closed.port(), meta: &[], incarnation: 1, versions }
        .encode(&mut alive);
    member.peer.send(&alive)?;
    member
        .until_member(MemberEventKind::Join, "b")
        .ok_or(format!("a new member was not reported. {FORWARD}"))?;
    let is_refused = match member.command(Command::Examine, FORWARD)? {
        Reply::Examined(evidence) => evidence
            .witnesses
            .iter()
            .flat_map(|it| &it.said.peers)
            .any(|it| it.stream == StreamTrial::Refused),
        _ => false,
    };
    ensure(
        is_refused,
        "the node did not learn that a port is closed. Report ErrorKind::ConnectionRefused as StreamEvent::Refused",
    )
}

pub(crate) fn slow(driver: &Driver) -> Outcome {
    let mut member = driver.start_with("a", |config| {
        (config.events.size_limit, config.events.buffer_bytes_max) = (1 << 20, 16 << 20)
    })?;
    let payload = Vec::from_iter((0..EVENT_BYTES / 4).flat_map(u32::to_le_bytes));
    for _ in 0..LARGE_EVENTS {
        let token = member.submit(Command::UserEvent {
            name: "large".into(),
            payload: payload.clone().into(),
            coalesce: false,
        });
        member.reply(token).ok_or(format!("a large event got no reply. {FORWARD}"))??;
    }
    let peer = &member.peer;
    let (mut stream, mut request) = (peer.connect()?, Vec::new());
    encode_push_pull(false, iter::empty(), &[], &mut request);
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

    let intact = peer.read_frame(&stream, Side::Dialled).and_then(|frame| {
        let Ok(StreamMessage::PushPull(state)) = frame.message() else { return None };
        let events =
            PushPull::decode(state.user_state.get(1..)?).ok()?.events.flatten().flat_map(|it| it.events);
        Some(events.filter(|(_, it)| *it == payload).count())
    });
    ensure(
        intact == Some(LARGE_EVENTS),
        "a response of 12 MB to a slow reader was cut short or damaged. Keep the bytes that a socket does not accept, and write \
         them in order, even after StreamAction::Close",
    )
}

pub(crate) fn host_names(driver: &Driver) -> Outcome {
    let (a, mut b) = (driver.start("a")?, driver.start("b")?);
    let advice = "Respond to Output::Resolve with Input::Resolved, and include every address of the name";
    b.command(join(format!("localhost:{}", a.addr().port())), advice).map(drop)
}
