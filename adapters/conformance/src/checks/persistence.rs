//! The check of the files that a node keeps across restarts.

use std::fs;
use std::io::{self, Write as _};
use std::time::Duration;

use tidings_core::registry::command::{RegistryCommand, RegistryError};
use tidings_core::registry::service::Service;
use tidings_core::{Command, CommandError, Config, KeyCommand, LamportTime, Reply, Restored, log};

use super::application::{FORWARD, receive_event, send_event, start_query};
use crate::files::{OldFile, contains};
use crate::member::{Driver, Member, Outcome, TIMEOUT, ensure, retry, wait};

const CONFIRM: &str = "Write each Output::Persist, and pass Input::Persisted if it has an ID";
const LOAD_LOG: &str = "Append Persist::Registry to a file unless `replace` is set, and load that whole file into \
                        Restored::registrations";
const LOAD_SNAPSHOT: &str = "Write Persist::Append, Events and Replace to one file, and pass all of it through Restored::read \
                             to Node::restore";
const REPLACE: &str = "To replace a file, create or truncate a temporary file, write it, and rename it. Then append to the new file";

const NO_SNAPSHOT: &str =
    "the data directory has no single file with the bytes of Persist::Append and Events";
const NO_LOG: &str = "the data directory has no single file with the bytes of Persist::Registry";

/// Tells the user of a step that could not run. Unlike `eprintln!`, this also shows in a test that passes.
fn skip(step: &str, reason: &str) -> Outcome {
    Ok(writeln!(io::stderr(), "Persistence: did not check {step}, because {reason}")?)
}

pub(crate) fn check(driver: &Driver) -> Outcome {
    // One at a time, because the node allows only 10 s for a write, and the disk may be busy.
    [restarts, shrinking_log, shrinking_snapshot, failing_writes, gossip_keys]
        .iter()
        .try_for_each(|it| it(driver))
}

fn durable(config: &mut Config) {
    (config.snapshot, config.events.order_within) = (true, Duration::from_millis(100));
    (config.registry.enabled, config.registry.durable, config.registry.generation) = (true, true, 1);
    // After this time, the node stops waiting for the write of events or gossip keys.
    config.leave.broadcast_timeout = 8 * TIMEOUT;
}

/// Registers an instance of about `kilobytes`. Its ID also serves to find it in a file.
fn register(id: &str, kilobytes: usize) -> Command {
    let tags = (0..kilobytes * 5).map(|n| format!("{id}{n:>190}").as_str().into()).collect();
    let service = Service { name: "web".into(), tags, ..Service::default() };
    let register =
        RegistryCommand::Register { id: id.into(), service, checks: Vec::new(), replace_checks: false };
    Command::Registry(register.into())
}

fn deregister(id: &str) -> Command {
    Command::Registry(RegistryCommand::Deregister(id.into()).into())
}

fn is_registered(member: &mut Member, id: &str) -> Outcome<bool> {
    let maintain = RegistryCommand::Maintain { service: Some(id.into()), reason: None };
    let token = member.submit(Command::Registry(maintain.into()));
    match member.reply(token).ok_or(format!("a change to a registration got no reply. {CONFIRM}"))? {
        Ok(_) => Ok(true),
        Err(CommandError::Registry(RegistryError::UnknownService(_))) => Ok(false),
        Err(error) => Err(format!("a change to a registration failed: {error}. {CONFIRM}").into()),
    }
}

/// Starts a query, and then sends an event and waits for it. Returns their Lamport times.
fn advance_clocks(member: &mut Member) -> Outcome<(LamportTime, LamportTime)> {
    let query = start_query(member, TIMEOUT)?.ltime;
    send_event(member, "deploy")?;
    Ok((query, receive_event(member, "deploy", CONFIRM)?))
}

/// Checks that the clocks have resumed after the times `before`, and advances them.
fn resume_clocks(
    member: &mut Member,
    before: (LamportTime, LamportTime),
    what: &str,
    advice: &str,
) -> Outcome<(LamportTime, LamportTime)> {
    let after = advance_clocks(member)?;
    ensure(after.1 > before.1, &format!("{what} has lost the event clock. {advice}"))?;
    ensure(after.0 > before.0, &format!("{what} has lost the query clock. {advice}"))?;
    Ok(after)
}

/// Runs a member long enough that its clocks cannot pass these times by starting again from zero.
fn start_with_clocks(driver: &Driver) -> Outcome<(Member, (LamportTime, LamportTime))> {
    let mut member = driver.start_with("a", durable)?;
    advance_clocks(&mut member)?;
    advance_clocks(&mut member)?;
    let clocks = advance_clocks(&mut member)?;
    Ok((member, clocks))
}

