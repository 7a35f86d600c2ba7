//! The program's start and its ways to end, against the recorded output of Serf.

mod check_config;
mod cluster_name;
mod host;
mod ipv6;
mod mdns;
#[cfg(target_os = "linux")]
mod new_directories;
mod secrets;
mod seeds;
mod templates;
mod watchdog;

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::support::{Agent, AgentBuilder, Output, needs, own_ip};

/// An agent that serves no HTTP, like Serf's, and whose log has only its stdout, like the recordings.
fn like_serf(name: &str) -> AgentBuilder {
    Agent::named(name).without("-http-addr").separate_stderr()
}

/// A recorded case, its addresses moved to unused ones.
struct Case {
    /// The address used instead of the recorded ones.
    own: Ipv4Addr,
    /// The agent, with the recorded flags and files.
    agent: AgentBuilder,
    status: Option<i32>,
    stdout: String,
}

impl Case {
    fn load(name: &str) -> Case {
        let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/cli/serf-0.10.1");
        let text = fs::read_to_string(path.join(format!("{name}.json"))).unwrap();
        let json: Value = serde_json::from_str(&text).unwrap();
        let (own, unused) = (own_ip(), own_ip());
        let moved = |text: &str| {
            text.replace("127.0.0.90", &own.to_string()).replace("127.0.0.91", &unused.to_string())
        };
        let flags = json["argv"].as_array().unwrap().iter().skip(2);
        let mut agent =
            like_serf(name).without_defaults().args(flags.map(|flag| moved(flag.as_str().unwrap())));
        for (file, content) in json["files"].as_object().into_iter().flatten() {
            agent = agent.file(file, content.as_str().unwrap());
        }
        Case {
            own,
            agent,
            status: json["exit"].as_i64().map(|status| i32::try_from(status).unwrap()),
            stdout: with_version(&moved(json["stdout"].as_str().unwrap())),
        }
    }
}

/// Serf's output with the one line that Tidings adds to the banner.
fn with_version(recorded: &str) -> String {
    const RUNNING: &str = "==> Serf agent running!\n";
    let version = match (env!("CARGO_PKG_VERSION"), tidings_agent_daemon::agent::COMMIT) {
        (version, "") => version.to_owned(),
        (version, commit) => format!("{version} ({commit})"),
    };
    recorded.replace(RUNNING, &format!("{RUNNING}{:>31}: 'Tidings {version}'\n", "Version"))
}

/// Output without times and clients, which differ from run to run.
fn plain(text: &str) -> String {
    let mut out = String::new();
    for line in text.split_inclusive('\n').filter(|line| !line.contains("Accepted client")) {
        match line.strip_prefix("    20") {
            Some(rest) if rest.as_bytes().get(2) == Some(&b'/') => {
                out.push_str("    TIME");
                out.push_str(&rest["26/11/21 00:15:13".len()..]);
            }
            _ => out.push_str(line),
        }
    }
    out
}

/// Output without coalesced events: when they come, and whether before the end, is a race in Serf, too.
fn without_received(text: &str) -> String {
    text.split_inclusive('\n').filter(|line| !line.contains("Received event")).collect()
}

#[test]
fn a_start_that_fails_prints_why_as_recorded() {
    needs!(MANY_IPS);
    let names = [
        "agent-bad-bind",
        "agent-bad-config",
        "agent-bad-config2",
        "agent-bad-config3",
        "agent-bad-config4",
        "agent-bad-config5",
        "agent-bad-encrypt",
        "agent-bad-event-handler",
        "agent-bad-iface",
        "agent-bad-log-level",
        "agent-bad-profile",
        "agent-bad-retry-interval",
        "agent-bad-tag",
        "agent-big-tags",
        "agent-join-fail",
        "agent-keyring-and-encrypt",
        "agent-keyring-empty",
        "agent-keyring-missing",
        "agent-missing-config",
        "agent-protocol-high",
        "agent-protocol-low",
        "agent-retry-join-max",
        "agent-short-encrypt",
        "agent-tagsfile-and-tags",
    ];
    for name in names {
        let case = Case::load(name);
        let output = case.agent.spawn().end();
        let plain = |text: &str| without_received(&plain(text)).trim_end().to_owned();
        assert_eq!(plain(&output.stdout), plain(&case.stdout), "{name}");
        assert_eq!(output.status, case.status, "{name}");
    }
}

#[test]
fn an_unknown_flag_is_refused_with_the_usage() {
    needs!(MANY_IPS);
    let stdout = Case::load("agent-bad-flag").agent.spawn().end().fails_with(1).stdout;
    assert!(stdout.starts_with("==> Usage: "), "{stdout}");
}

