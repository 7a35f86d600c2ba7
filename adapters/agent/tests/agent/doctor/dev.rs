//! `-dev` agents on loopback share one store, unless that would bypass a protection.

use std::path::Path;
use std::process::Command;

use tidings_test_support::wait::until;

use crate::support::Process;
use crate::support::access::{config, secret};
use crate::support::doctor::Host;
use crate::support::web::{request, send};

fn start_dev(host: Host, dir: &Path, name: &str, flags: &[&str]) -> Process {
    host.start(dir, name, &[&["-dev", "-dns-addr=127.0.0.1:0"], flags].concat())
}

#[test]
fn two_dev_agents_exclude_each_other_with_a_lock() {
    let (dir, first, second) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let _first = start_dev(first, dir.path(), "laptop", &[]);
    let _second = start_dev(second, dir.path(), "laptop-2", &[&format!("-join={}", first.gossip)]);
    let lock = |host: Host, script: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
        command.args(["lock", &format!("-http-addr={}", host.http), "job", script]);
        Process::spawn_with_stderr(command.current_dir(dir.path()))
    };
    let holder = lock(second, "touch held; until [ -e release ]; do sleep 0.05; done; rm held");
    until("the lock is held", || dir.path().join("held").exists());
    let contender = lock(first, "if [ -e held ]; then echo overlapped; else echo alone; fi");
    until("the contender waits or has run", || {
        let sessions = request(first.http, "GET", "/v1/session/list", "").json();
        sessions.as_array().unwrap().len() == 2 || contender.printed().contains("overlapped")
    });
    std::fs::write(dir.path().join("release"), "").unwrap();
    assert_eq!(holder.end().0, Some(0));
    let (status, printed) = contender.end();
    assert!(status == Some(0) && printed.contains("alone"), "{printed}");
    second.wait_until_healthy();
    assert_eq!(
        second.run(&["store", "status"]),
        (0, "The store is available in the memory of laptop\n".into())
    );
}

#[test]
fn a_dev_agent_with_a_token_shares_its_store_only_on_request() {
    for (flags, status) in
        [(&["-http-token=secret"][..], 501), (&["-http-token=secret", "-dev-share-store"], 404)]
    {
        let (dir, dev, plain) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
        let _dev = start_dev(dev, dir.path(), "dev", flags);
        let _plain = plain.start(dir.path(), "plain", &[&format!("-join={}", dev.gossip)]);
        assert_eq!(request(plain.http, "GET", "/v1/kv/x", "").status, status);
        if status == 501 {
            dev.first_finding("dev (store-not-shared)");
        }
    }
}

#[tokio::test]
async fn a_dev_agent_authorizes_forwarded_requests() {
    let (dir, dev, plain) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let rules = config(&[("reader", r#"key_prefix "" { policy = "read" }"#)]);
    std::fs::write(dir.path().join("access.json"), rules.to_string()).unwrap();
    let _dev = start_dev(dev, dir.path(), "dev", &["-dev-share-store", "-config-file=access.json"]);
    let _plain = plain.start(dir.path(), "plain", &[&format!("-join={}", dev.gossip)]);
    let token = [("X-Consul-Token", &*secret("reader"))];
    assert_eq!(send(plain.http, "GET", "/v1/kv/x", &token, "").await.status, 404);
    assert_eq!(send(plain.http, "PUT", "/v1/kv/x", &token, "1").await.status, 403);
    assert_eq!(send(plain.http, "GET", "/v1/kv/x", &[], "").await.status, 403);
}
