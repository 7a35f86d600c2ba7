//! What a test needs besides Rust. It declares that in its first line, as in `needs!(ETCD, NAMESPACES)`.
//!
//! A test that lacks something prints a `SKIPPED` line and returns. In CI it fails instead, unless `TIDINGS_MISSING`
//! lists the need's name.

use std::net::UdpSocket;
use std::process::Stdio;

use tidings_test_support::loopback::has_many_ips;
use tidings_test_support::skip::{is_full_run, skipped};

use super::{Command, sandbox, shell};

/// Returns from the test unless the machine has all of these. Each is a constant of this module, or another [`Need`].
macro_rules! needs {
    ($($need:expr),+) => {{
        #[allow(unused_imports, reason = "a test may define all of its needs itself")]
        use $crate::support::needs::*;
        if ![$($need),+].iter().all(Need::is_met_or_skip) {
            return;
        }
    }};
}
pub(crate) use needs;

#[derive(Clone, Copy)]
pub(crate) enum Need {
    /// A program with an argument that makes it exit at once, and its Debian package.
    Program(&'static str, &'static str, &'static str),
    /// A name for `TIDINGS_MISSING`, what is wrong without the capability, and a probe for it.
    Capability(&'static str, &'static str, fn() -> bool),
}

impl Need {
    /// Whether the need is met. If it is not, the calling test is reported as skipped.
    pub(crate) fn is_met_or_skip(&self) -> bool {
        let is_met = self.is_met();
        match *self {
            _ if is_met => {}
            Need::Program(program, _, package) => skipped(package, &format!("`{program}` is not installed")),
            Need::Capability(name, reason, _) => skipped(name, reason),
        }
        is_met
    }

    pub(crate) fn is_met(&self) -> bool {
        match *self {
            Need::Program(program, arg, _) => Command::new(program)
                .arg(arg)
                .to_std()
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .status()
                .is_ok(),
            Need::Capability(_, _, probe) => probe(),
        }
    }
}

pub(crate) const CHROMEDRIVER: Need = Need::Program("chromedriver", "--version", "chromium-driver");
pub(crate) const CURL: Need = Need::Program("curl", "--version", "curl");
pub(crate) const DIG: Need = Need::Program("dig", "-v", "dnsutils");
pub(crate) const DNSMASQ: Need = Need::Program("dnsmasq", "-v", "dnsmasq-base");
pub(crate) const ETCD: Need = Need::Program("etcd", "--version", "etcd-server");
pub(crate) const ETCDCTL: Need = Need::Program("etcdctl", "version", "etcd-client");
pub(crate) const IP: Need = Need::Program("ip", "-V", "iproute2");
pub(crate) const JAVA: Need = Need::Program("java", "-version", "default-jre-headless");
pub(crate) const JAVAC: Need = Need::Program("javac", "-version", "default-jdk-headless");
pub(crate) const NFT: Need = Need::Program("nft", "--version", "nftables");
pub(crate) const OPENSSL: Need = Need::Program("openssl", "version", "openssl");
pub(crate) const PRLIMIT: Need = Need::Program("prlimit", "--version", "util-linux");
pub(crate) const SCRIPT: Need = Need::Program("script", "--version", "bsdutils");
pub(crate) const SERF: Need = Need::Program("serf", "version", "serf");
pub(crate) const TMUX: Need = Need::Program("tmux", "-V", "tmux");

/// Loopback addresses for [`own_ip`](super::own_ip), which macOS does not have.
pub(crate) const MANY_IPS: Need = Need::Capability(
    "loopback-addresses",
    "this machine has no loopback address other than 127.0.0.1",
    has_many_ips,
);

pub(crate) const IPV6: Need = Need::Capability("ipv6", "this machine has no IPv6 loopback address", || {
    UdpSocket::bind("[::1]:0").is_ok()
});

/// Network, mount and process namespaces for the current user, which usually must be root.
pub(crate) const NAMESPACES: Need = Need::Capability("namespaces", "`unshare` needs root", || {
    shell("true").under(["unshare", "--net", "--mount", "--pid", "--fork"]).works()
});

/// The same namespaces inside a user namespace, as `unshare --map-root-user` creates them.
pub(crate) const USER_NAMESPACES: Need = Need::Capability("namespaces", "`unshare` is not allowed", || {
    shell("true").under(["unshare", "--map-root-user", "--net", "--mount", "--pid", "--fork"]).works()
});

/// Everything that the [sandbox] uses.
pub(crate) const SANDBOX: Need =
    Need::Capability("namespaces", "network namespaces with nftables are not allowed", || {
        sandbox::is_inside() || sandbox::is_allowed()
    });

/// The agent of an earlier release, which `.ci/long` builds.
pub(crate) const RELEASED: Need =
    Need::Capability("released-agent", "TIDINGS_RELEASED does not name the agent of a release", || {
        std::env::var_os("TIDINGS_RELEASED").is_some()
    });

/// For a test that waits for long timers, or that takes much CPU time.
pub(crate) const FULL_RUN: Need =
    Need::Capability("full-run", "this test is slow; set TIDINGS_FULL=1 to run it", is_full_run);

/// The path of the agent that [`RELEASED`] requires.
pub(crate) fn released_program() -> String {
    std::env::var("TIDINGS_RELEASED").expect("the test declares that it needs `RELEASED`")
}
