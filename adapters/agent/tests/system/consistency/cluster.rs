//! The servers and hosts that faults happen to.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::commands::Commands;
use super::schedule::{AGENTS, Backend, ETCD, Fault, Trouble};
use super::worker::now;
use crate::support::etcd::Etcd;
use crate::support::sandbox::{self, Cut};
use crate::support::wait::until;
use crate::support::{Agent, Host, Server};

/// Seconds for which machines seem to have been running at first, and after each of their reboots.
const UPTIMES: [i64; 2] = [2_000_000, 10];

/// A server that has ended by itself is not started again before this.
const RESTART: Duration = Duration::from_millis(500);

/// Three agents, and three members of etcd if the store is there.
pub(crate) struct Cluster {
    dir: PathBuf,
    agents: Vec<Agent>,
    pub(crate) etcd: Vec<Etcd>,
    /// Names of servers that are to be down for now.
    down: Vec<String>,
    /// Faults that have begun, when they end, and the process that was stopped.
    current: Vec<(u64, Fault, Option<Pid>)>,
    /// Jobs whose leases are revoked as soon as they have a holder and etcd has a quorum.
    to_revoke: Vec<String>,
    /// What was done when.
    pub(crate) log: String,
}

impl Cluster {
    /// Starts all servers.
    pub(crate) fn start(dir: &Path, backend: Backend) -> Cluster {
        let is_in_etcd = backend == Backend::Etcd;
        let names = if is_in_etcd { [AGENTS, ETCD].concat() } else { AGENTS.to_vec() };
        let mut hosts = sandbox::hosts(&names);
        let etcd = hosts.split_off(AGENTS.len());
        let etcd = if etcd.is_empty() { Vec::new() } else { Etcd::cluster(etcd, &[]) };
        if sandbox::is_inside() && !is_in_etcd {
            sandbox::small_disk(&dir.join(AGENTS[0]), 4);
        }
        let seeds: Vec<String> =
            hosts.iter().map(|host| format!("-retry-join={}", host.addr(7946))).collect();
        let members: Vec<&str> = etcd.iter().map(|member| &*member.client).collect();
        let in_etcd = format!("-store=etcd://{}", members.join(","));
        let agents = hosts.into_iter().enumerate().map(|(number, host)| {
            // Other hosts may write without a token.
            let mut flags = vec!["-http-open"];
            flags.extend(seeds.iter().enumerate().filter(|(at, _)| *at != number).map(|(_, seed)| &**seed));
            match number {
                _ if is_in_etcd => flags.push(&in_etcd),
                _ if backend == Backend::Replicated => flags.push("-store=3"),
                0 => flags.push("-store"),
                _ => {}
            }
            let agent = Agent::named(AGENTS[number]).on(host).dir(dir).data_dir();
            let mut agent = agent.flags("-rpc-addr=127.0.0.1:0 -retry-interval=1s").args(flags).build();
            agent.uptime = sandbox::is_inside().then_some(UPTIMES[0]);
            agent.start();
            agent
        });
        let (agents, down, current): (Vec<Agent>, _, _) = (agents.collect(), Vec::new(), Vec::new());
        if backend == Backend::Replicated {
            let is_created = |agent: &Agent| agent.log().contains("The store's voters are now a, b, c");
            until("the replicas have created the store", || agents.iter().any(is_created));
        }
        Cluster {
            dir: dir.to_owned(),
            agents,
            etcd,
            down,
            current,
            to_revoke: Vec::new(),
            log: String::new(),
        }
    }

    /// What candidates of an election name as their store; `None`: there is no etcd.
    pub(crate) fn etcd(&self) -> Option<String> {
        let members: Vec<&str> = self.etcd.iter().map(|member| &*member.client).collect();
        (!members.is_empty()).then(|| format!("etcd://{}/elections", members.join(",")))
    }

    pub(crate) fn http(&self) -> Vec<SocketAddr> {
        self.agents.iter().map(Agent::http).collect()
    }

    /// Hosts with an agent.
    pub(crate) fn hosts(&self) -> Vec<Host> {
        self.agents.iter().map(|agent| agent.host.clone()).collect()
    }

    fn servers(&mut self) -> impl Iterator<Item = (&'static str, &mut Server)> {
        let agents = AGENTS.into_iter().zip(self.agents.iter_mut().map(|agent| &mut **agent));
        agents.chain(ETCD.into_iter().zip(self.etcd.iter_mut().map(|member| &mut member.server)))
    }

    fn server(&mut self, name: &str) -> &mut Server {
        self.servers().find(|(it, _)| *it == name).unwrap_or_else(|| panic!("no host {name:?}")).1
    }

