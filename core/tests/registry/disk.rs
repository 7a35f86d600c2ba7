//! What an agent finds on its disk when it starts again, and what is confirmed when.

use super::*;

#[test]
fn claims_of_a_later_run_are_later() {
    let mut agent = Agent::start_with(Some(&[]), 7);
    let claim = |agent: &mut Agent, node: &str| {
        let info = Some(NodeInfo { address: "192.0.2.1".into(), ..NodeInfo::default() });
        agent.execute(RegistryCommand::Write(Write { node: node.into(), info, ..Write::default() })).unwrap();
        agent.catalog.node(node).unwrap().info().unwrap().claimed
    };
    let before: Vec<_> = ["x", "y", "z"].map(|node| claim(&mut agent, node)).into();
    let mut again = Agent::start_with(Some(&agent.disk), 8);
    let after = claim(&mut again, "w");
    assert!(before.iter().all(|claimed| *claimed < after), "{before:?} {after:?}");
}

#[test]
fn a_count_that_others_raised_outlives_a_crash() {
    // A clock that was set back since: an earlier run had a greater number, and a member remembers it. Or the record is
    // forged.
    for stamp in [(100, 5), ((1 << 62) - 1, (1 << 62) - 1), (1 << 63, u64::MAX), (7, u64::MAX)] {
        outlives_a_crash(Stamp { generation: stamp.0, version: stamp.1 });
    }
}

fn outlives_a_crash(received: Stamp) {
    let mut agent = Agent::start_with(Some(&[]), 7);
    agent.register("1", vec![]);
    let key = Key { owner: "a".into(), node: "a".into(), kind: Kind::Service, id: "1".into() };
    let mut gossip = vec![8, b'T', 0];
    Update::Delete(key, received).encode(&mut gossip);
    let from = "10.0.0.2:7946".parse().unwrap();
    agent.node.handle_input(agent.now, Input::Datagram { from, payload: &gossip }).unwrap();
    agent.drain();
    let stamp = |agent: &Agent, id: &str| {
        let records = agent.node.registry();
        let stamps = records.records().iter().filter(|it| *it.key().id == *id).map(|it| it.stamp());
        stamps.last().unwrap()
    };
    let raised = stamp(&agent, "1");
    assert!(raised > received && raised.generation <= received.generation + 1, "{raised:?}");
    let mut again = Agent::start_with(Some(&agent.disk), 8);
    assert_eq!(again.web().len(), 1);
    again.register("2", vec![]);
    assert!(stamp(&again, "2") > raised, "{:?}", stamp(&again, "2"));
}

/// What stands at an agent: instances with their health, and its checks with their output.
type Picture = (Vec<(String, Health)>, Vec<(String, Health, String)>);

fn picture(agent: &Agent) -> Picture {
    let checks = agent.node.checks();
    let checks = checks.map(|it| (it.spec.id.to_string(), it.status, it.output.to_string()));
    (agent.web(), checks.collect())
}

#[test]
fn registrations_survive_a_crash_with_the_state_of_their_checks() {
    let mut agent = Agent::start_with(Some(&[]), 7);
    agent.register("1", vec![check("c1", Probe::Ttl(10 * SECOND))]);
    agent.register("2", vec![]);
    agent.register("3", vec![]);
    agent.report("c1", Health::Warning).unwrap();
    agent.execute(RegistryCommand::Deregister("3".into())).unwrap();
    let info = NodeInfo { address: "10.9.9.9".into(), ..NodeInfo::default() };
    let write = Write { node: "db".into(), info: Some(info), ..Write::default() };
    agent.execute(RegistryCommand::Write(write)).unwrap();
    let (before, registry) = (picture(&agent), agent.node.registry());

    let mut again = Agent::start_with(Some(&agent.disk), 0);
    assert_eq!(picture(&again), before);
    let mut changed = Vec::new();
    registry.records().diff(again.node.registry().records(), |_, new| {
        changed.push(new.is_some_and(|it| it.node().is_some() && it.key().node == it.key().owner));
    });
    assert_eq!(changed, [true], "only the node record, with the new generation, needs to be sent");
    assert!(again.catalog.node("db").is_some());
    // New writes are of a new generation, and the TTL restarts.
    again.register("4", vec![]);
    let generation =
        |agent: &Agent| agent.node.registry().records().iter().map(|record| record.stamp().generation).max();
    assert_eq!(generation(&again), Some(8));
    again.run(10 * SECOND);
    assert_eq!(again.web()[0].1, Health::Critical);
    assert_eq!(generation(&Agent::start_with(Some(&again.disk), 0)), Some(9));
}

#[test]
fn registrations_survive_another_name() {
    let mut agent = Agent::start_with(Some(&[]), 7);
    agent.register("1", vec![check("ttl", Probe::Ttl(60 * SECOND))]);
    agent.report("ttl", Health::Passing).unwrap();
    let info = Some(NodeInfo { address: "192.0.2.1".into(), ..NodeInfo::default() });
    let printer = RegistryCommand::Write(Write { node: "printer".into(), info, ..Write::default() });
    agent.execute(printer).unwrap();
    let claimed = |agent: &Agent| agent.catalog.node("printer").unwrap().info().unwrap().claimed;
    let (before, mut log) = (picture(&agent), agent.disk.clone());
    // There, and back again.
    for (name, last, generation) in [("b", "a", 8), ("a", "b", 9)] {
        let mut again = Agent::start_as(name, Some(&log), generation);
        assert_eq!(picture(&again), before);
        assert!(again.node.registry().records().iter().all(|record| *record.key().owner == *name));
        assert!(claimed(&again) > claimed(&agent), "the cluster still knows the claim of the old name");
        let renamed = Event::Renamed { before: last.into(), registrations: 3 };
        assert!(again.events.iter().any(|(_, event)| *event == renamed), "{:?}", again.events);
        again.run(61 * SECOND);
        assert_eq!(again.web(), [("1".into(), Health::Critical)], "its checks go on");
        log.clone_from(&again.disk);
        let mut once_more = Agent::start_as(name, Some(&log), generation + 10);
        assert!(!once_more.events.iter().any(|(_, event)| matches!(event, Event::Renamed { .. })));
        once_more.report("ttl", Health::Passing).unwrap();
        log.clone_from(&once_more.disk);
        agent = once_more;
    }
}

