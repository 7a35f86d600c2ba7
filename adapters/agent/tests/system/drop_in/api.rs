//! The `drop_in::api` tests that need other programs, root or long timers.

use std::process::Command;

use crate::support::{is_here, skipped};

const OLD_KEY: &str = "b2xkLW9sZC1vbGQtb2xkLQ==";

/// A client that connects from 10.0.0.1 counts as another host.
const REMOTE_READS: &str = r#"
ip link set lo up && ip addr add 10.0.0.1/32 dev lo
"$TIDINGS" agent -bind=127.0.0.1 -encrypt="$KEY" -https-addr=0.0.0.0:8501 -http-cert-file=crt -http-key-file=key > log &
until grep -qs 'Log data' log; do sleep 0.05; done
for url in 10.0.0.1:8501/v1/agent/self 10.0.0.1:8501/v1/operator/keyring 127.0.0.1:8501/v1/operator/keyring; do
    curl -sk --noproxy '*' -o /dev/null -w '%{http_code} ' "https://$url"
done
"#;

#[test]
fn another_host_that_may_only_read_does_not_get_the_gossip_keys() {
    let dir = tempfile::tempdir().unwrap();
    let isolated = |script: &str| {
        let mut command = Command::new("unshare");
        command.args(["--net", "--pid", "--fork", "--kill-child", "timeout", "60", "sh", "-ec", script]);
        command.current_dir(&dir).env("TIDINGS", env!("CARGO_BIN_EXE_tidings")).env("KEY", OLD_KEY).output()
    };
    if !isolated("ip link set lo up").is_ok_and(|output| output.status.success()) {
        return skipped("namespaces", "this machine does not allow network namespaces");
    }
    if !is_here("curl", "--version", "curl") {
        return;
    }
    let issued = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    std::fs::write(dir.path().join("crt"), issued.cert.pem()).unwrap();
    std::fs::write(dir.path().join("key"), issued.signing_key.serialize_pem()).unwrap();
    assert_eq!(String::from_utf8_lossy(&isolated(REMOTE_READS).unwrap().stdout), "200 403 200 ");
}
