//! `tidings migrate`. A second agent behind a proxy simulates Consul; `tests/migration` uses the real one.

mod acls;
mod data;
mod mirror;
mod stored;
mod verify;

use std::collections::HashMap;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::{Value, json};

use crate::support::{Agent, AgentBuilder, Command, Http as _, tidings};

fn store_host() -> AgentBuilder {
    Agent::named("alpha").flags("-store -data-dir=data")
}

/// The proxy's own responses by path. They are used in order, and the last one repeats.
type Canned = Mutex<HashMap<String, Vec<Value>>>;

struct Pair {
    consul: Agent,
    tidings: Agent,
    proxy: SocketAddr,
    canned: Arc<Canned>,
}

fn identity(datacenter: &str, node: &str) -> Value {
    json!({
        "Config": { "Datacenter": datacenter, "NodeName": node, "Server": true },
        "DebugConfig": { "DNSAddrs": [], "DNSDomain": "consul.", "Watches": [] },
        "Stats": { "serf_lan": { "encrypted": "false" } },
    })
}

/// A response for [`Pair::respond`] that has another status than 200.
fn with_status(status: u16, body: Value) -> Value {
    json!({ "status": status, "body": body })
}

impl Pair {
    fn start() -> Pair {
        Pair::with(store_host().start())
    }

    fn with(tidings: Agent) -> Pair {
        Pair::of(store_host().start(), tidings)
    }

    fn of(consul: Agent, tidings: Agent) -> Pair {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = listener.local_addr().unwrap();
        let pair = Pair { consul, tidings, proxy, canned: Arc::default() };
        pair.respond("agent/self", [identity("dc1", "alpha")]);
        pair.respond("operator/autopilot/health", [json!({ "FailureTolerance": 0, "Servers": [] })]);
        let (backend, canned) = (pair.consul.http(), Arc::clone(&pair.canned));
        thread::spawn(move || listener.incoming().flatten().for_each(|it| _ = serve(&it, backend, &canned)));
        pair
    }

    /// Without bodies, the proxy forwards the path again.
    fn respond(&self, path: &str, bodies: impl Into<Vec<Value>>) {
        self.canned.lock().unwrap().insert(format!("/v1/{path}"), bodies.into());
    }

    /// `tidings migrate` between these two agents.
    fn migrate(&self, line: &str) -> Command {
        let addrs = [("CONSUL_HTTP_ADDR", self.proxy), ("TIDINGS_HTTP_ADDR", self.tidings.http())];
        tidings("migrate")
            .line(line)
            .envs(addrs.map(|(name, addr)| (name, addr.to_string())))
            .dir(self.tidings.dir())
    }
}

fn serve(mut client: &TcpStream, backend: SocketAddr, canned: &Canned) -> io::Result<()> {
    let mut reader = BufReader::new(client);
    let head: Vec<String> =
        (&mut reader).lines().map_while(Result::ok).take_while(|it| !it.is_empty()).collect();
    let Some(path) = head.first().and_then(|line| line.split([' ', '?']).nth(1)) else { return Ok(()) };
    if let Some(bodies) =
        canned.lock().unwrap().get_mut(&path.replace("%2D", "-")).filter(|bodies| !bodies.is_empty())
    {
        let body = if bodies.len() > 1 { bodies.remove(0) } else { bodies[0].clone() };
        let (status, body) = body["status"].as_u64().map_or((200, &body), |status| (status, &body["body"]));
        return client
            .write_all(format!("HTTP/1.1 {status} Canned\r\nconnection: close\r\n\r\n{body}").as_bytes());
    }
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut forwarded = format!("{}\r\nconnection: close\r\n\r\n", head.join("\r\n")).into_bytes();
    reader.take(length.unwrap_or(0)).read_to_end(&mut forwarded)?;
    let mut server = TcpStream::connect(backend)?;
    server.write_all(&forwarded)?;
    io::copy(&mut server, &mut client).map(drop)
}

#[test]
fn the_wrong_agents_are_rejected() {
    let pair = Pair::start();
    for command in ["catalog", "keys a/", "mirror", "verify"] {
        pair.migrate(&format!("{command} -consul-addr={}", pair.tidings.http()))
            .fails_with(1)
            .stderr_has("belongs to a Tidings agent");
        pair.migrate(&format!("{command} -http-addr={}", pair.proxy))
            .fails_with(1)
            .stderr_has("belongs to a Consul agent");
    }
    pair.respond("agent/self", [identity("dc2", "alpha")]);
    pair.migrate("keys a/").fails_with(1).stderr_has("datacenter is \"dc1\"");
    pair.respond("agent/self", [identity("dc1", "beta")]);
    pair.migrate("mirror").fails_with(1).stderr_has("node name is \"alpha\"");
}

#[test]
fn a_token_that_hides_something_is_rejected() {
    let pair = Pair::start();
    let rules = r#"key_prefix "" { policy = "read" }
        key "a/secret" { policy = "deny" }
        service "web" { policy = "write" }"#;
    pair.respond("acl/token/self", [json!({ "Policies": [{ "ID": "p" }] })]);
    pair.respond("acl/policy/p", [json!({ "Name": "p", "Rules": rules })]);
    for command in ["acls a.hcl", "catalog", "keys a/", "mirror", "verify"] {
        pair.migrate(command).fails_with(1).stderr_has("Consul: the token lacks");
    }
    pair.consul.put("/v1/kv/b/1", "1").send().ok();
    pair.migrate("keys b/").fails_with(1).stderr_has("Tidings: ACLs are off");
    pair.migrate("keys b/ -allow-no-acls").succeeds().stdout_has("1 written");
}
