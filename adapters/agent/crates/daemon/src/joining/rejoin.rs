//! Rejoins the members of the snapshot after a restart.

use std::net::SocketAddr;
use std::time::Duration;

use tidings_agent_config::AgentConfig;
use tidings_agent_member::control::Control;
use tidings_agent_member::persist::SnapshotMembers;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_core::{Command, CommandError, Seeds, Status};
use tidings_tokio::Error;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Members that are retried while this agent is alone.
const SEEDS: usize = 32;
/// Time after which the next member is tried as well if one does not answer.
const HEAD_START: Duration = Duration::from_millis(500);
/// Probe intervals that members which restart together have to come back, before they are reported as failed.
const GRACE_PROBES: u32 = 10;
/// In seconds.
const RETRY_PAUSES: [u64; 8] = [1, 1, 2, 4, 8, 15, 30, 30];
/// Maximum number of missing members listed in the warning.
const NAMES_MAX: usize = 8;

/// Rejoins in the background.
pub(crate) fn spawn(control: &Control, config: &AgentConfig, members: SnapshotMembers) {
    let SnapshotMembers { known, late } = members;
    if !known.is_empty() {
        let seeds = seeds(config, &known);
        task::spawn(run(control.clone(), known, seeds));
    }
    if let Some(members) = late {
        task::spawn(run_late(control.clone(), members, config.retry_interval));
    }
}

/// Rejoins the cluster, then reports the members that have not come back.
async fn run(control: Control, mut known: Vec<(String, SocketAddr)>, seeds: Option<Seeds>) {
    let node = control.node();
    let attempts = async {
        let has_configured_seeds = seeds.is_none();
        if rejoin(&control, known.clone(), seeds).await == Rejoined::NoAnswer && has_configured_seeds {
            task::spawn(retry_while_alone(control.clone(), addresses(&known)));
        }
    };
    tokio::join!(attempts, sleep(node.config().probe.interval * GRACE_PROBES));
    let before = node.view();
    if node.command(Command::ReportMissing).await.is_err() {
        return;
    }
    control.join_state().end_rejoin();
    let after = node.view();
    known.retain(|(name, _)| before.get(name).is_none() && after.get(name).is_some());
    if !known.is_empty() {
        let names: Vec<&str> = known.iter().take(NAMES_MAX).map(|(name, _)| name.as_str()).collect();
        let (count, names) = (known.len(), names.join(", "));
        control.log().warn(
            "serf",
            format_args!("Members in the snapshot that have not rejoined ({count}): {}", EscapedText(&names)),
        );
    }
}

/// Joins the members of a snapshot that appears after the start. Its clocks came too late to recognise old events, so none
/// is replayed.
async fn run_late(
    control: Control,
    members: oneshot::Receiver<Vec<(String, SocketAddr)>>,
    interval: Duration,
) {
    let Ok(mut members) = members.await else { return };
    members.retain(|(name, _)| *name != control.node().config().name);
    let is_cut_off = || members.iter().all(|(name, _)| control.node().view().get(name).is_none());
    while !members.is_empty() && is_cut_off() {
        if rejoin(&control, members.clone(), None).await != Rejoined::NoAnswer {
            return;
        }
        sleep(interval).await;
    }
}

fn addresses(members: &[(String, SocketAddr)]) -> Vec<String> {
    members.iter().take(SEEDS).map(|(name, addr)| format!("{name}/{addr}")).collect()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rejoined {
    Yes,
    NoAnswer,
    /// The node has left, or stopped.
    Stopped,
}

/// Tries the snapshot's members in staggered attempts until one answers. After a power cut that member may have just
/// started too, so members that it does not know are also tried. If none answers, `seeds` are retried while this agent is
/// alone.
async fn rejoin(control: &Control, known: Vec<(String, SocketAddr)>, seeds: Option<Seeds>) -> Rejoined {
    let (node, log) = (control.node(), control.log());
    let (mut attempts, mut left) = (JoinSet::new(), known.into_iter());
    // Remaining attempts after the first success; `None`: no success yet.
    let mut missing_left = None;
    loop {
        let next = match &mut missing_left {
            None => left.next(),
            Some(0) => None,
            Some(count) => {
                *count -= 1;
                left.find(|(name, _)| node.view().get(name).is_none())
            }
        };
        let is_last = next.is_none();
        if let Some((name, addr)) = next {
            log.info(
                "serf",
                format_args!("Attempting re-join to previously known node: {}: {addr}", EscapedText(&name)),
            );
            let node = node.clone();
            attempts.spawn(task::boxed(async move {
                let joined = node.rejoin(vec![format!("{name}/{addr}")]).await;
                (name, addr, joined)
            }));
        }
        let ended = match timeout(HEAD_START, attempts.join_next()).await {
            // Some are still being tried.
            Err(_) => continue,
            Ok(ended) => ended,
        };
        match ended {
            Some(Ok((name, addr, Ok(_)))) => {
                log.info(
                    "serf",
                    format_args!("Re-joined to previously known node: {}: {addr}", EscapedText(&name)),
                );
                missing_left.get_or_insert(SEEDS);
            }
            Some(Ok((.., Err(Error::Command(CommandError::Join(_) | CommandError::OnlyItself(_)))))) => {}
            Some(_) => return Rejoined::Stopped,
            None if is_last => break,
            None => {}
        }
    }
    if missing_left.is_some() {
        return Rejoined::Yes;
    }
    log.warn("serf", format_args!("Failed to re-join any previously known node"));
    if let Some(seeds) = seeds {
        let _ = node.seek(seeds).await;
    }
    Rejoined::NoAnswer
}

/// The configured seeds are usually servers. While those are down, clients that restart together can only find each other
/// this way. After the last attempt, the slower reconnects to failed members take over.
async fn retry_while_alone(control: Control, members: Vec<String>) {
    let node = control.node();
    for seconds in RETRY_PAUSES {
        sleep(Duration::from_secs(seconds)).await;
        if node.view().iter().filter(|it| it.status() == Status::Alive).count() != 1 {
            return;
        }
        let _ = node.rejoin(members.clone()).await;
    }
}

/// Seed addresses to retry if no member of the snapshot answers; `None`: the configuration has its own.
fn seeds(config: &AgentConfig, known: &[(String, SocketAddr)]) -> Option<Seeds> {
    let has_seeds = !(config.start_join.is_empty() && config.retry_join.is_empty());
    let mut seeds = Seeds::new(addresses(known), config.retry_interval);
    seeds.former_members = true;
    (!has_seeds).then_some(seeds)
}
