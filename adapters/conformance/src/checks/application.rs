//! The checks that observe members through their commands and events.

use std::time::{Duration, Instant};

use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::Service;
use tidings_core::{
    Answer, AnswerKind, Command, Event, LamportTime, MemberEventKind, QueryId, QueryParams, Reply,
};

use crate::member::{Driver, Member, Outcome, TIMEOUT, ensure};

pub(super) const FORWARD: &str = "Pass the commands from Application::poll_command to the node, and every Output::Reply and \
                                  Output::Event to Application::handle_output";
const SEND_ALL: &str =
    "Send every Output::Datagram to its `to` address, including those that follow a command or a timeout";

fn send_event(member: &mut Member, name: &str) -> Outcome {
    member
        .command(Command::UserEvent { name: name.into(), payload: "".into(), coalesce: false }, FORWARD)
        .map(drop)
}

/// Waits for a user event, and returns its Lamport time.
fn receive_event(member: &mut Member, name: &str, advice: &str) -> Outcome<LamportTime> {
    let time = member.event(|event| match event {
        Event::User(event) if *event.name == *name => Some(event.ltime),
        _ => None,
    });
    Ok(time.ok_or(format!("a user event was not delivered. {advice}"))?)
}

fn start_query(member: &mut Member, timeout: Duration) -> Outcome<QueryId> {
    let params = QueryParams { name: "load".into(), ack: true, timeout, ..QueryParams::default() };
    match member.command(Command::Query(params.into()), FORWARD)? {
        Reply::QueryStarted { id, .. } => Ok(id),
        other => Err(format!("a query got the reply {other:?}. Keep each reply with its token").into()),
    }
}

fn until_answer(member: &mut Member, matches: impl Fn(&AnswerKind) -> bool) -> Option<()> {
    member.event(|event| matches!(event, Event::Answer(Answer { kind, .. }) if matches(kind)).then_some(()))
}

pub(crate) fn events(driver: &Driver) -> Outcome {
    let mut member = driver.start("a")?;
    send_event(&mut member, "deploy")?;
    receive_event(&mut member, "deploy", FORWARD).map(drop)
}

pub(crate) fn timers(driver: &Driver) -> Outcome {
    let (mut member, timeout) = (driver.start("a")?, Duration::from_secs(1));
    // A driver that reads its clock before it waits gives the query an outdated start time.
    std::thread::sleep(timeout / 2);
    let start = Instant::now();
    start_query(&mut member, timeout)?;
    until_answer(&mut member, |it| matches!(it, AnswerKind::Done { .. })).ok_or(
        "a query never timed out. Call poll_timeout after every input, and pass Input::Timeout with the current time when it is due",
    )?;
    ensure(
        start.elapsed() > timeout * 3 / 4,
        "a query timed out early. Read a monotonic clock for each input, and check its unit",
    )
}

pub(crate) fn seeds(driver: &Driver) -> Outcome {
    let mut member = driver.start("a")?;
    // A query's ID is the node's next random number.
    let first = start_query(&mut member, TIMEOUT)?.id;
    let second = start_query(&mut driver.restart(member)?, TIMEOUT)?.id;
    ensure(
        first != second,
        "two runs had the same seed, which repeats encryption nonces. Take it from the operating system",
    )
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

pub(crate) fn persistence(driver: &Driver) -> Outcome {
    let mut member = driver.start_with("a", |config| {
        (config.snapshot, config.events.order_within) = (true, Duration::from_millis(100));
        (config.registry.enabled, config.registry.durable, config.registry.generation) = (true, true, 1);
    })?;
    let (ids, confirm) =
        (["web-1", "web-2"], "Write each Output::Persist, and pass Input::Persisted if it has an ID");
    for id in ids {
        let service = Service { name: "web".into(), ..Service::default() };
        let register =
            RegistryCommand::Register { id: id.into(), service, checks: Vec::new(), replace_checks: false };
        member.command(Command::Registry(register.into()), confirm)?;
    }
    send_event(&mut member, "before")?;
    let before = receive_event(&mut member, "before", confirm)?;

    let mut member = driver.restart(member)?;
    let advice = "A restart has lost a registration. Append Persist::Registry to a file unless `replace` is set, and load that \
                  file into Restored::registrations";
    for id in ids {
        // This fails for an unknown service.
        let maintain = RegistryCommand::Maintain { service: Some(id.into()), reason: Some("restart".into()) };
        member.command(Command::Registry(maintain.into()), advice)?;
    }
    send_event(&mut member, "after")?;
    ensure(
        receive_event(&mut member, "after", confirm)? > before,
        "a restart has lost the event clock. Write Persist::Append, Events and Replace to one file, and pass it through \
         Restored::read to Node::restore",
    )
}

pub(crate) fn leave(driver: &Driver) -> Outcome {
    let (mut a, mut b) = driver.pair()?;
    let advice = "Keep the node running until it replies to Command::Leave, and send its last datagrams before you stop";
    b.command(Command::Leave, advice)?;
    b.stop()?;
    Ok(a.until_member(MemberEventKind::Leave, "b")
        .ok_or(format!("the other member saw no leave. {advice}"))?)
}
