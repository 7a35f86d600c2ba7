//! Which agent a command reaches if another user listens on the default ports. Each test has its own network and mounts.

use std::fs;

use crate::support::needs::Need;
use crate::support::{Agent, Command, PROGRAM, needs, sandbox, shell, tidings};

const AS_NOBODY: [&str; 4] = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"];
const OTHER_USERS: Need =
    Need::Capability("other-users", "`setpriv` needs root", || shell("true").under(AS_NOBODY).works());
const TOKEN: &str = "the-secret-of-operator-for-tests";

/// Whether this process has empty directories in place of the package's. Otherwise, runs the test again in one that has.
fn enter() -> bool {
    if !sandbox::is_inside() {
        assert!(sandbox::passes_inside_as_root(std::thread::current().name().unwrap()));
        return false;
    }
    sandbox::hosts(&[]);
    // The other user may not be able to reach the program where it is.
    fs::copy(PROGRAM, "/run/tidings").unwrap();
    sandbox::run("mount -t tmpfs none /etc");
    sandbox::run("mount -t tmpfs none /var/lib");
    shell("mkdir -p /etc/tidings/setup; mkdir -m 700 /var/lib/tidings").succeeds();
    true
}

fn installed_agent() -> Agent {
    let mut config = crate::support::access::config::<&str>(&[]);
    config["encrypt_key"] = "MDEyMzQ1Njc4OWFiY2RlZg==".into();
    let flags = "-rpc-addr=unix:///var/lib/tidings/rpc.sock -http-addr=127.0.0.1:8500";
    let agent = Agent::named("installed").config(&config).flags(flags).spawn();
    agent.wait_for("Log data will now stream", 1);
    agent
}

fn as_nobody(line: &str) -> Command {
    Command::new("/run/tidings").line(line).dir("/").under(AS_NOBODY)
}

#[test]
fn root_reaches_the_installed_agent_or_learns_what_is_in_the_way() {
    needs!(NAMESPACES, IP, OTHER_USERS);
    if !enter() {
        return;
    }
    let _installed = installed_agent();
    let stranger = as_nobody("agent -node=stranger -bind=127.0.0.1:0 -http-addr=127.0.0.1:8600").spawn();
    stranger.wait_for("Log data will now stream", 1);
    let reaches = |command: Command, name: &str| {
        let output = command.succeeds();
        assert!(output.stdout.starts_with(name), "{}", output.text());
    };
    reaches(tidings("members"), "installed");
    reaches(tidings("members").env("CONSUL_HTTP_ADDR", "127.0.0.1:8500"), "installed");
    reaches(tidings("members").env("CONSUL_HTTP_TOKEN", TOKEN), "installed");
    reaches(tidings("members -rpc-addr=127.0.0.1:7373"), "stranger");
    reaches(tidings("members").env("CONSUL_HTTP_ADDR", "127.0.0.1:8600"), "stranger");
    reaches(as_nobody("members"), "stranger");
    for (variable, value) in [
        ("CONSUL_HTTP_TOKEN", "an-unknown-token"),
        ("CONSUL_HTTP_ADDR", "127.0.0.2:8500"),
        ("SERF_RPC_AUTH", "a-key"),
    ] {
        tidings("keys -list").env(variable, value).merged().fails_with(1).stdout_has(&format!("${variable}"));
    }
}

#[test]
fn nothing_goes_to_another_user_while_the_installed_agent_is_down() {
    needs!(NAMESPACES, IP, OTHER_USERS);
    if !enter() {
        return;
    }
    let stranger = as_nobody("agent -dev -node=stranger -bind=127.0.0.1:0 -http-addr=127.0.0.1:8500").spawn();
    stranger.wait_for("Log data will now stream", 1);
    tidings("members").merged().fails_with(1).stdout_has("systemctl status tidings");
    for line in ["members", "nodes", "services", "kv put key secret"] {
        let command = tidings(line).env("CONSUL_HTTP_TOKEN", TOKEN).merged();
        command.fails_with(1).stdout_has("belongs to a process of user 65534");
    }
    tidings("nodes -http-addr=127.0.0.1:8500").succeeds().stdout_has("stranger");
}
