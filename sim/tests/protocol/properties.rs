//! Properties: each member's values reach all members with a registry, and no catalog.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::registry::catalog::Catalog;
use tidings_core::registry::command::{Erase, Erased, RegistryCommand, RegistryError, Write};
use tidings_core::registry::node::NodeInfo;
use tidings_core::{Command, CommandError, Event, Reply};
use tidings_sim::{Cluster, FaultKind, HostId, Pick};

use crate::protocol::registry::cluster;
use crate::protocol::{force_leave, ms, node, secs};
use crate::support::each_seed;

pub(super) fn set(
    cluster: &mut Cluster,
    host: HostId,
    key: &str,
    value: Option<&str>,
) -> Result<Reply, CommandError> {
    cluster.ask(host, Command::SetProperty { key: key.into(), value: value.map(Into::into) })
}

/// The property `load` of each member, as a host reads it.
fn loads(cluster: &Cluster, host: HostId) -> BTreeMap<String, String> {
    let registry = node(cluster, host).registry();
    let names = cluster.hosts().iter().map(|host| host.name());
    names.filter_map(|name| Some((name.into(), registry.property(name, "load")?.into()))).collect()
}

/// The same, from its events alone. Each of them must be a change.
fn loads_by_events(cluster: &Cluster, host: HostId) -> BTreeMap<String, String> {
    let mut loads = BTreeMap::new();
    for (_, event) in cluster.host(host).events() {
        let Event::Property { member, value, .. } = event else { continue };
        let before = match value {
            Some(value) => loads.insert(member.to_string(), value.to_string()),
            None => loads.remove(&**member),
        };
        assert_ne!(before.as_deref(), value.as_deref(), "n{host}: {event:?}");
    }
    loads
}

#[test]
fn all_members_agree_after_a_partition_in_which_both_sides_wrote() {
    each_seed(0..5, |seed| {
        let mut cluster = Cluster::lan(12).seed(seed).registry().keep_events(true).start();
        let mut expected = BTreeMap::new();
        for host in 0..12 {
            set(&mut cluster, host, "load", Some("")).unwrap();
            expected.insert(format!("n{host}"), String::new());
        }
        cluster.eventually(secs(1), |c| (0..12).all(|host| loads(c, host) == expected));

        cluster.partition(&[0, 1, 2, 3, 4]).run(secs(30));
        expected.clear();
        for host in 0..12 {
            let value = (host % 4 > 0).then(|| host.to_string());
            set(&mut cluster, host, "load", value.as_deref()).unwrap();
            set(&mut cluster, host, "load", value.as_deref()).unwrap();
            expected.extend(value.map(|value| (format!("n{host}"), value)));
        }
        cluster
            .run(secs(60))
            .heal()
            .eventually(secs(120), |c| (0..12).all(|host| loads(c, host) == expected));
        assert!((0..12).all(|host| loads_by_events(&cluster, host) == expected));
    });
}

#[test]
fn properties_end_with_their_run_unless_the_registry_is_durable() {
    for durable in [false, true] {
        let plan = Cluster::lan(3).registry().configure(|_, config| config.registry.durable = durable);
        let mut cluster = plan.keep_events(true).start();
        set(&mut cluster, 1, "load", Some("1")).unwrap();
        cluster.run(secs(2)).crash(1).run(secs(60));
        assert_eq!(loads(&cluster, 0).len(), 1, "those of a failed member stay");
        cluster.restart(1).run(secs(90));
        for loads in [loads(&cluster, 0), loads(&cluster, 1), loads_by_events(&cluster, 0)] {
            assert_eq!(loads.len(), usize::from(durable));
        }
        cluster.crash(1).run(secs(30));
        force_leave(&mut cluster, 0, "n1", true).unwrap();
        cluster.run(secs(30));
        assert!(loads(&cluster, 2).is_empty() && loads_by_events(&cluster, 2).is_empty());
    }
}

