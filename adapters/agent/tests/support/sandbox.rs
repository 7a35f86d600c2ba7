//! A machine of its own for a test: network, mounts and processes, all of which end with it.
//!
//! The test runs [once more](passes_inside), in Linux' namespaces. There each host has a network of its own, all on one bridge,
//! and the test can drop packets, fill disks and give a process another clock. Where namespaces are not allowed, all hosts
//! are on the loopback, and there is nothing of that.

use std::env;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Stdio;

use super::{Command, Host, shell};

/// Set within the namespaces.
const INSIDE: &str = "TIDINGS_TEST_INSIDE";
/// Where `ip` keeps the names of networks.
const NETWORKS: &str = "/run/netns";
/// The test itself is behind all hosts.
pub(crate) const TEST: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 254);
const HOSTS: &str = "10.77.0.0/25";

/// Runs a command that has to succeed.
#[track_caller]
pub(crate) fn run(line: &str) {
    let (program, args) = line.split_once(' ').unwrap_or((line, ""));
    Command::new(program).line(args).succeeds();
}

const UNSHARE: [&str; 7] = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];

/// The test inside inherits the whole environment, which has its settings. The commands that it runs do not.
fn unshare() -> std::process::Command {
    let mut command = std::process::Command::new(UNSHARE[0]);
    command.args(&UNSHARE[1..]);
    command
}

pub(crate) fn is_inside() -> bool {
    env::var_os(INSIDE).is_some()
}

/// Whether this machine has all that is needed, and allows it.
pub(crate) fn is_allowed() -> bool {
    let probe = "ip link add name probe type bridge && nft list ruleset && unshare --time true";
    shell(probe).under(UNSHARE.into_iter().chain(["--map-root-user"])).works()
}

/// Whether this process has its own mounts. Otherwise, it runs the calling test again in a process that has.
pub(crate) fn enter() -> bool {
    if is_inside() {
        hosts(&[]);
    } else {
        assert!(passes_inside(std::thread::current().name().unwrap(), 0));
    }
    is_inside()
}

/// Runs a test of this program again, within namespaces and with one seed, and prints its output.
pub(crate) fn passes_inside(test: &str, seed: u64) -> bool {
    passes(unshare().arg("--map-root-user").env("TIDINGS_FAULT_SEEDS", seed.to_string()), test)
}

/// Like [`passes_inside`], but without a user namespace, so that the test can run programs as other users.
pub(crate) fn passes_inside_as_root(test: &str) -> bool {
    passes(&mut unshare(), test)
}

/// Like [`passes_inside_as_root`], but sets these variables, and also returns the output instead of printing it.
pub(crate) fn run_inside_as_root(test: &str, variables: &[(&str, &str)]) -> (bool, String) {
    run_inside(unshare().envs(variables.iter().copied()), test)
}

fn passes(command: &mut std::process::Command, test: &str) -> bool {
    let (has_passed, output) = run_inside(command, test);
    println!("{output}");
    has_passed
}

fn run_inside(command: &mut std::process::Command, test: &str) -> (bool, String) {
    // Removed here, whatever becomes of the sandbox.
    let dir = tempfile::tempdir().unwrap();
    command.arg(env::current_exe().unwrap()).args(["--exact", test, "--include-ignored", "--nocapture"]);
    command.env(INSIDE, "").env("TMPDIR", dir.path());
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // Closed with this process, however that ends.
    let _alive = child.stdin.take();
    let output = child.wait_with_output().unwrap();
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(!printed.contains("running 0 tests"), "there is no test named {test}");
    (output.status.success(), printed)
}

/// Builds the hosts with these names.
pub(crate) fn hosts(names: &[&str]) -> Vec<Host> {
    if !is_inside() {
        return names.iter().map(|_| Host::own()).collect();
    }
    std::thread::spawn(|| {
        let _ = std::io::stdin().read(&mut [0]);
        // The first process of a namespace takes all others along.
        std::process::exit(1);
    });
    run("mount -t tmpfs none /run");
    run("ip link set lo up");
    run("ip link add name bridge type bridge");
    run(&format!("ip addr add {TEST}/24 dev bridge"));
    run("ip link set bridge up");
    let host = |(number, name): (usize, &&str)| {
        let ip = Ipv4Addr::new(10, 77, 0, number as u8 + 1);
        run(&format!("ip netns add {name}"));
        run(&format!("ip link add name port-{name} type veth peer name eth0 netns {name}"));
        run(&format!("ip link set dev port-{name} master bridge up"));
        run(&format!("ip -n {name} addr add {ip}/24 dev eth0"));
        run(&format!("ip -n {name} link set dev eth0 up"));
        run(&format!("ip -n {name} link set dev lo up"));
        Host::new(ip, &["nsenter", &format!("--net={NETWORKS}/{name}")])
    };
    names.iter().enumerate().map(host).collect()
}

/// Moves the calling thread into a host's network. The sockets that it opens from then on belong to that host.
pub(crate) fn enter_network(name: &str) {
    let network = File::open(format!("{NETWORKS}/{name}")).unwrap();
    #[cfg(target_os = "linux")]
    {
        use std::os::fd::AsRawFd as _;
        // SAFETY: The call takes no pointers, and the descriptor is open.
        let result = unsafe { nix::libc::setns(network.as_raw_fd(), nix::libc::CLONE_NEWNET) };
        assert_eq!(result, 0, "{name}: {}", std::io::Error::last_os_error());
    }
    drop(network);
}

/// Packets between a host and all others that are lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    All,
    Received,
    Sent,
    Half,
}

/// Drops packets at a host. The test and the host itself still reach it.
pub(crate) fn cut(host: &Host, cut: Cut) {
    cut_only(host, cut, "");
}

/// Like [`cut`], but only for the packets that match an nft expression.
pub(crate) fn cut_only(host: &Host, cut: Cut, packets: &str) {
    let chance = if cut == Cut::Half { "numgen random mod 2 == 0 " } else { "" };
    let mut rules = "add table inet cut".to_owned();
    for (hook, interface, address, is_cut) in [
        ("input", "iifname", "saddr", cut != Cut::Sent),
        ("output", "oifname", "daddr", cut != Cut::Received),
    ] {
        if is_cut {
            rules += &format!("; add chain inet cut {hook} {{ type filter hook {hook} priority 0; }}");
            rules += &format!(
                "; add rule inet cut {hook} {interface} eth0 ip {address} {HOSTS} {packets} {chance}drop"
            );
        }
    }
    Command::new("nft").arg(rules).on(host).succeeds();
}

/// No packet of a host is dropped any more.
pub(crate) fn heal(host: &Host) {
    Command::new("nft").line("flush ruleset").on(host).succeeds();
}

/// Has a directory on a small disk of its own.
pub(crate) fn small_disk(dir: &Path, mib: u32) {
    fs::create_dir_all(dir).unwrap();
    run(&format!("mount -t tmpfs -o size={mib}m none {}", dir.display()));
}

/// Grows a file on a [small disk](small_disk) until only `free_bytes` are left.
pub(crate) fn fill_disk(file: &Path, free_bytes: u64) {
    let mut filler = File::options().create(true).append(true).open(file).unwrap();
    if free_bytes > 0 {
        let df = Command::new("df").line("-B1 --output=avail").arg(file).succeeds();
        let available: u64 = df.stdout.lines().last().unwrap().trim().parse().unwrap();
        return filler.write_all(&vec![0; (available - free_bytes) as usize]).unwrap();
    }
    for len in [1 << 16, 1 << 12, 1] {
        while filler.write_all(&vec![0; len]).is_ok() {}
    }
}