#[test]
fn settings_of_multicast_dns_are_refused_in_the_words_of_serf() {
    let alone = "==> mDNS interface specified without enabling mDNS discovery\n";
    let nothing = "==> Invalid mDNS configuration: both IPv4 and IPv6 are disabled\n";
    let agent = like_serf("a").file("c.json", r#"{"discover": "x", "mdns": {"disable_ipv4": true}}"#);
    for (flags, expected) in
        [("-mdns-iface=lo -replay", alone), ("-config-file=c.json -mdns-disable-ipv6", nothing)]
    {
        assert_eq!(agent.clone().flags(flags).spawn().end().fails_with(1).stdout, expected);
    }
}

#[test]
fn warnings_come_first_and_the_agent_runs_as_recorded() {
    needs!(MANY_IPS);
    let case = Case::load("agent-warnings");
    let mut agent = case.agent.start();
    agent.wait_for("Received event: member-join", 1);
    assert_eq!(plain(&agent.printed()), plain(&case.stdout));
    agent.signal("TERM");
    agent.end().fails_with(1);
}

#[test]
fn an_advertised_address_is_shown_as_recorded() {
    needs!(MANY_IPS);
    let case = Case::load("agent-advertise-stdout");
    let own = case.own;
    let agent =
        case.agent.flags(&format!("-node=adv -profile=local -bind={own} -rpc-addr={own}:7373")).start();
    agent.wait_for("EventMemberJoin", 1);
    assert_eq!(plain(&agent.printed()), plain(&case.stdout).replace("127.0.0.47", &own.to_string()));
}

/// Starts the agent of a recorded case about signals.
fn signalled(name: &str, own: Ipv4Addr, json: &str) -> Agent {
    let flags = format!("-config-file=c.json -bind={own} -rpc-addr={own}:7373");
    let agent = like_serf(name).file("c.json", json).flags(&flags).start();
    agent.wait_for("EventMemberJoin", 1);
    agent
}

#[test]
fn signals_end_the_agent_as_recorded() {
    needs!(MANY_IPS);
    let cases = [
        ("agent-sigint-alone", &["INT"][..], "{}", "127.0.0.12"),
        ("agent-sigint-twice", &["INT", "INT"], "{}", "127.0.0.13"),
        ("agent-skip-leave-on-interrupt", &["INT"], r#"{"skip_leave_on_interrupt": true}"#, "127.0.0.11"),
        ("agent-leave-on-terminate", &["TERM"], r#"{"leave_on_terminate": true}"#, "127.0.0.10"),
    ];
    for (name, signals, json, recorded) in cases {
        let case = Case::load(name);
        let mut agent = signalled(name, case.own, json);
        for (index, signal) in signals.iter().enumerate() {
            if index > 0 {
                // It has a second then: what it does before it ends.
                agent.wait_for("EventMemberLeave", 1);
            }
            agent.signal(signal);
        }
        let output = agent.end();
        let plain = |text: &str| without_received(&plain(text)).replace(recorded, &case.own.to_string());
        assert_eq!(plain(&output.stdout), plain(&case.stdout), "{name}");
        assert_eq!(output.status, case.status, "{name}");
    }
}

#[test]
fn ports_in_use_are_named_as_recorded() {
    needs!(MANY_IPS);
    let (own, other) = (own_ip(), own_ip());
    let _first = signalled("first", own, "{}");
    for (name, bind, rpc) in [("agent-bind-port-busy", own, other), ("agent-rpc-port-busy", other, own)] {
        let case = Case::load(name);
        let flags = format!("-bind={bind} -rpc-addr={rpc}:7373");
        let stdout = like_serf("x").without("-profile").flags(&flags).spawn().end().fails_with(1).stdout;
        let recorded = case.stdout.replace("127.0.0.45", &own.to_string());
        // Of Serf's output at that point, only the errors about what cannot be served are printed.
        let cause = recorded.find("listen tcp").map(|at| &recorded[at..]).unwrap();
        let what = if name == "agent-rpc-port-busy" { "RPC listener" } else { "gossip" };
        let expected = format!("==> Starting Serf agent...\n==> Error starting {what}: {cause}");
        assert_eq!(stdout.trim_end(), expected.trim_end(), "{name}");
    }
}

#[test]
fn a_start_that_fails_suggests_a_fix() {
    let busy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let busy = format!("-rpc-addr={}", busy.local_addr().unwrap());
    let agent = Agent::named("x").without("-profile -http-addr").file("empty", "");
    for (flag, expected) in [
        ("-encrypt=abc", "Generate one with `tidings keygen`"),
        ("-iface=nosuch", "-iface=nosuch: choose one of the interfaces that have an address: "),
        ("-retry-interval=5", "such as 5s"),
        ("-bind=192.0.2.1", "192.0.2.1 is not an address of this host: specify a local address with -bind"),
        (&busy, "choose another port with -rpc-addr"),
        ("-keyring-file=empty", "Generate a key with `tidings keygen`"),
        ("-profile=fast", "lan, wan and local"),
    ] {
        agent.clone().arg(flag).spawn().end().fails_with(1).stdout_has(expected);
    }
}

#[test]
fn an_agent_that_loses_its_name_ends_as_one_that_failed() {
    needs!(MANY_IPS);
    let own = own_ip();
    let _first = signalled("taken", own, "{}");
    let third = signalled("other", own_ip(), &format!(r#"{{"start_join": ["{own}"]}}"#));
    third.wait_for("Join completed", 1);
    like_serf("taken").flags(&format!("-bind={} -join={own}", own_ip())).spawn().end().fails_with(1);
}

#[test]
fn a_reload_takes_over_what_it_can_and_survives_broken_files() {
    needs!(MANY_IPS);
    let mut agent = signalled("reloader", own_ip(), r#"{"tags": {"v": "1"}}"#);
    let reload = |json: &str, times: usize| {
        agent.write("c.json", json);
        agent.signal("HUP");
        agent.wait_for("==> Reloading configuration...", times);
    };
    let later = r#""protocol": 4, "timings": {"probe": {"interval": "2s"}}"#;
    reload(&format!(r#"{{"tags": {{"v": "2", "w": "3"}}, "log_level": "debug", {later}}}"#), 1);
    agent.wait_for("EventMemberUpdate: reloader", 1);
    agent.wait_for("Restart required for changed settings: protocol, timings", 1);
    reload(r#"{"nope": 1}"#, 2);
    agent.wait_for("==> Failed to reload configs", 1);
    reload(r#"{"log_level": "loud", "tags": {"v": "2", "w": "3"}, "leave_on_terminate": true}"#, 3);
    agent.wait_for("==> Invalid log level: LOUD. Valid log levels are: [TRACE DEBUG INFO WARN ERR]", 1);
    agent.signal("TERM");
    let Output { status, stdout, .. } = agent.end();
    assert_eq!(status, Some(0), "leave_on_terminate was taken over");
    let broken = "==> Caught signal: hangup\n==> Reloading configuration...\n==> Error decoding 'c.json': 1 error(s) \
                  decoding:\n\n* '' has invalid keys: nope\n==> Failed to reload configs\n";
    assert!(stdout.contains(broken), "{stdout}");
    assert!(stdout.ends_with("shutdown complete\n"), "{stdout}");
}

#[test]
fn an_agent_survives_a_closed_stderr() {
    // Redirects stderr to a pipe, and then closes the pipe's only reader.
    let script = r#"mkfifo pipe && exec 3<>pipe && exec "$@" 2>pipe 3<&-"#;
    let agent = like_serf("a").without("-profile").file("c.json", "{}").flags("-config-file=c.json");
    let mut agent = agent.under(["sh", "-c", script, "sh"]).start();
    agent.signal("USR1");
    // What is allowed there is printed as an error.
    agent.write("c.json", r#"{"nope": 1}"#);
    agent.signal("HUP");
    agent.wait_for("==> Failed to reload configs", 1);
    agent.signal("INT");
    agent.end().succeeds();
}

#[test]
fn directories_and_flags_are_merged_as_documented() {
    let dir = tempfile::tempdir().unwrap();
    let conf = dir.path().join("conf");
    fs::create_dir(&conf).unwrap();
    write(&conf, "b.json", r#"{"tags": {"x": "b", "y": "b"}, "event_handlers": ["user=echo b"]}"#);
    write(&conf, "a.json", r#"{"tags": {"x": "a", "z": "a"}, "event_handlers": ["query=echo a"]}"#);
    write(&conf, "ignored.txt", "no JSON");
    let words = [
        format!("-config-dir={}", conf.display()),
        "-tag=y=cli".into(),
        "-event-handler=member-join=echo cli".into(),
    ];
    let settings = tidings::config::Flags::parse(words).unwrap().read().unwrap();
    let tags: Vec<String> = settings.tags.iter().map(|(key, value)| format!("{key}={value}")).collect();
    assert_eq!(tags, ["x=b", "y=cli", "z=a"]);
    assert_eq!(settings.event_handlers, ["query=echo a", "user=echo b", "member-join=echo cli"]);
}

fn write(dir: &Path, name: &str, text: &str) {
    fs::write(dir.join(name), text).unwrap();
}
