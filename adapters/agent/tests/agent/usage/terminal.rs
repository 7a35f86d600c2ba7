//! What a person at a terminal sees.

use crate::support::{Agent, Command, Output, PROGRAM, needs};

/// Runs a command on a pseudoterminal. Both of its streams become stdout, without carriage returns.
fn typed(agent: &Agent, line: &str, no_color: &str) -> Output {
    let mut output = Command::new("script")
        .args(["-qec", &format!("\"$TIDINGS\" {line}"), "/dev/null"])
        .envs([("TIDINGS", PROGRAM), ("TERM", "xterm"), ("NO_COLOR", no_color), ("SHELL", "/bin/sh")])
        .env("TIDINGS_HTTP_ADDR", agent.http().to_string())
        .run();
    output.stdout.retain(|c| c != '\r');
    output
}

#[test]
fn only_a_terminal_gets_headings_and_color() {
    needs!(SCRIPT);
    let agent = Agent::named("alpha").store().start();
    typed(&agent, "members", "").stdout_has("\x1b[32malive\x1b[0m");
    let plain = typed(&agent, "members", "1").stdout;
    assert!(plain.starts_with("NAME ") && !plain.contains('\x1b'), "{plain}");
    let piped =
        agent.command("members").env_remove("TIDINGS_RPC_ADDR").run_in_process().succeeds().without_stderr();
    assert_eq!(typed(&agent, "members | cat", "").stdout, piped.stdout);
}

#[test]
fn errors_are_short_and_say_what_to_do() {
    needs!(SCRIPT);
    let agent = Agent::named("alpha").store().start();
    agent.command("register -name=web").run_in_process().succeeds().without_stderr();
    for (line, status, advice) in [
        ("memebers", 127, "did you mean members?"),
        ("members -fromat=json", 1, "did you mean -format?"),
        ("members -json", 1, "-format=json"),
        ("kv ls", 127, "kv list"),
        ("logs", 127, "monitor"),
        ("service", 1, "exactly one service name"),
        ("pass web", 2, "no TTL check"),
        ("services -http-addr=8500", 1, "127.0.0.1:8500"),
        ("agent -bind=127.0.0.1:0 -rpc-addr=off -http-addr=8500", 1, "127.0.0.1:8500"),
        ("members -tag web", 1, "KEY=VALUE"),
        ("register web", 1, "-name=web"),
    ] {
        let output = typed(&agent, line, "1").fails_with(status).stdout_has(advice);
        assert!(output.stdout.lines().count() <= 3, "{output}");
    }
}
