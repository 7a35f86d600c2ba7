//! When failed probes remove an instance, and which probe results survive a restart.

use Health::{Critical, Passing};

use super::*;

/// The wall-clock time of the first start, in milliseconds.
const START: u64 = 1_000_000_000;

fn probed(id: &str, interval: u32) -> CheckSpec {
    let action = Arc::new(Action::Tcp { address: "h:1".into() });
    check(id, Probe::Run { interval: interval * SECOND, timeout: SECOND, action })
}

impl Agent {
    fn probe(&mut self, status: Health) {
        let (id, _) = self.run_to_probe();
        self.finish(id, status);
    }

    fn finish(&mut self, id: CheckId, status: Health) {
        self.node.handle_input(self.now, Input::CheckResult { id, status, output: "probed".into() }).unwrap();
        self.drain();
    }

    /// Has run for a while with a passing check.
    fn with_passing(spec: CheckSpec) -> Agent {
        let mut agent = Agent::start_with(Some(&[]), START);
        agent.register("1", vec![spec]);
        (0..3).for_each(|_| agent.probe(Passing));
        agent
    }

    fn restart(&self, downtime: Duration, host_uptime: Option<u32>) -> Agent {
        let mut config = self.node.config().clone();
        config.registry.host_uptime_secs = host_uptime.unwrap_or(u32::MAX);
        let now = config.registry.generation + (self.now.since(Time::ZERO) + downtime).as_millis() as u64;
        Agent::start_configured(config, Some(&self.disk), now)
    }
}

#[test]
fn removal_needs_three_failures_in_a_row_and_the_configured_time() {
    for (after, failures) in [(5, 3), (45, 5)] {
        let mut agent =
            Agent::with_passing(CheckSpec { deregister_after: after * SECOND, ..probed("c", 10) });
        for status in [Critical, Critical, Passing].into_iter().chain(vec![Critical; failures]) {
            assert_eq!(agent.web().len(), 1);
            agent.probe(status);
        }
        agent.run(5 * SECOND);
        assert_eq!(agent.web(), []);
    }
}

#[test]
fn an_instance_that_has_not_passed_gets_a_minute() {
    let spec = CheckSpec { deregister_after: SECOND, ..probed("c", 1) };
    let registered = |spec| {
        let mut agent = Agent::start();
        agent.register("1", vec![spec]);
        agent
    };
    let claims_to_pass = registered(CheckSpec { status: Some(Passing), ..spec.clone() });
    let restored = Agent::with_passing(spec.clone()).restart(SECOND, None);
    let mut redeployed = Agent::with_passing(spec.clone());
    redeployed.register("1", vec![spec.clone()]);
    let mut partly_up = Agent::with_passing(spec.clone());
    partly_up.register("1", vec![probed("ready", 1)]);
    for mut agent in [registered(spec), claims_to_pass, restored, redeployed, partly_up] {
        // Every probe times out.
        agent.run(59 * SECOND);
        assert_eq!(agent.web().len(), 1);
        agent.run(SECOND);
        assert_eq!(agent.web(), []);
    }
}

#[test]
fn a_saved_result_survives_only_a_quick_restart() {
    let mut before = Agent::with_passing(probed("c", 60));
    // The crash comes at any time between two heartbeats.
    for _ in 0..10 {
        before.run(SECOND / 2);
        for (downtime, uptime, expected) in [
            (0, None, Passing),
            (6000, Some(1000), Passing),
            (10_001, None, Critical),
            (3000, Some(2), Critical),
        ] {
            let mut agent = before.restart(Duration::from_millis(downtime), uptime);
            assert_eq!(agent.web()[0].1, expected, "after {downtime} ms");
            agent.probe(Passing);
            assert!(agent.now <= Time::ZERO + SECOND && agent.web()[0].1 == Passing);
        }
    }
    before
        .node
        .handle_input(before.now, Input::Command { token: Token(2), command: Command::AnnounceRestart })
        .unwrap();
    before.drain();
    assert_eq!(before.restart(10 * SECOND, None).web()[0].1, Passing, "a planned restart is timed exactly");
}

