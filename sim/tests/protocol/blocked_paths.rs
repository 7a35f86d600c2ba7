//! Catalog changes reach the members behind firewalls and narrow paths.

use std::time::Duration;

use tidings_core::registry::check::Health;
use tidings_core::registry::command::RegistryCommand;
use tidings_sim::registry::Registration;
use tidings_sim::{Cluster, FaultKind, HostId, LinkPick, Pick};

use crate::protocol::registry::{agree, all, write};
use crate::protocol::{draw, ms, node, random_bytes, secs};
use crate::support::each_seed;

const OWNER: HostId = 0;
const READER: HostId = 1;
/// Longer than any test needs the fault.
const FAULT_LASTS: Duration = secs(30);

/// Text that compression cannot shrink.
pub(super) fn noise(seed: u64, len: usize) -> String {
    random_bytes(&mut draw(seed), len).into_iter().map(|byte| char::from(b'!' + byte % 94)).collect()
}

pub(super) fn instance(name: &str, tag_bytes: usize) -> Registration {
    Registration::of(name).tags(&[&noise(1, tag_bytes)]).ttl(secs(3600))
}

pub(super) fn report(cluster: &mut Cluster, host: HostId, name: &str, status: Health, output_bytes: usize) {
    let (check, output) = (format!("ttl:{name}").into(), noise(status as u64 + 2, output_bytes));
    write(cluster, host, RegistryCommand::Report { check, status, output });
}

fn links(from: Option<HostId>, to: Option<HostId>) -> LinkPick {
    let pick = |host: Option<HostId>| host.map_or(Pick::All, |host| Pick::These(vec![host]));
    LinkPick { from: pick(from), to: pick(to), both: false }
}

fn no_udp(from: Option<HostId>, to: Option<HostId>) -> FaultKind {
    FaultKind::Block { datagrams: true, streams: false, links: links(from, to) }
}

pub(super) fn no_tcp(from: Option<HostId>, to: Option<HostId>) -> FaultKind {
    FaultKind::Block { datagrams: false, streams: true, links: links(from, to) }
}

fn narrow(from: Option<HostId>, to: Option<HostId>) -> FaultKind {
    FaultKind::Mtu { bytes: 1252, links: links(from, to) }
}

/// The periodic sync is off, so it cannot hide a lost change.
fn start(members: usize, seed: u64, tag_bytes: usize, fault: &FaultKind) -> Cluster {
    let plan = Cluster::lan(members).seed(seed).keep_events(false).registry();
    let mut cluster = plan.configure(|_, config| config.push_pull.interval = None).start();
    cluster.have_registered(|_| Vec::new()).register(OWNER, instance("web", tag_bytes));
    cluster.run(secs(20)).trouble(FAULT_LASTS, fault.clone()).run(secs(3));
    cluster
}

#[test]
fn a_status_arrives_within_three_seconds_over_udp_or_tcp() {
    let rejected = |from, to| FaultKind::Reject { links: links(from, to) };
    for (fault, carries_output) in [
        (no_udp(None, Some(READER)), true),
        (no_udp(Some(OWNER), None), true),
        (no_udp(None, None), true),
        (narrow(None, Some(READER)), true),
        (narrow(Some(OWNER), None), true),
        (narrow(None, None), true),
        (rejected(None, Some(OWNER)), true),
        (rejected(Some(READER), None), true),
        (no_tcp(None, None), false),
    ] {
        for (seed, (tags, output)) in (0..).zip([(10, 10), (10, 1200), (10, 3000), (1800, 10), (1800, 3000)])
        {
            let mut cluster = start(20, seed, tags, &fault);
            for status in [Health::Critical, Health::Passing] {
                report(&mut cluster, OWNER, "web", status, output);
                let case = format!("{status} with {tags} and {output} bytes: {fault:?}");
                assert!(cluster.run(secs(3)).all_hold_health(OWNER, "web", Some(status)), "{case}");
                assert!(!carries_output || agree(&cluster, &all(&cluster)), "{case}");
            }
        }
    }
}

#[test]
fn a_deploy_passes_a_narrow_path() {
    each_seed(0..6, |seed| {
        let mut cluster = start(11, seed, 10, &narrow(None, (seed % 2 == 0).then_some(READER)));
        // Eight instances every 250 ms, each of which must be everywhere 3 s later.
        for round in 0..52_usize {
            for host in (0..8).filter(|_| round < 40) {
                cluster.register(host, instance(&format!("s{round}"), 100));
            }
            if let Some(due) = round.checked_sub(12) {
                assert!(cluster.all_see(&format!("s{due}"), &Vec::from_iter(0..8)), "round {due}");
            }
            cluster.run(ms(250));
        }
    });
}

#[test]
fn constant_changes_cause_at_most_four_comparisons_a_second_and_none_after_the_fault() {
    let mut cluster = start(10, 1, 10, &no_udp(None, None));
    let syncs_in_ten_seconds = |cluster: &mut Cluster| {
        let before = node(cluster, READER).metrics().registry_syncs;
        for status in [Health::Critical, Health::Passing].into_iter().cycle().take(200) {
            cluster.run(ms(50)).refresh(OWNER, "web", status);
        }
        node(cluster, READER).metrics().registry_syncs - before
    };
    assert!((10..=41).contains(&syncs_in_ten_seconds(&mut cluster)));
    assert!(node(&cluster, READER).catalog_status().is_tcp_only);
    assert_eq!(syncs_in_ten_seconds(cluster.run(FAULT_LASTS)), 0);
    let status = node(&cluster, READER).catalog_status();
    assert_eq!((status.is_tcp_only, status.stale_for), (false, None));
}

#[test]
fn a_member_that_cannot_fetch_an_instance_says_so_and_drops_it_when_it_fails() {
    let mut cluster = start(5, 1, 1800, &no_tcp(None, None));
    cluster.register(OWNER, instance("web", 1800).port(81));
    assert!(cluster.run(secs(15)).all_hold_health(OWNER, "web", Some(Health::Passing)));
    assert!(node(&cluster, READER).catalog_status().stale_for > Some(secs(10)));
    report(&mut cluster, OWNER, "web", Health::Critical, 10);
    assert_eq!(cluster.run(secs(3)).health(READER, OWNER, "web"), None);
    report(cluster.run(FAULT_LASTS), OWNER, "web", Health::Passing, 10);
    assert!(cluster.run(secs(3)).all_hold_health(OWNER, "web", Some(Health::Passing)));
    assert_eq!(node(&cluster, READER).catalog_status().stale_for, None);
}

#[test]
fn a_member_without_any_path_reports_a_stale_catalog() {
    let mut cluster = start(20, 1, 10, &no_udp(None, Some(READER)));
    cluster.trouble(10 * FAULT_LASTS, no_tcp(None, None)).run(secs(25));
    assert!(node(&cluster, READER).catalog_status().stale_for > Some(secs(10)));
    cluster.run(12 * FAULT_LASTS);
    assert_eq!(node(&cluster, READER).catalog_status().stale_for, None);
}
