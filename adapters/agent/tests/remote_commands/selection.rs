//! Which agent a command connects to, and with which token.

use std::process::{Command, Stdio};

use serde_json::json;

use super::{Agent, Shell, TOKEN, with_acls};
use crate::support::skipped;

#[test]
fn flags_override_variables_and_rpc_variables_override_http_variables() {
    let (alpha, beta) = (Agent::start(&json!({}), &[]), Agent::start(&json!({}), &["-node=beta"]));
    let shell = Shell::new(&[("SERF_RPC_ADDR", &alpha.rpc), ("TIDINGS_HTTP_ADDR", &beta.http)]);
    assert!(shell.run("members").unwrap().starts_with("alpha"));
    assert!(shell.run("nodes").unwrap().starts_with("beta"));
    assert!(shell.run(&format!("members -http-addr={}", beta.http)).unwrap().starts_with("beta"));
    let both = format!("members -http-addr={} -rpc-addr={}", beta.http, alpha.rpc);
    assert!(shell.run(&both).unwrap_err().contains("cannot be combined"));
}

#[test]
fn a_token_works_over_rpc() {
    let agent = Agent::start(&with_acls(), &[]);
    let mut shell = Shell::new(&[("TIDINGS_RPC_ADDR", &agent.rpc)]);
    shell.run("members").unwrap_err();
    shell.run(&format!("members -token={TOKEN}")).unwrap();
    shell.variables.push(("TIDINGS_HTTP_TOKEN", TOKEN.to_owned()));
    shell.run("members").unwrap();
}

#[test]
fn a_warning_names_the_token_variable_that_overrides_a_token_file() {
    let agent = Agent::start(&with_acls(), &[]);
    let shell = Shell::new(&[
        ("CONSUL_HTTP_ADDR", &agent.http),
        ("CONSUL_HTTP_TOKEN", &TOKEN),
        ("CONSUL_HTTP_TOKEN_FILE", &"other.token"),
    ]);
    shell.write("other.token", "an-unknown-token");
    let stderr = |line: &str| {
        let output = shell.command(line).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    let warning =
        "Warning: both CONSUL_HTTP_TOKEN and CONSUL_HTTP_TOKEN_FILE are set; using CONSUL_HTTP_TOKEN.";
    for line in ["token self", "members", &format!("members -rpc-addr={}", agent.rpc)] {
        assert_eq!(stderr(line).matches(warning).count(), 1, "{line}");
    }
    assert_eq!(stderr(&format!("members -token={TOKEN}")), "");
}

#[test]
fn services_come_from_discoverd_unless_an_agent_is_given() {
    let (alpha, beta) = (Agent::start(&json!({}), &[]), Agent::start(&json!({}), &["-node=beta"]));
    for (agent, name) in [(&alpha, "web"), (&beta, "db")] {
        Shell::new(&[])
            .run(&format!("register -http-addr={} -name={name} -port=80 -tag=v1", agent.http))
            .unwrap();
    }
    for value in [alpha.http.to_string(), format!("tidings://{}", alpha.http)] {
        for variable in ["DISCOVERD", "TIDINGS_DISCOVERY"] {
            let mut shell = Shell::new(&[(variable, &value)]);
            assert_eq!(shell.run("services").unwrap(), "web  v1\n");
            assert!(shell.run("service -tag=v1 -wait=10s web").unwrap().contains(":80  passing"));
            assert!(shell.run("service -tag=v2 web").unwrap_err().contains("matches the filters"));
            assert!(shell.run("service db").unwrap_err().contains("not found"));
            assert_eq!(shell.run(&format!("services -http-addr={}", beta.http)).unwrap(), "db  v1\n");
            shell.variables.push(("CONSUL_HTTP_ADDR", beta.http.to_string()));
            assert_eq!(shell.run("services").unwrap(), "db  v1\n");
        }
    }
}

/// `off` has no control API, and `locked` requires a token. `serf` has only RPC, at the default address.
const DEFAULT_RPC: &str = r#"
ip link set lo up
echo '{"http_control": false}' > off.json
agent() { "$TIDINGS" agent -bind=127.0.0.1:0 "$@" > /dev/null & }
agent -node=serf
agent -node=off -rpc-addr=off -http-addr=127.0.0.1:8501 -config-file=off.json
agent -node=locked -rpc-addr=off -http-addr=127.0.0.1:8502 -http-token=secret
for ready in members "nodes -http-addr=:8501" "nodes -http-addr=:8502 -token=secret"; do
    until "$TIDINGS" $ready > /dev/null 2>&1; do sleep 0.05; done
done
for addr in :8500 :8501 :8502 :8503 192.0.2.1; do CONSUL_HTTP_ADDR=$addr "$TIDINGS" members | cut -d' ' -f1; done
CONSUL_HTTP_ADDR=:8502 "$TIDINGS" members -token=secret | cut -d' ' -f1
"$TIDINGS" members -http-addr=:8501 | cut -d' ' -f1
"#;

#[test]
fn scripts_that_relied_on_local_rpc_keep_working_with_an_http_address_variable() {
    let dir = tempfile::tempdir().unwrap();
    let isolated = |script: &str| {
        let mut command = Command::new("unshare");
        command.args(["--net", "--pid", "--fork", "--kill-child", "timeout", "60", "sh", "-ec", script]);
        command.current_dir(&dir).env("TIDINGS", env!("CARGO_BIN_EXE_tidings")).stderr(Stdio::null()).output()
    };
    if !isolated("ip link set lo up").is_ok_and(|output| output.status.success()) {
        return skipped("namespaces", "this machine does not allow network namespaces");
    }
    let output = isolated(DEFAULT_RPC).unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), "serf\nserf\nserf\nserf\nserf\nlocked\nError\n");
}
