//! Replicates 10 MB of properties among 20 members, with Tidings and with chitchat.
//!
//! ```text
//! properties [tidings] [chitchat-1000] [chitchat-200]
//! properties --cold-start SYSTEM
//! ```
//!
//! The number is chitchat's gossip interval in milliseconds. Without arguments, all three systems run in turn.
//! Each member is a process. The benchmark runs in a private Linux network namespace, where the kernel's counters
//! include no other program's traffic.
//!
//! Each member has a single-threaded tokio runtime and the system allocator. It owns 5,000 properties that resemble
//! indexing tasks, each with a 39-byte key and a 61-byte value. Tidings uses `Config::lan` with the default registry
//! limits. chitchat uses its compressed protocol. It joins through `ChitchatHandle::gossip` instead of a seed list, so
//! it makes no extra exchanges with seeds. Except in a cold start, its first 20 members are preloaded with each other's
//! properties, which shortens the untimed setup.
//!
//! The cluster settles for 30 s, and is then measured while idle for 30 s. Next, 15 members each change one property in
//! turn, and every other member reports when it can read the new value. Finally, five members without properties join
//! one at a time, and stay. A join counts only if all 100,000 keys and values are correct. That comparison is not part
//! of the time.

mod member;
mod process;
mod systems;

use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tidings_peers::results::record;

use crate::member::{MEMBERS, now_ms};
use crate::process::{Process, Traffic};
use crate::systems::System;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const CHANGES: usize = 15;
const JOINS: usize = 5;
/// Lets the retransmissions that follow the cluster's formation finish.
const SETTLE: Duration = Duration::from_secs(30);
/// One push/pull interval of Tidings, so that its periodic TCP traffic is included.
const IDLE: Duration = Duration::from_secs(30);

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["--member", system, index] => member::run(system.parse()?, index.parse()?),
        ["--isolated", "--cold-start", system] => measure_cold_start(system),
        ["--isolated", systems @ ..] => systems.iter().try_for_each(|system| measure(system)),
        [] => run_in_namespace(&["tidings", "chitchat-1000", "chitchat-200"]),
        arguments => run_in_namespace(arguments),
    }
}

fn run_in_namespace(arguments: &[&str]) -> Result<()> {
    for system in
        arguments.strip_prefix(&["--cold-start"]).filter(|rest| rest.len() == 1).unwrap_or(arguments)
    {
        system.parse::<System>()?;
    }
    let error = Command::new("unshare")
        .args(["--map-root-user", "--net", "sh", "-c", r#"ip link set lo up && exec "$0" --isolated "$@""#])
        .arg(std::env::current_exe()?)
        .args(arguments)
        .exec();
    Err(format!("cannot run unshare: {error}; install util-linux").into())
}

fn measure(system: &str) -> Result<()> {
    println!("{system}");
    let mut members = start_members(system)?;
    run_on_all(&mut members, "preload")?;
    run_on_all(&mut members, "join 0")?;
    sleep(SETTLE);
    measure_idle(&members)?;
    measure_changes(&mut members)?;
    measure_joins(system, &mut members)
}

/// Starts members that have only their own properties, and joins them all at once.
fn measure_cold_start(system: &str) -> Result<()> {
    report("cold start, ms", vec![run_on_all(&mut start_members(system)?, "join 0")?]);
    Ok(())
}

fn start_members(system: &str) -> Result<Vec<Process>> {
    (0..MEMBERS).map(|index| Process::start(system, index)).collect()
}

/// Returns the milliseconds until the last member has finished the command.
fn run_on_all(members: &mut [Process], command: &str) -> Result<f64> {
    let start = now_ms();
    members.iter_mut().try_for_each(|member| member.send(command))?;
    Ok(latest_reply(members)? - start)
}

fn measure_idle(members: &[Process]) -> Result<()> {
    let cpu_ms = || members.iter().map(Process::cpu_ms).sum::<Result<f64>>();
    let (before, cpu_before, start) = (Traffic::read()?, cpu_ms()?, Instant::now());
    sleep(IDLE);
    let (after, cpu_after) = (Traffic::read()?, cpu_ms()?);
    let member_seconds = start.elapsed().as_secs_f64() * members.len() as f64;
    for (label, total) in [
        ("idle member: bytes sent per second", after.bytes - before.bytes),
        ("idle member: UDP datagrams per second", after.udp_datagrams - before.udp_datagrams),
        ("idle member: TCP segments per second", after.tcp_segments - before.tcp_segments),
        ("idle member: CPU time per second, ms", cpu_after - cpu_before),
    ] {
        report(label, vec![total / member_seconds]);
    }
    for (label, field) in
        [("idle member: resident memory, MiB", "VmRSS:"), ("peak resident memory, MiB", "VmHWM:")]
    {
        report(label, members.iter().map(|member| member.memory_mib(field)).collect::<Result<_>>()?);
    }
    Ok(())
}

fn measure_changes(members: &mut [Process]) -> Result<()> {
    let mut times = Vec::new();
    for owner in 0..CHANGES {
        for member in members.iter_mut().filter(|member| member.index != owner) {
            member.send(&format!("watch {owner}"))?;
            member.reply()?;
        }
        pause_randomly();
        members[owner].send("change")?;
        let start = members[owner].reply()?;
        times.push(latest_reply(members.iter_mut().filter(|member| member.index != owner))? - start);
    }
    report("time until every member has a change, ms", times);
    Ok(())
}

/// New members stay in the cluster, so that no trial includes gossip to a failed member.
fn measure_joins(system: &str, members: &mut Vec<Process>) -> Result<()> {
    let (mut times, mut megabytes, mut drops, mut memory) = (vec![], vec![], vec![], vec![]);
    for seed in 0..JOINS {
        pause_randomly();
        let mut member = Process::start(system, members.len())?;
        let (before, start) = (Traffic::read()?, now_ms());
        member.send(&format!("join {seed}"))?;
        times.push(member.reply()? - start);
        let after = Traffic::read()?;
        megabytes.push((after.bytes - before.bytes) / 1e6);
        drops.push(after.udp_drops - before.udp_drops);
        memory.push(member.memory_mib("VmRSS:")?);
        members.push(member);
    }
    report("time until a new member has everything, ms", times);
    report("cluster traffic during a join, MB", megabytes);
    report("datagrams dropped during a join", drops);
    report("new member: resident memory, MiB", memory);
    Ok(())
}

/// Keeps trials from starting at the same point in a gossip interval.
fn pause_randomly() {
    sleep(Duration::from_millis(rand::random_range(200..1200)));
}

fn latest_reply<'a>(members: impl IntoIterator<Item = &'a mut Process>) -> Result<f64> {
    members.into_iter().try_fold(0.0, |latest, member| Ok(member.reply()?.max(latest)))
}

fn report(label: &str, mut samples: Vec<f64>) {
    samples.sort_by(f64::total_cmp);
    let count = samples.len();
    let median = samples[(count - 1) / 2].midpoint(samples[count / 2]);
    let (measurement, unit) = label.rsplit_once(", ").unwrap_or((label, ""));
    record("", measurement, median, unit);
    print!("  {label:44}{median:10.1}");
    if let [min, .., max] = samples[..] {
        print!("  (median of {count}, {min:.1} to {max:.1})");
    }
    println!();
}
