//! The JSON log format and the startup banner.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

use serde_json::Value;

use crate::support::wait::{TIMEOUT, until};
use crate::support::{Agent, Command, PROGRAM, Process, needs, own_addr, shell};

const VERSION: &str = env!("CARGO_PKG_VERSION");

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
    let mut agent = Agent::named("a\"b").flags("-log-json -role=old").start();
    let printed = agent.printed();
    let started = records(printed.rsplit_once('\n').unwrap().0);
    let banner = find(&started, "Tidings agent running!");
    assert_eq!(banner["node_name"], "a\"b");
    assert!(banner["version"].as_str().unwrap().starts_with(VERSION));

    // With HTTP/1.0, the stream is not split into chunks.
    let mut monitor = TcpStream::connect(banner["http_addr"].as_str().unwrap()).unwrap();
    monitor.set_read_timeout(Some(TIMEOUT)).unwrap();
    monitor.write_all(b"GET /v1/agent/monitor?logjson HTTP/1.0\r\n\r\n").unwrap();
    let mut monitor = BufReader::new(monitor).lines().map(Result::unwrap);
    assert!(monitor.next().unwrap().contains("200"));
    let name = "deploy\"}\n{\"@level\":\"error\"}\r\u{2028}\\";
    agent.command("event").arg(name).succeeds();
    let streamed = records(&monitor.find(|line| line.contains("Received event: user-event")).unwrap());
    drop(monitor);

    agent.signal("HUP");
    agent.wait_for("Reloading configuration", 1);
    agent.signal("INT");
    let all = records(&agent.end().stdout);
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
    // Collected into one text, the lines of stdout and stderr could be interleaved.
    let agent = Agent::named("alpha").separate_stderr().without("-profile -http-addr");
    let mut agent = agent.file("a.hcl", "log_json = true").flags("-rpc-addr=off -config-file=a.hcl").start();
    agent.signal("USR1");
    until("the agent dumps its metrics", || !agent.process().stderr().is_empty());
    agent.write("a.hcl", "bind_addr = 1");
    agent.signal("HUP");
    agent.wait_for("Failed to reload configs", 1);
    agent.signal("TERM");
    let output = agent.end();
    let all = records(&output.stdout);
    let failure = find(&all, "invalid keys: bind_addr");
    assert_eq!([&failure["@level"], &failure["hint"]], ["error", "`bind_addr`: use `bind`"]);
    assert!(records(&output.stderr).len() > 1);
}

#[test]
fn startup_errors_are_json() {
    let agent = Agent::named("alpha")
        .without("-http-addr")
        .file("good.hcl", "log_json = true")
        .file("bad.hcl", "log_json = true\nserver = true");
    for (flags, expected) in [
        ("-nope -log-json", "not defined: -nope"),
        ("-config-file=good.hcl -retry-interval=5", "missing unit"),
        ("-config-file=bad.hcl", "invalid keys: server"),
        ("-config-file=missing.hcl -config-file=good.hcl", "missing.hcl"),
        ("-config-file=good.hcl -profile=fast", "Unknown profile"),
        ("-log-json -check-config -profile=fast", "Unknown profile"),
        (&format!("-log-json -join={}", own_addr()), "Failed to join"),
    ] {
        let printed = agent.clone().flags(flags).spawn().end().fails_with(1).stdout;
        let all = records(&printed);
        let is_it =
            |it: &Value| it["@level"] == "error" && it["@message"].as_str().unwrap().contains(expected);
        assert!(all.iter().any(is_it), "{flags}: {printed}");
    }
}

