//! The check of the driver's clock and timer.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use tidings_core::wire::message::{IndirectPing, Message, Source};
use tidings_core::{AnswerKind, Command, Reply};

use super::application::{FORWARD, start_query, until_answer, without_timers};
use crate::member::{Driver, Member, Outcome, ensure, retry, wait};
use crate::peer::{Peer, ends};

const SECOND: Duration = Duration::from_secs(1);
/// A driver that reads its clock before it waits passes a time that is this old.
const IDLE: Duration = Duration::from_millis(700);
const STALE: &str = "Read a monotonic clock for each input, after you have waited for it, and check its unit";

pub(crate) fn check(driver: &Driver) -> Outcome {
    driver.concurrently(&[
        command_time,
        datagram_time,
        stream_time,
        punctual_when_idle,
        punctual_when_busy,
        clock_speed,
        wall_clock,
    ])
}

/// Returns how long a query takes to time out.
fn time_query(member: &mut Member, timeout: Duration, advice: &str) -> Outcome<Duration> {
    let start = Instant::now();
    start_query(member, timeout)?;
    until_answer(member, |it| matches!(it, AnswerKind::Done { .. }))
        .ok_or(format!("a query never timed out. {advice}"))?;
    Ok(start.elapsed())
}

const WAKE: &str =
    "Call poll_timeout after every input, and pass Input::Timeout with the current time when it is due";

/// Starts a timer of one second in a node that was idle. `measure` returns when it expired.
fn expires_in_full(what: &str, mut measure: impl FnMut() -> Outcome<Duration>) -> Outcome {
    let is_in_full = || {
        thread::sleep(IDLE);
        Ok(measure()? > SECOND * 9 / 10)
    };
    retry(is_in_full, &format!("{what} timed out early. {STALE}"))
}

fn command_time(driver: &Driver) -> Outcome {
    let mut member = driver.start_with("a", without_timers)?;
    expires_in_full("a query", || time_query(&mut member, SECOND, WAKE))
}

/// The node pings on a peer's behalf, and sends a nack when that ping times out.
fn datagram_time(driver: &Driver) -> Outcome {
    let member = driver.start_with("a", |config| {
        without_timers(config);
        (config.probe.timeout, config.probe.nack_percent) = (SECOND * 2, 50);
    })?;
    let (peer, mut seq) = (&member.peer, 0);
    let (target, port, source) = (peer.addr.ip(), peer.addr.port(), Source::new(peer.addr, "b"));
    expires_in_full("a ping on behalf of a peer", || {
        let (start, mut request) = (Instant::now(), Vec::new());
        seq += 1;
        IndirectPing { seq, target, port, node: "c", nack: true, source }.encode(&mut request);
        peer.send(&request)?;
        wait(|| peer.receive(|it| matches!(it, Message::Nack(nack) if nack.seq == seq).then_some(())))
            .ok_or(format!("a timer that a datagram had started never expired. {WAKE}"))?;
        Ok(start.elapsed())
    })
}

fn stream_time(driver: &Driver) -> Outcome {
    let member = driver.start_with("a", |config| {
        without_timers(config);
        config.stream.timeout = SECOND;
    })?;
    expires_in_full("a connection", || {
        let start = Instant::now();
        // Other checks name the mistakes that keep a connection from opening or closing.
        let has_ended = member.peer.connect().is_ok_and(|stream| ends(&stream));
        Ok(if has_ended { start.elapsed() } else { SECOND })
    })
}

/// One short timer can be on time by chance, so two in a row must be.
fn punctual(member: &mut Member, problem: &str, advice: &str) -> Outcome {
    let mut is_on_time =
        || -> Outcome<bool> { Ok(time_query(member, SECOND / 20, advice)? < SECOND * 2 / 5) };
    retry(|| Ok(is_on_time()? && is_on_time()?), &format!("{problem}. {advice}"))
}

fn punctual_when_idle(driver: &Driver) -> Outcome {
    punctual(&mut driver.start_with("a", without_timers)?, "timers of 50 ms kept taking over 400 ms", WAKE)
}

fn punctual_when_busy(driver: &Driver) -> Outcome {
    let mut member = driver.start_with("a", without_timers)?;
    let advice =
        "Pass Input::Timeout when it is due and handle the outputs, even if the sockets are never idle";
    // The node runs its due timers on any input, but a driver may keep an empty datagram to itself.
    for datagram in [Vec::new(), member.peer.ping().1] {
        let (peer, is_done) = (Peer::new(member.config(), member.peer.socket()?)?, AtomicBool::new(false));
        thread::scope(|scope| {
            scope.spawn(|| send_steadily(peer, &datagram, &is_done));
            let result = punctual(&mut member, "steady traffic kept delaying timers", advice);
            is_done.store(true, Ordering::SeqCst);
            result
        })?;
    }
    Ok(())
}

/// Sends 250 datagrams per second. The pace drops if the member does not keep up, so that no backlog delays its timers.
fn send_steadily(peer: Peer, datagram: &[u8], is_done: &AtomicBool) {
    while !is_done.load(Ordering::SeqCst) && peer.send(datagram).is_ok() {
        if !datagram.is_empty() {
            peer.receive_ack();
        }
        thread::sleep(Duration::from_millis(4));
    }
}

fn clock_speed(driver: &Driver) -> Outcome {
    let mut member = driver.start_with("a", without_timers)?;
    retry(
        || Ok(time_query(&mut member, SECOND, WAKE)? < SECOND * 7 / 4),
        "timers of 1 s kept taking much longer. Pass the real time since the start, and not a sum of waits or ticks",
    )
}

/// A driver may ignore `Output::ReadClock`, which leaves the time in the node's diagnostic report zero.
fn wall_clock(driver: &Driver) -> Outcome {
    let Reply::Examined(evidence) = driver.start("a")?.command(Command::Examine, FORWARD)? else {
        return Ok(());
    };
    let (now, mut clocks) = (UNIX_EPOCH.elapsed()?, evidence.witnesses.iter().map(|it| it.said.clock));
    ensure(
        clocks.all(|clock| clock.is_zero() || clock.abs_diff(now) < SECOND * 600),
        "the node got a wrong time of day. Pass the time since the Unix epoch in Input::Clock",
    )
}
