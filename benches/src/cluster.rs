//! Three servers and any number of clients, of Tidings or Consul. Each has a data directory, and serves HTTP and DNS.

use std::fmt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::fleet::{Directory, Failure, Options, Process, address};
use crate::usage::Usage;
use crate::web::{Answered, Connection};

/// The first hosts are servers.
pub const SERVERS: usize = 3;
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// What the hosts run.
#[derive(Clone, Copy, Debug)]
pub enum Product<'a> {
    /// The agents and flags from the command line.
    Tidings(&'a Options),
    /// This program.
    Consul(&'a Path),
}

/// Removes `flag` and its value from the arguments, and returns the value.
pub fn take_flag(words: &mut Vec<String>, flag: &str) -> Option<String> {
    let at = words.iter().position(|word| word == flag).filter(|at| at + 1 < words.len())?;
    words.drain(at..at + 2).next_back()
}

impl fmt::Display for Product<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if matches!(self, Product::Tidings(_)) { "Tidings" } else { "Consul" })
    }
}

impl Product<'_> {
    fn command(self, host: usize, dir: &Path) -> Command {
        let (program, gossip_port) = match self {
            Product::Tidings(options) => (options.program(host), 7946),
            Product::Consul(program) => (program, 8301),
        };
        let mut command = Command::new(program);
        command.args(["agent", "-log-level=err", "-retry-interval=1s"]).arg(format!("-node=host-{host}"));
        command.arg("-data-dir").arg(dir.join(host.to_string()));
        let seeds = (0..SERVERS).filter(|seed| *seed != host);
        command.args(seeds.map(|seed| format!("-retry-join={}", address(seed, gossip_port))));
        if let Product::Tidings(options) = self {
            for (flag, port) in [("bind", 7946), ("rpc-addr", 7373), ("http-addr", 8500), ("dns-addr", 8600)]
            {
                command.arg(format!("-{flag}={}", address(host, port)));
            }
            command.args((host < SERVERS).then_some("-store=3")).args(&options.flags);
        } else {
            command.args(["bind", "client"].map(|flag| format!("-{flag}={}", address(host, 0).ip())));
            command.arg("-hcl=disable_update_check=true");
            command.args(["-server", "-bootstrap-expect=3"].iter().filter(|_| host < SERVERS));
        }
        command
    }
}

/// Running agents, which are killed when it is dropped.
#[derive(Debug)]
pub struct Cluster {
    processes: Vec<Process>,
    dir: Directory,
}

impl Cluster {
    /// Returns when every agent reaches the store and lists all hosts.
    ///
    /// # Errors
    /// An agent does not start or join.
    pub async fn start(product: Product<'_>, agents: usize) -> Result<Cluster, Failure> {
        let mut cluster = Cluster { processes: Vec::new(), dir: Directory::new("fleet")? };
        for host in 0..agents {
            cluster.add(product)?;
            // With ACLs, no request succeeds until all servers have started.
            wait_for(host, "/v1/agent/self", |_, _| true).await?;
        }
        for host in 0..agents {
            wait_for(host, "/v1/kv/none", |status, _| status == 404).await?;
            wait_for(host, "/v1/health/state/passing", |_, body| {
                body.matches("serfHealth").count() == agents
            })
            .await?;
        }
        Ok(cluster)
    }

    /// Starts the next host, and does not wait for it.
    ///
    /// # Errors
    /// It cannot be started.
    pub fn add(&mut self, product: Product<'_>) -> Result<(), Failure> {
        self.processes.push(Process::spawn(&mut product.command(self.processes.len(), self.dir.path()))?);
        Ok(())
    }

    /// The agents, by host.
    #[must_use]
    pub fn processes(&self) -> &[Process] {
        &self.processes
    }

    /// The sum over all agents.
    ///
    /// # Errors
    /// An agent has exited.
    pub fn usage(&self) -> Result<Usage, Failure> {
        self.processes.iter().try_fold(Usage::default(), |sum, process| {
            let Usage { cpu, resident, anonymous } = process.usage()?;
            Ok(Usage {
                cpu: sum.cpu + cpu,
                resident: sum.resident + resident,
                anonymous: sum.anonymous + anonymous,
            })
        })
    }
}

/// Connects to the HTTP API of a host.
///
/// # Errors
/// The host does not listen.
pub async fn connect(host: usize) -> Result<Connection, Failure> {
    Connection::open(address(host, 8500), 0)
        .await
        .map_err(|error| format!("cannot connect to host {host}: {error}"))
}

/// Sends a request, and waits for the response.
///
/// # Errors
/// The request fails, or its status is not 200.
pub async fn call(
    connection: &mut Connection,
    method: &str,
    path: &str,
    body: &str,
) -> Result<Answered, Failure> {
    match connection.call(method, path, body).await {
        Ok(response) if response.status == 200 => Ok(response),
        Ok(response) => Err(format!("{method} {path} returned {}: {}", response.status, connection.body())),
        Err(error) => Err(format!("{method} {path} failed: {error}")),
    }
}

/// Repeats a GET request until `is_ready` accepts the status and body of its response.
///
/// # Errors
/// That has not happened within two minutes.
pub async fn wait_for(host: usize, path: &str, is_ready: impl Fn(u16, &str) -> bool) -> Result<(), Failure> {
    let deadline = Instant::now() + START_TIMEOUT;
    while Instant::now() < deadline {
        if let Ok(mut connection) = connect(host).await
            && let Ok(response) = connection.call("GET", path, "").await
            && is_ready(response.status, &connection.body())
        {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Err(format!("host {host} did not become ready: {path}"))
}
