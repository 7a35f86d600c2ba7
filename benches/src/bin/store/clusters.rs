//! Starts the clusters under comparison, and finds the server that clients call in each.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tidings_benches::fleet::{self, Agent, Failure, Options, Process};
use tidings_benches::web::Connection;

/// The numbers of the addresses of each cluster's servers.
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
    pub(crate) endpoint: Endpoint,
}

pub(crate) async fn tidings(options: &Options, dir: &Path) -> Result<(Vec<Agent>, Vec<Target>), Failure> {
    let agents = fleet::start_with_store(options, 2, dir).await?;
    let target = |i, role| {
        let name = format!("{}, 1 replica, {role}", version(options.program(i), "version")?);
        Ok::<_, Failure>(Target { name, endpoint: Endpoint::Http(fleet::address(i, 8500)) })
    };
    Ok((agents, vec![target(0, "on the store host")?, target(1, "through another agent")?]))
}

pub(crate) async fn consul(
    program: &Path,
    dir: &Path,
    servers: &mut Vec<Process>,
) -> Result<Target, Failure> {
    for i in CONSUL {
        let ip = fleet::address(i, 0).ip();
        let mut command = Command::new(program);
        command.args([
            "agent",
            "-server",
            "-bootstrap-expect=3",
            "-hcl=disable_update_check=true",
            "-log-level=err",
        ]);
        command.args([format!("-node=consul-{i}"), format!("-bind={ip}"), format!("-client={ip}")]);
        command.arg(format!("-retry-join={}", fleet::address(CONSUL[0], 8301))).arg("-retry-interval=1s");
        servers.push(Process::spawn(command.arg("-data-dir").arg(dir.join(format!("consul-{i}"))))?);
    }
    let follows = |addr: SocketAddr, text: &str| {
        text.contains(":8300") && !text.contains(&format!("{}:8300", addr.ip()))
    };
    let follower = find(CONSUL, 8500, "/v1/status/leader", follows).await?;
    let name = format!("{}, 3 replicas, through a follower", version(program, "version")?);
    Ok(Target { name, endpoint: Endpoint::Http(follower) })
}

pub(crate) async fn etcd(program: &Path, dir: &Path, servers: &mut Vec<Process>) -> Result<Target, Failure> {
    let url = |i, port| format!("http://{}", fleet::address(i, port));
    let members = ETCD.map(|i| format!("etcd-{i}={}", url(i, 2380))).join(",");
    for i in ETCD {
        let mut command = Command::new(program);
        command.args([format!("--name=etcd-{i}"), format!("--initial-cluster={members}")]);
        command.args(
            ["listen-client", "advertise-client"].map(|flag| format!("--{flag}-urls={}", url(i, 2379))),
        );
        command.args(
            ["listen-peer", "initial-advertise-peer"].map(|flag| format!("--{flag}-urls={}", url(i, 2380))),
        );
        servers.push(Process::spawn(command.arg("--data-dir").arg(dir.join(format!("etcd-{i}"))))?);
    }
    let follows = |_, text: &str| {
        text.contains("\netcd_server_has_leader 1") && text.contains("\netcd_server_is_leader 0")
    };
    let follower = find(ETCD, 2379, "/metrics", follows).await?;
    let name = format!("{}, 3 replicas, through a follower", version(program, "--version")?);
    Ok(Target { name, endpoint: Endpoint::Etcd(follower) })
}

/// Polls some servers until the response of one is accepted.
async fn find(
    servers: [usize; 3],
    port: u16,
    path: &str,
    accepts: impl Fn(SocketAddr, &str) -> bool,
) -> Result<SocketAddr, Failure> {
    for addr in servers.map(|i| fleet::address(i, port)).into_iter().cycle().take(600) {
        tokio::time::sleep(Duration::from_millis(100)).await;
        if let Ok(mut connection) = Connection::open(addr, 0).await
            && connection.call("GET", path, "").await.is_ok()
            && accepts(addr, &String::from_utf8_lossy(connection.last()))
        {
            return Ok(addr);
        }
    }
    Err(format!("the servers on port {port} did not elect a leader"))
}

/// The first line that a program prints about its version.
fn version(program: &Path, argument: &str) -> Result<String, Failure> {
    let output = Command::new(program).arg(argument).env("CHECKPOINT_DISABLE", "1").output();
    let output = output.map_err(|error| format!("cannot run {}: {error}", program.display()))?;
    Ok(String::from_utf8_lossy(&output.stdout).lines().next().unwrap_or_default().to_owned())
}
