//! What the recordings do not show: our own variables and help, signals, a closed stdout.

use std::ffi::OsString;
use std::io::{self, Write};

use bytes::Bytes;
use tidings_client::protocol::{Member, QueryRecord, QueryRecordKind};

use crate::golden::agent::{MockAgent, Script};
use crate::support::{Output, assert_contains, tidings};

fn member(name: &str, status: &str) -> Member {
    Member { name: name.to_owned(), status: status.to_owned(), ..Member::default() }
}

fn ack(from: &str) -> QueryRecord {
    QueryRecord { from: from.to_owned(), kind: QueryRecordKind::Ack, payload: Bytes::new() }
}

#[test]
fn our_own_variables_come_before_those_of_serf_and_after_the_flags() {
    const NOWHERE: &str = "127.0.0.1:1";
    /// Variables, flags, and the exit status expected.
    type Case = (&'static [(&'static str, &'static str)], &'static [&'static str], i32);
    let agent = || MockAgent::start(Script { auth_key: Some("k"), ..Script::default() }).addr().to_string();
    let cases: [Case; 5] = [
        (&[("TIDINGS_RPC_ADDR", "AGENT"), ("SERF_RPC_ADDR", NOWHERE), ("SERF_RPC_AUTH", "k")], &[], 0),
        (&[("TIDINGS_RPC_ADDR", ""), ("SERF_RPC_ADDR", "AGENT"), ("SERF_RPC_AUTH", "k")], &[], 0),
        (&[("SERF_RPC_ADDR", "AGENT"), ("TIDINGS_RPC_AUTH", "k"), ("SERF_RPC_AUTH", "no")], &[], 0),
        (&[("TIDINGS_RPC_ADDR", "AGENT"), ("TIDINGS_RPC_AUTH", "k")], &["-rpc-auth=no"], 1),
        (&[("TIDINGS_RPC_ADDR", "AGENT"), ("TIDINGS_RPC_AUTH", "k")], &["-rpc-addr", NOWHERE], 1),
    ];
    for (env, flags, expected) in cases {
        let addr = agent();
        let variables = env.iter().map(|&(name, value)| (name, if value == "AGENT" { &addr } else { value }));
        let output = tidings("members").args(flags).envs(variables).run_in_process();
        assert_eq!(output.code(), expected, "{env:?}: {output}");
    }
}

#[test]
fn every_command_explains_its_flags_with_their_defaults() {
    let usage = tidings("help").run_in_process().stdout;
    let commands = usage.lines().filter_map(|line| line.strip_prefix("    "));
    let commands: Vec<&str> = commands.filter_map(|line| line.split("  ").next()).collect();
    assert!(commands.len() >= 14, "{usage}");
    for command in commands.into_iter().filter(|command| *command != "agent") {
        let help = tidings("help").line(command).run_in_process().succeeds().without_stderr().stdout;
        assert!(help.starts_with(&format!("Usage: tidings {command}")), "{help}");
        let with_flag = tidings(command).arg("--help").run_in_process().succeeds();
        assert_eq!(with_flag.text().trim_end(), help.trim_end());
        let over_http = [
            "backup",
            "deregister",
            "elect",
            "fail",
            "health",
            "lock",
            "maint",
            "nodes",
            "pass",
            "register",
            "login",
            "logout",
            "restore",
            "service",
            "services",
            "warn",
            "watch",
        ];
        let (flag, defaults): (_, &[&str]) = match command {
            "acl" | "keygen" | "migrate config" | "version" => continue,
            "migrate acls" => ("--consul-addr <ADDR>", &["127.0.0.1:8500"]),
            // It calls no agent.
            "token create" => ("--stdin", &["[default: false]"]),
            "tls ca create" | "tls cert create" => ("--days <N>", &["[default: consul]"]),
            "init" => ("--servers <HOSTS>", &["[default: dc1]"]),
            "setup" => ("--dir <DIR>", &[]),
            "store recover" => ("--data-dir <DIR>", &["[default: false]"]),
            "handlers add" | "handlers remove" | "store status" => ("--rpc-addr <ADDR>", &["127.0.0.1:7373"]),
            _ if command.contains(' ') || over_http.contains(&command) => {
                ("--http-addr <ADDR>", &["the port defaults to 8500", "the agent on 127.0.0.1"])
            }
            _ => ("--rpc-addr <ADDR>", &["127.0.0.1:7373"]),
        };
        let unwrapped = help.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(help.contains(flag) && defaults.iter().all(|default| unwrapped.contains(default)), "{help}");
    }
}

#[test]
fn words_before_the_command_are_no_commands() {
    tidings("-- members").run_in_process().fails_with(127);
    tidings("").args(["", "-x"]).run_in_process().fails_with(127);
    tidings("help membrs").run_in_process().fails_with(127);
    let output = tidings("membrs").run_in_process().fails_with(127);
    assert_eq!(output.stdout, "");
    assert!(output.stderr.ends_with("\n\nUnknown command \"membrs\"; did you mean members?\n"), "{output}");
    let output = tidings("-x members").run_in_process().fails_with(1);
    assert_eq!(output.stderr_has("\n\nInvalid flags before the subcommand.").stdout, "");
    let output = tidings("event x -v").run_in_process().succeeds();
    assert_eq!(output.stdout.lines().nth(1), Some("Agent Protocol: 5 (Understands back to: 2)"));
}

#[test]
fn some_commands_have_names_of_two_words() {
    for (line, exit, message) in [
        ("kv", 127, "Usage: tidings kv <command> [<args>]\n\nAvailable commands are:\n    kv delete  "),
        ("kv -h", 0, "Usage: tidings kv <command>"),
        ("help kv", 0, "Usage: tidings kv <command>"),
        ("kv gte", 127, "Usage: tidings kv <command>"),
        ("kv get -h", 0, "Usage: tidings kv get [options]"),
        ("lock -h a b", 0, "Usage: tidings lock [options]"),
    ] {
        let Output { stdout, stderr, .. } = tidings(line).run_in_process().exits_with(exit);
        let (printed, other) = if exit == 0 { (stdout, stderr) } else { (stderr, stdout) };
        assert_eq!(other, "", "{line}");
        assert!(printed.starts_with(message), "{line}: {printed}");
    }
}

#[test]
fn words_without_effect_are_refused_or_named() {
    for (line, expected) in [
        ("leave b", "Error: Unexpected argument \"b\": this command makes the agent itself leave"),
        ("tags -set a=1 b=2", "Error: Unexpected argument \"b=2\""),
        ("tags -set a=1 -set a=2", "Error: Invalid tag: 'a' is given twice"),
        ("members -tag role=web -tag role=db", "-tag='KEY=(A|B)'"),
        ("keys -list x", "Error: Unexpected argument \"x\""),
        ("services web", "Error: Unexpected argument \"web\""),
        ("register web.json -port=80", "in a file or with flags, not both"),
        ("register -keep -name=web", "-keep requires -name and a command."),
        ("register -keep -name=web -tcp=:80 x", "cannot be used with -keep"),
        ("register -store=etcd://127.0.0.1:1 -name=web", "-store requires -keep and a command"),
        ("elect job", "Specify an election name and a command."),
        ("elect -store=etcd://127.0.0.1:1 -token=x job y", "Put those settings in the URL"),
        ("elect -store=etcd://127.0.0.1:1 a/b y", "the election name \"a/b\" is invalid"),
        ("watch -store=nope://h web", "Error: unknown store scheme nope://"),
        ("event -wait 5s deploy", "-wait needs an equals sign before its value: -wait=5s"),
    ] {
        assert_contains(&tidings(line).run_in_process().fails_with(1).text(), &[expected]);
    }
    assert_eq!(
        tidings("services web").run_in_process().stdout,
        "",
        "commands of our own print errors on stderr"
    );

    let agent = || format!("-rpc-addr={}", MockAgent::start(Script::default()).addr());
    for (command, flag) in [("members", "-status=["), ("members", "-tag=role=["), ("query", "-tag=role=[")] {
        // `members` also reports that it takes no argument.
        let output = tidings(command).args([&agent(), flag, "load"]).run_in_process();
        output.stderr_has("\"[\" is not a valid regular expression: unclosed character class");
    }
    let output = tidings("event").arg(agent()).line("deploy -coalesce=false").run_in_process().succeeds();
    assert_eq!(output.stdout, "Event 'deploy' dispatched! Coalescing enabled: true\n");
    assert!(output.stderr.starts_with("Warning: -coalesce=false is treated as an argument"), "{output}");
    let output = tidings("members").arg(agent()).arg("web").run_in_process().succeeds();
    assert_eq!(output.stderr, "Warning: ignoring \"web\": this command takes no positional arguments\n");
}

#[test]
fn an_unknown_member_cannot_be_forced_to_leave() {
    let known = Script { members: vec![member("a", "failed")], ..Script::default() };
    for (script, exit, message) in [(known, 0, ""), (Script::default(), 1, "Error force leaving: \"a\": ")] {
        let agent = MockAgent::start(script);
        let output =
            tidings(&format!("force-leave -rpc-addr={} a", agent.addr())).run_in_process().exits_with(exit);
        assert!(output.stdout.starts_with(message), "{output}");
    }
}

/// Names come from the network: none may break the lines or panic the table.
#[test]
fn members_with_strange_names_are_listed() {
    let members = vec![member("längst\u{301}", "alive"), member("", "left")];
    let agent = MockAgent::start(Script { members, ..Script::default() });
    let stdout = tidings(&format!("members -rpc-addr={}", agent.addr())).run_in_process().succeeds().stdout;
    assert_eq!(stdout, "längst\u{301}  0.0.0.0:0  alive  \n         0.0.0.0:0  left\n");
}

#[test]
fn reachability_reports_duplicates_and_answers_of_the_dead() {
    let check = |live: &[&str], acks: &[&str]| {
        let members = live.iter().map(|name| member(name, "alive")).collect();
        let answers = acks.iter().map(|name| ack(name)).collect();
        let agent = MockAgent::start(Script { members, answers, ..Script::default() });
        tidings(&format!("reachability -rpc-addr={}", agent.addr())).run_in_process()
    };
    let output = check(&["a"], &["a", "a"]).fails_with(1).stdout_has("Duplicate response from 'a'\n");
    assert!(output.stdout.ends_with("Successfully contacted all live nodes\n"), "{output}");
    let output = check(&["a"], &["a", "b"]).fails_with(1);
    output.stdout_has("Acks from non-live nodes:\n\tb\n").stdout_has("Troubleshooting tips:\n");
}

#[test]
fn a_service_starts_without_its_store_and_prints_no_secrets() {
    let store = "etcd://me:s3cret@127.0.0.1:1";
    // What looks like a flag behind the command is the command's.
    let command = tidings("register -name=web -keep sh -c").arg("exit 3").line("-h -name=x");
    let Output { stdout, stderr, .. } =
        command.env("TIDINGS_DISCOVERY", store).run_in_process().fails_with(3);
    assert_eq!(stdout, "");
    assert!(stderr.ends_with("; 'web' will be registered when the store is available\n"), "{stderr}");
    assert!(stderr.contains("connection refused") && !stderr.contains("s3cret"), "{stderr}");
}

/// A reader that has closed the pipe, as `head` does.
struct ClosedPipe;

impl Write for ClosedPipe {
    fn write(&mut self, _: &[u8]) -> io::Result<usize> {
        Err(io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_closed_stdout_ends_a_command_quietly() {
    let agent = MockAgent::start(Script { members: vec![member("a", "alive")], ..Script::default() });
    let args = ["members".into(), format!("-rpc-addr={}", agent.addr()).into()];
    let mut stderr = Vec::new();
    assert_eq!(tidings::cli::run(&args, &|_| None, &mut ClosedPipe, &mut stderr), 1);
    assert_eq!(tidings::cli::run(&["version".into()], &|_| None, &mut ClosedPipe, &mut stderr), 1);
    assert_eq!(tidings::cli::run(&["keygen".into()], &|_| None, &mut ClosedPipe, &mut stderr), 1);
    assert_eq!(stderr, b"");
}

/// Starts the program against an agent that never ends anything, interrupts it once it has printed `line`, and returns
/// its exit status and its later output.
#[cfg(unix)]
fn interrupted_after(line: &str, command: &str) -> (Option<i32>, String) {
    let script = Script { is_endless: true, members: vec![member("a", "alive")], ..Script::default() };
    let script = Script { log: vec!["first".to_owned()], ..script };
    let agent = MockAgent::start(script);
    let program = tidings(command).env("TIDINGS_RPC_ADDR", agent.addr().to_string()).spawn();
    program.wait_for(line, 1);
    let output = program.stop("INT");
    let mut lines = output.stdout.split_inclusive('\n');
    assert!(lines.any(|printed| printed.trim_end() == line), "{output}");
    (output.status, lines.collect())
}

#[cfg(unix)]
#[test]
fn an_interrupt_ends_what_would_go_on() {
    assert_eq!(interrupted_after("first", "monitor"), (Some(0), String::new()));
    assert_eq!(interrupted_after("Query 'q' dispatched", "query q"), (Some(1), String::new()));
    let printed = "Test interrupted\n".to_owned();
    assert_eq!(interrupted_after("Starting reachability test...", "reachability"), (Some(1), printed));
}

/// A payload is bytes, not text.
#[cfg(unix)]
#[test]
fn arguments_that_are_not_utf_8_are_taken() {
    use std::os::unix::ffi::OsStringExt;
    let agent = MockAgent::start(Script::default());
    let word = |bytes: &[u8]| OsString::from_vec(bytes.to_vec());
    let addr = format!("-rpc-addr={}", agent.addr()).into();
    let args = ["event".into(), addr, word(b"n"), word(b"\xff\xfe")];
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    assert_eq!(tidings::cli::run(&args, &|_| None, &mut stdout, &mut stderr), 0);
    let args = ["members".into(), word(b"-\xff")];
    assert_eq!(tidings::cli::run(&args, &|_| None, &mut stdout, &mut stderr), 1);
}
