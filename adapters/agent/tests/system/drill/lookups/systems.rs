//! Sets up a cluster of Tidings or of Consul for a plan, with the same addresses, ports, disks and shortened timers.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use serde_json::{Value, json};

use super::fault::{Binding, Fault};
use super::machine::{HTTP, Machine, tidings_arguments};
use super::network;
use super::plan::{HOSTS, Plan};
use crate::consistency::sandbox;
use crate::drill::fleet::tested_program;
use crate::support::web::attempt;
use crate::support::{Host, Process, until};

/// The agents' working directory, on the sandbox's own file system in memory.
const DIR: &str = "/run/lookups";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum System {
    Tidings,
    Consul,
}

/// A file or directory that belongs to a host. Without a suffix, it is the agent's data directory.
pub(super) fn path(host: usize, suffix: &str) -> PathBuf {
    Path::new(DIR).join(format!("h{host}{suffix}"))
}

/// Builds the hosts, starts the agents, and waits until they have formed a cluster.
///
/// Also returns the process behind each disk that can hang.
pub(super) fn start(system: System, plan: &Plan) -> (Vec<Machine>, Vec<Option<Process>>) {
    let names: Vec<String> = (0..HOSTS).map(|at| format!("h{at}")).collect();
    let hosts = sandbox::hosts(&names.iter().map(String::as_str).collect::<Vec<_>>());
    fs::create_dir(DIR).unwrap();
    fs::write(format!("{DIR}/settings.json"), settings(system, plan).to_string()).unwrap();
    // Each host is its own name server.
    fs::write(format!("{DIR}/resolv.conf"), "nameserver 127.0.0.1\n").unwrap();
    sandbox::run(&format!("mount --bind {DIR}/resolv.conf /etc/resolv.conf"));
    // libfaketime names its shared memory after the process ID, which repeats in other sandboxes.
    sandbox::run("mount -t tmpfs none /dev/shm");

    let (mut machines, mut disks) = (Vec::new(), Vec::new());
    for (at, host) in hosts.iter().enumerate() {
        let faults: Vec<Fault> = plan.faults_of(at).collect();
        network::prepare(at, &faults);
        disks.push(mount_disk(at, &faults));
        let mut words = vec!["CHECKPOINT_DISABLE=1".to_owned()];
        if faults.iter().any(|it| matches!(it, Fault::ClockStep(_))) {
            words.extend(fake_clock(at));
        }
        words.extend(command(system, at, &hosts, &faults));
        machines.push(Machine::new(&names[at], host, Path::new(DIR), "env", words));
        machines[at].agent.start_agent();
    }
    let reachable = HOSTS - plan.faults.iter().filter(|it| it.fault.is_from_start()).count();
    for machine in &machines {
        until("the agent knows the others", || {
            let response =
                machine.run(attempt(HTTP, "GET", "/v1/catalog/nodes", "", Duration::from_secs(10)));
            response.is_ok_and(|it| it.status == 200 && it.json().as_array().unwrap().len() >= reachable)
        });
    }
    (machines, disks)
}

fn settings(system: System, plan: &Plan) -> Value {
    let mut settings = match system {
        System::Tidings => json!({"timings": {}}),
        System::Consul => json!({
            "ports": {"serf_lan": 7946, "serf_wan": -1},
            "performance": {"raft_multiplier": 1},
            "disable_update_check": true,
        }),
    };
    if plan.has(Fault::LongSuspension) {
        // Consul has a setting only for this one. The timers keep the order of their defaults.
        settings["reconnect_timeout"] = "35s".into();
        if system == System::Tidings {
            settings["tombstone_timeout"] = "35s".into();
            settings["timings"] = json!({
                "members": {"reap_interval": "3s", "recent_intent_timeout": "32s"},
                "registry": {"tombstone_for": "50s", "output_interval": "32s"},
            });
        }
    }
    if system == System::Tidings && (plan.has(Fault::Leak) || plan.has(Fault::FullCatalog)) {
        settings["timings"]["registry"]["records_bytes_max"] = 1_000_000.into();
    }
    settings
}

