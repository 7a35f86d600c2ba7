//! L2, L5, L6, L8 and S4: checks of a converged cluster without faults.

use std::time::Duration;

use regex::Regex;
use tidings_core::{Event, MemberEventKind, Node, QueryParams, Refusal, Stats, Time};

use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Violation, exercised};

/// Once the cluster agrees, nothing may happen for this long.
pub(crate) const SETTLE: Duration = Duration::from_secs(60);
/// Maximum number of `SETTLE` periods to wait for one in which no record changes.
const PAUSES: u32 = 30;
/// Interval of convergence checks in the first minute; ten times longer afterwards.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Packets allowed per probe in a quiet cluster: a ping and an ack, plus the same for briefly unreachable members.
const QUIET_PACKETS: f64 = 3.0;

/// Checks that these converged hosts become quiet and can still communicate. `tainted` means that packets were forged
/// or corrupted.
pub(crate) fn last<R: Rider>(
    cluster: &mut Cluster<R>,
    living: &[HostId],
    tainted: bool,
) -> Result<(), Violation> {
    if living.len() > 1 {
        exercised!(cluster, L2, L5, L6, L8);
    }
    let (before, datagrams) = pause(cluster, living)?;
    let rate = datagrams as f64 / SETTLE.as_secs_f64();
    let probes = living.iter().map(|host| cluster.host(*host)).map(|host| {
        let is_fast = host.node().is_some_and(|node| node.members().has_fast_detection());
        f64::from(1 + u8::from(is_fast)) / host.config().probe.interval.as_secs_f64()
    });
    let most = QUIET_PACKETS * probes.sum::<f64>();
    if rate > most {
        let what = format!("the idle cluster sends {rate:.1} packets per second; the limit is {most:.1}");
        return Err(violation(cluster, invariant!(L5), living[0], what));
    }
    for (host, before) in living.iter().copied().zip(before) {
        at_rest(cluster, host, living, before, tainted)?;
    }
    // Send the event first, so that a host whose clock makes it reject the event has no time to correct the clock.
    spread(cluster, living)?;
    agree_on_time(cluster, living)
}

/// Waits for a minute that starts with empty queues and in which no record changes, at most [`PAUSES`] times.
/// Expired TTLs are gossiped, and after many changes queues take minutes to drain. Returns each host's event
/// count before that minute, and the datagrams sent in it.
fn pause<R: Rider>(cluster: &mut Cluster<R>, living: &[HostId]) -> Result<(Vec<usize>, u64), Violation> {
    let records = |cluster: &Cluster<R>| {
        let first = living.first().and_then(|host| cluster.host(*host).node());
        first.map(Node::registry).unwrap_or_default()
    };
    let mut passed = 0;
    loop {
        let received = living.iter().map(|host| cluster.host(*host).events().len()).collect();
        let (known, datagrams) = (records(cluster), sent(cluster, living));
        let is_drained = living
            .iter()
            .filter_map(|host| cluster.host(*host).node())
            .all(|node| queued(&node.stats()) == 0);
        cluster.try_run(SETTLE)?;
        passed += 1;
        if passed == PAUSES || is_drained && known.same(&records(cluster)) {
            return Ok((received, sent(cluster, living) - datagrams));
        }
    }
}

/// Number of datagrams that these hosts' nodes have sent.
fn sent<R: Rider>(cluster: &Cluster<R>, hosts: &[HostId]) -> u64 {
    let nodes = hosts.iter().filter_map(|host| cluster.host(*host).node());
    nodes.map(|node| node.metrics().datagrams_out).sum()
}

fn violation<R: Rider>(cluster: &Cluster<R>, invariant: &str, host: HostId, what: String) -> Violation {
    let members = vec![cluster.host(host).name().to_owned()];
    Violation { invariant: invariant.into(), at: cluster.now(), members, what }
}

/// L5 and L6 at one host: no new member events, a health score of 0, and empty queues. After forgeries, tags
/// may be corrected late.
fn at_rest<R: Rider>(
    cluster: &Cluster<R>,
    host: HostId,
    living: &[HostId],
    events_before: usize,
    tainted: bool,
) -> Result<(), Violation> {
    let runs = |name: &str| living.iter().any(|host| cluster.host(*host).name() == name);
    let knows = |host: &&HostId, name: &str| cluster.host(**host).member(name).is_some();
    let common = |name: &str| 2 * living.iter().filter(|host| knows(host, name)).count() > living.len();
    let of_members = |(_, event): &&(Time, Event)| match event {
        // The few hosts that still know a departed member, perhaps one behind a permanent fault, may learn late that it
        // left or was pruned. These transitions (failed, left, forgotten) happen once and never reverse. Hosts must
        // still agree on any member that most of them know.
        Event::Members(change) if matches!(change.kind, MemberEventKind::Leave | MemberEventKind::Reap) => {
            change.members.iter().any(|member| runs(member.name()) || common(member.name()))
        }
        Event::Members(change) => !tainted || change.kind != MemberEventKind::Update,
        _ => false,
    };
    let machine = cluster.host(host);
    if let Some((_, event)) = machine.events()[events_before..].iter().find(of_members) {
        return Err(violation(
            cluster,
            invariant!(L6),
            host,
            format!("the cluster is idle, but the node still delivered a member event: {event:?}"),
        ));
    }
    let Some(stats) = machine.node().map(Node::stats) else { return Ok(()) };
    if is_alone(&stats) {
        // An isolated host probes no one, so its health score cannot change.
        return Ok(());
    }
    if stats.health_score > 0 {
        let what = format!(
            "the node's local health score is still {} after an idle period, but should have returned to \
             0",
            stats.health_score
        );
        return Err(violation(cluster, invariant!(L6), host, what));
    }
    let queued = queued(&stats);
    if queued > 0 {
        return Err(violation(
            cluster,
            invariant!(L5),
            host,
            format!(
                "the node's gossip queues still hold {queued} messages after an idle period, but should be empty"
            ),
        ));
    }
    Ok(())
}

