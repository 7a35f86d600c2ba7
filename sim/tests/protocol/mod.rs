//! The protocol as whole clusters keep it, in virtual time, one file a topic.
//!
//! Hosts know each other from the start unless a plan has `alone()`.

mod accidents;
mod actor_requests;
mod adoption;
mod blocked_paths;
mod catalog;
mod channels;
mod datacenters;
mod deploys;
mod detection;
mod doctor;
mod duplicates;
mod events;
mod fail;
mod fault_pairs;
mod first_join;
mod former_members;
mod full_catalog;
mod gossip;
mod hidden;
mod hostile;
mod intents;
mod join;
mod large;
mod leave;
pub(crate) mod lifecycle;
mod lost_writes;
mod names;
mod order;
mod outdated;
mod owners;
mod partition;
mod properties;
mod queries;
mod refute;
mod registry;
mod removal;
mod requests;
mod rings;
mod scale;
mod security;
mod seeds;
mod stalls;
mod unreachable;

use std::net::SocketAddr;
use std::time::Duration;

use tidings_core::{Command, CommandError, Event, Member, MemberEventKind, Node, Reply};
use tidings_sim::{Cluster, FaultKind, HostId, LinkPick, Pick, Purpose, SeededRng};
use tidings_test_support::reference as wire;

const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// An address that no host has.
fn outsider() -> SocketAddr {
    "10.66.6.6:7946".parse().expect("an address")
}

/// The node of a host that runs.
fn node(cluster: &Cluster, host: HostId) -> &Node {
    cluster.host(host).node().expect("its process runs")
}

/// What a host holds of a member that need not be a host of the simulator's.
fn held(cluster: &Cluster, at: HostId, name: &str) -> Option<Member> {
    node(cluster, at).view().get(name).cloned()
}

/// The members in the events of this kind that a host delivered, with repetitions.
fn reported_members(cluster: &Cluster, at: HostId, kind: MemberEventKind) -> Vec<String> {
    let changes = cluster.host(at).events().iter().filter_map(|(_, event)| match event {
        Event::Members(changes) if changes.kind == kind => Some(&changes.members),
        _ => None,
    });
    changes.flatten().map(|member| member.name().to_owned()).collect()
}

#[track_caller]
fn assert_reported_once(cluster: &Cluster, hosts: &[HostId], kind: MemberEventKind, of: HostId) {
    let name = cluster.host(of).name();
    for host in hosts {
        let times =
            reported_members(cluster, *host, kind).iter().filter(|received| *received == name).count();
        assert_eq!(times, 1, "n{host} reported {kind} of {name} {times} times");
    }
}

#[track_caller]
fn assert_never_reported(cluster: &Cluster, kind: MemberEventKind) {
    for host in 0..cluster.hosts().len() {
        let names = reported_members(cluster, host, kind);
        assert!(names.is_empty(), "n{host} reported {kind} of {names:?}");
    }
}

#[track_caller]
fn assert_no_open_streams(cluster: &Cluster) {
    for host in cluster.living() {
        let open: Vec<_> = cluster.host(host).streams().collect();
        assert!(open.is_empty(), "n{host} holds streams open: {open:?}");
    }
}

/// From now on no datagram gets from one host to another; streams do.
fn cut_datagrams(cluster: &mut Cluster, from: HostId, to: HostId) {
    let links = LinkPick { from: Pick::These(vec![from]), to: Pick::These(vec![to]), both: false };
    cluster.trouble(secs(100_000), FaultKind::Block { datagrams: true, streams: false, links }).run(ms(0));
}

/// A host makes another leave, which need not be one of the simulator's.
fn force_leave(cluster: &mut Cluster, by: HostId, node: &str, prune: bool) -> Result<Reply, CommandError> {
    cluster.ask(by, Command::ForceLeave { node: node.into(), prune })
}

/// A test's own random numbers, apart from those of the cluster.
fn draw(seed: u64) -> SeededRng {
    SeededRng::of(seed, Purpose::Work, 0)
}

fn random_bytes(draw: &mut SeededRng, count: usize) -> Vec<u8> {
    (0..count).map(|_| draw.u64() as u8).collect()
}
