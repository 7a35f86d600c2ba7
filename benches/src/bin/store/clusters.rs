//! Starts the clusters under comparison, and finds their leaders.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tidings_benches::fleet::{self, Agent, Failure, Options, Process};
use tidings_benches::web::Connection;

/// The numbers of the addresses of each cluster's servers.
const TIDINGS: [usize; 3] = [5, 6, 7];
const CONSUL: [usize; 3] = [10, 11, 12];
const ETCD: [usize; 3] = [20, 21, 22];

#[derive(Clone, Copy)]
pub(crate) enum Endpoint {
    /// Consul's HTTP API.
    Http(SocketAddr),
    /// etcd's gRPC API.
    Etcd(SocketAddr),
}

pub(crate) struct Target {
    /// The program's version, the number of replicas, and the role of the server.
    pub(crate) name: String,
    /// A short name, for the published table.
    pub(crate) column: &'static str,
    pub(crate) endpoint: Endpoint,
}

#[derive(Clone, Copy)]
enum Product {
    Tidings,
    Consul,
    Etcd,
}

pub(crate) struct Server {
    pub(crate) addr: SocketAddr,
    command: Command,
    pub(crate) process: Process,
}

/// Three servers that replicate a store.
pub(crate) struct Cluster {
    pub(crate) version: String,
    product: Product,
    pub(crate) servers: Vec<Server>,
}

pub(crate) async fn single(options: &Options, dir: &Path) -> Result<(Vec<Agent>, Vec<Target>), Failure> {
    let agents = fleet::start_with_store(options, 2, dir).await?;
    let target = |i, role| {
        let name = format!("{}, 1 replica, {role}", version(options.program(i), "version")?);
        Ok::<_, Failure>(Target { name, column: role, endpoint: Endpoint::Http(fleet::address(i, 8500)) })
    };
    Ok((agents, vec![target(0, "on the store host")?, target(1, "through another agent")?]))
}

pub(crate) fn tidings(options: &Options, dir: &Path) -> Result<Cluster, Failure> {
    let program = options.program(0);
    Cluster::start(Product::Tidings, version(program, "version")?, TIDINGS, 8500, |i| {
        let mut command = Command::new(program);
        command
            .args(["agent", "-store=3", "-log-level=err", "-retry-interval=1s"])
            .arg(format!("-node=replica-{i}"));
        for (flag, port) in [("bind", 7946), ("rpc-addr", 7373), ("http-addr", 8500)] {
            command.arg(format!("-{flag}={}", fleet::address(i, port)));
        }
        let others = TIDINGS.into_iter().filter(|other| *other != i);
        command.args(others.map(|other| format!("-retry-join={}", fleet::address(other, 7946))));
        command.arg("-data-dir").arg(dir.join(format!("replica-{i}"))).args(&options.flags);
        command
    })
}

pub(crate) fn consul(program: &Path, dir: &Path) -> Result<Cluster, Failure> {
    Cluster::start(Product::Consul, version(program, "version")?, CONSUL, 8500, |i| {
        let ip = fleet::address(i, 0).ip();
        let mut command = Command::new(program);
        command.args(["agent", "-server", "-bootstrap-expect=3", "-log-level=err", "-retry-interval=1s"]);
        // Its fastest failover.
        command.args(["-hcl=disable_update_check=true", "-hcl=performance{raft_multiplier=1}"]);
        command.args([format!("-node=consul-{i}"), format!("-bind={ip}"), format!("-client={ip}")]);
        command.args(CONSUL.map(|seed| format!("-retry-join={}", fleet::address(seed, 8301))));
        command.arg("-data-dir").arg(dir.join(format!("consul-{i}")));
        command
    })
}

