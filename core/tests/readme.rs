//! The driver in the README joins a cluster, and accepts joins, on real sockets.

#[allow(dead_code, reason = "the example's own main is not run")]
#[path = "../examples/minimal.rs"]
mod minimal;

use std::time::Instant;

use tidings_core::{Command, Config, Input, Status, Token};
use tidings_test_support::loopback::own_addr;
use tidings_test_support::wait::TIMEOUT;

use crate::own_loop::example::Agent;

#[test]
fn the_readme_shows_the_driver_that_is_tested() {
    let (_, code) = include_str!("../examples/minimal.rs").split_once("\n\n").unwrap();
    assert!(include_str!("../README.md").contains(code), "copy minimal.rs to the README");
    let (_, test) = include_str!("conformance.rs").split_once("#[test]").unwrap();
    assert!(
        include_str!("../../adapters/conformance/README.md").contains(test),
        "copy conformance.rs to its README"
    );
}

fn run_until_alive(agent: &mut Agent, name: &str) {
    let started = Instant::now();
    while agent.node.view().get(name).is_none_or(|member| member.status() != Status::Alive) {
        assert!(started.elapsed() < TIMEOUT, "{name} never became a member");
        agent.turn().unwrap();
    }
}

#[test]
fn the_driver_joins_a_member_and_introduces_it_to_another() {
    let [first, sample, last] = [(); 3].map(|()| own_addr());
    let mut agent = Agent::new(Config::lan("first", first), None).unwrap();
    // The sample has no way to stop, so its thread ends with the process.
    std::thread::spawn(move || minimal::run(sample, vec![first.to_string()]).unwrap());
    run_until_alive(&mut agent, &sample.to_string());

    // The first member is no longer polled, so only the sample can tell the last one about it.
    let mut agent = Agent::new(Config::lan("last", last), None).unwrap();
    let command = Command::Join { addresses: vec![sample.to_string()], replay: false };
    agent.input(Input::Command { token: Token(1), command });
    run_until_alive(&mut agent, "first");
}
