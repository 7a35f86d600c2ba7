//! Servers, such as agents and etcd, that tests stop and start again.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::loopback::{has_many_ips, own_ip, own_port};
use crate::process::Process;

/// Where a server runs.
#[derive(Clone, Debug)]
pub struct Host {
    pub ip: Ipv4Addr,
    /// If other hosts have the same IP address, the ports that replace the requested ones.
    ports: Option<Arc<Mutex<BTreeMap<u16, SocketAddr>>>>,
    /// What stands before a command that is to run there.
    prefix: Vec<String>,
}

impl Host {
    pub fn new(ip: Ipv4Addr, prefix: &[&str]) -> Host {
        Host { ip, ports: None, prefix: prefix.iter().map(|word| (*word).to_owned()).collect() }
    }

    /// A host on the loopback interface whose [addresses](Self::addr) no other test has.
    pub fn own() -> Host {
        if has_many_ips() {
            Host::new(own_ip(), &[])
        } else {
            Host { ports: Some(Arc::default()), ..Host::local() }
        }
    }

    /// This machine, for a server whose arguments choose its addresses.
    pub fn local() -> Host {
        Host::new(Ipv4Addr::LOCALHOST, &[])
    }

    /// The address for the server that usually listens on `port`.
    pub fn addr(&self, port: u16) -> SocketAddr {
        match &self.ports {
            Some(ports) => *ports.lock().unwrap().entry(port).or_insert_with(|| own_port(self.ip)),
            None => SocketAddr::from((self.ip, port)),
        }
    }

    /// A command as it runs there.
    pub fn command(&self, program: &str) -> Command {
        let mut words = self.prefix.iter().map(String::as_str).chain([program]);
        let mut command = Command::new(words.next().expect("the program is one"));
        command.args(words);
        command
    }
}

/// A server that comes back with the same words, at the same addresses, with its data.
pub struct Server {
    pub host: Host,
    dir: PathBuf,
    pub program: String,
    pub words: Vec<String>,
    /// Seconds to add to the uptime that the server sees. Only root may set this.
    pub uptime: Option<i64>,
    process: Option<Process>,
    started: Instant,
    /// What those have printed that have ended.
    output: String,
}

impl Server {
    /// One that is not running yet.
    pub fn new(host: Host, dir: &Path, program: &str, words: Vec<String>) -> Server {
        let (dir, program) = (dir.to_owned(), program.to_owned());
        let (started, output) = (Instant::now(), String::new());
        Server { host, dir, program, words, uptime: None, process: None, started, output }
    }

    /// Starts it (again). It may take a while until it serves anything.
    pub fn start(&mut self) {
        self.output = self.output();
        self.started = Instant::now();
        let mut command = match self.uptime {
            Some(uptime) => {
                let mut command = self.host.command("unshare");
                let [monotonic, boot] = ["monotonic", "boottime"].map(|clock| format!("--{clock}={uptime}"));
                command.args(["--time", &monotonic, &boot, &self.program]);
                command
            }
            None => self.host.command(&self.program),
        };
        command.args(&self.words).current_dir(&self.dir).env("TZ", "UTC");
        // Debian builds etcd for machines for which its makers do not vouch.
        command.env("ETCD_UNSUPPORTED_ARCH", std::env::consts::ARCH.replace("aarch64", "arm64"));
        self.process = Some(Process::spawn_with_stderr(&mut command));
    }

    pub fn process(&self) -> &Process {
        self.process.as_ref().expect("it runs")
    }

    /// Whether it was started and not stopped since. It may have exited by itself.
    pub const fn is_started(&self) -> bool {
        self.process.is_some()
    }

    /// Takes its process, to wait for it or to kill it by dropping it.
    pub fn take_process(&mut self) -> Process {
        self.output = self.output();
        self.process.take().expect("it runs")
    }

    /// Starts an agent (again), and waits until it serves clients.
    pub fn start_agent(&mut self) {
        self.start();
        self.process().wait_for("Log data will now stream", 1);
    }

    /// How long ago it was started.
    pub fn age(&self) -> Duration {
        self.started.elapsed()
    }

    /// What it has printed, over all its runs.
    pub fn output(&self) -> String {
        let now = self.process.as_ref().map(Process::printed).unwrap_or_default();
        format!("{}{now}", self.output)
    }

    /// Whether it was started, and neither stopped nor has ended by itself.
    pub fn is_running(&mut self) -> bool {
        self.process.as_mut().is_some_and(Process::is_running)
    }

    pub fn kill(&mut self) {
        self.stop("KILL");
    }

    /// Ends it by a signal, unless it is not running.
    pub fn stop(&mut self, signal: &str) {
        if let Some(process) = self.process.take() {
            process.signal(signal);
            self.output += &process.end().1;
        }
    }
}