pub(crate) fn etcd(program: &Path, dir: &Path) -> Result<Cluster, Failure> {
    let url = |i, port| format!("http://{}", fleet::address(i, port));
    let members = ETCD.map(|i| format!("etcd-{i}={}", url(i, 2380))).join(",");
    Cluster::start(Product::Etcd, version(program, "--version")?, ETCD, 2379, |i| {
        let mut command = Command::new(program);
        command.args([format!("--name=etcd-{i}"), format!("--initial-cluster={members}")]);
        command.args(
            ["listen-client", "advertise-client"].map(|flag| format!("--{flag}-urls={}", url(i, 2379))),
        );
        command.args(
            ["listen-peer", "initial-advertise-peer"].map(|flag| format!("--{flag}-urls={}", url(i, 2380))),
        );
        command.arg("--data-dir").arg(dir.join(format!("etcd-{i}")));
        command
    })
}

impl Server {
    /// Kills it if it still runs, and starts it again.
    pub(crate) fn restart(&mut self) -> Result<(), Failure> {
        self.process.kill();
        self.process = Process::spawn(&mut self.command)?;
        Ok(())
    }

    pub(crate) async fn get(&self, path: &str) -> Option<String> {
        let mut connection = Connection::open(self.addr, 0).await.ok()?;
        connection.call("GET", path, "").await.ok()?;
        Some(String::from_utf8_lossy(connection.last()).into_owned())
    }
}

impl Cluster {
    pub(crate) const fn name(&self) -> &'static str {
        match self.product {
            Product::Tidings => "Tidings",
            Product::Consul => "Consul",
            Product::Etcd => "etcd",
        }
    }

    fn start(
        product: Product,
        version: String,
        numbers: [usize; 3],
        port: u16,
        command: impl Fn(usize) -> Command,
    ) -> Result<Cluster, Failure> {
        let start = |i| {
            let mut command = command(i);
            Ok(Server { addr: fleet::address(i, port), process: Process::spawn(&mut command)?, command })
        };
        Ok(Cluster {
            version,
            product,
            servers: numbers.into_iter().map(start).collect::<Result<_, Failure>>()?,
        })
    }

    /// Waits until one server leads and the others follow it. Returns its position, and the endpoint of a follower.
    pub(crate) async fn roles(&self) -> Result<(usize, Endpoint), Failure> {
        for _ in 0..600 {
            let mut leads = Vec::new();
            for server in &self.servers {
                leads.extend(self.leads(server).await);
            }
            if let (Some(leader), 3) = (leads.iter().position(|leads| *leads), leads.len()) {
                let follower = self.servers[(leader + 1) % 3].addr;
                let is_etcd = matches!(self.product, Product::Etcd);
                return Ok((
                    leader,
                    if is_etcd { Endpoint::Etcd(follower) } else { Endpoint::Http(follower) },
                ));
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Err(format!("the servers of {} did not elect a leader", self.version))
    }

    /// `None` unless the server knows a leader.
    async fn leads(&self, server: &Server) -> Option<bool> {
        let (path, has_leader, leads) = match self.product {
            Product::Tidings => {
                let number = TIDINGS.into_iter().find(|i| fleet::address(*i, 8500) == server.addr)?;
                (
                    "/v1/agent/metrics?format=prometheus",
                    "\ntidings_store_voters_current 3",
                    format!(r#"node="replica-{number}",role="leader""#),
                )
            }
            Product::Consul => ("/v1/status/leader", ":8300", format!("{}:8300", server.addr.ip())),
            Product::Etcd => {
                ("/metrics", "\netcd_server_has_leader 1", "\netcd_server_is_leader 1".to_owned())
            }
        };
        server.get(path).await.filter(|text| text.contains(has_leader)).map(|text| text.contains(&leads))
    }

    pub(crate) async fn target(&self) -> Result<Target, Failure> {
        let name = format!("{}, 3 replicas, through a follower", self.version);
        Ok(Target { name, column: self.name(), endpoint: self.roles().await?.1 })
    }
}

/// The first line that a program prints about its version.
fn version(program: &Path, argument: &str) -> Result<String, Failure> {
    let output = Command::new(program).arg(argument).env("CHECKPOINT_DISABLE", "1").output();
    let output = output.map_err(|error| format!("cannot run {}: {error}", program.display()))?;
    Ok(String::from_utf8_lossy(&output.stdout).lines().next().unwrap_or_default().to_owned())
}