#[test]
fn no_catalog_shows_properties_or_accepts_writes_about_them() {
    let mut cluster = cluster(3);
    let mut catalog = Catalog::new(0);
    catalog.update(&node(&cluster, 0).view(), node(&cluster, 0).registry().records());
    set(&mut cluster, 1, "load", Some("1")).unwrap();
    cluster.eventually(secs(1), |c| loads(c, 0).len() == 1);
    let changes = catalog.update(&node(&cluster, 0).view(), node(&cluster, 0).registry().records());
    assert!(changes.is_empty(), "{changes:?}");
    assert_eq!((catalog.nodes().count(), catalog.services().len()), (3, 0));

    // Earlier releases know no properties, but hide all records about a node that has no node record.
    let registry = node(&cluster, 0).registry();
    let about: Vec<_> = registry.records().iter().filter(|it| it.key().node != it.key().owner).collect();
    assert!(matches!(&about[..], [record] if record.service().is_some()), "{about:?}");

    let name = about[0].key().node.clone();
    let write = Write { node: name.clone(), info: Some(NodeInfo::default()), ..Write::default() };
    let erase = Erase { node: name.clone(), what: Erased::Node };
    for command in [RegistryCommand::Write(write), RegistryCommand::Erase(erase)] {
        let error = cluster.ask(1, Command::Registry(Box::new(command))).unwrap_err();
        assert_eq!(error, CommandError::Registry(RegistryError::Reserved(name.to_string())));
    }
}

/// Like Serf, such a member would refuse and log any message of the registry.
#[test]
fn members_without_a_registry_receive_nothing() {
    let plan = Cluster::lan(6).configure(|host, config| {
        (config.registry.enabled, config.gossip.rings) = (host < 3, host < 3);
    });
    let mut cluster = plan.keep_events(true).start();
    set(&mut cluster, 0, "load", Some("1")).unwrap();
    assert_eq!(set(&mut cluster, 5, "load", Some("1")), Err(CommandError::Registry(RegistryError::Off)));
    cluster.run(secs(120));
    for host in 0..6 {
        assert_eq!(loads_by_events(&cluster, host).len(), usize::from(host < 3));
        assert_eq!(node(&cluster, host).metrics().refused, 0);
    }
}

#[test]
fn keys_values_and_their_number_are_limited() {
    let mut cluster =
        Cluster::lan(2).registry().configure(|_, config| config.registry.own_records_max = 2).start();
    let (key, value) = ("k".repeat(1024), "v".repeat(128 << 10));
    set(&mut cluster, 0, &key, Some(&value)).unwrap();
    cluster.eventually(secs(10), |c| node(c, 1).registry().property("n0", &key) == Some(&value));
    for (key, value, expected) in [
        (String::new(), String::new(), "the key of the property is missing"),
        (
            key.clone() + "k",
            String::new(),
            "the key of the property has 1025 bytes; at most 1024 are allowed",
        ),
        (key.clone(), value + "v", "the value of the property has 131073 bytes; at most 131072 are allowed"),
        ("other".into(), String::new(), "this agent has reached its limit of 2 registrations"),
    ] {
        assert_eq!(set(&mut cluster, 0, &key, Some(&value)).unwrap_err().to_string(), expected);
    }
    set(&mut cluster, 0, &key, Some("replaced")).unwrap();
}

fn set_with_ttl(cluster: &mut Cluster, host: HostId, ttl: Duration) -> Result<Reply, CommandError> {
    cluster.ask(host, Command::SetPropertyWithTtl { key: "load".into(), value: "1".into(), ttl })
}

/// The number of running hosts that can read a `load`.
fn readers(cluster: &Cluster) -> usize {
    cluster.living().into_iter().filter(|host| !loads(cluster, *host).is_empty()).count()
}

#[test]
fn a_ttl_runs_from_the_last_write() {
    let mut cluster = Cluster::lan(3).registry().keep_events(true).start();
    for ttl in [ms(999), Duration::MAX] {
        let error = set_with_ttl(&mut cluster, 0, ttl).unwrap_err().to_string();
        assert_eq!(error, "the TTL of the property must be between 1 second and 365 days");
    }
    for _ in 0..3 {
        set_with_ttl(&mut cluster, 0, secs(10)).unwrap();
        assert_eq!(readers(cluster.run(ms(9800))), 3);
    }
    assert_eq!(readers(cluster.run(ms(400))), 0);
    assert!(loads_by_events(&cluster, 1).is_empty());

    set_with_ttl(&mut cluster, 0, secs(10)).unwrap();
    set(&mut cluster, 0, "load", Some("1")).unwrap();
    assert_eq!(readers(cluster.run(secs(60))), 3, "a write without a TTL ends the TTL");
}