fn restarts(driver: &Driver) -> Outcome {
    let (mut member, mut clocks) = start_with_clocks(driver)?;
    let (ids, mut unwritten) = (["web-first", "web-second", "web-third"], Vec::new());
    for id in ids {
        member.command(register(id, 0), CONFIRM)?;
        unwritten.extend((!member.dir.contains(id)).then_some(id));
    }
    // Only the order of these writes decides what remains.
    let burst = (0..4).flat_map(|_| {
        [register("web-gone", 0), deregister(ids[2]), deregister("web-gone"), register(ids[2], 0)]
    });
    for token in member.submit_all(burst) {
        // On a busy disk, the node may give up waiting for the end of the queue, but the writes continue.
        let _ = member.reply(token).ok_or(format!("a registration in a burst got no reply. {CONFIRM}"))?;
    }
    retry(
        || Ok(member.command(register(ids[0], 1), CONFIRM).is_ok()),
        &format!("writes failed after a burst. {CONFIRM}"),
    )?;
    member.stop()?;
    ensure(
        !unwritten.iter().any(|id| member.dir.contains(id)),
        "a registration was confirmed before it was in a file, so a crash would lose it. Write, flush and sync before you pass \
         Input::Persisted",
    )?;

    let opening = "Opening a file must not truncate it";
    for (what, runs, log_advice, snapshot_advice) in
        [("a restart", 1, LOAD_LOG, LOAD_SNAPSHOT), ("a restart after an idle run", 2, opening, opening)]
    {
        for _ in 0..runs {
            member = driver.restart(member)?;
        }
        ensure(
            !is_registered(&mut member, "web-gone")?,
            &format!("{what} has revived a removed instance. Write in the order of the outputs"),
        )?;
        for id in ids {
            ensure(
                is_registered(&mut member, id)?,
                &format!("{what} has lost a registration. {log_advice}"),
            )?;
        }
        clocks = resume_clocks(&mut member, clocks, what, snapshot_advice)?;
    }
    flushed_leave(member)
}

fn is_snapshot(bytes: &[u8]) -> bool {
    let restored = Restored::read(bytes, true, usize::MAX);
    restored.event_clock.0 > 0 && restored.ignored == 0 && !restored.torn
}

fn flushed_leave(mut member: Member) -> Outcome {
    let Some(path) = member.dir.find_one(is_snapshot) else {
        return skip("whether a leave reaches the disk", NO_SNAPSHOT);
    };
    member.command(Command::Leave, FORWARD)?;
    let has_left = || fs::read(&path).ok().filter(|bytes| Restored::read(bytes, true, usize::MAX).left);
    Ok(wait(has_left).map(drop).ok_or(
        "a leave did not reach the snapshot file, so the member would rejoin after a crash. Write Persist::Append at once if \
         `flush` is set",
    )?)
}

/// The first write of each run replaces the log, here with a much shorter one.
fn shrinking_log(driver: &Driver) -> Outcome {
    let mut member = driver.start_with("a", durable)?;
    let large = ["web-outdated-1", "web-outdated-2", "web-outdated-3", "web-outdated-4"];
    for id in large {
        member.command(register(id, 40), CONFIRM)?;
    }
    let mut member = driver.restart(member)?;
    for id in large {
        ensure(
            is_registered(&mut member, id)?,
            &format!("a restart has lost part of a large log. {LOAD_LOG}"),
        )?;
    }
    for id in large {
        member.command(deregister(id), CONFIRM)?;
    }
    member.stop()?;
    let old = member.dir.find_one(|bytes| bytes.starts_with(&log::HEADER)).map(OldFile::new).transpose()?;

    let (mut member, small) = (driver.restart(member)?, ["web-replacing", "web-appended"]);
    for id in small {
        member.command(register(id, 0), REPLACE)?;
    }
    member.stop()?;
    if let Some(old) = old
        && let Ok(bytes) = fs::read(&old.path)
        && contains(&bytes, small[0])
    {
        ensure(
            !contains(&bytes, "web-outdated"),
            &format!("old content remained in a replaced log, so removed instances can return. {REPLACE}"),
        )?;
        ensure(
            !old.is_in_place(),
            &format!("the log was overwritten in place, so a crash can destroy it. {REPLACE}"),
        )?;
    } else {
        skip("how the log is replaced", NO_LOG)?;
    }
    let mut member = driver.restart(member)?;
    for (ids, expected) in [(&small[..], true), (&large[..], false)] {
        for id in ids {
            ensure(
                is_registered(&mut member, id)? == expected,
                &format!("a restart has undone a change that followed a replacement of the log. {REPLACE}"),
            )?;
        }
    }
    Ok(())
}

