//! The agents of either product, and the client that changes their catalog.

use std::fmt;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use tidings_benches::fleet::{Directory, Failure, Options, Process, address};
use tidings_benches::usage::Usage;
use tidings_benches::web::{Answered, Connection};

pub(crate) const SERVERS: usize = 3;
pub(crate) const SERVICES: usize = 100;
const START_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone, Copy)]
pub(crate) enum Product<'a> {
    Tidings(&'a Options),
    Consul(&'a Path),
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

pub(crate) struct Cluster {
    processes: Vec<Process>,
    connections: Vec<Connection>,
    _dir: Directory,
}

impl Cluster {
    /// Returns when every agent reaches the store and lists all hosts.
    pub(crate) async fn start(product: Product<'_>, agents: usize) -> Result<Cluster, Failure> {
        let (dir, mut processes) = (Directory::new("fleet")?, Vec::new());
        for host in 0..agents {
            processes.push(Process::spawn(&mut product.command(host, dir.path()))?);
            wait_for(host, "/v1/agent/self", |status, _| status == 200).await?;
        }
        for host in 0..agents {
            wait_for(host, "/v1/kv/none", |status, _| status == 404).await?;
            wait_for(host, "/v1/health/state/passing", |_, body| {
                body.matches("serfHealth").count() == agents
            })
            .await?;
        }
        Ok(Cluster { processes, connections: Vec::new(), _dir: dir })
    }

    /// Opens new connections, because agents close idle ones.
    pub(crate) async fn connect(&mut self) -> Result<(), Failure> {
        self.connections.clear();
        for host in 0..self.processes.len() {
            self.connections.push(connect(host).await?);
        }
        Ok(())
    }

    /// Spreads each service over the hosts. The prime keeps an instance and its replacement apart.
    pub(crate) fn host_of(&self, instance: usize) -> usize {
        (instance + instance / 97) % self.processes.len()
    }

    pub(crate) async fn register(&mut self, instance: usize) -> Result<(), Failure> {
        let (host, service) = (self.host_of(instance), instance % SERVICES);
        let body = format!(
            r#"{{"ID":"instance-{instance}","Name":"service-{service}","Port":8080,"Tags":["http","v1"],
            "Check":{{"TTL":"1h","Status":"passing"}}}}"#
        );
        call(&mut self.connections[host], "PUT", "/v1/agent/service/register", &body).await.map(drop)
    }

    pub(crate) async fn deregister(&mut self, instance: usize) -> Result<(), Failure> {
        let (host, path) =
            (self.host_of(instance), format!("/v1/agent/service/deregister/instance-{instance}"));
        call(&mut self.connections[host], "PUT", &path, "").await.map(drop)
    }

    /// Fails unless every agent lists exactly these instances as passing.
    pub(crate) async fn verify(&self, instances: &Range<usize>) -> Result<(), Failure> {
        for host in 0..self.processes.len() {
            let mut connection = connect(host).await?;
            call(&mut connection, "GET", "/v1/health/state/passing", "").await?;
            let body = connection.body();
            let ids = body.split("\"service:instance-").skip(1);
            let mut listed: Vec<usize> =
                ids.filter_map(|rest| rest.split_once('"')?.0.parse().ok()).collect();
            listed.sort_unstable();
            if !listed.iter().copied().eq(instances.clone()) {
                return Err(format!(
                    "host {host} lists {} instances, which are not {instances:?}",
                    listed.len()
                ));
            }
        }
        Ok(())
    }

    /// The sum over all agents.
    pub(crate) fn usage(&self) -> Result<Usage, Failure> {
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

pub(crate) async fn connect(host: usize) -> Result<Connection, Failure> {
    Connection::open(address(host, 8500), 0)
        .await
        .map_err(|error| format!("cannot connect to host {host}: {error}"))
}

pub(crate) async fn call(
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

async fn wait_for(host: usize, path: &str, is_ready: impl Fn(u16, &str) -> bool) -> Result<(), Failure> {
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
