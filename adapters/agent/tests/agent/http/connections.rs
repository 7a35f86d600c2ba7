//! How HTTP clients connect and disconnect.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixStream;

use serde_json::json;

use crate::support::wait::{TIMEOUT, until};
use crate::support::{Agent, Http as _, Response, tidings};

/// An agent with one slot for blocking queries, and the path of such a query.
fn agent_with_one_slot() -> (Agent, String) {
    let config = json!({"limits": {"http_max_conns_per_client": 1}});
    let agent = Agent::named("alpha").store().config(&config).start();
    agent.put("/v1/kv/x", "old").send();
    let index = agent.get("/v1/kv/x").send().index();
    (agent, format!("/v1/kv/x?raw&index={index}"))
}

fn send_raw(addr: SocketAddr, text: &str) -> TcpStream {
    let mut stream = TcpStream::connect(addr).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(text.as_bytes()).unwrap();
    stream
}

fn half_close(addr: SocketAddr, text: &str) -> TcpStream {
    let stream = send_raw(addr, text);
    stream.shutdown(Shutdown::Write).unwrap();
    stream
}

fn read_all(stream: TcpStream) -> String {
    std::io::read_to_string(stream).unwrap()
}

#[test]
fn half_closed_clients_are_answered() {
    let (agent, blocking) = agent_with_one_slot();
    let addr = agent.http();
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
    agent.put("/v1/kv/x", "new").send();
    assert_eq!(Response::parse(read_all(waiting).as_bytes()).text(), "new");
}

#[test]
fn a_client_that_hangs_up_frees_its_slot() {
    let (agent, blocking) = agent_with_one_slot();
    let addr = agent.http();
    let status = || agent.get(&format!("{blocking}&wait=1ms")).send().status;
    for path in [&blocking, "/v1/agent/monitor?loglevel=error"] {
        let mut client = None;
        // The request that looks for a free slot may have taken it first.
        until("the slot is taken", || {
            client = Some(send_raw(addr, &format!("GET {path} HTTP/1.1\r\n\r\n")));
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
    let mut agent = Agent::named("alpha").arg(format!("-http-addr={url}")).store().separate_stderr().start();
    assert_eq!(agent.process().shown::<String>("HTTP addr"), url);
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    std::fs::remove_file(&path).unwrap();
    agent.wait_for("The socket file was removed", 1);

    let mut stream = UnixStream::connect(&path).unwrap();
    stream.write_all(b"PUT /v1/kv/x HTTP/1.0\r\nContent-Length: 2\r\n\r\nok").unwrap();
    assert_eq!(Response::parse(std::io::read_to_string(stream).unwrap().as_bytes()).text(), "true");
    for words in ["kv get x", "lock a echo ok", "elect b echo ok"] {
        assert_eq!(
            tidings(words).env("CONSUL_HTTP_ADDR", &url).merged().succeeds().stdout,
            "ok\n",
            "{words}"
        );
    }
    agent.signal("INT");
    agent.end().succeeds();
    assert!(!path.exists());
}