/// The program and arguments of a host's agent.
fn command(system: System, at: usize, hosts: &[Host], faults: &[Fault]) -> Vec<String> {
    let (mut words, port) = match system {
        System::Tidings => {
            ([vec![tested_program()], tidings_arguments(&format!("h{at}"), &hosts[0])].concat(), ":7946")
        }
        System::Consul => {
            let role = if at == 0 { "-server -bootstrap" } else { "-retry-interval=1s" };
            let arguments = format!("agent -node=h{at} -data-dir=h{at} -config-file=settings.json {role}");
            let mut words = vec![env::var("TIDINGS_CONSUL").unwrap()];
            words.extend(arguments.split(' ').map(str::to_owned));
            words.extend((at > 0).then(|| format!("-retry-join={}", hosts[0].ip)));
            (words, "")
        }
    };
    let address = faults.iter().find_map(|fault| match fault {
        Fault::NewAddress(Binding::Template) => {
            Some(Some(format!(r#"-bind={{{{ GetInterfaceIP "eth0" }}}}{port}"#)))
        }
        Fault::BridgeAddress => Some(Some(format!("-advertise={}{port}", network::CONTAINER_BRIDGE))),
        // With two private addresses, Consul does not start unless it is told how to choose.
        Fault::SecondNic if system == System::Consul => {
            Some(Some("-advertise={{ GetPrivateIP }}".to_owned()))
        }
        Fault::NewAddress(Binding::Default) | Fault::SecondNic | Fault::SecondNicLater => Some(None),
        _ => None,
    });
    words.extend(address.unwrap_or_else(|| Some(format!("-bind={}{port}", hosts[at].ip))));
    words
}

/// The variables with which the agent's wall clock follows a file. Go does not read the time through libc, so they have
/// no effect on Consul.
fn fake_clock(at: usize) -> [String; 5] {
    let library = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", env::consts::ARCH);
    assert!(Path::new(&library).exists(), "install libfaketime, which provides {library}");
    fs::write(path(at, ".clock"), "+0\n").unwrap();
    [
        format!("LD_PRELOAD={library}"),
        format!("FAKETIME_TIMESTAMP_FILE={}", path(at, ".clock").display()),
        "FAKETIME_CACHE_DURATION=1".to_owned(),
        "FAKETIME_DONT_FAKE_MONOTONIC=1".to_owned(),
        "NO_FAKE_STAT=1".to_owned(),
    ]
}

/// Gives the data directory a file system that can have the planned fault.
fn mount_disk(at: usize, faults: &[Fault]) -> Option<Process> {
    let (dir, backing) = (path(at, ""), path(at, ".disk"));
    fs::create_dir(&dir).unwrap();
    match faults.iter().find(|it| it.is_of_disk())? {
        Fault::FullDisk => sandbox::small_disk(&dir, 16),
        // Unlike tmpfs, ext4 can become read-only while files are open, as it does after an I/O error.
        Fault::ReadOnlyDisk => {
            sandbox::run(&format!("mkfs.ext4 -q {} 32M", backing.display()));
            sandbox::run(&format!("mount -o loop,errors=remount-ro {} {}", backing.display(), dir.display()));
        }
        // A FUSE file system hangs while its process is stopped. Unlike a frozen file system, it cannot outlive the
        // sandbox, because the end of that process releases everything that waits for it.
        _ => {
            fs::create_dir(&backing).unwrap();
            fs::write(backing.join("mounted"), "").unwrap();
            let process =
                Process::spawn_with_stderr(Command::new("bindfs").arg("-f").arg(&backing).arg(&dir));
            until("bindfs has mounted the disk", || fs::remove_file(dir.join("mounted")).is_ok());
            return Some(process);
        }
    }
    None
}
