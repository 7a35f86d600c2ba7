//! Writes to the catalog about others: nodes that are no agents, and agents that have to decide for themselves.

use tidings_core::registry::check::{Check, Health};
use tidings_core::registry::command::{Erase, Erased, RegistryCommand, RegistryError, Write};
use tidings_core::registry::node::NodeInfo;
use tidings_core::{Command, CommandError, Event, Status};
use tidings_sim::Cluster;

use crate::protocol::registry::{cluster, instances, knows, refused, web, write};
use crate::protocol::{node, secs};

/// A write about a node that is no agent.
fn printer(service: Option<&str>) -> RegistryCommand {
    RegistryCommand::Write(Write {
        node: "printer".into(),
        info: Some(NodeInfo { address: "10.9.9.1".into(), ..NodeInfo::default() }),
        service: service.map(|id| (id.into(), web("v1"))),
        checks: vec![],
    })
}

/// The owners of records about that node, as a host knows them.
fn speakers(cluster: &Cluster, host: usize) -> Vec<String> {
    let registry = node(cluster, host).registry();
    let about = registry.records().iter().filter(|record| &*record.key().node == "printer");
    let mut speakers: Vec<String> = about.map(|record| record.key().owner.to_string()).collect();
    speakers.sort();
    speakers.dedup();
    speakers
}

#[test]
fn of_two_claims_made_at_once_one_stands_everywhere() {
    let mut cluster = cluster(6);
    write(&mut cluster, 1, printer(None));
    write(&mut cluster, 4, printer(None));
    cluster.eventually(secs(5), |c| (0..6).all(|host| speakers(c, host) == ["n4"]));
    let lost = Event::NodeClaimLost { node: "printer".into(), to: "n4".into() };
    assert!(cluster.host(1).events().iter().any(|(_, event)| *event == lost));
}

#[test]
fn a_node_that_is_no_agent_is_written_to_through_any_member() {
    let mut cluster = cluster(6);
    cluster.run(secs(10));
    write(&mut cluster, 1, printer(Some("a")));
    cluster.eventually(secs(3), |c| (0..6).all(|host| knows(c, host, "n1", "a", "v1")));
    write(&mut cluster, 4, printer(Some("b")));
    assert!(knows(&cluster, 1, "n1", "b", "v1"), "it is in force once it is confirmed");
    cluster.eventually(secs(3), |c| {
        (0..6).all(|host| speakers(c, host) == ["n1"] && instances(c, host).len() == 2)
    });
    let erase = |what| RegistryCommand::Erase(Erase { node: "printer".into(), what });
    write(&mut cluster, 3, erase(Erased::Service("a".into())));
    assert!(!knows(&cluster, 1, "n1", "a", "v1") && knows(&cluster, 1, "n1", "b", "v1"));
    write(&mut cluster, 5, erase(Erased::Node));
    cluster.eventually(secs(3), |c| (0..6).all(|host| speakers(c, host).is_empty()));
    // What is already removed stays removed.
    write(&mut cluster, 5, erase(Erased::Node));
    assert_eq!(refused(&cluster), 0);
}

#[test]
fn who_speaks_for_a_node_is_replaced_when_it_has_failed() {
    let mut cluster = cluster(4);
    write(&mut cluster, 1, printer(Some("a")));
    cluster.eventually(secs(3), |c| (0..4).all(|host| knows(c, host, "n1", "a", "v1")));
    cluster.crash(1);
    cluster.eventually(secs(60), |c| c.all_hold(1, Some(Status::Failed)));
    let erase = RegistryCommand::Erase(Erase { node: "printer".into(), what: Erased::Node });
    assert_eq!(refusal(&mut cluster, 2, erase), RegistryError::NotAlive("n1".into()));
    write(&mut cluster, 2, printer(Some("b")));
    cluster.eventually(secs(3), |c| [0, 3].iter().all(|host| knows(c, *host, "n2", "b", "v1")));
    cluster.restart(1);
    cluster.eventually(secs(30), |c| (0..4).all(|host| speakers(c, host) == ["n2"]));
}

/// A catalog request about a member.
fn about(node: &str, service: Option<&str>, check: Option<&str>) -> RegistryCommand {
    let info = Some(NodeInfo { address: "192.0.2.1".into(), ..NodeInfo::default() });
    let service = service.map(|id| (id.into(), web("written")));
    let checks = check.map(|id| (id.into(), Check { name: id.into(), ..Check::default() }));
    RegistryCommand::Write(Write { node: node.into(), info, service, checks: checks.into_iter().collect() })
}

fn refusal(cluster: &mut Cluster, host: usize, command: RegistryCommand) -> RegistryError {
    match cluster.ask(host, Command::Registry(Box::new(command))) {
        Err(CommandError::Registry(error)) => error,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_catalog_write_about_another_agent_is_that_agents_to_decide() {
    let mut cluster = cluster(5);
    cluster.run(secs(10));
    write(&mut cluster, 1, about("n3", Some("s"), Some("c")));
    assert!(knows(&cluster, 3, "n3", "s", "written"), "it is in force once it is confirmed");
    assert_eq!(node(&cluster, 3).check("c").unwrap().status, Health::Critical);
    cluster.eventually(secs(3), |c| (0..5).all(|host| knows(c, host, "n3", "s", "written")));
    let error = refusal(&mut cluster, 1, about("n3", None, Some("serfHealth")));
    assert_eq!(
        error,
        RegistryError::Refused(
            "check \"serfHealth\" is run by its agent, so its status cannot be set".into()
        )
    );
    let erase = |what| RegistryCommand::Erase(Erase { node: "n3".into(), what });
    write(&mut cluster, 2, erase(Erased::Check("c".into())));
    write(&mut cluster, 2, erase(Erased::Service("s".into())));
    assert_eq!(instances(&cluster, 3), []);
    let error = refusal(&mut cluster, 2, erase(Erased::Node));
    assert_eq!(
        error,
        RegistryError::Refused(
            "node \"n3\" is a live agent: it is removed when it leaves the cluster".into()
        )
    );
    assert_eq!(refused(&cluster), 0);
}

#[test]
fn a_catalog_write_that_no_member_can_decide_returns_the_reason() {
    let mut cluster = Cluster::lan(4)
        .configure(|i, config| {
            config.registry.enabled = i != 3;
        })
        .start();
    cluster.run(secs(10));
    assert_eq!(
        refusal(&mut cluster, 0, about("n3", Some("s"), None)),
        RegistryError::NoRegistry("n3".into())
    );
    cluster.partition(&[0, 1, 3]);
    let error = refusal(&mut cluster, 0, about("n2", Some("s"), None));
    assert!(matches!(error, RegistryError::NotForwarded(ref node, _) if node == "n2"), "{error}");
    cluster.run(secs(60));
    assert_eq!(refusal(&mut cluster, 0, about("n2", Some("s"), None)), RegistryError::NotAlive("n2".into()));
    let big = "x".repeat(200_000);
    let command = RegistryCommand::Write(Write {
        node: "n1".into(),
        service: Some(("s".into(), web(&big))),
        ..Write::default()
    });
    assert!(
        matches!(refusal(&mut cluster, 0, command), RegistryError::Refused(_)),
        "that agent takes no more either"
    );
    for host in 0..4 {
        assert_eq!(instances(&cluster, host), [], "n{host}");
    }
}
