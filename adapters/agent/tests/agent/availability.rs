//! Look-ups get right answers while an agent starts, is busy, or leaves.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::availability::{QUESTION, TIMEOUT, dns_client};
use crate::support::web::{parse, request};
use crate::support::{own_addr, start_alpha};

#[test]
fn the_first_answers_have_all_services_of_the_configuration() {
    let dir = tempfile::tempdir().unwrap();
    let names = (0..2000).map(|n| format!("s{n}")).chain(["web".to_owned()]);
    let services: Value = names.map(|name| json!({"name": name, "port": 80})).collect();
    fs::write(dir.path().join("a.json"), json!({"services": services}).to_string()).unwrap();
    let (http, dns, begun) = (own_addr(), own_addr(), Instant::now());
    let _agent = start_alpha(
        dir.path(),
        &["-config-file=a.json", &format!("-http-addr={http}"), &format!("-dns-addr={dns}")],
    );
    let until_open = |attempt: &mut dyn FnMut() -> bool| {
        while !attempt() {
            assert!(begun.elapsed() < TIMEOUT, "the port stays closed");
            std::thread::sleep(Duration::from_millis(1));
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let (client, mut answer) = (dns_client(dns), [0; 512]);
            until_open(&mut || client.send(QUESTION).and_then(|_| client.recv(&mut answer)).is_ok());
            assert_eq!((answer[3] & 0xf, answer[7]), (0, 1), "NOERROR, and one record");
        });
        until_open(&mut || TcpStream::connect(http).is_ok());
        assert_eq!(request(http, "GET", "/v1/catalog/service/web", "").json()[0]["ServicePort"], 80);
    });
}

#[test]
fn a_leave_does_not_empty_the_lists_of_load_balancers() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a.json"), r#"{"service": {"name": "web", "port": 80}}"#).unwrap();
    let agent = start_alpha(dir.path(), &["-config-file=a.json", "-http-addr=127.0.0.1:0"]);
    let http: SocketAddr = agent.shown("HTTP addr");
    let join = format!("-join={}", agent.shown::<String>("Bind addr"));
    let _other = start_alpha(dir.path(), &["-node=beta", &join]);
    agent.wait_for("Received event: member-join", 1);
    agent.wait_for("EventMemberJoin: beta", 1);
    let waiting =
        ["/v1/health/service/web?passing", "/v1/catalog/service/web?stale", "/v1/catalog/services?stale"]
            .map(|path| {
                let index = &request(http, "GET", path, "").headers["x-consul-index"];
                let mut stream = TcpStream::connect(http).unwrap();
                write!(
                    stream,
                    "GET {path}&index={index} HTTP/1.1\r\nHost: {http}\r\nConnection: close\r\n\r\n"
                )
                .unwrap();
                stream
            });
    // Connections are accepted in order.
    assert_eq!(request(http, "GET", "/v1/agent/self", "").status, 200);
    agent.signal("INT");
    agent.wait_for("EventMemberLeave: alpha", 1);
    agent.end();
    for mut stream in waiting {
        let mut bytes = Vec::new();
        // A reset is no answer either.
        let _ = stream.read_to_end(&mut bytes);
        assert!(bytes.is_empty() || parse(&bytes).text().contains("web"), "{}", parse(&bytes).text());
    }
}
