//! The Linux implementation, which mostly reads `/proc`.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::io::BufRead as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use nix::errno::Errno;
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::time::{ClockId, clock_gettime};
use nix::unistd::{
    Pid, User, getgrouplist, getgroups, getresgid, getresuid, setgroups, setresgid, setresuid,
};
use socket2::Socket;

use super::HostInfo;

fn read(path: &str) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// A path that starts the running program again, even if an upgrade has replaced its file.
pub fn own_program() -> io::Result<PathBuf> {
    const PATH: &str = "/proc/self/exe";
    if fs::symlink_metadata(PATH).is_ok() {
        Ok(PATH.into())
    } else {
        Err(io::Error::other("/proc is not mounted"))
    }
}

/// The time since boot, including the time during which the host was suspended.
pub fn time_since_boot() -> io::Result<Duration> {
    Ok(clock_gettime(ClockId::CLOCK_BOOTTIME)?.into())
}

/// Whether this process ignores SIGHUP.
pub fn ignores_hang_up() -> bool {
    let status = read("/proc/self/status");
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    // Signal 1 is the lowest bit.
    ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).is_some_and(|mask| mask & 1 == 1)
}

/// Sets whether this process and its future children may use transparent huge pages.
pub(crate) fn allow_huge_pages(is_allowed: bool) {
    // They only affect speed and memory use.
    let _ = nix::sys::prctl::set_thp_disable(!is_allowed);
}

fn process_ids() -> Option<impl Iterator<Item = u32>> {
    Some(fs::read_dir("/proc").ok()?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()))
}

/// The processes in a process group, except for zombies. Returns `None` if they cannot be listed.
pub fn group_members(group: Pid) -> Option<Vec<u32>> {
    let is_member = |id: &u32| {
        let stat = read(&format!("/proc/{id}/stat"));
        // The program's name is in parentheses, and may contain some.
        let behind = stat.rsplit(')').next().unwrap_or_default();
        let [state, _, of] = behind.split_whitespace().take(3).collect::<Vec<_>>()[..] else { return false };
        !matches!(state, "Z" | "X") && of.parse() == Ok(group.as_raw())
    };
    Some(process_ids()?.filter(is_member).collect())
}

/// A child process that has exited. It is not reaped.
pub(crate) fn next_zombie() -> Option<Pid> {
    waitid(Id::All, WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT).ok()?.pid()
}

/// Runs `check` with a user's IDs and groups, and then restores ours.
///
/// # Errors
/// This process may not change its IDs, as in some containers.
pub fn run_as<T>(user: &User, check: impl FnOnce() -> T) -> nix::Result<T> {
    let User { name, uid, gid, .. } = user;
    let name = CString::new(name.as_str()).map_err(|_| Errno::EINVAL)?;
    let (users, groups, supplementary) = (getresuid()?, getresgid()?, getgroups()?);
    setgroups(&getgrouplist(&name, *gid)?)?;
    // The saved user ID stays root, which allows switching back.
    let switched = setresgid(*gid, *gid, groups.saved).and_then(|()| setresuid(*uid, *uid, users.real));
    let result = switched.map(|()| check());
    setresuid(users.real, users.effective, users.saved)?;
    setresgid(groups.real, groups.effective, groups.saved)?;
    setgroups(&supplementary)?;
    result
}

/// The lowest port that a process can bind without the `CAP_NET_BIND_SERVICE` capability.
pub fn first_unprivileged_port() -> Option<u16> {
    read("/proc/sys/net/ipv4/ip_unprivileged_port_start").trim().parse().ok()
}

/// Lets other processes bind the same multicast port.
pub fn share_port(socket: &Socket) -> io::Result<()> {
    socket.set_reuse_address(true)
}

/// The interface that the IPv4 default route uses.
pub fn default_route_interface() -> Option<String> {
    default_interface(&read("/proc/net/route")).map(str::to_owned)
}

/// The interface of the IPv4 default route with the lowest metric, given the text of `/proc/net/route`.
fn default_interface(routes: &str) -> Option<&str> {
    let defaults = routes.lines().filter_map(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [interface, "00000000", _, _, _, _, metric, "00000000", ..] => {
            Some((metric.parse::<u32>().ok()?, interface))
        }
        _ => None,
    });
    defaults.min_by_key(|(metric, _)| *metric).map(|(_, interface)| interface)
}

