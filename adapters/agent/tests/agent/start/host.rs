//! Runs shell scripts on a simulated host, which has only a loopback interface and its own mounts.

use crate::support::needs::Need;
use crate::support::{Command, shell};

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

/// Namespaces in which a script can create network interfaces. The probe needs `IP`.
pub(super) const VETH: Need =
    Need::Capability("namespaces", "`unshare --net --mount` with veth links is not allowed", || {
        isolated("ip link add v0 type veth peer name v1").works()
    });

/// A script on a host without networks. All its processes end with it.
pub(super) fn isolated(script: &str) -> Command {
    shell(script).under(["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child"])
}

/// Runs a script after the [`PRELUDE`], and returns its output. The test needs `IP` and [`VETH`].
#[track_caller]
pub(super) fn run(script: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    isolated(&format!("{PRELUDE}{script}")).dir(dir.path()).run().stdout
}