#[test]
fn crashes_before_the_first_probe_add_up() {
    let agent = (0..3).fold(Agent::with_passing(probed("c", 60)), |agent, _| agent.restart(4 * SECOND, None));
    assert_eq!(agent.web()[0].1, Critical);
}

#[test]
fn thresholds_apply_across_a_quick_restart() {
    let spec = CheckSpec { failures_before_critical: 2, success_before_passing: 2, ..probed("c", 60) };
    let before = Agent::with_passing(spec);
    for (downtime, result) in [(1, Critical), (20, Passing)] {
        let mut agent = before.restart(downtime * SECOND, None);
        agent.probe(result);
        assert_eq!(agent.web()[0].1, Passing);
    }
}

#[test]
fn registering_again_does_not_postpone_the_first_probe() {
    let mut agent = Agent::with_passing(probed("c", 3600)).restart(20 * SECOND, None);
    agent.register("1", vec![probed("c", 3600)]);
    agent.run_to_probe();
    assert!(agent.now <= Time::ZERO + SECOND);
}

#[test]
fn heartbeats_stop_without_a_passing_probe() {
    let mut agent = Agent::with_passing(probed("c", 60));
    agent.probe(Critical);
    let written = agent.disk.len();
    agent.run(30 * SECOND);
    assert_eq!(agent.disk.len(), written);
}

#[test]
fn a_late_result_does_not_replace_the_current_one() {
    for (late, current) in [(Passing, Critical), (Critical, Passing)] {
        let mut agent = Agent::with_passing(probed("c", 10));
        let (timed_out, running) = (agent.run_to_probe().0, agent.run_to_probe().0);
        agent.finish(timed_out, late);
        assert_eq!(agent.web()[0].1, Critical);
        agent.finish(running, current);
        assert_eq!(agent.web()[0].1, current);
    }
}

#[test]
fn a_hung_service_fails_on_time_however_often_it_is_registered() {
    let spec = CheckSpec { status: Some(Passing), failures_before_critical: 3, ..probed("c", 10) };
    let mut agent = Agent::with_passing(spec.clone());
    // Each failure takes the interval, the timeout and a second of grace.
    for _ in 0..3 * 12 {
        assert_eq!(agent.web()[0].1, Passing);
        agent.register("1", vec![spec.clone()]);
        agent.run(SECOND);
    }
    assert_eq!((agent.web()[0].1, agent.probes.len()), (Critical, 3));
}

#[test]
fn a_running_probe_counts_unless_the_probe_has_changed() {
    for (interval, expected) in [(10, Critical), (11, Passing)] {
        let mut agent = Agent::with_passing(probed("c", 10));
        let (id, _) = agent.run_to_probe();
        agent.register("1", vec![CheckSpec { notes: "new".into(), ..probed("c", interval) }]);
        agent.finish(id, Critical);
        assert_eq!(agent.web()[0].1, expected);
    }
}

#[test]
fn a_probe_that_keeps_changing_passes_only_while_it_gets_results() {
    let mut agent = Agent::with_passing(probed("c", 10));
    for interval in [9, 10].repeat(20) {
        agent.register("1", vec![probed("c", interval)]);
        assert_eq!(agent.web()[0].1, Passing);
        agent.probe(Passing);
    }
    for interval in [9, 10].repeat(7) {
        agent.register("1", vec![probed("c", interval)]);
        agent.run(SECOND);
    }
    assert_eq!(agent.web()[0].1, Critical);
}

#[test]
fn a_probe_from_before_a_registration_does_not_end_the_time_to_start() {
    let spec = CheckSpec { deregister_after: SECOND, ..probed("c", 1) };
    let mut agent = Agent::with_passing(spec.clone());
    let (id, _) = agent.run_to_probe();
    agent.register("1", vec![spec]);
    agent.finish(id, Passing);
    agent.run(59 * SECOND);
    assert_eq!(agent.web().len(), 1);
}
