//! Look-ups get right answers while an agent starts, is busy, or leaves.

use std::io::Read as _;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use serde_json::{Value, json};
use socket2::SockRef;

use crate::support::needs::Need;
use crate::support::wait::TIMEOUT;
use crate::support::{Agent, Http as _, Response, assert_contains, needs};

/// A DNS query for the A records of `web.service.consul`.
const QUESTION: &[u8] = b"\0\x01\x01\0\0\x01\0\0\0\0\0\0\x03web\x07service\x06consul\0\0\x01\0\x01";

fn dns_client(server: SocketAddr) -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.connect(server).unwrap();
    socket
}

#[test]
fn the_first_answers_have_all_services_of_the_configuration() {
    let names = (0..2000).map(|n| format!("s{n}")).chain(["web".to_owned()]);
    let services: Value = names.map(|name| json!({"name": name, "port": 80})).collect();
    let agent = Agent::named("alpha").config(&json!({"services": services})).fixed_addresses().dns().spawn();
    let (http, dns) = (agent.http(), agent.dns());
    // The usual waits pause for too long to catch the first moment at which a port is open.
    let until_open = |attempt: &mut dyn FnMut() -> bool| {
        while !attempt() {
            assert!(agent.age() < TIMEOUT, "the port stays closed");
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
        assert_eq!(http.get("/v1/catalog/service/web").send().json()[0]["ServicePort"], 80);
    });
}

#[test]
fn a_leave_does_not_empty_the_lists_of_load_balancers() {
    let mut agent = Agent::named("alpha").config(&json!({"service": {"name": "web", "port": 80}})).start();
    let _other = Agent::named("beta").without("-http-addr").arg(format!("-join={}", agent.gossip())).spawn();
    agent.wait_for("Received event: member-join", 1);
    agent.wait_for("EventMemberJoin: beta", 1);
    let waiting =
        ["/v1/health/service/web?passing", "/v1/catalog/service/web?stale", "/v1/catalog/services?stale"]
            .map(|path| {
                let index = agent.get(path).send().index();
                agent.get(&format!("{path}&index={index}")).open()
            });
    // Connections are accepted in order.
    agent.get("/v1/agent/self").send().ok();
    agent.signal("INT");
    agent.wait_for("EventMemberLeave: alpha", 1);
    agent.end();
    for mut stream in waiting {
        let mut bytes = Vec::new();
        // A reset is no answer either.
        let _ = stream.read_to_end(&mut bytes);
        if !bytes.is_empty() {
            assert_contains(&Response::parse(&bytes).text(), &["web"]);
        }
    }
}

const LARGE_BUFFERS: Need = Need::Capability("large-buffers", "net.core.rmem_max is below 2 MiB", || {
    enlarge_buffer(&UdpSocket::bind("127.0.0.1:0").unwrap())
});

/// Requests a receive buffer of 2 MiB, and returns whether the socket got it.
fn enlarge_buffer(socket: &UdpSocket) -> bool {
    let socket = SockRef::from(socket);
    socket
        .set_recv_buffer_size(2 << 20)
        .and_then(|()| socket.recv_buffer_size())
        .is_ok_and(|size| size >= 2 << 20)
}

/// Linux's default buffer holds fewer than 300 datagrams.
#[test]
fn a_burst_of_dns_queries_waits_for_a_busy_agent() {
    needs!(LARGE_BUFFERS);
    const BURST: usize = 1000;
    let agent = Agent::named("alpha").without("-http-addr").dns().start();
    let client = dns_client(agent.dns());
    assert!(enlarge_buffer(&client));
    agent.signal("STOP");
    for _ in 0..BURST {
        client.send(QUESTION).unwrap();
    }
    agent.signal("CONT");
    assert_eq!((0..BURST).take_while(|_| client.recv(&mut [0; 512]).is_ok()).count(), BURST);
}
