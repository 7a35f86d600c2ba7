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
use std::process::{Command, Stdio};

use crate::support::replicated::Cluster;
use crate::support::{Process, many_ips_or_skip, own_ip, skipped, start_alpha};

/// The value of a variable, if there is one. Reports the skip if not.
fn given(variable: &str) -> Option<PathBuf> {
    let value = std::env::var_os(variable).map(PathBuf::from);
    if value.is_none() {
        skipped("consul-clients", &format!("{variable} is not set; see the top of this test's file"));
    }
    value
}

/// An agent on free ports; where it gossips and where it serves HTTP.
fn start(dir: &Path, name: &str, join: Option<&str>) -> (Process, String, String) {
    let (node, join) = (format!("-node={name}"), join.map(|addr| format!("-join={addr}")));
    let mut flags = vec!["-http-addr=127.0.0.1:0", &node];
    match &join {
        Some(join) => flags.push(join),
        None => flags.extend(["-store", "-data-dir=data"]),
    }
    let agent = start_alpha(dir, &flags);
    let (gossip, http) = (agent.shown("Bind addr"), agent.shown("HTTP addr"));
    (agent, gossip, http)
}

/// Runs a client with the addresses of two agents that know each other.
fn runs(client: &mut Command) {
    let dir = tempfile::tempdir().unwrap();
    // The first one keeps the store for both.
    let (_alpha, gossip, alpha) = start(dir.path(), "alpha", None);
    let (bravo, _, other) = start(dir.path(), "bravo", Some(&gossip));
    bravo.wait_for("EventMemberJoin: alpha", 1);
    succeeds(client.args([alpha, other]));
}

fn succeeds(client: &mut Command) {
    let output = client.output().unwrap();
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    let (printed, errors) = (text(&output.stdout), text(&output.stderr));
    assert!(output.status.success(), "{printed}{errors}");
    assert_eq!(printed.lines().last(), Some("done"), "{printed}{errors}");
}

fn path_of(script: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients").join(script)
}

/// Runs a script that starts its own agents, once in each mode, in namespaces that have only a loopback interface.
fn offline(variable: &str, script: &str, modes: &[&str]) {
    let Some(program) = given(variable) else { return };
    for mode in modes {
        let mut command = Command::new("unshare");
        command.args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc", "python3", "-B"]);
        succeeds(command.arg(path_of(script)).arg(env!("CARGO_BIN_EXE_tidings")).arg(&program).arg(mode));
    }
}

fn python(variable: &str, script: &str) {
    if let Some(python) = given(variable)
        && many_ips_or_skip()
    {
        let mut command = Command::new(python);
        command.arg(path_of(script)).env("PYTHONDONTWRITEBYTECODE", "1");
        runs(command.env("ADDRESSES", format!("{} {}", own_ip(), own_ip())));
    }
}

#[test]
fn python_consul2_runs_unchanged() {
    python("TIDINGS_PYTHON_CONSUL2", "python.py");
}

#[test]
fn py_consul_runs_unchanged() {
    python("TIDINGS_PY_CONSUL", "python.py");
}

#[test]
fn patroni_elects_a_leader_and_fails_over() {
    python("TIDINGS_PATRONI", "failover.py");
}

#[test]
fn patroni_stays_primary_while_each_replica_is_killed() {
    if !many_ips_or_skip() {
        return;
    }
    let Some(python) = given("TIDINGS_PATRONI") else { return };
    let mut cluster = Cluster::of_three();
    let (agent, mut command) = (cluster.client.http.to_string(), Command::new(python));
    command.arg("-B").arg(path_of("failover.py")).args(["--stay", &agent, &agent]);
    command.env("ADDRESSES", format!("{} {}", own_ip(), own_ip()));
    // If the test fails, the script stops its servers when its standard input closes.
    let mut script = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(script.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().as_deref(), Some("ready"));
    let mut remaining = vec!["a", "b", "c"];
    while let Some(name) = cluster.kill_next(&mut remaining) {
        writeln!(script.stdin.as_mut().unwrap(), "{name}").unwrap();
        assert_eq!(lines.next().as_deref(), Some("still primary"));
        cluster.agent(name).come_back();
    }
    assert!(script.wait().unwrap().success());
    assert_eq!(lines.next().as_deref(), Some("done"));
}

#[test]
#[ignore = "building the program takes minutes: `.ci/long clients` does"]
fn crates_for_consul_run_unchanged() {
    if let Some(program) = given("TIDINGS_RUST_CLIENTS") {
        runs(&mut Command::new(program));
    }
}

#[test]
#[ignore = "takes a minute, and needs Vault: `.ci/long clients` runs it"]
fn real_vault_fails_over() {
    offline("TIDINGS_VAULT", "vault.py", &["open", "acl", "replicated"]);
}

#[test]
#[ignore = "takes a minute, and needs Nomad: `.ci/long clients` runs it"]
fn real_nomad_deploys_a_job() {
    offline("TIDINGS_NOMAD", "nomad.py", &["open", "acl"]);
}
