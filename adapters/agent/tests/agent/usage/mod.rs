//! Help, usage errors and hints for people who come from Consul.

mod commands;
mod consul;
#[cfg(target_os = "linux")]
mod terminal;

use std::sync::LazyLock;

use crate::golden::agent::{MockAgent, Script};
use crate::support::{Command, Output, own_addr, tidings};

/// A command that must not need an agent. Nothing listens on the addresses that it gets.
fn offline(line: &str) -> Command {
    static NOWHERE: LazyLock<String> = LazyLock::new(|| own_addr().to_string());
    tidings(line).envs([("TIDINGS_HTTP_ADDR", &*NOWHERE), ("TIDINGS_RPC_ADDR", &*NOWHERE)])
}

fn command_names() -> Vec<String> {
    let list = offline("help").run_in_process().stdout;
    let names = list.lines().filter_map(|line| line.strip_prefix("    ")?.split("  ").next());
    names.map(str::to_owned).collect()
}

#[track_caller]
fn assert_fits_80_columns(text: &str) {
    assert_eq!(text.lines().find(|line| line.chars().count() > 80), None, "in:\n{text}");
}

/// The top-level commands of Consul 1.20, and those that Consul Enterprise adds.
const CONSUL_COMMANDS: &str = "acl agent catalog config connect debug event exec force-leave info intention join keygen \
                               keyring kv leave license lock login logout maint members monitor namespace operator \
                               partition peering reload resource rtt services snapshot tls troubleshoot validate \
                               version watch";

#[test]
fn every_consul_command_exists_or_gets_short_advice() {
    let ours = command_names();
    for name in CONSUL_COMMANDS.split(' ') {
        if ours.iter().any(|ours| ours.split(' ').next() == Some(name)) {
            continue;
        }
        for line in [name.to_owned(), format!("{name} list -x"), format!("{name} -h"), format!("help {name}")]
        {
            let Output { stdout, stderr: advice, .. } = offline(&line).run_in_process().fails_with(127);
            assert_eq!(stdout, "", "{line}");
            assert!(advice.starts_with(&format!("\"{name}\" is a Consul command. ")), "{advice}");
            assert!(advice.contains("->  tidings ") || advice.contains("no equivalent"), "{advice}");
            assert!(advice.lines().count() <= 8, "{advice}");
            assert_fits_80_columns(&advice);
        }
    }
}

#[test]
fn the_advice_names_the_equivalent() {
    for (line, equivalent) in [
        ("snapshot save backup.snap", "tidings backup FILE"),
        ("snapshot inspect backup.snap", "tidings restore -check FILE"),
        ("catalog services", "tidings services"),
        ("validate /etc/consul.d", "tidings agent -check-config -config-dir=DIR"),
        ("keyring -list", "tidings keys -list"),
        ("services register -name=web", "tidings register -name=NAME"),
        ("services deregister -id=web", "tidings deregister ID"),
    ] {
        offline(line).run_in_process().fails_with(127).stderr_has(equivalent);
    }
}

#[test]
fn all_help_fits_80_columns() {
    let names = command_names();
    assert!(names.len() > 50, "{names:?}");
    assert_fits_80_columns(&offline("help").run_in_process().stdout);
    for name in names.iter().map(String::as_str).chain(["kv", "session", "token"]) {
        let help = offline(&format!("help {name}")).run_in_process().succeeds().stdout;
        assert!(help.starts_with("Usage: "), "{name}: {help}");
        assert_fits_80_columns(&help);
    }
}

#[test]
fn wrapped_help_keeps_every_word() {
    let help = offline("help lock").run_in_process().stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    for text in [
        "releases the lock when the command exits. If the lock is lost",
        "--n <NUMBER> Maximum number of processes that can hold the lock at once; all of them must pass the same -n \
         [default: 1] --name <TEXT>",
        "--shell[=<BOOL>] Run the command through $SHELL or /bin/sh, instead of directly [default: true]",
    ] {
        assert!(help.contains(text), "{text}\nis not in\n{help}");
    }
}

#[test]
fn agent_flags_are_grouped_by_topic() {
    let help = offline("help agent").run_in_process().stdout;
    for (flag, heading) in [
        ("-retry-join=", "Joining a cluster:"),
        ("-recursor=", "DNS:"),
        ("-http-addr=", "HTTP API, web UI and RPC:"),
        ("-wan-join=", "Multiple datacenters:"),
        ("-log-level=", "Logging:"),
    ] {
        let (before, _) = help.split_once(&format!("\n  {flag}")).unwrap();
        assert_eq!(before.lines().rfind(|line| line.starts_with(char::is_alphabetic)), Some(heading));
    }
}

