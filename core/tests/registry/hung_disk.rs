//! What callers get from an agent whose disk fails or hangs.

use tidings_core::PersistId;

use super::*;

/// An agent whose writes end only when the test says so.
struct Held {
    agent: Agent,
    /// The writes in progress, and whether each replaces the log.
    writes: Vec<(PersistId, bool)>,
}

impl Held {
    /// It has the passing instance `1` with the check `c1`.
    fn new() -> Held {
        let mut agent = Agent::start_with(Some(&[]), 1_700_000_000_000);
        agent.register("1", vec![check("c1", Probe::Ttl(3 * SECOND))]);
        agent.report("c1", Health::Passing).unwrap();
        Held { agent, writes: Vec::new() }
    }

    /// Returns the replies that follow from an input.
    fn input(&mut self, input: Input<'_>) -> Vec<Result<Reply, CommandError>> {
        self.agent.node.handle_input(self.agent.now, input).unwrap();
        let mut replies = Vec::new();
        while let Some(output) = self.agent.node.poll_output() {
            match output {
                Output::Persist(Persist::Registry { id, replace, .. }) => self.writes.push((id, replace)),
                Output::Reply { result, .. } => replies.push(result),
                _ => {}
            }
        }
        replies
    }

    fn command(&mut self, command: RegistryCommand) -> Vec<Result<Reply, CommandError>> {
        self.input(Input::Command { token: Token(1), command: Command::Registry(Box::new(command)) })
    }

    fn report(&mut self, status: Health) -> Vec<Result<Reply, CommandError>> {
        self.command(RegistryCommand::Report { check: "c1".into(), status, output: "said".into() })
    }

    fn wait_a_second(&mut self) -> Vec<Result<Reply, CommandError>> {
        self.agent.now += SECOND;
        self.input(Input::Timeout)
    }

    fn finish(&mut self, index: usize, result: Result<(), &str>) -> Vec<Result<Reply, CommandError>> {
        let (id, _) = self.writes.remove(index);
        self.input(Input::Persisted { id, result: result.map_err(Into::into) })
    }
}

fn not_responding() -> Result<Reply, CommandError> {
    refused(RegistryError::NotKept("the disk is not responding".into()))
}

#[test]
fn renewals_neither_wait_for_a_hung_disk_nor_pile_up() {
    let mut held = Held::new();
    for _ in 0..100 {
        assert_eq!(held.wait_a_second(), []);
        assert_eq!(held.report(Health::Passing), [Ok(Reply::Done)]);
    }
    assert_eq!((held.agent.node.check("c1").unwrap().status, held.writes.len()), (Health::Passing, 1));
}

#[test]
fn a_repeated_failure_is_confirmed_only_once_it_is_on_disk() {
    let mut held = Held::new();
    assert_eq!([held.report(Health::Critical), held.report(Health::Critical)].concat(), []);
    assert_eq!(held.finish(0, Ok(())), [Ok(Reply::Done), Ok(Reply::Done)]);
    assert_eq!(held.command(RegistryCommand::Maintain { service: None, reason: Some("".into()) }), []);
    assert_eq!(held.report(Health::Critical), [Ok(Reply::Done)]);
}

#[test]
fn a_change_waits_ten_seconds_and_later_ones_fail_at_once_until_the_disk_is_back() {
    let (mut held, remove) = (Held::new(), || RegistryCommand::Deregister("1".into()));
    assert_eq!(held.command(remove()), []);
    (0..9).for_each(|_| assert_eq!(held.wait_a_second(), []));
    assert_eq!(held.wait_a_second(), [not_responding()]);
    assert_eq!(held.command(remove()), [not_responding()]);
    assert_eq!(held.finish(0, Ok(())), []);
    assert_eq!(held.command(remove()), [Ok(Reply::Done)]);
}

#[test]
fn failed_appends_share_one_retry_that_replaces_the_log() {
    for (result, reply) in
        [(Ok(()), Ok(Reply::Done)), (Err("still full"), refused(RegistryError::NotKept("still full".into())))]
    {
        let mut held = Held::new();
        assert_eq!([held.report(Health::Warning), held.report(Health::Critical)].concat(), []);
        assert_eq!([held.finish(0, Err("full")), held.finish(0, Err("full"))].concat(), []);
        assert!(matches!(held.writes[..], [(_, true)]), "{:?}", held.writes);
        assert_eq!(held.finish(0, result), [reply.clone(), reply]);
        assert_eq!(held.writes, []);
    }
}

#[test]
fn a_change_that_a_full_queue_has_dropped_is_saved_when_the_disk_catches_up() {
    let mut held = Held::new();
    assert_eq!([held.report(Health::Warning), held.report(Health::Critical)].concat(), []);
    assert_eq!([held.finish(1, Err("dropped")), held.finish(1, Err("dropped"))].concat().len(), 1);
    assert_eq!(held.finish(0, Ok(())), [Ok(Reply::Done)]);
    assert!(matches!(held.writes[..], [(_, true)]), "{:?}", held.writes);
}

#[test]
fn no_prefix_of_a_compacted_log_has_an_instance_without_its_failing_checks() {
    for is_node_drained in [false, true] {
        let mut agent = Agent::start_with(Some(&[]), 7);
        for id in ["3", "1", "2"] {
            let checks = if is_node_drained { vec![] } else { vec![check(id, Probe::Ttl(SECOND))] };
            agent.register(id, checks);
        }
        let reason = is_node_drained.then(|| "".into());
        agent.execute(RegistryCommand::Maintain { service: None, reason }).unwrap();
        let log = Agent::start_with(Some(&agent.disk), 8).disk;
        let mut seen: Vec<Vec<String>> = Vec::new();
        for cut in 0..=log.len() {
            let (mut ids, health): (Vec<_>, Vec<_>) =
                Agent::start_with(Some(&log[..cut]), 9).web().into_iter().unzip();
            assert!(!health.contains(&Health::Passing), "cut at {cut}");
            ids.sort();
            seen.push(ids);
        }
        seen.dedup();
        assert_eq!(seen, [&[][..], &["3"], &["1", "3"], &["1", "2", "3"]], "the oldest come first");
    }
}
