//! Everything that differs between Linux and macOS. No other module tests for the operating system or reads `/proc`.
//!
//! `linux` and `posix` have the same functions. `posix` is used on macOS. It relies only on interfaces that Linux has
//! too, so the tests below run both implementations on Linux.

use std::collections::BTreeMap;
use std::time::Duration;

pub mod datagrams;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(test, not(target_os = "linux")))]
#[cfg_attr(target_os = "linux", allow(unreachable_pub))]
mod posix;

#[cfg(target_os = "linux")]
pub use self::linux::*;
#[cfg(not(target_os = "linux"))]
pub use self::posix::*;

/// The operating system's name, as Serf and Consul report it.
pub const NAME: &str = if cfg!(target_os = "macos") { "darwin" } else { std::env::consts::OS };

/// Facts about the host. Whatever the system does not report is zero or empty.
#[derive(Debug, Default)]
pub struct HostInfo {
    /// Bytes or counts, by their names in Linux's `meminfo`.
    pub memory: BTreeMap<String, u64>,
    /// The properties of each processor, by their names in Linux's `cpuinfo`.
    pub processors: Vec<BTreeMap<String, String>>,
    /// The variables of `os-release`.
    pub release: BTreeMap<String, String>,
    pub processes: usize,
    pub uptime: Duration,
}

/// The size of a file system, in bytes and inodes.
#[derive(Debug)]
pub struct DiskUsage {
    pub total: u64,
    pub used: u64,
    /// Excludes the space that is reserved for root.
    pub available: u64,
    pub inodes: u64,
    pub inodes_free: u64,
}

/// Measures the file system that contains `path`.
#[allow(clippy::useless_conversion, reason = "the counts have 32 bits on macOS")]
pub fn disk_usage(path: &std::path::Path) -> Option<DiskUsage> {
    let found = nix::sys::statvfs::statvfs(path).ok()?;
    let bytes = |blocks| u64::from(blocks) * u64::from(found.fragment_size());
    Some(DiskUsage {
        total: bytes(found.blocks()),
        used: bytes(found.blocks() - found.blocks_free()),
        available: bytes(found.blocks_available()),
        inodes: u64::from(found.files()),
        inodes_free: u64::from(found.files_free()),
    })
}

#[cfg(test)]
mod tests {
    macro_rules! tests_of {
        ($system:ident) => {
            mod $system {
                use std::os::unix::process::CommandExt as _;
                use std::process::Command;

                use nix::unistd::Pid;
                use tidings_test_support::wait::poll;

                use crate::os::$system::*;

                #[test]
                fn a_process_group_lists_running_processes_but_no_zombies() {
                    let start =
                        |group| Command::new("sleep").arg("100").process_group(group).spawn().unwrap();
                    let mut leader = start(0);
                    let group = Pid::from_raw(leader.id().cast_signed());
                    let mut member = start(group.as_raw());
                    let mut listed = group_members(group).unwrap();
                    listed.sort_unstable();
                    assert_eq!(listed, [leader.id().min(member.id()), leader.id().max(member.id())]);
                    leader.kill().unwrap();
                    poll(|| match group_members(group).unwrap() {
                        listed if listed == [member.id()] => Ok(()),
                        listed => Err(format!("{listed:?}")),
                    });
                    member.kill().unwrap();
                    leader.wait().and(member.wait()).unwrap();
                    assert_eq!(group_members(group), Some(Vec::new()));
                }

                #[test]
                fn an_ignored_sighup_is_detected() {
                    const EXPECTED: &str = "TIDINGS_TEST_IGNORES_SIGHUP";
                    if let Ok(expected) = std::env::var(EXPECTED) {
                        return assert_eq!(ignores_hang_up().to_string(), expected);
                    }
                    let test = std::thread::current().name().unwrap().to_owned();
                    for (prefix, expected) in [("trap '' HUP;", true), ("", ignores_hang_up())] {
                        let mut command = Command::new("sh");
                        command.args(["-c", &format!("{prefix} exec \"$0\" --exact \"$1\"")]);
                        command.arg(own_program().unwrap().canonicalize().unwrap()).arg(&test);
                        let output = command.env(EXPECTED, expected.to_string()).output().unwrap();
                        assert!(String::from_utf8_lossy(&output.stdout).contains(" 1 passed"), "{output:?}");
                    }
                }

                #[test]
                fn the_process_and_the_host_are_measured() {
                    assert!((1 << 20..1 << 36).contains(&resident_bytes().unwrap()));
                    let before = time_since_boot().unwrap();
                    let host = host_info();
                    assert!(host.processes > 0 && !host.processors.is_empty());
                    assert!(before <= host.uptime && host.uptime <= time_since_boot().unwrap());
                }
            }
        };
    }

    #[cfg(target_os = "linux")]
    tests_of!(linux);
    tests_of!(posix);
}