#[test]
fn a_property_expires_on_time_despite_crashes_and_restarts() {
    for owner_returns in [false, true] {
        let plan = Cluster::lan(4).registry().configure(|host, config| config.registry.durable = host == 0);
        let mut cluster = plan.start();
        set_with_ttl(&mut cluster, 0, secs(100)).unwrap();
        cluster.run(secs(1)).crash(0).crash(3).run(secs(59)).restart(3);
        if owner_returns {
            cluster.restart(0);
        }
        assert_eq!(readers(cluster.run(secs(39))), 3 + usize::from(owner_returns));
        assert_eq!(readers(cluster.run(secs(2))), 0);
        assert_eq!(readers(cluster.crash(0).restart(0).run(secs(5))), 0);
    }
}

#[test]
fn a_member_that_was_only_cut_off_gets_its_renewed_property_back() {
    let mut cluster = cluster(3);
    set_with_ttl(&mut cluster, 0, secs(10)).unwrap();
    cluster.run(secs(1)).partition(&[0]);
    set_with_ttl(&mut cluster, 0, secs(1000)).unwrap();
    assert_eq!(readers(cluster.run(secs(60))), 1);
    cluster.heal().eventually(secs(120), |c| readers(c) == 3);
}

#[test]
fn listings_have_exactly_the_keys_with_the_prefix() {
    let mut cluster = cluster(2);
    for key in ["b", "a/2", "a", "a/1", "a0", "a/3", "é"] {
        set(&mut cluster, 0, key, Some("old")).unwrap();
        set(&mut cluster, 0, key, Some(key).filter(|key| *key != "a/3")).unwrap();
    }
    set(&mut cluster, 1, "a/9", Some("")).unwrap();
    let reader = node(cluster.run(secs(1)), 1);
    for (prefix, keys) in [("", "a a/1 a/2 a0 b é"), ("a/", "a/1 a/2"), ("é", "é"), ("a/11", ""), ("c", "")]
    {
        assert!(
            reader.list_properties("n0", prefix).eq(keys.split_whitespace().map(|key| (key, key))),
            "{prefix}"
        );
    }
    assert_eq!(reader.list_properties("unknown", "").count(), 0);
}

#[test]
fn all_members_see_a_quick_restart_once() {
    for (durable, is_announced) in [(false, false), (true, false), (true, true)] {
        let plan = Cluster::lan(12).registry().configure(|host, config| {
            (config.registry.enabled, config.registry.durable) = (host < 11, durable && host < 11);
        });
        let mut cluster = plan.keep_events(true).start();
        let before = node(cluster.run(secs(60)), 1).generation("n0").unwrap();
        if is_announced {
            cluster.ask(0, Command::AnnounceRestart).unwrap();
        }
        cluster.crash(0).run(ms(300)).restart(0).run(secs(1));
        let after = node(&cluster, 0).generation("n0").unwrap();
        assert!(after > before && (1..11).all(|host| node(&cluster, host).generation("n0") == Some(after)));
        cluster.run(secs(60));
        for host in 1..11 {
            let restarts = cluster.host(host).events().iter().filter_map(|(_, event)| match event {
                Event::Restarted { member, generation, .. } => Some((&**member, *generation)),
                Event::Members(_) => panic!("{event:?}"),
                _ => None,
            });
            assert!(restarts.eq([("n0", after)]));
        }
        assert_eq!((node(&cluster, 0).generation("n11"), node(&cluster, 11).generation("n0")), (None, None));
    }
}

#[test]
fn a_suspended_owner_does_not_bring_an_expired_property_back() {
    let mut cluster = cluster(3);
    set_with_ttl(&mut cluster, 0, secs(200)).unwrap();
    cluster.run(secs(1)).trouble(secs(210), FaultKind::Suspend { members: Pick::These(vec![0]) });
    assert_eq!(readers(cluster.run(secs(330))), 0);
}
