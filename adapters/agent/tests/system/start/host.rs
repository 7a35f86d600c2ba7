//! Runs shell scripts on a simulated host, which has only a loopback interface and its own mounts.

use std::process::{Command, Stdio};

use crate::support::{Process, is_here, skipped};

/// DNS queries go to a closed port on the loopback, where the kernel counts them.
const PRELUDE: &str = r#"
exec 2>&1
chmod 755 .
ip link set lo up
echo 'nameserver 127.0.0.1' > resolv.conf && mount --bind resolv.conf /etc/resolv.conf
tidings() { "$TIDINGS" "$@"; }
await() { until grep -qs "$1" "$2"; do sleep 0.05; done; }
dns_queries() { awk '/^Udp: [0-9]/ { print "DNS queries:", $3 }' /proc/net/snmp; }
"#;

fn unshare(script: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", script]);
    command.stderr(Stdio::null());
    command
}

/// Returns the script's output, or `None` if this machine does not allow namespaces. All its processes end with it.
pub(super) fn run(script: &str) -> Option<String> {
    if !is_here("ip", "-V", "iproute2") {
        return None;
    }
    if !unshare("ip link add v0 type veth peer name v1").status().is_ok_and(|status| status.success()) {
        skipped("namespaces", "`unshare --net --mount` is not allowed");
        return None;
    }
    let dir = tempfile::tempdir().unwrap();
    let mut command = unshare(&format!("{PRELUDE}{script}"));
    command.env("TIDINGS", env!("CARGO_BIN_EXE_tidings")).current_dir(dir.path());
    Some(Process::spawn(&mut command).end().1)
}
