//! External nodes outlive the agent that registered them. The simulator's tests cover the other ways to depart.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::json;

use super::{get, put};
use crate::support::doctor::Host;
use crate::support::until;

fn instances(host: Host) -> usize {
    get(host, "health/service/db?passing").json().as_array().unwrap().len()
}

#[test]
fn an_external_node_stays_when_its_agent_leaves() {
    let (dir, [a, b, c]) = (tempfile::tempdir().unwrap(), [(); 3].map(|()| Host::new()));
    let start_a = || a.start(dir.path(), "a", &["-data-dir=a"]);
    let (adopter, join) = (start_a(), format!("-join={}", a.gossip));
    let (owner, other) = (b.start(dir.path(), "b", &[&join]), c.start(dir.path(), "c", &[&join]));
    for id in ["primary", "standby"] {
        let service = json!({"Service": "db", "ID": id});
        put(b, "catalog/register", &json!({"Node": "rds", "Address": "192.0.2.1", "Service": service}));
    }
    until("the node has spread", || [a, c].map(instances) == [2, 2]);

    let has_left = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let log = dir.path().join("a/registrations.log");
            let is_saved = || String::from_utf8_lossy(&std::fs::read(&log).unwrap()).contains("192.0.2.1");
            until("a has adopted the node", || {
                assert_eq!([a, c].map(instances), [2, 2]);
                has_left.load(Ordering::Relaxed) && is_saved()
            });
        });
        assert_eq!(b.run_with_stderr(&["leave"]).0, 0);
        owner.end();
        has_left.store(true, Ordering::Relaxed);
    });

    put(c, "catalog/deregister", &json!({"Node": "rds", "ServiceID": "standby"}));
    drop((adopter, other));
    let _adopter = start_a();
    assert_eq!(instances(a), 1);
}
