//! A second agent with the same name shares the first one's liveness record in etcd.

use crate::support::etcd::Etcd;
use crate::support::wait::{poll, until};
use crate::support::{Agent, Http as _, needs};

#[test]
fn the_sessions_of_an_agent_do_not_expire_with_its_duplicate() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let alpha = Agent::named("alpha").arg(format!("-store=etcd://{}", etcd.client));
    // The liveness record is the first key that has a lease.
    let record = || {
        let all = etcd.command(&["get", "", "--from-key", "--sort-by=CREATE", "-w=json"]).run().json();
        all["kvs"].as_array()?.iter().find(|it| it["lease"].is_number()).cloned()
    };
    let agent = alpha.clone().start();
    let before = poll(|| record().ok_or_else(|| "there is no liveness record".to_owned()));
    agent.put("/v1/session/create", "").send().ok();
    let duplicate = alpha.start();
    until("the duplicate writes the record", || {
        record().is_some_and(|it| it["version"] != before["version"])
    });
    drop(duplicate);
    until("the record has the first lease again", || {
        record().is_some_and(|it| it["lease"] == before["lease"])
    });
    assert_eq!(agent.get("/v1/session/list").send().json().as_array().unwrap().len(), 1);
}
