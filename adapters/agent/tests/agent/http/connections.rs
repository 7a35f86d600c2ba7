//! How HTTP clients connect and disconnect.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tidings_test_support::wait::until;

use crate::support::web::{parse, request};
use crate::support::{Process, start_alpha};

const TIMEOUT: Duration = Duration::from_secs(60);

/// An agent with one slot for blocking queries, and the path of such a query.
fn start(dir: &Path) -> (Process, SocketAddr, String) {
    std::fs::write(dir.join("a.json"), r#"{"limits": {"http_max_conns_per_client": 1}}"#).unwrap();
    let agent = start_alpha(dir, &["-http-addr=127.0.0.1:0", "-store", "-data-dir=d", "-config-file=a.json"]);
    let addr = agent.shown("HTTP addr");
    request(addr, "PUT", "/v1/kv/x", "old");
    let index = &request(addr, "GET", "/v1/kv/x", "").headers["x-consul-index"];
    (agent, addr, format!("/v1/kv/x?raw&index={index}"))
}

fn send(addr: SocketAddr, text: &str) -> TcpStream {
    let mut stream = TcpStream::connect(addr).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(text.as_bytes()).unwrap();
    stream
}

fn half_close(addr: SocketAddr, text: &str) -> TcpStream {
    let stream = send(addr, text);
    stream.shutdown(Shutdown::Write).unwrap();
    stream
}

fn read_all(stream: TcpStream) -> String {
    std::io::read_to_string(stream).unwrap()
}

#[test]
fn half_closed_clients_are_answered() {
    let dir = tempfile::tempdir().unwrap();
    let (_agent, addr, blocking) = start(dir.path());
    let write = "PUT /v1/kv/y HTTP/1.1\r\nContent-Length: 1\r\n\r\n1";
    let pipelined = format!("{write}GET {blocking}&wait=30ms HTTP/1.1\r\n\r\n{write}");
    for _ in 0..10 {
        let response = read_all(half_close(addr, "GET /v1/status/leader HTTP/1.0\r\n\r\n"));
        assert!(response.starts_with("HTTP/1.0 200 OK\r\n"), "{response:?}");
        let responses = read_all(half_close(addr, &pipelined));
        let each = responses.split("HTTP/1.1 200 OK\r\n").skip(1);
        let bodies: Vec<&str> = each.map(|it| it.split_once("\r\n\r\n").unwrap().1).collect();
        assert_eq!(bodies, ["true", "old", "true"], "{responses:?}");
    }
    let waiting = half_close(addr, &format!("GET {blocking} HTTP/1.1\r\n\r\n"));
    waiting.peek(&mut [0]).unwrap();
    request(addr, "PUT", "/v1/kv/x", "new");
    assert_eq!(parse(read_all(waiting).as_bytes()).text(), "new");
}

#[test]
fn a_client_that_hangs_up_frees_its_slot() {
    let dir = tempfile::tempdir().unwrap();
    let (_agent, addr, blocking) = start(dir.path());
    let status = || request(addr, "GET", &format!("{blocking}&wait=1ms"), "").status;
    for path in [&blocking, "/v1/agent/monitor?loglevel=error"] {
        let mut client = None;
        // The request that looks for a free slot may have taken it first.
        until("the slot is taken", || {
            client = Some(send(addr, &format!("GET {path} HTTP/1.1\r\n\r\n")));
            status() == 429
        });
        let mut client = client.unwrap();
        // With unread bytes it would reset the connection, which is the easy case.
        client.set_nonblocking(true).unwrap();
        let _ = client.read(&mut [0; 4096]);
        drop(client);
        until("the slot is free", || status() == 200);
    }
}

#[test]
fn http_is_served_on_a_socket_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("http.sock");
    let url = format!("unix://{}", path.display());
    let agent = start_alpha(dir.path(), &[&format!("-http-addr={url}"), "-store", "-data-dir=d"]);
    assert_eq!(agent.shown::<String>("HTTP addr"), url);
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    std::fs::remove_file(&path).unwrap();
    agent.wait_for("The socket file was removed", 1);

    let mut stream = UnixStream::connect(&path).unwrap();
    stream.write_all(b"PUT /v1/kv/x HTTP/1.0\r\nContent-Length: 2\r\n\r\nok").unwrap();
    assert_eq!(parse(std::io::read_to_string(stream).unwrap().as_bytes()).text(), "true");
    for words in ["kv get x", "lock a echo ok", "elect b echo ok"] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
        command.args(words.split(' ')).env("CONSUL_HTTP_ADDR", &url);
        assert_eq!(Process::spawn_with_stderr(&mut command).end(), (Some(0), "ok\n".to_owned()), "{words}");
    }
    agent.signal("INT");
    assert_eq!(agent.end().0, Some(0));
    assert!(!path.exists());
}
