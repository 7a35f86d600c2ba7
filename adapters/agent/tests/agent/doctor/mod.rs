//! What `doctor`, `/v1/agent/problems` and the readiness endpoint say about agents that are real processes.

mod access;
mod catalog;
mod dev;
mod disk;
mod etcd;
mod join;
mod members;
mod nodes;
mod renames;
mod settings;
mod store;

use crate::support::Agent;
use crate::support::wait::poll;

/// Waits until `doctor` exits with status 1, and lists a finding with this text first. Returns that finding.
#[track_caller]
fn first_finding(agent: &Agent, text: &str) -> String {
    poll(|| {
        let report = agent.command("doctor").run();
        let first = report.stdout.split("\n\n").next().unwrap();
        if report.code() == 1 && first.contains(text) { Ok(first.to_owned()) } else { Err(report.stdout) }
    })
}

/// Waits until `doctor` finds no problem.
#[track_caller]
fn wait_until_healthy(agent: &Agent) {
    poll(|| {
        let report = agent.command("doctor").run();
        if report.code() == 0 { Ok(()) } else { Err(report.stdout) }
    });
}
