//! Problems that only another member can notice.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use tidings_test_support::wait::until;

use crate::support::access::config;
use crate::support::doctor::Host;
use crate::support::web::request;

#[test]
fn dns_that_can_read_nothing_is_a_problem_once_it_has_a_client() {
    let dir = tempfile::tempdir().unwrap();
    let allow = |rules: &str| {
        let rules = format!(r#"agent_prefix "" {{ policy = "read" }} {rules}"#);
        std::fs::write(dir.path().join("acl.json"), config(&[("anonymous", &rules)]).to_string()).unwrap();
    };
    allow("");
    let [a, b] = [(); 2].map(|()| Host::new());
    let (join, dns) = (format!("-join={}", a.gossip), format!("-dns-addr={}:0", b.http.ip()));
    let agents = [
        a.start(dir.path(), "a", &["-config-file=acl.json"]),
        b.start(dir.path(), "b", &["-config-file=acl.json", &join, &dns]),
    ];
    b.wait_until_ready();
    until("both are checked", || a.run_with_stderr(&["doctor"]).2.is_empty());
    // The query of the first run must not count as a client.
    assert_eq!(
        a.run_with_stderr(&["doctor"]),
        (0, "No problems found (2 of 2 members responded).\n".to_owned(), String::new())
    );

    let client = UdpSocket::bind("127.0.0.1:0").unwrap();
    client.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    client
        .send_to(
            b"id\0\0\0\x01\0\0\0\0\0\0\x03web\x07service\x06consul\0\0\x01\0\x01",
            agents[1].shown::<SocketAddr>("DNS addr"),
        )
        .unwrap();
    client.recv(&mut [0; 512]).unwrap();
    a.first_finding("b (dns): DNS refuses all lookups");
    assert!(request(b.http, "GET", "/metrics", "").text().contains("\ntidings_dns_denied 1\n"));

    allow(r#"service_prefix "" { policy = "read" }"#);
    agents.iter().for_each(|it| it.signal("HUP"));
    a.wait_until_healthy();
}

#[test]
fn an_agent_without_a_catalog_reports_a_missing_store() {
    let dir = tempfile::tempdir().unwrap();
    let [plain, host] = [(); 2].map(|()| Host::new());
    let _plain = plain.start(dir.path(), "plain", &["-http-addr="]);
    let flags = [&format!("-join={}", plain.gossip), "-data-dir=data", "-store"];
    let first = host.start(dir.path(), "host", &flags);
    assert_eq!(request(host.http, "PUT", "/v1/kv/key", "").status, 200);
    plain.wait_until_healthy();
    drop(first);
    let _second = host.start(dir.path(), "host", &flags[..2]);
    assert!(plain.first_finding("host (store-requests)").contains("-store"));
}