/// The resident memory of this process.
pub fn resident_bytes() -> Option<u64> {
    quantities(&read("/proc/self/status")).remove("VmRSS")
}

/// Describes the host. Reading `/proc` does not block.
pub fn host_info() -> HostInfo {
    HostInfo {
        memory: quantities(&read("/proc/meminfo")),
        processors: processors(&read("/proc/cpuinfo")),
        release: pairs(&read("/etc/os-release"), '='),
        processes: process_ids().map_or(0, Iterator::count),
        uptime: time_since_boot().unwrap_or_default(),
    }
}

fn pairs(text: &str, separator: char) -> BTreeMap<String, String> {
    let pairs = text.lines().filter_map(|line| line.split_once(separator));
    pairs.map(|(name, value)| (name.trim().into(), value.trim().trim_matches('"').into())).collect()
}

/// Parses `name: number [kB]` lines, and converts kilobytes to bytes.
fn quantities(text: &str) -> BTreeMap<String, u64> {
    let parse = |value: &str| match value.strip_suffix(" kB") {
        Some(kilobytes) => kilobytes.parse::<u64>().ok()?.checked_mul(1024),
        None => value.parse().ok(),
    };
    pairs(text, ':').into_iter().filter_map(|(name, value)| Some((name, parse(&value)?))).collect()
}

/// Each processor is a paragraph of `name : value` lines.
fn processors(text: &str) -> Vec<BTreeMap<String, String>> {
    text.split("\n\n").map(|part| pairs(part, ':')).filter(|it| it.contains_key("processor")).collect()
}

/// The ID of the user whose socket accepts TCP connections to 127.0.0.1 at this port, if there is one.
pub fn loopback_listener_user(port: u16) -> Option<u32> {
    // In the order in which the kernel prefers them.
    let addresses: [IpAddr; 4] = [
        Ipv4Addr::LOCALHOST.into(),
        Ipv4Addr::LOCALHOST.to_ipv6_mapped().into(),
        Ipv4Addr::UNSPECIFIED.into(),
        Ipv6Addr::UNSPECIFIED.into(),
    ];
    let files = ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().filter_map(|path| fs::File::open(path).ok());
    // The listeners come first, so the connections of a busy host need not be read.
    let listeners: Vec<(String, u32)> = files
        .flat_map(|file| {
            io::BufReader::new(file).lines().skip(1).map_while(|line| {
                match line.ok()?.split_whitespace().collect::<Vec<_>>()[..] {
                    [_, local, _, "0A", _, _, _, user, ..] => Some((local.to_owned(), user.parse().ok()?)),
                    _ => None,
                }
            })
        })
        .collect();
    addresses.into_iter().find_map(|ip| {
        let wanted = format!("{}:{port:04X}", as_in_proc(ip));
        listeners.iter().find(|(local, _)| *local == wanted).map(|(_, user)| *user)
    })
}

/// The kernel prints an address as 32-bit words in the host's byte order.
fn as_in_proc(ip: IpAddr) -> String {
    let octets = match ip {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    let words = octets.chunks(4).map(|it| u32::from_ne_bytes([it[0], it[1], it[2], it[3]]));
    words.map(|word| format!("{word:08X}")).collect::<Vec<_>>().concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_files_are_parsed() {
        let memory = quantities("MemTotal:       1000 kB\nnonsense\nName: x\nHugePages_Total:       3\n");
        assert_eq!(memory, [("MemTotal".into(), 1_024_000), ("HugePages_Total".into(), 3)].into());
        let all = processors("processor\t: 0\nmodel name\t: A B\n\nprocessor\t: 1\n\nHardware : board\n");
        assert_eq!((all.len(), all[0]["model name"].as_str()), (2, "A B"));
        assert!(processors("").is_empty());
    }

    #[test]
    fn the_default_route_with_the_lowest_metric_counts() {
        let routes = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
            wlan0\t00000000\t0100A8C0\t0003\t0\t0\t600\t00000000\t0\t0\t0\n\
            tun0\t00000000\t0100080A\t0003\t0\t0\t0\t00000080\t0\t0\t0\n\
            eth0\t00000000\t0100000A\t0003\t0\t0\t100\t00000000\t0\t0\t0\n";
        assert_eq!((default_interface(routes), default_interface("")), (Some("eth0"), None));
    }
}
