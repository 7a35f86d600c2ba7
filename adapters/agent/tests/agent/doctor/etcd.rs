//! Problems of a real etcd.

use super::{first_finding, wait_until_healthy};
use crate::support::etcd::Etcd;
use crate::support::wait::until;
use crate::support::{Agent, Http as _, needs};

#[test]
fn a_full_etcd_and_an_unreachable_one_are_listed_first() {
    needs!(ETCD, FULL_RUN);
    let mut etcd = Etcd::alone(&["--quota-backend-bytes=1000000"]);
    let host = Agent::named("a").fixed_addresses().arg(format!("-store=etcd://{}", etcd.client)).start();
    wait_until_healthy(&host);

    let other = Agent::named("b").fixed_addresses().arg(format!("-join={}", host.gossip())).start();
    for asked in [&host, &other] {
        first_finding(asked, "b (store-not-configured)");
    }
    for advice in [other.get("/v1/kv/key").send().text(), other.command("store status").run().stdout] {
        assert!(advice.contains("Copy the `store` setting") && !advice.contains("start one"), "{advice}");
    }
    other.command("leave").run();

    // Writing an unchanged value takes no space.
    let mut values = (0..).map(|n| format!("{n:08}").repeat(50_000));
    until("etcd rejects writes", || host.put("/v1/kv/key", values.next().unwrap()).send().status != 200);
    let finding = first_finding(&host, "a (store-full): etcd has reached its quota");
    assert!(finding.contains("--auto-compaction-retention"), "{finding}");

    etcd.kill();
    first_finding(&host, "a (store-unreachable): The agent cannot reach etcd");
}
