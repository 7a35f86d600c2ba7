//! What a restart by systemd does to running checks and event handlers.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;

use crate::support::wait::poll;
use crate::support::{Agent, AgentBuilder, Http as _};

fn unit_setting(key: &str) -> &'static str {
    let mut lines = include_str!("../../packaging/tidings.service").lines().rev();
    lines.find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).unwrap_or_default()
}

/// Waits until a file has this many lines, and returns the last.
#[track_caller]
fn wait_for_lines(agent: &Agent, file: &str, count: usize) -> String {
    poll(|| {
        let text = agent.read(file);
        if text.ends_with('\n') && text.lines().count() >= count {
            return Ok(text.lines().last().unwrap().to_owned());
        }
        Err(format!("{file}: {text:?}"))
    })
}

/// An agent whose handler prints something and creates `done` once the file `go` exists.
fn with_handler() -> AgentBuilder {
    let script =
        "echo > begun; until [ -e go ] || [ ! -e begun ]; do sleep 0.05; done; echo output; echo > done";
    let agent = Agent::named("alpha").without("-http-addr").separate_stderr();
    agent.arg(format!("-event-handler=member-join={script}"))
}

#[test]
fn a_handler_outlives_a_restart_that_systemd_counts_as_a_success() {
    assert_eq!(unit_setting("KillMode"), "process", "other modes signal or kill the agent's children");
    let (name, value) = unit_setting("Environment").split_once('=').unwrap();
    let mut agent = with_handler().env(name, value).spawn();
    wait_for_lines(&agent, "begun", 1);
    agent.signal(&unit_setting("RestartKillSignal")["SIG".len()..]);
    let status = agent.end().code().to_string();
    assert_ne!(status, "1", "failures have this status");
    assert_eq!(
        [unit_setting("SuccessExitStatus"), unit_setting("RestartForceExitStatus")],
        [&status, &status]
    );
    agent.write("go", "");
    wait_for_lines(&agent, "done", 1);
}

#[test]
fn the_agent_waits_for_a_short_handler_and_keeps_its_default_status() {
    let mut agent = with_handler().spawn();
    wait_for_lines(&agent, "begun", 1);
    agent.signal("TERM");
    agent.wait_for("Caught signal", 1);
    agent.write("go", "");
    agent.end().fails_with(1);
    assert!(agent.path("done").exists());
}

#[test]
fn a_check_that_is_interrupted_keeps_its_result() {
    let mut agent = Agent::named("alpha").store().arg("-enable-script-checks").start();
    let args = ["sh", "-c", "echo $$ >> runs; exec sleep 50"];
    let check = json!({"Name": "slow", "Args": args, "Interval": "1s", "Timeout": "1m", "Status": "passing"});
    agent.put("/v1/agent/check/register", check).send().ok();
    let session = agent.put("/v1/session/create", r#"{"Checks": ["slow"]}"#).send().json();
    // As a supervisor does that signals all processes of a service.
    kill(Pid::from_raw(wait_for_lines(&agent, "runs", 1).parse().unwrap()), Signal::SIGTERM).unwrap();
    wait_for_lines(&agent, "runs", 2);
    agent.restart("TERM");
    wait_for_lines(&agent, "runs", 3);
    assert_eq!(agent.get("/v1/agent/checks").send().json()["slow"]["Status"], "passing");
    assert_eq!(agent.get("/v1/session/list").send().json()[0]["ID"], session["ID"]);
    agent.stop("TERM");
}
