//! A client that leaks registrations harms only its own host.

use tidings_core::registry::check::{Check, Health};
use tidings_core::registry::command::{RegistryCommand, RegistryError, Write};
use tidings_core::registry::node::NodeInfo;
use tidings_core::{Command, CommandError};
use tidings_sim::{Cluster, HostId};

use crate::protocol::blocked_paths::{instance, report};
use crate::protocol::registry::{agree, all, web, write};
use crate::protocol::{ms, node, secs};
use crate::support::each_seed;

const LIMIT: usize = 400_000;
const LEAKER: HostId = 0;

/// With a higher limit than the others, the leaking host acts like a release that has no share.
fn leaking(seed: u64, leaker_limit: usize) -> Cluster {
    let plan = Cluster::lan(4).seed(seed).registry().configure(|host, config| {
        config.registry.records_bytes_max = if host == LEAKER { leaker_limit } else { LIMIT };
    });
    let mut cluster = plan.start();
    cluster.have_registered(|_| Vec::new()).register(1, instance("web", 10));
    report(&mut cluster, 1, "web", Health::Passing, 100);
    for i in 0..900 {
        cluster.run(ms(5)).register(LEAKER, instance(&format!("leak{i}"), 100));
    }
    cluster.run(secs(5));
    cluster
}

#[test]
fn an_owner_past_its_share_rejects_growth_but_keeps_serving_what_it_has() {
    let mut cluster = leaking(1, LIMIT);
    let before = node(&cluster, LEAKER).catalog_status();
    assert!((LIMIT / 5..=LIMIT / 4).contains(&before.own_bytes), "{before:?}");
    assert_eq!(node(&cluster, 2).registry().largest_owner(), Some(("n0".into(), before.own_bytes)));
    cluster.crash(LEAKER).reconfigure(LEAKER, |it| it.registry.records_bytes_max = LIMIT / 2).restart(LEAKER);
    assert_eq!(node(cluster.run(secs(60)), LEAKER).catalog_status().own_bytes, before.own_bytes);
    let property = Command::SetProperty { key: "new".into(), value: Some("v".into()) };
    let register = |name, bytes| Command::Registry(instance(name, bytes).command().into());
    for command in [register("new", 10), register("leak0", 200), property] {
        let error = cluster.ask(LEAKER, command).unwrap_err();
        assert!(matches!(error, CommandError::Registry(RegistryError::OverShare { .. })), "{error}");
        assert!(error.to_string().contains("records_bytes_max"));
    }
    write(&mut cluster, LEAKER, instance("leak0", 100).command());
    report(&mut cluster, LEAKER, "leak1", Health::Critical, 4000);
    let (service, reason) = (Some("leak2".into()), Some(String::new()));
    write(&mut cluster, LEAKER, RegistryCommand::Maintain { service, reason });
    for name in ["leak1", "leak2"] {
        assert!(cluster.run(secs(1)).all_hold_health(LEAKER, name, Some(Health::Critical)));
    }
    assert!(node(&cluster, LEAKER).catalog_status().own_bytes < before.own_bytes + 1500);
}

#[test]
fn a_full_member_keeps_every_status_and_evicts_only_from_the_leaking_owner() {
    each_seed(0..3, |seed| {
        let mut cluster = leaking(seed, 100 * LIMIT);
        for i in 0..30 {
            cluster.register(1, instance(&format!("new{i}"), 100));
            assert!(cluster.run(ms(100)).all_hold_health(1, &format!("new{i}"), Some(Health::Passing)));
        }
        for (status, output) in [(Health::Critical, 950), (Health::Passing, 4000), (Health::Warning, 4000)] {
            for (owner, name) in [(1, "web"), (LEAKER, "leak0")] {
                report(&mut cluster, owner, name, status, output);
                assert!(cluster.run(secs(1)).all_hold_health(owner, name, Some(status)), "{name} {status}");
            }
        }
        let status = node(&cluster, 2).catalog_status();
        assert!(
            status.bytes <= LIMIT && status.evicted_records > 0 && status.dropped_outputs > 0,
            "{status:?}"
        );
        assert_eq!(status.evicted_owners, ["n0".into()]);
        assert!(cluster.catalog(2).nodes().all(|it| it.services().count() == it.checks().count()));

        let syncs =
            |c: &Cluster| all(c).into_iter().map(|host| node(c, host).metrics().registry_syncs).sum::<u64>();
        let before = syncs(cluster.run(secs(120)));
        assert_eq!(syncs(cluster.run(secs(120))), before, "nothing is fetched again");

        (0..700).for_each(|i| _ = cluster.run(ms(5)).deregister(LEAKER, &format!("leak{i}")));
        assert!(agree(cluster.run(secs(20)), &[0, 1, 2, 3]));
        let status = node(&cluster, 2).catalog_status();
        assert_eq!((status.evicted_records, status.dropped_outputs), (0, 0));
    });
}

#[test]
fn the_share_counts_the_tags_of_each_check_once() {
    let external = |tag_bytes, has_check: bool| {
        let info = Some(NodeInfo { address: "10.9.9.1".into(), ..NodeInfo::default() });
        let service = Some(("web".into(), web(&"t".repeat(tag_bytes))));
        let check = has_check.then(|| ("c".into(), Check { service_id: "web".into(), ..Check::default() }));
        RegistryCommand::Write(Write { node: "db".into(), info, service, checks: Vec::from_iter(check) })
    };
    for (first, second) in [
        (instance("web", 10).command(), instance("web", 9000).command()),
        (external(10, true), external(9000, false)),
        (external(10, false), external(9000, true)),
    ] {
        let size_with = |share: usize| {
            let plan =
                Cluster::lan(1).registry().configure(|_, it| it.registry.records_bytes_max = 4 * share);
            let mut cluster = plan.start();
            write(&mut cluster, 0, first.clone());
            let result = cluster.ask(0, Command::Registry(second.clone().into()));
            result.ok().map(|_| node(&cluster, 0).catalog_status().own_bytes)
        };
        let size = size_with(LIMIT).unwrap();
        assert_eq!([size_with(size), size_with(size - 1)], [Some(size), None]);
    }
}
