//! What a restart by systemd does to running checks and event handlers.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;
use tidings_test_support::wait::poll;

use crate::support::Process;
use crate::support::recordings::start;
use crate::support::web::request;

fn unit_setting(key: &str) -> &'static str {
    let mut lines = include_str!("../../packaging/tidings.service").lines().rev();
    lines.find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).unwrap_or_default()
}

/// Waits until a file has this many lines, and returns the last.
fn wait_for_lines(path: &Path, count: usize) -> String {
    poll(|| {
        let text = fs::read_to_string(path).unwrap_or_default();
        if text.ends_with('\n') && text.lines().count() >= count {
            return Ok(text.lines().last().unwrap().to_owned());
        }
        Err(format!("{}: {text:?}", path.display()))
    })
}

/// An agent whose handler prints something and creates `done` once the file `go` exists.
fn start_with_handler(dir: &Path, env: Option<(&str, &str)>) -> Process {
    let script =
        "echo > begun; until [ -e go ] || [ ! -e begun ]; do sleep 0.05; done; echo output; echo > done";
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
    command.args(["agent", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-profile=local"]);
    command
        .arg(format!("-event-handler=member-join={script}"))
        .current_dir(dir)
        .envs(env)
        .stderr(Stdio::null());
    let agent = Process::spawn(&mut command);
    wait_for_lines(&dir.join("begun"), 1);
    agent
}

#[test]
fn a_handler_outlives_a_restart_that_systemd_counts_as_a_success() {
    assert_eq!(unit_setting("KillMode"), "process", "other modes signal or kill the agent's children");
    let dir = tempfile::tempdir().unwrap();
    let agent = start_with_handler(dir.path(), unit_setting("Environment").split_once('='));
    agent.signal(&unit_setting("RestartKillSignal")["SIG".len()..]);
    let status = agent.end().0.unwrap().to_string();
    assert_ne!(status, "1", "failures have this status");
    assert_eq!(
        [unit_setting("SuccessExitStatus"), unit_setting("RestartForceExitStatus")],
        [&status, &status]
    );
    fs::write(dir.path().join("go"), "").unwrap();
    wait_for_lines(&dir.path().join("done"), 1);
}

#[test]
fn the_agent_waits_for_a_short_handler_and_keeps_its_default_status() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_with_handler(dir.path(), None);
    agent.signal("TERM");
    agent.wait_for("Caught signal", 1);
    fs::write(dir.path().join("go"), "").unwrap();
    assert_eq!(agent.end().0, Some(1));
    assert!(dir.path().join("done").exists());
}

#[test]
fn a_check_that_is_interrupted_keeps_its_result() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["-store", "-enable-script-checks"];
    let (agent, http) = start(dir.path(), "alpha", &flags);
    let args = ["sh", "-c", "echo $$ >> runs; exec sleep 50"];
    let check = json!({"Name": "slow", "Args": args, "Interval": "1s", "Timeout": "1m", "Status": "passing"});
    assert_eq!(request(http, "PUT", "/v1/agent/check/register", &check.to_string()).status, 200);
    let session = request(http, "PUT", "/v1/session/create", r#"{"Checks": ["slow"]}"#).json();
    let runs = dir.path().join("runs");
    // As a supervisor does that signals all processes of a service.
    kill(Pid::from_raw(wait_for_lines(&runs, 1).parse().unwrap()), Signal::SIGTERM).unwrap();
    wait_for_lines(&runs, 2);
    agent.signal("TERM");
    agent.end();
    let (agent, http) = start(dir.path(), "alpha", &flags);
    wait_for_lines(&runs, 3);
    assert_eq!(request(http, "GET", "/v1/agent/checks", "").json()["slow"]["Status"], "passing");
    assert_eq!(request(http, "GET", "/v1/session/list", "").json()[0]["ID"], session["ID"]);
    agent.signal("TERM");
    agent.end();
}