pub(crate) const fn is_alone(stats: &Stats) -> bool {
    stats.members - stats.failed - stats.left < 2
}

/// The number of pending broadcasts. Those of an isolated member wait for others to join, and do not count.
const fn queued(stats: &Stats) -> usize {
    if is_alone(stats) {
        return 0;
    }
    stats.member_queue + stats.intent_queue + stats.event_queue + stats.query_queue
}

/// L2: the event clocks converge. A member that gossip missed catches up at the next push/pull.
fn agree_on_time<R: Rider>(cluster: &mut Cluster<R>, living: &[HostId]) -> Result<(), Violation> {
    let start = cluster.now();
    loop {
        let shown = |host: &HostId| Some((cluster.host(*host).node()?.clocks()[1], *host));
        let times = || living.iter().filter_map(shown);
        let Some(((least, behind), (most, _))) = times().min().zip(times().max()) else { return Ok(()) };
        if least == most {
            return Ok(());
        }
        if cluster.now().since(start) > SETTLE * PAUSES {
            let what = format!(
                "the node's Lamport clock for events is stuck at {least}, while another node's clock has reached {most}"
            );
            return Err(violation(cluster, invariant!(L2), behind, what));
        }
        cluster.try_run(10 * POLL_INTERVAL)?;
    }
}

/// L8 and S4: an event reaches all members, and a query reaches all members that match its filters. The safety checkers
/// catch deliveries that violate a filter. Queries spread only by gossip, so a member may miss one query, but not all
/// of several.
fn spread<R: Rider>(cluster: &mut Cluster<R>, living: &[HostId]) -> Result<(), Violation> {
    let Some(sender) = living.last() else { return Ok(()) };
    let name = format!("peace at {}", cluster.now());
    cluster.event(*sender, &name, &[]);
    for _ in 0..QUERIES {
        let tags = vec![(FILTER.0.to_owned(), FILTER.1.to_owned())];
        cluster.query(*sender, QueryParams { name: name.clone(), tags, ..QueryParams::default() });
        cluster.try_run(POLL_INTERVAL)?;
    }
    cluster.try_run(SETTLE - QUERIES * POLL_INTERVAL)?;
    if let Some(host) = living.iter().find(|host| cluster.user_events(**host, &name).len() != 1) {
        return Err(violation(
            cluster,
            invariant!(L8),
            *host,
            "a user event did not reach the node, although no fault was active".into(),
        ));
    }
    let has_query = |host: HostId| {
        let events = cluster.host(host).events();
        events.iter().any(|(_, event)| matches!(event, Event::Query(query) if *query.name == *name))
    };
    // A host with too many open queries rejects some, and reports the rejection.
    let full = |host: HostId| {
        let since = |at: Time| cluster.now().since(at) <= SETTLE;
        let refused = |event: &Event| matches!(event, Event::Refused(refused) if matches!(refused.reason, Refusal::Full(_)));
        cluster.host(host).events().iter().any(|(at, event)| since(*at) && refused(event))
    };
    let filter = Regex::new(FILTER.1).expect("the filter is a valid regex");
    let passes = |host: HostId| {
        let own = cluster.host(host).node().and_then(|node| node.members().local().cloned());
        filter.is_match(own.map(|own| own.tags()).unwrap_or_default().get(FILTER.0).unwrap_or_default())
    };
    let wrong = |host: HostId| has_query(host) != passes(host) && !full(host);
    if let Some(host) = living.iter().find(|host| wrong(**host)) {
        let did = if has_query(*host) {
            "delivered a query although the query's filter excludes this node"
        } else {
            "did not receive a query although it matches the query's filter"
        };
        return Err(violation(
            cluster,
            invariant!(S4),
            *host,
            format!("the node {did}; no fault was active at the time"),
        ));
    }
    Ok(())
}

/// Number of test queries. A single query misses some host in about one run in a hundred.
const QUERIES: u32 = 5;
/// The filter of the test queries: the tag that the workload changes must be even or absent.
const FILTER: (&str, &str) = ("turn", "^$|^[0-9]*[02468]-");

#[cfg(test)]
mod tests {
    use tidings_core::wire::message::Suspect;

    use super::*;
    use crate::address;

    #[test]
    fn event_clocks_must_converge() {
        let mut cluster = Cluster::lan(4).seed(3).start();
        cluster.partition(&[3]).event(0, "tick", &[]);
        cluster.run(Duration::from_secs(1));
        assert_eq!(agree_on_time(&mut cluster, &[0, 1, 2]), Ok(()));
        let found = agree_on_time(&mut cluster, &[0, 1, 2, 3]).unwrap_err();
        assert_eq!((&*found.invariant, &*found.members), (invariant!(L2), &["n3".to_owned()][..]));
        assert_eq!(agree_on_time(cluster.heal(), &[0, 1, 2, 3]), Ok(()));
    }

    #[test]
    fn queued_member_updates_violate_quiescence() {
        let mut cluster = Cluster::lan(4).seed(3).start();
        let rest = |cluster: &Cluster| {
            at_rest(cluster, 0, &[0, 1, 2, 3], cluster.host(0).events().len(), false)
                .map_err(|it| it.invariant)
        };
        assert_eq!(rest(&cluster), Ok(()));
        let mut payload = Vec::new();
        Suspect { incarnation: 1, node: "n2", from: "n1" }.encode(&mut payload);
        cluster.inject(address(1), 0, &payload);
        assert_eq!(rest(&cluster), Err(invariant!(L5).into()));
    }
}
