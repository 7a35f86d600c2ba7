//! Helpers of the `dns::client` tests that both programs use.

use std::net::SocketAddr;

use tidings::start::Agent;
use tidings_test_support::loopback::has_many_ips;

use crate::support::Spec;
use crate::support::web::send;

/// An agent that serves HTTP and DNS, at an address of its own.
pub(crate) fn spec(name: &'static str, ip: &str, flags: &[&str]) -> Spec {
    // The address in the agent's records. An agent that joins no other does not have to listen on it.
    let (bind, advertise) = (format!("-bind={ip}:0"), format!("-advertise={ip}"));
    let own: &[&str] = if has_many_ips() { &[&bind] } else { &["-bind=127.0.0.1:0", &advertise] };
    let fixed = ["-http-addr=127.0.0.1:0", "-dns-addr=127.0.0.1:0"];
    Spec::new(name, &[own, &fixed, flags].concat())
}

pub(crate) fn dns(agent: &Agent) -> SocketAddr {
    agent.dns().expect("it serves DNS").addr()
}

/// Sends an agent an HTTP request that must succeed.
pub(crate) async fn put(agent: &Agent, path: &str, body: &str) {
    let answer = send(agent.http().expect("it serves HTTP").addr(), "PUT", path, &[], body).await;
    assert_eq!(answer.status, 200, "{path} {body}: {}", answer.text());
}
