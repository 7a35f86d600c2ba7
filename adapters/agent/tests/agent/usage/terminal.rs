//! What a person at a terminal sees.

use std::process::Command;

use crate::support::commands::Store;

/// Runs a command on a pseudoterminal, and returns its exit status and output.
fn typed(agent: &Store, line: &str, no_color: &str) -> (i32, String) {
    let (program, mut script) = (agent.command(&[]), Command::new("script"));
    script
        .envs(program.get_envs().filter_map(|(name, value)| Some((name, value?))))
        .env("PROGRAM", program.get_program());
    script.envs([("TERM", "xterm"), ("NO_COLOR", no_color), ("SHELL", "/bin/sh")]);
    let output = script.args(["-qec", &format!("\"$PROGRAM\" {line}"), "/dev/null"]).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap().replace('\r', ""))
}

#[test]
fn only_a_terminal_gets_headings_and_color() {
    let agent = Store::start();
    assert!(typed(&agent, "members", "").1.contains("\x1b[32malive\x1b[0m"));
    let (_, plain) = typed(&agent, "members", "1");
    assert!(plain.starts_with("NAME ") && !plain.contains('\x1b'), "{plain}");
    assert_eq!(typed(&agent, "members | cat", "").1, agent.stdout_of(&["members"]));
}

#[test]
fn errors_are_short_and_say_what_to_do() {
    let agent = Store::start();
    agent.stdout_of(&["register", "-name=web"]);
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
        let (code, text) = typed(&agent, line, "1");
        assert!(
            code == status && text.contains(advice) && text.lines().count() <= 3,
            "{line}: {code} {text}"
        );
    }
}
