//! Steps of the wall clock do not count as downtime.

use super::*;

const START: i64 = 1_700_000_000_000;
const MINUTE: i64 = 60_000;

/// Starts an agent as a driver does, at this wall-clock time.
fn start(log: &[u8], time: i64) -> Agent {
    let mut config = Config::lan("a", "10.0.0.1:7946".parse().unwrap());
    config.registry.assign_generation(time.cast_unsigned());
    let mut agent = Agent::start_configured(config, Some(log), time.cast_unsigned());
    set_clock(&mut agent, time);
    agent
}

fn set_clock(agent: &mut Agent, time: i64) {
    agent.node.handle_input(agent.now, Input::Clock(Duration::from_millis(time.cast_unsigned()))).unwrap();
    agent.drain();
}

fn with_ttl_of_five_minutes() -> Agent {
    let mut agent = start(&[], START);
    agent.register("1", vec![check("c1", Probe::Ttl(300 * SECOND))]);
    agent.report("c1", Health::Passing).unwrap();
    agent
}

fn seconds_until_expiry(mut agent: Agent) -> usize {
    let passes = |_: &u32| {
        agent.run(SECOND);
        agent.web()[0].1 == Health::Passing
    };
    (0..1000).take_while(passes).count()
}

#[test]
fn a_ttl_keeps_its_remaining_time_after_a_step_and_a_restart() {
    for step in [0, 10 * MINUTE, -10 * MINUTE] {
        for renews_after_step in [false, true] {
            let mut agent = with_ttl_of_five_minutes();
            agent.run(60 * SECOND);
            agent.report("c1", Health::Passing).unwrap();
            set_clock(&mut agent, START + MINUTE + step);
            if renews_after_step {
                agent.report("c1", Health::Passing).unwrap();
            }
            // After two minutes of downtime, three are left, and the log is inexact by ten seconds.
            let again = start(&agent.disk, START + 3 * MINUTE + step);
            assert_eq!(seconds_until_expiry(again), 189, "{step} ms, {renews_after_step}");
        }
    }
}

#[test]
fn a_clock_that_was_set_back_during_the_downtime_does_not_extend_a_ttl() {
    let mut again = start(&with_ttl_of_five_minutes().disk, START - 10 * MINUTE);
    again.run(SECOND);
    assert_eq!(again.web()[0].1, Health::Critical);
    again.report("c1", Health::Passing).unwrap();
    assert_eq!(seconds_until_expiry(start(&again.disk, START - 9 * MINUTE + 1000)), 249);
}

#[test]
fn downtime_counts_against_a_ttl_that_was_registered_as_passing() {
    let mut agent = start(&[], START);
    let ttl = check("c1", Probe::Ttl(300 * SECOND));
    agent.register("1", vec![CheckSpec { status: Some(Health::Passing), ..ttl }]);
    assert_eq!(seconds_until_expiry(start(&agent.disk, START + 2 * MINUTE)), 189);
}

#[test]
fn a_probe_result_survives_a_step_and_a_quick_restart() {
    for step in [10 * MINUTE, -10 * MINUTE] {
        let mut agent = start(&[], START);
        let action = Arc::new(Action::Tcp { address: "h:1".into() });
        let probe = Probe::Run { interval: 10 * SECOND, timeout: SECOND, action };
        agent.register("1", vec![CheckSpec { status: Some(Health::Passing), ..check("c1", probe) }]);
        set_clock(&mut agent, START + step);
        assert_eq!(start(&agent.disk, START + step + 2000).web()[0].1, Health::Passing, "{step} ms");
    }
}
