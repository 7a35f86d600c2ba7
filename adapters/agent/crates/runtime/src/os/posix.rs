//! The implementation for macOS. It runs `ps` and `sh` where the native interfaces would need unsafe code.
#![cfg_attr(target_os = "linux", expect(dead_code, reason = "on Linux, only the tests use this module"))]

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::socket::{setsockopt, sockopt};
use nix::time::{ClockId, clock_gettime};
use nix::unistd::{Pid, User};
use socket2::Socket;

use super::HostInfo;

/// A path that starts the running program again. After an upgrade, it starts the new version.
pub fn own_program() -> io::Result<PathBuf> {
    std::env::current_exe()
}

/// The time since boot. On macOS, this clock keeps running while the host sleeps.
pub fn time_since_boot() -> io::Result<Duration> {
    Ok(clock_gettime(ClockId::CLOCK_MONOTONIC)?.into())
}

/// Whether this process ignores SIGHUP. A child inherits that, so it survives the signal only if we would.
pub fn ignores_hang_up() -> bool {
    let mut probe = Command::new("/bin/sh");
    probe
        .args(["-c", "kill -HUP $$"])
        .stdin(Stdio::null())
        .output()
        .is_ok_and(|output| output.status.success())
}

/// Does nothing: only Linux has transparent huge pages.
pub(crate) fn allow_huge_pages(_: bool) {}

/// Runs `ps`, and returns its output.
fn ps(args: &[&str]) -> Option<String> {
    let output = Command::new("/bin/ps").args(args).stdin(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The processes in a process group, except for zombies. Returns `None` if they cannot be listed.
pub fn group_members(group: Pid) -> Option<Vec<u32>> {
    let member = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [id, of, state] if of.parse() == Ok(group.as_raw()) && !state.starts_with('Z') => id.parse().ok(),
        _ => None,
    };
    Some(ps(&["-A", "-o", "pid=", "-o", "pgid=", "-o", "stat="])?.lines().filter_map(member).collect())
}

/// Always `None`: only PID 1 inherits orphans, and the agent is PID 1 only in a Linux container.
pub(crate) fn next_zombie() -> Option<Pid> {
    None
}

/// Always fails. Only the check of the systemd service's user needs it.
pub fn run_as<T>(_: &User, _: impl FnOnce() -> T) -> nix::Result<T> {
    Err(Errno::ENOTSUP)
}

/// Always `None`: there is no capability that a warning could recommend.
pub fn first_unprivileged_port() -> Option<u16> {
    None
}

/// Lets other processes bind the same multicast port.
pub fn share_port(socket: &Socket) -> io::Result<()> {
    socket.set_reuse_address(true)?;
    Ok(setsockopt(socket, sockopt::ReusePort, &true)?)
}

/// The interface that the IPv4 default route uses. Connecting a UDP socket selects a route, but sends nothing.
pub fn default_route_interface() -> Option<String> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    // This address is reserved for documentation, and is routed like any public address.
    socket.connect((Ipv4Addr::new(192, 0, 2, 1), 9)).ok()?;
    let source = socket.local_addr().ok()?.ip();
    if_addrs::get_if_addrs().ok()?.into_iter().find(|entry| entry.ip() == source).map(|entry| entry.name)
}

/// The resident memory of this process.
pub fn resident_bytes() -> Option<u64> {
    let kilobytes = ps(&["-o", "rss=", "-p", &std::process::id().to_string()])?;
    kilobytes.trim().parse::<u64>().ok()?.checked_mul(1024)
}

/// Describes the host. There are no memory figures, and processors are only counted.
pub fn host_info() -> HostInfo {
    let cores = 0..std::thread::available_parallelism().map_or(1, usize::from);
    HostInfo {
        processors: cores.map(|core| BTreeMap::from([("processor".into(), core.to_string())])).collect(),
        processes: ps(&["-A", "-o", "pid="]).map_or(0, |list| list.lines().count()),
        uptime: time_since_boot().unwrap_or_default(),
        ..HostInfo::default()
    }
}

/// Not known here. Only hosts with the Linux package need it.
#[cfg(not(target_os = "linux"))]
pub const fn loopback_listener_user(_port: u16) -> Option<u32> {
    None
}