    /// Begins a fault.
    pub(crate) fn begin(&mut self, fault: &Fault, commands: &Commands) {
        let (target, inside) = (&*fault.target, sandbox::is_inside());
        let stopped = match fault.trouble {
            Trouble::Kill | Trouble::Reboot => {
                self.down.push(target.to_owned());
                let server = self.server(target);
                server.kill();
                if fault.trouble == Trouble::Reboot && inside {
                    server.uptime = Some(UPTIMES[1]);
                }
                None
            }
            Trouble::Pause => {
                let server = self.server(target);
                server.is_running().then(|| {
                    server.signal("STOP");
                    Pid::from_raw(server.process().id() as i32)
                })
            }
            Trouble::KillHolder => commands.signal(target, Signal::SIGKILL, true),
            Trouble::PauseHolder => commands.signal(target, Signal::SIGSTOP, true),
            Trouble::PauseWorker => commands.signal(target, Signal::SIGSTOP, false),
            Trouble::Revoke => {
                self.to_revoke.push(target.to_owned());
                None
            }
            _ if !inside => return,
            Trouble::Fill => {
                sandbox::fill_disk(&self.filler(), 0);
                None
            }
            Trouble::Cut | Trouble::Deafen | Trouble::Mute | Trouble::Lose => {
                let cut = match fault.trouble {
                    Trouble::Deafen => Cut::Received,
                    Trouble::Mute => Cut::Sent,
                    Trouble::Lose => Cut::Half,
                    _ => Cut::All,
                };
                sandbox::cut(&self.server(target).host, cut);
                None
            }
        };
        self.log += &format!("{} {fault}: {stopped:?}\n", now());
        self.current.push((now() + (fault.lasts * 1e9) as u64, fault.clone(), stopped));
    }

    /// Carries out the oldest pending revocation, if that is possible now.
    pub(crate) fn revoke_leases(&mut self, commands: &Commands) {
        let is_healthy = |name: &str| self.current.iter().all(|(_, fault, _)| fault.target != name);
        let healthy = ETCD.iter().zip(&self.etcd).filter(|(name, _)| is_healthy(name));
        let [(_, member), _, ..] = healthy.collect::<Vec<_>>()[..] else { return };
        let Some(index) = self.to_revoke.iter().position(|job| commands.keep_working(job)) else { return };
        let leases = member.leases_of(&self.to_revoke[index]).unwrap_or_default();
        let revoked = leases.into_iter().filter(|lease| member.revoke(*lease)).count();
        if revoked > 0 {
            self.log +=
                &format!("{} {revoked} leases of {} are revoked\n", now(), self.to_revoke.remove(index));
        }
    }

    fn filler(&self) -> PathBuf {
        self.dir.join(AGENTS[0]).join("filler")
    }

    /// Whether none is under way.
    pub(crate) fn has_no_fault(&self) -> bool {
        self.current.is_empty()
    }

    /// Ends the faults whose time is over, or `all` those of servers and hosts, and starts servers that have ended by
    /// themselves.
    pub(crate) fn tend(&mut self, all: bool) {
        let is_over = |(end, fault, _): &mut (u64, Fault, Option<Pid>)| {
            all && !fault.trouble.is_with_job() || *end <= now()
        };
        let over: Vec<_> = self.current.extract_if(.., is_over).collect();
        for (_, fault, stopped) in over {
            match fault.trouble {
                Trouble::Kill | Trouble::Reboot => {
                    let at = self.down.iter().position(|name| *name == fault.target);
                    at.map(|at| self.down.remove(at));
                }
                Trouble::Fill => drop(fs::remove_file(self.filler())),
                Trouble::Cut | Trouble::Deafen | Trouble::Mute | Trouble::Lose => {
                    sandbox::heal(&self.server(&fault.target).host);
                }
                _ => {}
            }
            // It may have been killed meanwhile.
            stopped.map(|id| kill(id, Signal::SIGCONT));
            self.log += &format!("{} is over: {fault}\n", now());
        }
        let (down, mut started) = (self.down.clone(), String::new());
        for (name, server) in self.servers() {
            let is_up = down.iter().any(|it| it == name) || server.is_running();
            if !is_up && server.age() > RESTART {
                started += &format!("{} {name} is started\n", now());
                server.spawn();
            }
        }
        self.log += &started;
    }

    /// What all servers have printed.
    pub(crate) fn output(&mut self) -> String {
        self.servers().map(|(name, server)| format!("--- {name}\n{}", server.log())).collect()
    }
}