#[test]
fn a_log_that_is_cut_anywhere_gives_back_what_was_confirmed_before() {
    let mut agent = Agent::start_with(Some(&[]), 7);
    let mut confirmed = vec![(0, 0)];
    for id in ["1", "2", "3", "4"] {
        agent.register(id, vec![]);
        confirmed.push((agent.disk.len(), agent.web().len()));
    }
    for cut in 0..=agent.disk.len() {
        let held = confirmed.iter().rev().find(|(len, _)| *len <= cut).unwrap().1;
        let again = Agent::start_with(Some(&agent.disk[..cut]), 7);
        assert!(again.web().len() >= held, "cut at {cut}: {} of {held}", again.web().len());
    }
}

#[test]
fn a_repeated_write_is_confirmed_when_the_first_is_on_disk() {
    let mut agent = Agent::start_with(Some(&[]), 7);
    agent.register("1", vec![]);
    let mut written = None;
    for token in [Token(1), Token(2)] {
        let command = Command::Registry(Box::new(RegistryCommand::Deregister("1".into())));
        agent.node.handle_input(agent.now, Input::Command { token, command }).unwrap();
        while let Some(output) = agent.node.poll_output() {
            match output {
                Output::Persist(Persist::Registry { id, .. }) => assert_eq!(written.replace(id), None),
                Output::Reply { .. } => panic!("it is not on disk yet"),
                _ => {}
            }
        }
    }
    let id = written.expect("something to write");
    agent.node.handle_input(agent.now, Input::Persisted { id, result: Ok(()) }).unwrap();
    agent.drain();
    assert_eq!(agent.replies, [Ok(Reply::Done), Ok(Reply::Done)]);
}

#[test]
fn a_full_disk_is_reported_and_the_next_write_is_of_the_whole() {
    let mut agent = Agent::start_with(Some(&[]), 7);
    agent.register("1", vec![]);
    let good = agent.disk.clone();
    agent.disk_full = true;
    let service = Service { name: "web".into(), ..Service::default() };
    let command =
        RegistryCommand::Register { id: "2".into(), service, checks: vec![], replace_checks: false };
    assert_eq!(agent.execute(command), refused(RegistryError::NotKept("no space left on device".into())));
    assert_eq!(agent.disk, good);
    agent.disk_full = false;
    agent.register("3", vec![]);
    assert_eq!(Agent::start_with(Some(&agent.disk), 7).web().len(), 3);
}

#[test]
fn the_log_stays_in_proportion_to_what_is_in_it() {
    let mut agent = Agent::start_with(Some(&[]), 7);
    agent.register("1", vec![check("c1", Probe::Ttl(10 * SECOND))]);
    for round in 0..5000 {
        let status = if round % 2 == 0 { Health::Passing } else { Health::Warning };
        agent.report("c1", status).unwrap();
    }
    assert!(agent.disk.len() < 100_000, "{} bytes", agent.disk.len());
    assert_eq!(picture(&Agent::start_with(Some(&agent.disk), 7)), picture(&agent));
}

#[test]
fn an_agent_that_lost_its_log_voids_its_earlier_records() {
    let mut agent = Agent::start_with(Some(&[]), 7);
    agent.register("1", vec![]);
    let head = |agent: &Agent| {
        let records = agent.node.registry();
        records.records().iter().find_map(|record| record.node().map(|node| node.floor)).unwrap()
    };
    assert_eq!(head(&agent), 7);
    assert_eq!(head(&Agent::start_with(Some(&agent.disk), 9)), 7, "it remembers");
    assert_eq!(head(&Agent::start_with(Some(&[]), 9)), 9, "it does not");
}

/// A program reports every 20 seconds that all is well, until the agent is killed.
#[test]
fn time_to_live_goes_on_while_the_agent_is_off() {
    const MORNING: u64 = 1_700_000_000_000;
    for (ttl, off, at_once, later) in [
        (60, 1, Health::Passing, Health::Passing),
        (60, 40, Health::Passing, Health::Critical),
        (60, 71, Health::Critical, Health::Critical),
        (60, 600, Health::Critical, Health::Critical),
        (3600, 600, Health::Passing, Health::Passing),
    ] {
        let mut agent = Agent::start_with(Some(&[]), MORNING);
        agent.register("1", vec![check("c1", Probe::Ttl(ttl * SECOND))]);
        for _ in 0..30 {
            agent.report("c1", Health::Passing).unwrap();
            agent.run(20 * SECOND);
        }
        agent.report("c1", Health::Passing).unwrap();
        let mut again = Agent::start_with(Some(&agent.disk), MORNING + 1000 * (600 + off));
        again.run(SECOND / 1000);
        assert_eq!(again.web()[0].1, at_once, "{off} s off, with {ttl} s to live");
        again.run(35 * SECOND);
        assert_eq!(again.web()[0].1, later, "{off} s off, and 35 s later");
        again.report("c1", Health::Passing).unwrap();
        assert_eq!(again.web()[0].1, Health::Passing, "it is there again");
    }
}
