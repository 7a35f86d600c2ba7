//! `tidings migrate`. A second agent behind a proxy simulates Consul; `tests/migration` uses the real one.

mod acls;
mod data;
mod mirror;
mod stored;
mod verify;

use std::collections::HashMap;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::web::request;
use crate::support::{Process, start_alpha};

struct StoreHost {
    addr: SocketAddr,
    process: Process,
    dir: TempDir,
}

impl StoreHost {
    fn start(flags: &[&str]) -> StoreHost {
        StoreHost::start_in(tempfile::tempdir().unwrap(), flags)
    }

    fn start_in(dir: TempDir, flags: &[&str]) -> StoreHost {
        let process = start_alpha(
            dir.path(),
            &[&["-http-addr=127.0.0.1:0", "-store", "-data-dir=data"], flags].concat(),
        );
        process.wait_for("Log data will now stream", 1);
        StoreHost { addr: process.shown("HTTP addr"), process, dir }
    }

    #[track_caller]
    fn send(&self, method: &str, path: &str, body: impl ToString) -> Value {
        let response = request(self.addr, method, &format!("/v1/{path}"), &body.to_string());
        assert!(
            response.status == 200 || method == "GET" && response.status == 404,
            "{path}: {}",
            response.text()
        );
        serde_json::from_slice(&response.body).unwrap_or_default()
    }

    fn get(&self, path: &str) -> Value {
        self.send("GET", path, "")
    }

    #[track_caller]
    fn put(&self, path: &str, body: impl ToString) -> Value {
        self.send("PUT", path, body)
    }
}

/// The proxy's own responses by path. They are used in order, and the last one repeats.
type Canned = Mutex<HashMap<String, Vec<Value>>>;

struct Pair {
    consul: StoreHost,
    tidings: StoreHost,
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
        Pair::with(StoreHost::start(&[]))
    }

    fn with(tidings: StoreHost) -> Pair {
        Pair::of(StoreHost::start(&[]), tidings)
    }

    fn of(consul: StoreHost, tidings: StoreHost) -> Pair {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = listener.local_addr().unwrap();
        let pair = Pair { consul, tidings, proxy, canned: Arc::default() };
        pair.respond("agent/self", [identity("dc1", "alpha")]);
        pair.respond("operator/autopilot/health", [json!({ "FailureTolerance": 0, "Servers": [] })]);
        let (backend, canned) = (pair.consul.addr, Arc::clone(&pair.canned));
        thread::spawn(move || listener.incoming().flatten().for_each(|it| _ = serve(&it, backend, &canned)));
        pair
    }

    /// Without bodies, the proxy forwards the path again.
    fn respond(&self, path: &str, bodies: impl Into<Vec<Value>>) {
        self.canned.lock().unwrap().insert(format!("/v1/{path}"), bodies.into());
    }

    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
        command.arg("migrate").args(words.split(' ')).current_dir(self.tidings.dir.path()).env_clear();
        command
            .env("CONSUL_HTTP_ADDR", self.proxy.to_string())
            .env("TIDINGS_HTTP_ADDR", self.tidings.addr.to_string());
        command
    }

    /// Runs a command, which must exit with this status and print these texts.
    #[track_caller]
    fn expect(&self, words: &str, status: i32, texts: &[&str]) -> String {
        let output = self.command(words).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(status), "{words}: {printed}");
        for text in texts {
            assert!(printed.contains(text), "{words}: no {text:?} in {printed}");
        }
        printed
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
        pair.expect(
            &format!("{command} -consul-addr={}", pair.tidings.addr),
            1,
            &["belongs to a Tidings agent"],
        );
        pair.expect(&format!("{command} -http-addr={}", pair.proxy), 1, &["belongs to a Consul agent"]);
    }
    pair.respond("agent/self", [identity("dc2", "alpha")]);
    pair.expect("keys a/", 1, &["datacenter is \"dc1\""]);
    pair.respond("agent/self", [identity("dc1", "beta")]);
    pair.expect("mirror", 1, &["node name is \"alpha\""]);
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
        pair.expect(command, 1, &["Consul: the token lacks"]);
    }
    pair.consul.put("kv/b/1", 1);
    pair.expect("keys b/", 1, &["Tidings: ACLs are off"]);
    pair.expect("keys b/ -allow-no-acls", 0, &["1 written"]);
}