/// The node replaces a snapshot of more than 128 KiB. Reaching that size would take thousands of synced writes, so this adds
/// outdated lines to the file instead.
fn shrinking_snapshot(driver: &Driver) -> Outcome {
    let (mut member, clocks) = start_with_clocks(driver)?;
    member.stop()?;
    let Some(path) = member.dir.find_one(is_snapshot) else {
        return skip("how the snapshot is replaced", NO_SNAPSHOT);
    };
    let history = "event-clock: 0\n".repeat(20_000);
    fs::write(&path, [history.as_bytes(), &fs::read(&path)?].concat())?;
    let old = OldFile::new(path)?;

    let mut member = driver.restart(member)?;
    resume_clocks(&mut member, clocks, "a restart with a large snapshot", LOAD_SNAPSHOT)?;
    let clocks = advance_clocks(&mut member)?;
    member.stop()?;
    ensure(
        !fs::read(&old.path).is_ok_and(|bytes| contains(&bytes, &history[..150])),
        &format!("old content remained in the snapshot after Persist::Replace. {REPLACE}"),
    )?;
    ensure(
        !old.is_in_place(),
        &format!("the snapshot was overwritten in place, so a crash can destroy it. {REPLACE}"),
    )?;
    resume_clocks(&mut driver.restart(member)?, clocks, "a restart after Persist::Replace", REPLACE).map(drop)
}

fn failing_writes(driver: &Driver) -> Outcome {
    let mut member = driver.start_with("a", durable)?;
    member.command(register("web-before", 0), CONFIRM)?;
    let (dir, report) =
        (member.dir.clone(), "Pass a failed write as an error in Input::Persisted, and keep running");
    let is_readable = dir.contains("web-before");
    let outage = || {
        // Appends to an open file still succeed, but the node replaces a log that has grown by 64 KiB.
        for id in ["web-during-1", "web-during-2", "web-during-3", "web-during-4"] {
            let token = member.submit(register(id, 40));
            if member
                .reply(token)
                .ok_or(format!("a registration got no reply while writes failed. {report}"))?
                .is_err()
            {
                break;
            }
            ensure(
                !is_readable || dir.contains(id),
                &format!("a registration was confirmed although its write failed. {report}"),
            )?;
        }
        let failed = |_| format!("the member stopped while its snapshot could not be written. {report}");
        start_query(&mut member, TIMEOUT).map_err(failed)?;
        send_event(&mut member, "deploy").map_err(failed)?;
        receive_event(&mut member, "deploy", report).map(drop)
    };
    match dir.while_unavailable::<Outcome>(outage)?.transpose()? {
        None => skip("failing writes", "the data directory could not be moved away")?,
        Some(()) if !is_readable => {
            skip("whether a write is confirmed too early, or although it failed", NO_LOG)?
        }
        Some(()) => {}
    }

    let advice = "Pass Input::Persisted for a failed write too, and try each later write again";
    retry(
        || Ok(member.command(register("web-after", 0), advice).is_ok()),
        &format!("writes kept failing after the disk had recovered. {advice}"),
    )?;
    let mut member = driver.restart(member)?;
    ensure(
        is_registered(&mut member, "web-before")? && is_registered(&mut member, "web-after")?,
        &format!("a restart after failed writes has lost a confirmed registration. {REPLACE}"),
    )
}

/// A driver need not save gossip keys, but then it must not confirm that it has.
fn gossip_keys(driver: &Driver) -> Outcome {
    let mut member = driver.start_with("a", |config| {
        durable(config);
        (config.security.keys, config.security.persist_keyring) = (vec![vec![1; 16].into()], true);
        // The peer's pings are not encrypted.
        (config.security.verify_incoming, config.security.verify_outgoing) = (false, false);
        config.queries.timeout_mult = 1000;
    })?;
    let token = member.submit(Command::Keys(KeyCommand::Install(vec![2; 16].into())));
    let advice =
        "Save Persist::Keyring and load it into Config::security.keys, or pass an error in Input::Persisted";
    if member.reply(token).ok_or(format!("a new gossip key got no reply. {advice}"))?.is_err() {
        return Ok(());
    }
    let listed = driver.restart(member)?.command(Command::Keys(KeyCommand::List), FORWARD)?;
    ensure(
        matches!(listed, Reply::Keys(report) if report.keys.len() == 2),
        &format!("a restart has lost a confirmed gossip key. {advice}"),
    )
}
