//! Which agent a command connects to, and with which token.

use super::{TOKEN, with_acls};
use crate::support::{Agent, assert_contains, needs, shell, tidings};

#[test]
fn flags_override_variables_and_rpc_variables_override_http_variables() {
    let [alpha, beta] = ["alpha", "beta"].map(|name| Agent::named(name).start());
    let (rpc, http) = (alpha.rpc().to_string(), beta.http().to_string());
    let with_both = |line: &str| tidings(line).env("SERF_RPC_ADDR", &rpc).env("TIDINGS_HTTP_ADDR", &http);
    assert!(with_both("members").succeeds().stdout.starts_with("alpha"));
    assert!(with_both("nodes").succeeds().stdout.starts_with("beta"));
    assert!(with_both(&format!("members -http-addr={http}")).succeeds().stdout.starts_with("beta"));
    let conflict = with_both(&format!("members -http-addr={http} -rpc-addr={rpc}")).fails_with(1);
    assert_contains(&conflict.text(), &["cannot be combined"]);
}

#[test]
fn a_token_works_over_rpc() {
    let agent = Agent::named("alpha").config(&with_acls()).start();
    let members = agent.command("members").env_remove("TIDINGS_HTTP_ADDR");
    members.fails_with(1);
    members.clone().arg(format!("-token={TOKEN}")).succeeds();
    members.env("TIDINGS_HTTP_TOKEN", TOKEN).succeeds();
}

#[test]
fn a_warning_names_the_token_variable_that_overrides_a_token_file() {
    let agent = Agent::named("alpha").config(&with_acls()).file("other.token", "an-unknown-token").start();
    let variables = [
        ("CONSUL_HTTP_ADDR", &*agent.http().to_string()),
        ("CONSUL_HTTP_TOKEN", TOKEN),
        ("CONSUL_HTTP_TOKEN_FILE", "other.token"),
    ];
    let with_both = |line: &str| tidings(line).envs(variables).dir(agent.dir());
    let warning =
        "Warning: both CONSUL_HTTP_TOKEN and CONSUL_HTTP_TOKEN_FILE are set; using CONSUL_HTTP_TOKEN.";
    for line in ["token self", "members", &format!("members -rpc-addr={}", agent.rpc())] {
        assert_eq!(with_both(line).succeeds().stderr.matches(warning).count(), 1, "{line}");
    }
    with_both(&format!("members -token={TOKEN}")).succeeds().without_stderr();
}

#[test]
fn services_come_from_discoverd_unless_an_agent_is_given() {
    let [alpha, beta] = ["alpha", "beta"].map(|name| Agent::named(name).start());
    for (agent, name) in [(&alpha, "web"), (&beta, "db")] {
        tidings(&format!("register -http-addr={} -name={name} -port=80 -tag=v1", agent.http())).succeeds();
    }
    for value in [alpha.http().to_string(), format!("tidings://{}", alpha.http())] {
        for variable in ["DISCOVERD", "TIDINGS_DISCOVERY"] {
            let client = |line: &str| tidings(line).env(variable, &value);
            assert_eq!(client("services").succeeds().stdout, "web  v1\n");
            client("service -tag=v1 -wait=10s web").succeeds().stdout_has(":80  passing");
            client("service -tag=v2 web").fails_with(2).stderr_has("matches the filters");
            client("service db").fails_with(2).stderr_has("not found");
            let http = beta.http().to_string();
            assert_eq!(client(&format!("services -http-addr={http}")).succeeds().stdout, "db  v1\n");
            assert_eq!(client("services").env("CONSUL_HTTP_ADDR", http).succeeds().stdout, "db  v1\n");
        }
    }
}

/// `off` has no control API, and `locked` requires a token. `serf` has only RPC, at the default address.
const DEFAULT_RPC: &str = r#"
set -e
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
    needs!(NAMESPACES, IP);
    let dir = tempfile::tempdir().unwrap();
    let isolated = ["unshare", "--net", "--pid", "--fork", "--kill-child", "timeout", "60"];
    let output = shell(DEFAULT_RPC).under(isolated).dir(&dir).run();
    assert_eq!(output.stdout, "serf\nserf\nserf\nserf\nserf\nlocked\nError\n");
}
