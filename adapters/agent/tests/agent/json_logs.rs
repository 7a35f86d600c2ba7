//! The JSON log format and the startup banner.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::support::{Process, own_addr, start_alpha};

const PROGRAM: &str = env!("CARGO_BIN_EXE_tidings");
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Starts an agent, and collects both stdout and stderr.
fn start(dir: &Path, flags: &[&str]) -> Process {
    let mut command = Command::new(PROGRAM);
    command.args(["agent", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-profile=local"]).args(flags);
    Process::spawn_with_stderr(command.current_dir(dir))
}

/// Parses every line, and checks that it has Consul's fields.
fn records(printed: &str) -> Vec<Value> {
    let parse = |line: &str| {
        let record: Value = serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line:?}"));
        let field = |name: &str| record[name].as_str().unwrap_or_else(|| panic!("no {name}: {line}"));
        assert!(["trace", "debug", "info", "warn", "error"].contains(&field("@level")), "{line}");
        assert!(!field("@message").is_empty() && !field("@module").is_empty(), "{line}");
        assert!(chrono::DateTime::parse_from_rfc3339(field("@timestamp")).is_ok(), "{line}");
        record
    };
    printed.split_terminator(['\n', '\r', '\u{85}', '\u{2028}']).map(parse).collect()
}

#[track_caller]
fn find<'a>(records: &'a [Value], message: &str) -> &'a Value {
    let found = records.iter().find(|record| record["@message"].as_str().unwrap().contains(message));
    found.unwrap_or_else(|| panic!("no {message:?} in {records:#?}"))
}

#[test]
fn every_line_of_a_run_is_json() {
    let dir = tempfile::tempdir().unwrap();
    let rpc = format!("-rpc-addr={}", own_addr());
    let agent = start(dir.path(), &["-log-json", "-node=a\"b", "-role=old", "-http-addr=127.0.0.1:0", &rpc]);
    agent.wait_for("Log data will now stream", 1);
    let printed = agent.printed();
    let started = records(printed.rsplit_once('\n').unwrap().0);
    let banner = find(&started, "Tidings agent running!");
    assert_eq!(banner["node_name"], "a\"b");
    assert!(banner["version"].as_str().unwrap().starts_with(VERSION));

    let mut monitor = TcpStream::connect(banner["http_addr"].as_str().unwrap()).unwrap();
    monitor.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    monitor.write_all(b"GET /v1/agent/monitor?logjson HTTP/1.0\r\n\r\n").unwrap();
    let mut monitor = BufReader::new(monitor).lines().map(Result::unwrap);
    assert!(monitor.next().unwrap().contains("200"));
    let name = "deploy\"}\n{\"@level\":\"error\"}\r\u{2028}\\";
    let sent = Command::new(PROGRAM).args(["event", &rpc, name]).output().unwrap();
    assert!(sent.status.success(), "{sent:?}");
    let streamed = records(&monitor.find(|line| line.contains("Received event: user-event")).unwrap());
    drop(monitor);

    agent.signal("HUP");
    agent.wait_for("Reloading configuration", 1);
    agent.signal("INT");
    let all = records(&agent.end().1);
    let event = find(&all, "Received event: user-event");
    assert_eq!(event["name"], name);
    assert_eq!(event, &streamed[0], "the monitor gets the same record");
    let joined = find(&all, "EventMemberJoin");
    assert_eq!([&joined["@module"], &joined["member"], &joined["event"]], ["serf", "a\"b", "member-join"]);
    assert_eq!(find(&all, "'Role' has been replaced")["@level"], "warn");
    assert_eq!(find(&all, "shutdown complete")["@level"], "info");
}

#[test]
fn the_metrics_dump_and_a_failed_reload_are_json() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a.hcl"), "log_json = true").unwrap();
    // Collected into one text, the lines of stdout and stderr could be interleaved.
    let mut command = Command::new("sh");
    command.args([
        "-c",
        r#"exec "$0" agent -bind=127.0.0.1:0 -rpc-addr=off -config-file=a.hcl 2>errors"#,
        PROGRAM,
    ]);
    let agent = Process::spawn(command.current_dir(dir.path()));
    agent.wait_for("Log data will now stream", 1);
    agent.signal("USR1");
    let errors = || fs::read_to_string(dir.path().join("errors")).unwrap();
    tidings_test_support::wait::poll(
        || if errors().is_empty() { Err("no metrics".to_owned()) } else { Ok(()) },
    );
    fs::write(dir.path().join("a.hcl"), "bind_addr = 1").unwrap();
    agent.signal("HUP");
    agent.wait_for("Failed to reload configs", 1);
    agent.signal("TERM");
    let all = records(&agent.end().1);
    let failure = find(&all, "invalid keys: bind_addr");
    assert_eq!([&failure["@level"], &failure["hint"]], ["error", "`bind_addr`: use `bind`"]);
    assert!(records(&errors()).len() > 1);
}

#[test]
fn startup_errors_are_json() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("good.hcl"), "log_json = true").unwrap();
    fs::write(dir.path().join("bad.hcl"), "log_json = true\nserver = true").unwrap();
    let join = format!("-join={}", own_addr());
    let cases: [(&[&str], &str); 7] = [
        (&["-nope", "-log-json"], "not defined: -nope"),
        (&["-config-file=good.hcl", "-retry-interval=5"], "missing unit"),
        (&["-config-file=bad.hcl"], "invalid keys: server"),
        (&["-config-file=missing.hcl", "-config-file=good.hcl"], "missing.hcl"),
        (&["-config-file=good.hcl", "-profile=fast"], "Unknown profile"),
        (&["-log-json", "-check-config", "-profile=fast"], "Unknown profile"),
        (&["-log-json", &join], "Failed to join"),
    ];
    for (flags, expected) in cases {
        let (status, printed) = start(dir.path(), flags).end();
        let all = records(&printed);
        let is_it =
            |it: &Value| it["@level"] == "error" && it["@message"].as_str().unwrap().contains(expected);
        assert!(status == Some(1) && all.iter().any(is_it), "{flags:?}: {printed}");
    }
}

#[test]
fn captured_output_names_the_version_and_keeps_the_lines_that_scripts_wait_for() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &[]);
    assert!(agent.shown::<String>("Version").starts_with(&format!("Tidings {VERSION}")));
    let expected = "==> Starting Serf agent...\n==> Starting Serf agent RPC...\n==> Serf agent running!\n";
    assert!(agent.printed().starts_with(expected), "{}", agent.printed());
}
