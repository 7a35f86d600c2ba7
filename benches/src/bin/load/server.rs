//! The server under load: a Tidings agent, or a Consul server for comparison.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tidings_benches::fleet::{self, Agent, Directory, Failure, Options, Process};
use tidings_benches::usage::Usage;
use tidings_benches::web::Connection;

use crate::{REGISTER, broken};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Which program to measure.
#[derive(Clone)]
pub(crate) enum Program {
    Tidings(Options),
    Consul(PathBuf),
}

enum Running {
    Tidings(Agent),
    Consul(Process),
}

/// A running server. Dropping it kills the process and removes its files.
pub(crate) struct Server {
    running: Running,
    pub(crate) http: SocketAddr,
    pub(crate) dns: SocketAddr,
    _dir: Directory,
}

impl Server {
    /// Starts the `i`-th server, and waits until its catalog has these service registrations.
    pub(crate) async fn start(program: &Program, i: usize, services: &[String]) -> Result<Server, Failure> {
        let (http, dns) = (fleet::address(i, 8500), fleet::address(i, 8600));
        let dir = Directory::new(&format!("load-{i}"))?;
        let running = match program {
            Program::Tidings(options) => {
                let mut options = options.clone();
                options.flags.splice(..0, [format!("-http-addr={http}"), format!("-dns-addr={dns}")]);
                options.flags.extend([format!("-data-dir={}", dir.path().display()), "-store".to_owned()]);
                let agent = Agent::start(options, i).await?;
                register(http, services).await?;
                Running::Tidings(agent)
            }
            Program::Consul(path) => {
                let process = start_consul(path, http, dir.path(), services)?;
                wait_for_consul(http, services.len()).await?;
                Running::Consul(process)
            }
        };
        Ok(Server { running, http, dns, _dir: dir })
    }

    pub(crate) fn usage(&self) -> Result<Usage, Failure> {
        match &self.running {
            Running::Tidings(agent) => agent.usage(),
            Running::Consul(process) => process.usage(),
        }
    }
}

async fn register(http: SocketAddr, services: &[String]) -> Result<(), Failure> {
    let mut connection = Connection::open(http, 0).await.map_err(broken)?;
    for service in services {
        let status = connection.call("PUT", REGISTER, service).await.map_err(broken)?.status;
        if status != 200 {
            return Err(format!("a registration failed with status {status}"));
        }
    }
    Ok(())
}

/// The services go into a configuration file, because registering 10,000 over HTTP takes Consul many minutes.
fn start_consul(
    program: &Path,
    http: SocketAddr,
    dir: &Path,
    services: &[String],
) -> Result<Process, Failure> {
    let services = services.join(",").replace("\"CheckID\"", "\"ID\"");
    let config = dir.join("consul.json");
    let text = format!(r#"{{"disable_update_check": true, "log_level": "err", "services": [{services}]}}"#);
    fs::write(&config, text).map_err(|error| format!("cannot write {}: {error}", config.display()))?;
    let mut command = Command::new(program);
    command.args(["agent", "-node=consul"]).arg(format!("-config-file={}", config.display()));
    command.args(["bind", "client"].map(|flag| format!("-{flag}={}", http.ip())));
    // Not `-dev`, which slows Consul down by pretty-printing every response.
    command.args(["-server", "-bootstrap"]).arg(format!("-data-dir={}", dir.display()));
    Process::spawn(&mut command)
}

/// Waits until Consul is the leader and has copied the services' checks and its own to the catalog.
async fn wait_for_consul(http: SocketAddr, services: usize) -> Result<(), Failure> {
    const CHECK: &[u8] = b"\"CheckID\"";
    for _ in 0..1200 {
        tokio::time::sleep(POLL_INTERVAL).await;
        let Ok(mut connection) = Connection::open(http, 0).await else { continue };
        connection.call("GET", "/v1/health/state/passing", "").await.map_err(broken)?;
        if connection.last().windows(CHECK.len()).filter(|bytes| *bytes == CHECK).count() > services {
            return Ok(());
        }
    }
    Err(format!("Consul did not become ready at {http}"))
}
