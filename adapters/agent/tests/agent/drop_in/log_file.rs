//! Log files, also in a directory that Consul writes to.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::agent_with;
use crate::support::wait::{poll, until};
use crate::support::{Agent, Http as _, own_addr, tidings};

/// The files whose name starts like this, with their contents, from oldest to newest.
fn files(dir: &Path, prefix: &str) -> Vec<(PathBuf, String)> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with(prefix));
    let mut files: Vec<_> =
        paths.filter_map(|path| Some((path.clone(), fs::read_to_string(path).ok()?))).collect();
    files.sort();
    files
}

/// Waits until the newest file contains a text.
fn newest(dir: &Path, prefix: &str, expected: &str) -> (PathBuf, String) {
    poll(|| match files(dir, prefix).pop() {
        Some((path, text)) if text.contains(expected) => Ok((path, text)),
        other => Err(format!("no {expected:?} in {other:?}")),
    })
}

#[test]
fn rotation_deletes_only_finished_files_of_tidings() {
    let logs = tempfile::tempdir().unwrap();
    let (logs, path) = (logs.path(), logs.path().join("consul.log"));
    // Current versions of Consul write to the first, and old ones to the second.
    let theirs = ["consul.log", "consul-1000000000000000000.log"].map(|name| logs.join(name));
    theirs.iter().for_each(|path| fs::write(path, "Consul\n").unwrap());
    let other = agent_with(&json!({ "log_file": path }));
    let (in_use, _) = newest(logs, "consul-", "Log data will now stream");

    for (mut config, expected) in [
        (json!({ "log_rotate_bytes": 1, "log_rotate_max_files": 2 }), 3),
        (json!({ "log_rotate_duration": "1ns", "log_rotate_max_files": -1 }), 1),
    ] {
        config["log_file"] = json!(path);
        agent_with(&config).stop("TERM");
        newest(logs, "consul-", "shutdown complete");
        assert_eq!(files(logs, "consul").len(), theirs.len() + 1 + expected, "{config}");
    }
    assert!(in_use.exists() && theirs.iter().all(|path| fs::read_to_string(path).unwrap() == "Consul\n"));

    // Consul's rotation may delete it.
    files(logs, "consul-").iter().for_each(|(path, _)| fs::remove_file(path).unwrap());
    other.signal("HUP");
    newest(logs, "consul-", "Reloading configuration");
}

#[test]
fn rotation_keeps_the_latest_files_after_the_clock_has_gone_back() {
    let logs = tempfile::tempdir().unwrap();
    let future = logs.path().join("agent-9000000000000000000.log");
    fs::write(&future, "Tidings started this log file\n").unwrap();
    let path = logs.path().join("agent.log");
    agent_with(&json!({ "log_file": path, "log_rotate_bytes": 1, "log_rotate_max_files": 1 })).stop("TERM");
    assert!(!future.exists());
    newest(logs.path(), "agent-", "shutdown complete");
}

#[test]
fn a_failed_start_is_in_the_file_in_the_format_of_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::named("alpha").without("-http-addr").flags("-log-file=agent -log-json -encrypt=wrong");
    agent.dir(&dir).spawn().end().fails_with(1);
    let (path, text) = newest(dir.path(), "agent-", "Invalid encryption key");
    assert_eq!(path.extension().unwrap(), "log");
    assert!(text.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()), "{text}");
    let check = tidings("agent -check-config -log-file=agent -log-rotate-bytes=-1").dir(&dir);
    check.fails_with(1).stdout_has("'log_rotate_bytes' is -1");
    assert_eq!(files(dir.path(), "agent").len(), 1, "a check writes nothing");
}

#[test]
fn an_unusable_directory_is_reported_until_it_works() {
    let http = own_addr();
    let agent = agent_with(&json!({ "log_file": "logs/", "http_addr": http }));
    let is_reported = || agent.get("/v1/agent/problems").send().text().contains("log-file");
    until("the problem is reported", is_reported);
    tidings("agent -check-config -config-file=config.json")
        .dir(agent.dir())
        .succeeds()
        .stdout_has("cannot write to 'log_file'");
    fs::create_dir(agent.path("logs")).unwrap();
    agent.signal("HUP");
    newest(&agent.path("logs"), "tidings-", "lines could not be written");
    assert!(!is_reported());
    assert_eq!(agent.printed().matches("Cannot write to 'log_file'").count(), 1);
}
