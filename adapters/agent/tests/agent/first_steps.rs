//! What a new user meets: help, mistyped words, a second agent, the configuration of Consul.

use std::fs;
use std::net::TcpListener;
use std::process::Stdio;

use crate::support::{Agent, needs, own_ip, tidings};

#[test]
fn requested_help_goes_to_stdout_unless_a_script_for_serf_captures_stderr() {
    for (words, is_of_serf) in
        [("help", false), ("help agent", false), ("kv get -h", false), ("--help", true), ("members -h", true)]
    {
        for is_captured in [false, true] {
            let stderr = if is_captured { Stdio::piped() } else { Stdio::null() };
            let output = tidings(words).to_std().stderr(stderr).output().unwrap();
            let (help, other) = match is_of_serf && is_captured {
                true => (&output.stderr, &output.stdout),
                false => (&output.stdout, &output.stderr),
            };
            assert!(output.status.success() && help.starts_with(b"Usage: tidings "), "{words}: {output:?}");
            assert!(other.is_empty(), "{words}: {output:?}");
        }
    }
}

#[test]
fn the_list_of_commands_begins_with_the_most_used() {
    let list = tidings("help").merged().run().stdout;
    let first: Vec<&str> = list.lines().skip(3).filter_map(|line| line.split_whitespace().next()).collect();
    assert_eq!(first[..3], ["Cluster", "agent", "members"]);
}

#[test]
fn what_was_wrong_is_the_last_line() {
    for (words, status, last) in [
        ("membrs", 127, "Unknown command \"membrs\"; did you mean members?"),
        ("help kv gte", 127, "Unknown command \"kv gte\"; did you mean kv get?"),
        ("members -zzz", 1, "flag provided but not defined: -zzz"),
        ("members -detailde", 1, "flag provided but not defined: -detailde; did you mean -detailed?"),
        ("kv get -recurs a", 1, "flag provided but not defined: -recurs; did you mean -recurse?"),
        ("agent -jion=a", 1, "flag provided but not defined: -jion; did you mean -join?"),
        (
            "agent -client=a",
            1,
            "flag provided but not defined: -client; this is a Consul flag: use -http-addr and -dns-addr",
        ),
        ("agent -node", 1, "flag needs an argument: -node"),
        ("event -coalesce=x a", 1, "invalid boolean value \"x\" for -coalesce: parse error"),
        ("event", 1, "Hint: An event name must be specified."),
        ("elect job", 1, "Specify an election name and a command."),
    ] {
        let printed = tidings(words).merged().fails_with(status).stdout_has("Usage: tidings ").stdout;
        assert_eq!(printed.lines().last(), Some(last), "{words}");
    }
}

#[test]
fn a_second_agent_starts_by_its_hint() {
    needs!(MANY_IPS);
    let ip = own_ip();
    let flags = format!("-dev -bind={ip} -rpc-addr={ip}:7373 -http-addr={ip} -dns-addr={ip}");
    let agent = Agent::named("a").without("-profile").flags(&flags);
    let first = agent.clone().start();
    // The hint must pass over ports that other programs have.
    let _other = TcpListener::bind((ip, 8601)).unwrap();
    let printed = agent.clone().spawn().end().fails_with(1).stdout;
    let hint = printed.lines().last().unwrap();
    assert!(hint.contains(&format!("-dns-addr={ip}:8602")), "{printed}");
    let _second = agent.clone().flags(hint).start();
    first.wait_for("EventMemberJoin: a-3", 1);

    // Without an agent at the gossip port there is none to join.
    let flags = format!("-bind={ip}:7000 -rpc-addr={ip}:7001 -dns-addr={ip}:7002");
    let printed = agent.flags(&flags).spawn().end().stdout;
    assert!(printed.lines().last().unwrap().contains("choose another port with -http-addr"), "{printed}");
}

#[test]
fn all_keys_of_a_configuration_for_consul_are_answered_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let hcl = "datacenter = \"dc1\"\nbind_addr = \"0.0.0.0\"\nacl {\n  enabled = true\n}\nports {\n  http = 8500\n}\n";
    fs::write(dir.path().join("a.hcl"), hcl).unwrap();
    fs::write(dir.path().join("b.json"), r#"{"encrypt": "s3cret", "limits": {"rpc_rate": 1}}"#).unwrap();
    let printed = tidings("agent -check-config -config-dir=.").dir(dir.path()).merged().fails_with(1).stdout;
    let order = printed.lines().filter_map(|line| match line.strip_prefix("==> Error decoding ") {
        Some(file) => file.split('\'').nth(1),
        None => line.strip_prefix('`')?.split('`').next(),
    });
    let expected = ["./a.hcl", "acl", "bind_addr", "ports", "./b.json", "encrypt", "limits.rpc_rate"];
    assert_eq!(order.collect::<Vec<_>>(), expected, "{printed}");
    assert!(printed.contains("\n`bind_addr`: use `bind`\n") && !printed.contains("s3cret"), "{printed}");
}

#[test]
fn common_first_commands_work_or_explain_themselves() {
    needs!(MANY_IPS);
    let ip = own_ip();
    let (rpc, http) = (format!("-rpc-addr={ip}:7373"), format!("-http-addr={ip}:8500"));
    let flags = format!("-dev -bind={ip} {rpc} {http} -dns-addr={ip} -config-file=web.hcl");
    let _agent = Agent::named("three")
        .without("-profile")
        .file("web.hcl", r#"service { name = "web" }"#)
        .flags(&flags)
        .start();
    // The exit status, all of stdout, and a part of stderr. An empty part stands for no output.
    for (words, status, stdout, stderr) in [
        (format!("lock {http} deploy -- echo hi -- there"), 0, Some("hi -- there\n"), Some("")),
        (format!("lock {http} -shell=false deploy -- echo hi"), 0, Some("hi\n"), Some("")),
        (format!("lock {http} deploy --"), 1, Some(""), Some("Specify a prefix and a command")),
        (format!("elect {http} -once job -- echo hi"), 0, Some("hi\n"), None),
        (format!("health {http} web"), 0, Some(""), Some("Service 'web' has no health checks")),
        (format!("health {http} -state=critical web"), 0, Some(""), Some("")),
        (
            format!("query {rpc} -timeout=100ms -node=tree -node=three a"),
            0,
            None,
            Some("no such node: tree."),
        ),
        (format!("query {http} -timeout=100ms -node=tree a"), 0, None, Some("no such node: tree.")),
        (format!("query {rpc} -timeout=100ms -no-ack -node=three a"), 0, None, Some("")),
        (format!("acl bootstrap {http}"), 1, Some(""), Some("Hint: this agent runs without ACLs")),
        (format!("token list {http}"), 1, Some(""), Some("Hint: this agent runs without ACLs")),
        (format!("members -rpc-addr={ip}:8500"), 1, None, Some("use -http-addr")),
        (format!("members -http-addr={ip}:7373"), 1, None, Some("not its RPC port")),
        (format!("kv get -http-addr={ip}:7373 a"), 1, Some(""), Some("not its RPC port")),
    ] {
        let output = tidings(&words).run().exits_with(status);
        let errors = &output.stderr;
        assert!(stdout.is_none_or(|it| output.stdout == it), "{output}");
        assert!(
            stderr.is_none_or(|it| errors.contains(it) && errors.is_empty() == it.is_empty()),
            "{output}"
        );
    }
}
