//! The checks that observe members through their commands and events.

use std::collections::BTreeSet;
use std::time::Duration;

use tidings_core::wire::compound::Compound;
use tidings_core::{
    Answer, AnswerKind, Command, Config, Event, LamportTime, MemberEventKind, QueryId, QueryParams, Reply,
};

use crate::member::{Driver, Member, NEVER, Outcome, TIMEOUT, ensure};

pub(super) const FORWARD: &str = "Pass the commands from Application::poll_command to the node, and every Output::Reply and \
                                  Output::Event to Application::handle_output";
const SEND_ALL: &str =
    "Send every Output::Datagram to its `to` address, including those that follow a command or a timeout";

/// The default queue of `tidings-tokio` holds 1,024 events.
const COMMAND_BURST: usize = 500;

/// Stops the periodic timers, which would wake a driver that has left work undone.
pub(super) fn without_timers(config: &mut Config) {
    (config.gossip.interval, config.gossip.eager, config.gossip.rings) = (NEVER, false, false);
    (config.members.reap_interval, config.members.reconnect_interval) = (NEVER, NEVER);
    config.queues.check_interval = NEVER;
}

fn user_event(name: &str) -> Command {
    Command::UserEvent { name: name.into(), payload: "".into(), coalesce: false }
}

pub(super) fn send_event(member: &mut Member, name: &str) -> Outcome {
    member.command(user_event(name), FORWARD).map(drop)
}

/// Waits for a user event, and returns its Lamport time.
pub(super) fn receive_event(member: &mut Member, name: &str, advice: &str) -> Outcome<LamportTime> {
    let time = member.event(|event| match event {
        Event::User(event) if *event.name == *name => Some(event.ltime),
        _ => None,
    });
    Ok(time.ok_or(format!("a user event was not delivered. {advice}"))?)
}

pub(super) fn start_query(member: &mut Member, timeout: Duration) -> Outcome<QueryId> {
    let params = QueryParams { name: "load".into(), ack: true, timeout, ..QueryParams::default() };
    match member.command(Command::Query(params.into()), FORWARD)? {
        Reply::QueryStarted { id, .. } => Ok(id),
        other => Err(format!("a query got the reply {other:?}. Keep each reply with its token").into()),
    }
}

pub(super) fn until_answer(member: &mut Member, matches: impl Fn(&AnswerKind) -> bool) -> Option<()> {
    member.event(|event| matches!(event, Event::Answer(Answer { kind, .. }) if matches(kind)).then_some(()))
}

pub(crate) fn events(driver: &Driver) -> Outcome {
    let mut member = driver.start_with("a", without_timers)?;
    send_event(&mut member, "deploy")?;
    receive_event(&mut member, "deploy", FORWARD)?;
    let token =
        member.submit(Command::Respond { id: QueryId { ltime: LamportTime(0), id: 0 }, payload: "".into() });
    member
        .reply(token)
        .and_then(Result::err)
        .ok_or("an invalid command got no error. Pass on every Output::Reply, including errors")?;
    command_burst(&mut member)?;
    // The wake-ups of that burst can fill the member's socket, which then drops datagrams.
    output_burst(&mut driver.start_with("a", without_timers)?)
}

fn command_burst(member: &mut Member) -> Outcome {
    for token in member.submit_all((0..COMMAND_BURST).map(|n| user_event(&format!("burst-{n}")))) {
        // The socket may have dropped some wake-ups of the burst.
        member.peer.wake();
        member.reply(token).ok_or(
            "a command in a burst got no reply. Never drop a command or a reply because a queue is full",
        )??;
    }
    let mut seen = BTreeSet::new();
    let mut last = LamportTime(0);
    while seen.len() < COMMAND_BURST {
        let event =
            member.event(|event| if let Event::User(event) = event { Some(event.clone()) } else { None });
        let event =
            event.ok_or("some events of a burst were lost. Queue events until the application takes them")?;
        ensure(
            seen.insert(event.name) && event.ltime > last,
            "the events of a burst were repeated or reordered. Handle each command and each output once, and in order",
        )?;
        last = event.ltime;
    }
    Ok(())
}

/// One datagram announces many members, so one input has many outputs.
fn output_burst(member: &mut Member) -> Outcome {
    let names = Vec::from_iter((0..100).map(|n| format!("m{n}")));
    let (mut parts, mut datagram) = (Compound::new(), Vec::new());
    for name in &names {
        parts.push(&member.peer.alive(name));
    }
    parts.encode(&mut datagram);
    member.peer.send(&datagram)?;
    let lost = "one datagram announced 100 members, but only some were reported. Call poll_output until it returns None";
    Ok(names.iter().try_for_each(|name| member.until_member(MemberEventKind::Join, name)).ok_or(lost)?)
}

pub(crate) fn seeds(driver: &Driver) -> Outcome {
    // Quick restarts at one address repeat a seed that comes from the name, the address, a file or a coarse clock.
    let (mut member, mut seen) = (driver.start("a")?, BTreeSet::new());
    for run in 0..4 {
        if run > 0 {
            member = driver.restart(member)?;
        }
        // A query's ID is the node's next random number.
        ensure(
            seen.insert(start_query(&mut member, TIMEOUT)?.id),
            "two runs had the same seed, which repeats encryption nonces. Take it from the operating system",
        )?;
    }
    Ok(())
}

pub(crate) fn queries(driver: &Driver) -> Outcome {
    let (mut a, mut b) = driver.pair()?;
    send_event(&mut a, "deploy")?;
    receive_event(&mut b, "deploy", SEND_ALL)?;
    start_query(&mut a, 4 * TIMEOUT)?;
    let id = b.event(|event| if let Event::Query(query) = event { Some(query.id) } else { None });
    let id = id.ok_or(format!("a query was not delivered. {FORWARD}"))?;
    b.command(Command::Respond { id, payload: "0.7".into() }, FORWARD)?;
    for expected in [
        AnswerKind::Ack { from: "b".into() },
        AnswerKind::Response { from: "b".into(), payload: "0.7".into() },
    ] {
        until_answer(&mut a, |it| *it == expected)
            .ok_or(format!("a query did not get {expected:?}. {SEND_ALL}"))?;
    }
    Ok(())
}

pub(crate) fn leave(driver: &Driver) -> Outcome {
    let (mut a, mut b) = driver.pair()?;
    let advice = "Keep the node running until it replies to Command::Leave, and send its last datagrams before you stop";
    b.command(Command::Leave, advice)?;
    b.stop()?;
    Ok(a.until_member(MemberEventKind::Leave, "b")
        .ok_or(format!("the other member saw no leave. {advice}"))?)
}
