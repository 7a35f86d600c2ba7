//! Problems that only another member can notice.

use std::net::UdpSocket;
use std::time::Duration;

use super::{first_finding, wait_until_healthy};
use crate::support::access::config;
use crate::support::wait::until;
use crate::support::{Agent, Http as _};

#[test]
fn dns_that_can_read_nothing_is_a_problem_once_it_has_a_client() {
    let allow =
        |rules: &str| config(&[("anonymous", &format!(r#"agent_prefix "" {{ policy = "read" }} {rules}"#))]);
    let a = Agent::named("a").fixed_addresses().config(&allow("")).start();
    let b = Agent::named("b")
        .fixed_addresses()
        .config(&allow(""))
        .dns()
        .arg(format!("-join={}", a.gossip()))
        .start();
    b.wait_until_ready();
    until("both are checked", || a.command("doctor").run().stderr.is_empty());
    // The query of the first run must not count as a client.
    assert_eq!(a.command("doctor").run().parts(), (0, "No problems found (2 of 2 members responded).\n", ""));

    let client = UdpSocket::bind("127.0.0.1:0").unwrap();
    client.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    client.send_to(b"id\0\0\0\x01\0\0\0\0\0\0\x03web\x07service\x06consul\0\0\x01\0\x01", b.dns()).unwrap();
    client.recv(&mut [0; 512]).unwrap();
    first_finding(&a, "b (dns): DNS refuses all lookups");
    assert!(b.get("/metrics").send().text().contains("\ntidings_dns_denied 1\n"));

    for agent in [&a, &b] {
        agent.write_config(&allow(r#"service_prefix "" { policy = "read" }"#));
        agent.signal("HUP");
    }
    wait_until_healthy(&a);
}

#[test]
fn an_agent_without_a_catalog_reports_a_missing_store() {
    let plain = Agent::named("plain").fixed_addresses().arg("-http-addr=").start();
    let mut host =
        Agent::named("host").fixed_addresses().store().arg(format!("-join={}", plain.gossip())).start();
    host.put("/v1/kv/key", "").send().ok();
    wait_until_healthy(&plain);
    host.remove_flag("-store");
    host.restart("KILL");
    assert!(first_finding(&plain, "host (store-requests)").contains("-store"));
}
