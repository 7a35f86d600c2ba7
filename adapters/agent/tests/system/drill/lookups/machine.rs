//! One host of a lookup drill: its agent, the servers of its instances, and a thread that runs in its network.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Mutex;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

use crate::drill::expectations::Port;
use crate::support::{Agent, AgentBuilder, Host, Request, Response, sandbox};

/// The agent's HTTP address on every host. It still works when the host loses its other addresses.
pub(super) const HTTP: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8500);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Behavior {
    /// Responds to every HTTP request with the instance's ID, which is its port.
    Responds,
    Hangs,
}

pub(super) struct Machine {
    pub(super) agent: Agent,
    runtime: Runtime,
    servers: Mutex<BTreeMap<Port, (Behavior, JoinHandle<()>)>>,
}

/// A Tidings agent without a gossip address. It reads `settings.json`.
pub(super) fn tidings_agent(name: &str, program: &str, seed: &Host) -> AgentBuilder {
    Agent::named(name)
        .program(program)
        .without("-bind")
        .data_dir()
        .arg(format!("-http-addr={HTTP}"))
        .flags("-profile=lan -rpc-addr=127.0.0.1:7373 -dns-addr=127.0.0.1:8600 -config-file=settings.json")
        .join(seed.addr(7946))
}

impl Machine {
    /// The agent's name must be that of its host.
    pub(super) fn new(agent: Agent) -> Machine {
        let name = agent.name.clone();
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(1).enable_all().on_thread_start(move || sandbox::enter_network(&name));
        Machine { agent, runtime: builder.build().unwrap(), servers: Mutex::default() }
    }

    /// Runs a task on the host, at most until the machine is dropped.
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.runtime.spawn(task)
    }

    /// Runs a task on the host, and waits for its result.
    pub(super) fn run<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> T {
        self.runtime.block_on(self.spawn(task)).unwrap()
    }

    /// Sends a request from the host's network. The agent must answer it.
    pub(super) fn send(&self, request: Request) -> Response {
        self.run(request.into_future())
    }

    /// Starts an instance's server, unless it is running with this behavior.
    pub(super) fn serve(&self, port: Port, behavior: Behavior) {
        if self.servers.lock().unwrap().get(&port).is_some_and(|(it, _)| *it == behavior) {
            return;
        }
        self.stop_server(port);
        let listener = self.run(TcpListener::bind((Ipv4Addr::UNSPECIFIED, port))).unwrap();
        let task = self.spawn(async move {
            loop {
                tokio::spawn(respond(listener.accept().await.unwrap().0, port, behavior));
            }
        });
        self.servers.lock().unwrap().insert(port, (behavior, task));
    }

    /// Returns when the port is closed.
    pub(super) fn stop_server(&self, port: Port) {
        let server = self.servers.lock().unwrap().remove(&port);
        if let Some((_, task)) = server {
            task.abort();
            assert!(self.runtime.block_on(task).unwrap_err().is_cancelled());
        }
    }

    /// Stops all servers, and returns what is needed to start them again.
    pub(super) fn stop_servers(&self) -> Vec<(Port, Behavior)> {
        let running: Vec<_> =
            self.servers.lock().unwrap().iter().map(|(port, (it, _))| (*port, *it)).collect();
        running.iter().for_each(|(port, _)| self.stop_server(*port));
        running
    }
}

async fn respond(mut stream: TcpStream, port: Port, behavior: Behavior) {
    let mut request = Vec::with_capacity(512);
    while !request.ends_with(b"\r\n\r\n") {
        let Ok(1..) = stream.read_buf(&mut request).await else { return };
    }
    if behavior == Behavior::Hangs {
        // Waits until the client gives up.
        let _ = stream.read_u8().await;
        return;
    }
    let id = port.to_string();
    let response =
        format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{id}", id.len());
    // A client that has gone notices that itself.
    let _ = stream.write_all(response.as_bytes()).await;
}
