//! Libraries and programs made for Consul, unchanged, against real agents.
//!
//! What is needed to run them is named by variables; `.ci/run` and `.ci/long` make it:
//! * `TIDINGS_PYTHON_CONSUL2` and `TIDINGS_PY_CONSUL`: Python interpreters that have the package of
//!   that name, each running `clients/python.py`;
//! * `TIDINGS_PATRONI`: one that has Patroni, for `clients/failover.py`, which needs PostgreSQL as well;
//! * `TIDINGS_RUST_CLIENTS`: the program built from `clients/rust`;
//! * `TIDINGS_VAULT` and `TIDINGS_NOMAD`: those programs, for `clients/vault.py` and `clients/nomad.py`, which need root.
//!
//! Without one its test is skipped with a message; where `CI` is set it fails.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use crate::support::wait::poll;
use crate::support::{Agent, Cluster, Command, PROGRAM, needs, own_ip};

/// The need for the program that a variable names.
macro_rules! named_by {
    ($variable:literal) => {
        crate::support::needs::Need::Capability(
            "consul-clients",
            concat!($variable, " is not set; see the top of this test's file"),
            || std::env::var_os($variable).is_some(),
        )
    };
}

/// The program that a variable names.
fn program(variable: &str) -> PathBuf {
    std::env::var_os(variable).expect("the test declares that it needs the variable").into()
}

/// Runs a client with the addresses of two agents that know each other.
fn runs(client: Command) {
    // The first one keeps the store for both.
    let alpha = Agent::named("alpha").store().start();
    let bravo = Agent::named("bravo").arg(format!("-join={}", alpha.gossip())).start();
    bravo.wait_for("EventMemberJoin: alpha", 1);
    assert_done(client.args([alpha.http().to_string(), bravo.http().to_string()]));
}

/// Runs a client, and asserts that it has reached its end. Some take minutes on a busy machine.
fn assert_done(client: Command) {
    let output = client.timeout(Duration::from_secs(900)).succeeds();
    assert_eq!(output.stdout.lines().last(), Some("done"), "{output}");
}

fn path_of(script: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients").join(script)
}

/// Runs a script that starts its own agents, once in each mode, in namespaces that have only a loopback interface.
fn offline(variable: &str, script: &str, modes: &[&str]) {
    for mode in modes {
        let python = Command::new("python3").arg("-B").arg(path_of(script));
        let python = python.under(["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
        assert_done(python.arg(PROGRAM).arg(program(variable)).arg(mode));
    }
}

/// A script for the interpreter that a variable names, with two IP addresses for the script's servers.
fn python(variable: &str, script: &str) -> Command {
    let python = Command::new(program(variable)).arg(path_of(script)).env("PYTHONDONTWRITEBYTECODE", "1");
    python.env("ADDRESSES", format!("{} {}", own_ip(), own_ip()))
}

/// Waits until all voters are up to date, and returns the leader.
fn healthy_leader(agent: &Agent) -> String {
    poll(|| {
        let output = agent.command("store status -format=json").env_remove("TIDINGS_RPC_ADDR").run();
        let status = if output.code() == 0 { output.json() } else { serde_json::Value::Null };
        status["replication"]["leader"].as_str().map(str::to_owned).ok_or_else(|| output.to_string())
    })
}

#[test]
fn python_consul2_runs_unchanged() {
    needs!(named_by!("TIDINGS_PYTHON_CONSUL2"), MANY_IPS);
    runs(python("TIDINGS_PYTHON_CONSUL2", "python.py"));
}

#[test]
fn py_consul_runs_unchanged() {
    needs!(named_by!("TIDINGS_PY_CONSUL"), MANY_IPS);
    runs(python("TIDINGS_PY_CONSUL", "python.py"));
}

#[test]
fn patroni_elects_a_leader_and_fails_over() {
    needs!(named_by!("TIDINGS_PATRONI"), MANY_IPS);
    runs(python("TIDINGS_PATRONI", "failover.py"));
}

#[test]
fn patroni_stays_primary_while_each_replica_is_killed() {
    needs!(named_by!("TIDINGS_PATRONI"), MANY_IPS);
    let mut remaining = vec!["a", "b", "c"];
    let mut cluster = Cluster::of([Agent::named("client").data_dir()]).start_joining();
    for name in &remaining {
        let _ = cluster.add(Agent::named(name).data_dir().arg("-store=3"));
    }
    healthy_leader(&cluster["client"]);
    let agent = cluster["client"].http().to_string();
    let mut command = python("TIDINGS_PATRONI", "failover.py").args(["--stay", &agent, &agent]).to_std();
    // If the test fails, the script stops its servers when its standard input closes.
    let mut script = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(script.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().as_deref(), Some("ready"));
    while !remaining.is_empty() {
        // Prefer the leader, so that there are as many failovers as possible.
        let leader = healthy_leader(&cluster["client"]);
        let next = remaining.iter().position(|it| *it == leader).unwrap_or(remaining.len() - 1);
        let name = remaining.remove(next);
        cluster[name].kill();
        writeln!(script.stdin.as_mut().unwrap(), "{name}").unwrap();
        assert_eq!(lines.next().as_deref(), Some("still primary"));
        cluster[name].start();
    }
    healthy_leader(&cluster["client"]);
    assert!(script.wait().unwrap().success());
    assert_eq!(lines.next().as_deref(), Some("done"));
}

#[test]
#[ignore = "building the program takes minutes: `.ci/long clients` does"]
fn crates_for_consul_run_unchanged() {
    needs!(named_by!("TIDINGS_RUST_CLIENTS"));
    runs(Command::new(program("TIDINGS_RUST_CLIENTS")));
}

#[test]
#[ignore = "takes a minute, and needs Vault: `.ci/long clients` runs it"]
fn real_vault_fails_over() {
    needs!(named_by!("TIDINGS_VAULT"), NAMESPACES, IP);
    offline("TIDINGS_VAULT", "vault.py", &["open", "acl", "replicated"]);
}

#[test]
#[ignore = "takes a minute, and needs Nomad: `.ci/long clients` runs it"]
fn real_nomad_deploys_a_job() {
    needs!(named_by!("TIDINGS_NOMAD"), NAMESPACES, IP);
    offline("TIDINGS_NOMAD", "nomad.py", &["open", "acl"]);
}
