//! Sets up a cluster of Tidings or of Consul for a plan, with the same addresses, ports, disks and shortened timers.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs};

use serde_json::{Value, json};

use super::fault::{Binding, Fault};
use super::machine::{HTTP, Machine, tidings_agent};
use super::network;
use super::plan::{HOSTS, Plan};
use crate::drill::fleet::tested_program;
use crate::support::wait::until;
use crate::support::{Agent, AgentBuilder, Command, Host, Http as _, Process, sandbox};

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
        // With `env`, the variables apply only to the agent, and not to `nsenter` or `unshare`.
        let mut wrapper = vec!["env".to_owned(), "CHECKPOINT_DISABLE=1".to_owned()];
        if faults.iter().any(|it| matches!(it, Fault::ClockStep(_))) {
            wrapper.extend(fake_clock(at));
        }
        let agent = agent(system, at, &hosts, &faults).under(wrapper).on(host.clone()).dir(DIR);
        machines.push(Machine::new(agent.start()));
    }
    let reachable = HOSTS - plan.faults.iter().filter(|it| it.fault.is_from_start()).count();
    for machine in &machines {
        until("the agent knows the others", || {
            let response = machine.run(HTTP.get("/v1/catalog/nodes").attempt(Duration::from_secs(10)));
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

/// A host's agent, with its program and flags.
fn agent(system: System, at: usize, hosts: &[Host], faults: &[Fault]) -> AgentBuilder {
    let name = format!("h{at}");
    let (agent, port) = match system {
        System::Tidings => (tidings_agent(&name, &tested_program(), &hosts[0]), ":7946"),
        System::Consul => {
            let role = if at == 0 { "-server -bootstrap" } else { "-retry-interval=1s" };
            let agent = Agent::named(&name)
                .program(env::var("TIDINGS_CONSUL").unwrap())
                .without_defaults()
                .flags(&format!("-node={name} -data-dir={name} -config-file=settings.json {role}"))
                .args((at > 0).then(|| format!("-retry-join={}", hosts[0].ip)));
            (agent, "")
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
    agent.args(address.unwrap_or_else(|| Some(format!("-bind={}{port}", hosts[at].ip))))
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
            let process = Command::new("bindfs").arg("-f").arg(&backing).arg(&dir).spawn();
            until("bindfs has mounted the disk", || fs::remove_file(dir.join("mounted")).is_ok());
            return Some(process);
        }
    }
    None
}
