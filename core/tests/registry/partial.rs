//! Lookups at a member that has only some of an owner's records.

use quickcheck_macros::quickcheck;
use tidings_core::registry::record::{Body, Record};

use super::*;

fn ttl(id: &str, status: Health) -> CheckSpec {
    CheckSpec { status: Some(status), ..check(id, Probe::Ttl(3600 * SECOND)) }
}

fn records(agent: &Agent) -> Vec<Record> {
    agent.node.registry().records().iter().cloned().collect()
}

/// The health of the instance, after `catalog` has been given exactly these records.
fn health(agent: &Agent, catalog: &mut Catalog, records: impl Iterator<Item = Record>) -> Option<Health> {
    catalog.update(&agent.node.view(), &records.collect());
    let instance = catalog.service("web").next()?;
    let listed = instance.checks().filter_map(|it| it.record().check()).map(|it| it.status).max();
    assert_eq!(listed.unwrap_or(Health::Passing), instance.health(), "clients read the list of checks");
    Some(instance.health())
}

#[quickcheck]
fn no_subset_of_the_records_is_healthier_than_all_of_them(steps: Vec<(u8, u8, u16)>) {
    let (mut agent, mut reader) = (Agent::start(), Catalog::new(1));
    for (step, choice, subset) in steps {
        let status = Health::from_u8(choice % 3).unwrap();
        let id = ["c1", "c2", "node"][usize::from(choice / 3 % 3)];
        let reason = (choice % 4 == 0).then(String::new);
        match step % 8 {
            0 => agent.register("1", vec![]),
            1 => agent.register("1", vec![ttl("c1", Health::Passing), ttl("c2", status)]),
            2 => _ = agent.execute(RegistryCommand::RegisterCheck(ttl("node", status))),
            3 => _ = agent.report(id, status),
            4 => _ = agent.execute(RegistryCommand::DeregisterCheck(id.into())),
            5 => _ = agent.execute(RegistryCommand::Maintain { service: Some("1".into()), reason }),
            6 => _ = agent.execute(RegistryCommand::Maintain { service: None, reason }),
            _ => _ = agent.execute(RegistryCommand::Deregister("1".into())),
        }
        let actual = agent.node.checks().map(|it| it.status).max().unwrap_or(Health::Passing);
        assert_eq!(agent.catalog.node("a").unwrap().checks().count(), agent.node.checks().count());
        let all = records(&agent);
        let some = || all.iter().enumerate().filter(|(i, _)| subset >> i & 1 == 1).map(|(_, it)| it.clone());
        let (mut fresh, seen) = (Catalog::new(1), health(&agent, &mut reader, some()));
        let expected = if some().any(|it| it.node().is_some()) { actual } else { Health::Critical };
        assert_eq!(seen, some().any(|it| it.service().is_some()).then_some(expected));
        assert_eq!(health(&agent, &mut fresh, some()), seen);
        let checks =
            |it: &Catalog| Vec::from_iter(it.node("a").unwrap().checks().map(|it| it.record().clone()));
        assert_eq!(checks(&reader), checks(&fresh));
    }
}

#[test]
fn a_change_of_health_does_not_wake_the_watchers_of_services_or_nodes() {
    let mut agent = Agent::start();
    agent.register("1", vec![ttl("c", Health::Passing)]);
    let indexes = |it: &Catalog| {
        (it.services_index(), it.nodes_index(), it.service("web").next().unwrap().shown.modified)
    };
    let before = indexes(&agent.catalog);
    agent.report("c", Health::Critical).unwrap();
    agent.execute(RegistryCommand::Maintain { service: None, reason: Some(String::new()) }).unwrap();
    assert_eq!(indexes(&agent.catalog), before);
}

#[test]
fn an_owner_that_was_rolled_back_is_described_by_its_checks_alone() {
    let mut config = Config::lan("a", "10.0.0.1:7946".parse().unwrap());
    config.hash_seed = Some(5);
    let mut agent = Agent::start_configured(config, None, 7);
    agent.register("1", vec![ttl("c", Health::Critical)]);
    let mut reader = Catalog::new(1);
    for (has_node_record, expected) in [(false, Health::Critical), (true, Health::Passing)] {
        // 0.5.0 counts its versions from 1, and leaves the instance alone when a check changes.
        let rewritten = records(&agent).into_iter().map(|record| {
            let body = match record.body().clone() {
                Body::Check(check) => Body::Check(Check { status: Health::Passing, ..*check }.into()),
                body @ Body::Node(_) if has_node_record => body,
                _ => return record,
            };
            Record::of(5, record.key().clone(), Stamp { generation: 8, version: 2 }, body)
        });
        assert_eq!(health(&agent, &mut reader, rewritten), Some(expected));
    }
}

#[test]
fn a_torn_log_never_restores_an_instance_without_its_checks() {
    let mut agent = Agent::start_with(Some(&[]), 7);
    let start = agent.disk.len();
    agent.register("1", vec![ttl("c1", Health::Passing), ttl("c2", Health::Critical)]);
    agent.execute(RegistryCommand::Deregister("1".into())).unwrap();
    for end in start..=agent.disk.len() {
        let restored = Agent::start_with(Some(&agent.disk[..end]), 8);
        assert_eq!(restored.node.checks().count(), 2 * restored.web().len(), "{end} bytes");
    }
}
