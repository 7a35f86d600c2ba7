//! External nodes outlive the agent that registered them. The simulator's tests cover the other ways to depart.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::json;

use crate::support::wait::until;
use crate::support::{Agent, Http as _};

fn instances(host: &Agent) -> usize {
    host.get("/v1/health/service/db?passing").send().json().as_array().unwrap().len()
}

#[test]
fn an_external_node_stays_when_its_agent_leaves() {
    let mut a = Agent::named("a").fixed_addresses().data_dir().start();
    let [mut b, c] = ["b", "c"]
        .map(|name| Agent::named(name).fixed_addresses().arg(format!("-join={}", a.gossip())).start());
    for id in ["primary", "standby"] {
        let service = json!({"Service": "db", "ID": id});
        b.put("/v1/catalog/register", json!({"Node": "rds", "Address": "192.0.2.1", "Service": service}))
            .send()
            .ok();
    }
    until("the node has spread", || [&a, &c].map(instances) == [2, 2]);

    let has_left = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let log = a.path("a/registrations.log");
            let is_saved = || String::from_utf8_lossy(&std::fs::read(&log).unwrap()).contains("192.0.2.1");
            until("a has adopted the node", || {
                assert_eq!([&a, &c].map(instances), [2, 2]);
                has_left.load(Ordering::Relaxed) && is_saved()
            });
        });
        b.command("leave").succeeds();
        b.end();
        has_left.store(true, Ordering::Relaxed);
    });

    c.put("/v1/catalog/deregister", json!({"Node": "rds", "ServiceID": "standby"})).send().ok();
    a.kill();
    drop(c);
    a.start();
    assert_eq!(instances(&a), 1);
}
