//! The `remote_commands::selection` tests that need other programs, root or long timers.

use std::process::{Command, Stdio};

use crate::support::skipped;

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
