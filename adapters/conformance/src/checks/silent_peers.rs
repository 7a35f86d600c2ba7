//! The check of peers that stop responding without closing their connections, as behind a firewall that drops packets.

use std::io::{self, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use socket2::{Domain, Socket, Type};
use tidings_core::Command;

use super::large_states::{request_state, start_large};
use crate::member::{Driver, Member, Outcome, ensure, join, retry};
use crate::peer::{accept, ends, listen, prepare};

const STREAM_TIMEOUT: Duration = Duration::from_secs(2);
/// The driver chooses how long a peer may take to read the rest of a closed stream. This allows for a minute.
const LINGER_MAX: Duration = Duration::from_secs(70);

pub(crate) fn check(driver: &Driver) -> Outcome {
    driver.concurrently(&[never_accepts, accepts_too_late, never_sends, pauses, never_reads])
}

fn start(driver: &Driver) -> Outcome<Member> {
    driver.start_with("a", |config| config.stream.timeout = STREAM_TIMEOUT)
}

/// A listener whose backlog is full, so that the system ignores further attempts to connect.
struct FullListener {
    listener: TcpListener,
    backlog: Vec<TcpStream>,
}

impl FullListener {
    /// Returns `None` on a system that rejects such attempts instead.
    fn new() -> io::Result<Option<Self>> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
        socket.listen(1)?;
        socket.set_nonblocking(true)?;
        let (listener, mut backlog) = (TcpListener::from(socket), Vec::new());
        while backlog.len() < 8 {
            match TcpStream::connect_timeout(&listener.local_addr()?, Duration::from_millis(200)) {
                Ok(stream) => backlog.push(stream),
                Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                    return Ok(Some(FullListener { listener, backlog }));
                }
                Err(_) => break,
            }
        }
        Ok(None)
    }
}

/// A join connects to eight addresses at a time. Seven are silent, so even short waits add up before the last one.
fn never_accepts(driver: &Driver) -> Outcome {
    let is_prompt = || {
        let mut member = start(driver)?;
        let silent = (0..7).map(|_| FullListener::new()).collect::<io::Result<Option<Vec<_>>>>()?;
        let (Some(silent), live) = (silent, listen()?) else { return Ok(true) };
        let listeners = silent.iter().map(|it| &it.listener).chain([&live]);
        let addresses = listeners.map(|it| Ok(it.local_addr()?.to_string())).collect::<io::Result<_>>()?;
        let start = Instant::now();
        member.submit(Command::Join { addresses, replay: false });
        let has_responded = accept(&live).is_some() && member.peer.exchange(&[member.peer.ping()]).is_some();
        Ok(has_responded && start.elapsed() < Duration::from_secs(1))
    };
    retry(
        is_prompt,
        "peers that never accept a connection stalled the member or its other connections. Connect without blocking, or on a \
         separate thread for each StreamAction::Connect",
    )
}

fn accepts_too_late(driver: &Driver) -> Outcome {
    let mut member = start(driver)?;
    let Some(FullListener { listener, backlog }) = FullListener::new()? else { return Ok(()) };
    let token = member.submit(join(listener.local_addr()?));
    member
        .reply(token)
        .and_then(Result::err)
        .ok_or("a join through a silent peer did not time out. Keep the node running while you connect")?;
    for _ in backlog {
        drop(listener.accept());
    }
    // The system repeats an attempt after 1 s and 3 s.
    thread::sleep(Duration::from_secs(3));
    while let Ok((stream, _)) = listener.accept() {
        ensure(
            prepare(stream).ok().is_none_or(|stream| ends(&stream)),
            "a connection that was established after its timeout stayed open. If StreamAction::Close comes while you connect, \
             cancel the attempt or close its socket",
        )?;
    }
    let stopped = "the member stopped responding after a late connection. Ignore a stream after its StreamAction::Close";
    Ok(member.peer.exchange(&[member.peer.ping()]).map(drop).ok_or(stopped)?)
}

fn never_sends(driver: &Driver) -> Outcome {
    let (mut member, listener) = (start(driver)?, listen()?);
    let still_open = "a connection to a silent peer stayed open after its timeout. On StreamAction::Close, shut down the socket, \
                      even if nothing was sent or a thread still waits to read from it";
    ensure(ends(&member.peer.connect()?), still_open)?;
    let token = member.submit(join(listener.local_addr()?));
    let stream = accept(&listener);
    member
        .reply(token)
        .and_then(Result::err)
        .ok_or("a join did not time out when its peer sent nothing. Never block on a read")?;
    ensure(stream.is_none_or(|stream| ends(&stream)), still_open)
}

fn pauses(driver: &Driver) -> Outcome {
    let member = driver.start("a")?;
    let is_served = || {
        let (mut stream, (seq, ping)) = (member.peer.connect()?, member.peer.ping());
        stream.write_all(&ping[..4])?;
        thread::sleep(Duration::from_secs(6));
        Ok(stream.write_all(&ping[4..]).is_ok() && member.peer.reads_ack(&stream, seq))
    };
    retry(
        is_served,
        "a peer that paused for 6 s was disconnected. Leave read timeouts to the node, which has Config::stream",
    )
}

fn never_reads(driver: &Driver) -> Outcome {
    let member = start_large(driver, |config| config.stream.timeout = STREAM_TIMEOUT)?;
    let (mut stream, start) = (request_state(&member.peer)?, Instant::now());
    // The end of the stream waits behind the unread data, but a closed socket responds to a write with a reset.
    while stream.write_all(&[0]).is_ok() {
        ensure(
            start.elapsed() < LINGER_MAX,
            "a peer that never reads kept its connection and 12 MB of buffers for over a minute. Drop the socket about 10 s after \
             StreamAction::Close, even if data remains",
        )?;
        member.peer.wake();
        thread::sleep(Duration::from_millis(200));
    }
    Ok(())
}