/// En dash, em dash, minus sign, non-breaking hyphen, full-width hyphen, small hyphen, katakana prolonged sound mark.
const DASHES: [&str; 7] =
    ["\u{2013}", "\u{2014}", "\u{2212}", "\u{2011}", "\u{ff0d}", "\u{fe63}", "\u{30fc}"];

#[test]
fn every_command_rejects_a_flag_with_a_pasted_dash() {
    for name in command_names() {
        let help = offline(&format!("help {name}")).run_in_process().stdout;
        // The agent has its own parser, and `keygen` and `version` have no flags.
        let flag = help.lines().find_map(|line| line.strip_prefix("  --")?.split([' ', '[']).next());
        for (dash, flag) in DASHES.iter().cycle().zip(flag.into_iter().chain(["help", "h"]).cycle()).take(21)
        {
            let stderr = offline(&format!("{name} {dash}{flag}")).run_in_process().fails_with(1).stderr;
            let advice = format!("begins with a typographic dash; retype it with a plain hyphen: -{flag}\n");
            assert!(stderr.ends_with(&advice), "{name} {dash}{flag}: {stderr}");
        }
    }
    assert!(offline("\u{2014}version").run_in_process().stderr.ends_with("plain hyphen: --version\n"));
    assert!(
        offline("event \u{ff0d}coalesce\u{ff1d}false deploy")
            .run_in_process()
            .stderr
            .ends_with("plain hyphen: -coalesce=false\n")
    );
    for dash in DASHES {
        let error = tidings::config::Flags::parse([format!("{dash}dev")]).unwrap_err();
        assert!(format!("{error:?}").contains("typographic dash; use -dev"), "{error:?}");
    }
}

#[test]
fn a_pasted_flag_after_the_event_name_gets_the_same_warning_as_a_plain_one() {
    let send = |words: &[&str]| {
        let agent = MockAgent::start(Script::default());
        let command = tidings("event").args(words).env("TIDINGS_RPC_ADDR", agent.addr().to_string());
        command.run_in_process().succeeds().stderr
    };
    for dash in DASHES.into_iter().chain(["-", "-\u{2013}", "\u{2013}\u{2013}"]) {
        let flag = format!("{dash}coalesce=false");
        let warning = send(&["deploy", &flag]);
        assert!(
            warning.starts_with(&format!("Warning: {flag} is treated as an argument, not a flag")),
            "{warning}"
        );
    }
    assert_eq!(send(&["deploy", "\u{2013}5 degrees"]), "");
    assert_eq!(send(&["--", "deploy", "\u{2013}help"]), "");
}

#[test]
fn a_flag_in_place_of_a_value_or_program_gets_a_warning() {
    for line in ["kv put key -cas", "kv put key \u{2013}cas", "lock key \u{ff0d}n=2 true"] {
        offline(line).run_in_process().stderr_has(" is treated as an argument, not a flag");
    }
    for line in ["kv put -- key -cas", "lock key echo -n"] {
        assert!(!offline(line).run_in_process().stderr.contains("Warning"), "{line}");
    }
}

#[test]
fn register_rejects_an_address_with_a_port() {
    for address in ["x:80", "10.0.0.1:80", "[fd00::1]:80", ":80", "x:http"] {
        for line in ["register -name=web -address=@", "register -keep -name=web -address=@ true"] {
            offline(&line.replace('@', address)).run_in_process().fails_with(1).stderr_has("includes a port");
        }
    }
}

#[test]
fn maint_rejects_conflicting_flags() {
    for (flags, error) in [
        ("-enable -disable", "-enable and -disable are mutually exclusive."),
        ("-disable -reason=x", "-reason requires -enable."),
        ("-service=web", "-service requires -enable or -disable."),
        ("-enable -service=", "-service is empty. To change the whole node, omit -service."),
        ("-enable web", "Error: Unexpected argument \"web\""),
    ] {
        let output = offline(&format!("maint {flags}")).run_in_process().fails_with(1);
        assert_eq!(output.stderr.lines().last(), Some(error));
    }
}
