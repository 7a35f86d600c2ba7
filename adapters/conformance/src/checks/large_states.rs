//! The check of states that exceed any buffer, as those of a large cluster do.

use std::io::Write as _;
use std::iter;
use std::net::TcpStream;
use std::sync::LazyLock;
use std::time::Duration;

use tidings_core::wire::frame::{Frame, Side, StreamMessage, encode_push_pull};
use tidings_core::wire::serf_message::PushPull;
use tidings_core::{Command, Config, Event};

use super::application::FORWARD;
use crate::member::{Driver, Member, Outcome, ensure, join};
use crate::peer::{Peer, accept, listen};

/// Together, these events exceed the buffers of a connection, which Linux grows to 4 MiB.
const LARGE_EVENTS: usize = 12;
static PAYLOAD: LazyLock<Vec<u8>> = LazyLock::new(|| (0..250_000).flat_map(u32::to_le_bytes).collect());
const PROPERTIES: usize = 60;
/// On a busy machine, a driver that passes each 16 kB between threads takes about 15 s for a transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(60);

const READ_ALL: &str = "Read until the socket would block, pass each piece as StreamEvent::Data, and leave size limits to the node";

fn allow_large_events(config: &mut Config) {
    (config.events.size_limit, config.events.buffer_bytes_max) = (1 << 20, 16 << 20);
}

/// Starts a member whose state takes 12 MB.
pub(super) fn start_large(driver: &Driver, edit: impl FnOnce(&mut Config)) -> Outcome<Member> {
    let mut member = driver.start_with("a", |config| {
        allow_large_events(config);
        edit(config);
    })?;
    for _ in 0..LARGE_EVENTS {
        let payload = PAYLOAD.as_slice().into();
        let token = member.submit(Command::UserEvent { name: "large".into(), payload, coalesce: false });
        member.reply(token).ok_or(format!("a large event got no reply. {FORWARD}"))??;
    }
    Ok(member)
}

pub(super) fn state_request() -> Vec<u8> {
    let mut request = Vec::new();
    encode_push_pull(false, iter::empty(), &[], &mut request);
    request
}

/// Requests the member's state, and waits until the response begins or the connection ends.
pub(super) fn request_state(peer: &Peer) -> Outcome<TcpStream> {
    let mut stream = peer.connect()?;
    stream.write_all(&state_request())?;
    let _ = stream.peek(&mut [0]);
    Ok(stream)
}

/// Whether a message is the intact state of a member from [`start_large`].
pub(super) fn has_large_events(frame: Option<Frame>) -> bool {
    let intact = frame.and_then(|frame| {
        let Ok(StreamMessage::PushPull(state)) = frame.message() else { return None };
        let events =
            PushPull::decode(state.user_state.get(1..)?).ok()?.events.flatten().flat_map(|it| it.events);
        Some(events.filter(|(_, it)| *it == *PAYLOAD).count())
    });
    intact == Some(LARGE_EVENTS)
}

pub(crate) fn check(driver: &Driver) -> Outcome {
    events(driver)?;
    properties(driver)
}

/// One large message passes in each direction, on both an outgoing and an incoming connection.
fn events(driver: &Driver) -> Outcome {
    let (mut a, listener) = (start_large(driver, |_| {})?, listen()?);
    let token = a.submit(join(listener.local_addr()?));
    ensure(
        has_large_events(accept(&listener).and_then(|stream| a.peer.read_frame(&stream, Side::Accepted))),
        "a request of 12 MB was cut short or damaged. Keep the bytes that an outgoing connection does not accept, and write them \
         when it is ready",
    )?;
    a.reply(token);

    let mut b = driver.start_with("b", allow_large_events)?;
    (a.timeout, b.timeout) = (TRANSFER_TIMEOUT, TRANSFER_TIMEOUT);
    let advice = format!("The response has 12 MB. {READ_ALL}");
    b.command(Command::Join { addresses: vec![a.addr().to_string()], replay: true }, &advice)?;
    for _ in 0..LARGE_EVENTS {
        b.event(|event| matches!(event, Event::User(it) if it.payload == *PAYLOAD).then_some(()))
            .ok_or(format!("a large state arrived damaged. {READ_ALL}"))?;
    }
    a.command(join(b.addr()), &format!("The request has 12 MB. {READ_ALL}")).map(drop)
}

/// The registry sends many messages on one connection, so later writes queue behind earlier ones.
fn properties(driver: &Driver) -> Outcome {
    let start = |name| driver.start_with(name, |config| config.registry.enabled = true);
    let (mut a, mut b) = (start("a")?, start("b")?);
    b.timeout = TRANSFER_TIMEOUT;
    let properties =
        Vec::from_iter((0..PROPERTIES).map(|n| (n.to_string(), format!("{n:>10}").repeat(10_000))));
    for (key, value) in properties.clone() {
        a.command(Command::SetProperty { key, value: Some(value) }, FORWARD)?;
    }
    b.command(join(a.addr()), READ_ALL)?;
    for (expected_key, expected) in &properties {
        let is_expected = |event: &Event| matches!(event, Event::Property { key, value: Some(value), .. } if **key == **expected_key && **value == **expected);
        b.event(|event| is_expected(event).then_some(())).ok_or(
            "6 MB of properties did not reach another member. A connection carries many messages in both directions, so write each \
             StreamAction::Send after the earlier ones, and keep reading until Close",
        )?;
    }
    Ok(())
}
