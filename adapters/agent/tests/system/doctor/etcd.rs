//! Problems of a real etcd.

use std::process::{Command, Stdio};

use tidings_test_support::wait::poll;

use crate::support::doctor::Host;
use crate::support::web::request;
use crate::support::{Process, is_here, own_addr};

#[test]
fn a_full_etcd_and_an_unreachable_one_are_listed_first() {
    if !is_here("etcd", "--version", "etcd-server") {
        return;
    }
    let (dir, client, peer, host) = (tempfile::tempdir().unwrap(), own_addr(), own_addr(), Host::new());
    let flags = format!(
        "--quota-backend-bytes=1000000 --listen-client-urls=http://{client} --advertise-client-urls=http://{client} \
         --listen-peer-urls=http://{peer}"
    );
    let etcd =
        Process::spawn(Command::new("etcd").args(flags.split(' ')).current_dir(&dir).stderr(Stdio::null()));
    let _agent = host.start(dir.path(), "a", &[&format!("-store=etcd://{client}")]);
    host.wait_until_healthy();

    let other = Host::new();
    let _without_store = other.start(dir.path(), "b", &[&format!("-join={}", host.gossip)]);
    for asked in [host, other] {
        asked.first_finding("b (store-not-configured)");
    }
    for advice in [request(other.http, "GET", "/v1/kv/key", "").text(), other.run(&["store", "status"]).1] {
        assert!(advice.contains("Copy the `store` setting") && !advice.contains("start one"), "{advice}");
    }
    other.run(&["leave"]);

    // Writing an unchanged value takes no space.
    let mut values = (0..).map(|n| format!("{n:08}").repeat(50_000));
    poll(|| match request(host.http, "PUT", "/v1/kv/key", &values.next().unwrap()).status {
        200 => Err("etcd accepts writes".to_owned()),
        _ => Ok(()),
    });
    let finding = host.first_finding("a (store-full): etcd has reached its quota");
    assert!(finding.contains("--auto-compaction-retention"), "{finding}");

    drop(etcd);
    host.first_finding("a (store-unreachable): The agent cannot reach etcd");
}
