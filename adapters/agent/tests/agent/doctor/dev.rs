//! `-dev` agents on loopback share one store, unless that would bypass a protection.

use super::{first_finding, wait_until_healthy};
use crate::support::access::{config, secret};
use crate::support::wait::until;
use crate::support::{Agent, AgentBuilder, Http as _, tidings};

fn dev_agent(name: &str) -> AgentBuilder {
    Agent::named(name).fixed_addresses().flags("-dev -dns-addr=127.0.0.1:0")
}

#[test]
fn two_dev_agents_exclude_each_other_with_a_lock() {
    let first = dev_agent("laptop").start();
    let second = dev_agent("laptop-2").arg(format!("-join={}", first.gossip())).start();
    let lock = |agent: &Agent, script: &str| {
        tidings(&format!("lock -http-addr={} job", agent.http()))
            .arg(script)
            .dir(first.dir())
            .merged()
            .spawn()
    };
    let holder = lock(&second, "touch held; until [ -e release ]; do sleep 0.05; done; rm held");
    until("the lock is held", || first.path("held").exists());
    let contender = lock(&first, "if [ -e held ]; then echo overlapped; else echo alone; fi");
    until("the contender waits or has run", || {
        let sessions = first.get("/v1/session/list").send().json();
        sessions.as_array().unwrap().len() == 2 || contender.printed().contains("overlapped")
    });
    first.write("release", "");
    holder.end().succeeds();
    contender.end().succeeds().stdout_has("alone");
    wait_until_healthy(&second);
    assert_eq!(
        second.command("store status").succeeds().stdout,
        "The store is available in the memory of laptop\n"
    );
}

#[test]
fn a_dev_agent_with_a_token_shares_its_store_only_on_request() {
    for (flags, status) in
        [(&["-http-token=secret"][..], 501), (&["-http-token=secret", "-dev-share-store"], 404)]
    {
        let dev = dev_agent("dev").args(flags).start();
        let plain = Agent::named("plain").fixed_addresses().arg(format!("-join={}", dev.gossip())).start();
        plain.get("/v1/kv/x").send().has_status(status);
        if status == 501 {
            first_finding(&dev, "dev (store-not-shared)");
        }
    }
}

#[test]
fn a_dev_agent_authorizes_forwarded_requests() {
    let rules = config(&[("reader", r#"key_prefix "" { policy = "read" }"#)]);
    let dev = dev_agent("dev").arg("-dev-share-store").config(&rules).start();
    let plain = Agent::named("plain").fixed_addresses().arg(format!("-join={}", dev.gossip())).start();
    plain.get("/v1/kv/x").token(&secret("reader")).send().has_status(404);
    plain.put("/v1/kv/x", "1").token(&secret("reader")).send().has_status(403);
    plain.get("/v1/kv/x").send().has_status(403);
}