#[test]
fn captured_output_names_the_version_and_keeps_the_lines_that_scripts_wait_for() {
    let agent = Agent::named("alpha").without("-http-addr").separate_stderr().start();
    assert!(agent.process().shown::<String>("Version").starts_with(&format!("Tidings {VERSION}")));
    let expected = "==> Starting Serf agent...\n==> Starting Serf agent RPC...\n==> Serf agent running!\n";
    assert!(agent.printed().starts_with(expected), "{}", agent.printed());
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the `script` of util-linux")]
fn on_a_terminal_the_banner_names_only_tidings() {
    needs!(SCRIPT);
    // The failed join ends the agent after its banner.
    let agent =
        format!("\"$TIDINGS\" agent -node=a -bind=127.0.0.1:0 -rpc-addr=127.0.0.1:0 -join={}", own_addr());
    let script = Command::new("script").args(["-qc", &agent, "/dev/null"]);
    let printed = script.env("TIDINGS", PROGRAM).env("SHELL", "/bin/sh").run().stdout;
    assert!(printed.contains("==> Tidings agent running!") && !printed.contains("Serf"), "{printed}");
    assert!(printed.contains(&format!("Version: 'Tidings {VERSION}")), "{printed}");
}

/// Starts an agent on a terminal, through a relative path that needs quotes, and waits for its first log lines.
fn start_on_a_terminal(dir: &std::path::Path, flags: &str) -> Process {
    std::os::unix::fs::symlink(PROGRAM, dir.join("my tidings")).unwrap();
    let addrs = ["bind", "rpc-addr", "http-addr", "dns-addr"].map(|flag| format!("-{flag}={}", own_addr()));
    let agent = format!("exec './my tidings' agent -node=alpha {} {flags}", addrs.join(" "));
    let script = Command::new("script").args(["-qfc", &agent, "/dev/null"]).env("SHELL", "/bin/sh");
    let process = script.dir(dir).spawn();
    process.wait_for("EventMemberJoin", 1);
    process
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the `script` of util-linux")]
fn on_a_terminal_a_dev_agent_suggests_commands_that_work_from_any_directory() {
    needs!(SCRIPT, DIG);
    let dir = tempfile::tempdir().unwrap();
    let agent = start_on_a_terminal(dir.path(), "-dev -domain=example");
    let printed = agent.printed();
    assert!(printed.contains("agent: Tidings agent starting") && !printed.contains("Serf"), "{printed}");
    let lines = printed.lines().map(str::trim).skip_while(|line| !line.starts_with("==> Try"));
    let commands: Vec<_> = lines.skip(1).take_while(|line| !line.is_empty()).collect();
    let expected = ["alpha", "Registered service: web", "127.", "members"];
    assert_eq!(commands.len(), expected.len(), "{printed}");
    for (command, expected) in commands.into_iter().zip(expected) {
        let output = shell(command).env("CONSUL_HTTP_SSL", "true").dir("/").merged().succeeds().stdout;
        assert!(output.contains(expected), "{command}: {output}");
    }
    agent.stop("TERM");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the `script` of util-linux")]
fn an_agent_that_requires_a_token_suggests_no_commands() {
    needs!(SCRIPT);
    let dir = tempfile::tempdir().unwrap();
    let printed = start_on_a_terminal(dir.path(), "-dev -http-token=secretsecretsecret").stop("TERM").stdout;
    assert!(printed.contains("==> Tidings agent running!") && !printed.contains("==> Try"), "{printed}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the `script` of util-linux")]
fn scripts_get_no_suggestions_and_a_log_file_keeps_the_lines_that_they_wait_for() {
    needs!(SCRIPT);
    let piped = Agent::named("alpha").arg("-dev").start();
    piped.wait_for("agent: Serf agent starting", 1);
    assert!(!piped.printed().contains("==> Try"), "{}", piped.printed());

    let dir = tempfile::tempdir().unwrap();
    start_on_a_terminal(dir.path(), "-dev -log-file=agent.log").stop("TERM");
    let paths = std::fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().path());
    let logs = paths.filter(|path| path.extension().is_some_and(|it| it == "log"));
    let logged: String = logs.map(|path| std::fs::read_to_string(path).unwrap()).collect();
    for line in ["==> Serf agent running!", "agent: Serf agent starting"] {
        assert!(logged.contains(line), "{line}: {logged}");
    }
    assert!(!logged.contains("==> Try"), "{logged}");
}
