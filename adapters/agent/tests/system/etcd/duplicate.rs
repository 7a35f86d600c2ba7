//! A second agent with the same name shares the first one's liveness record in etcd.

use serde_json::Value;
use tidings_test_support::wait::poll;

use super::server::{Etcd, is_installed};
use crate::support::web::request;
use crate::support::{start_alpha, until};

#[test]
fn the_sessions_of_an_agent_do_not_expire_with_its_duplicate() {
    if !is_installed() {
        return;
    }
    let etcd = Etcd::alone(&[]);
    let start =
        || start_alpha(etcd.dir(), &["-http-addr=127.0.0.1:0", &format!("-store=etcd://{}", etcd.client)]);
    // The liveness record is the first key that has a lease.
    let record = || {
        let output =
            etcd.command(&["get", "", "--from-key", "--sort-by=CREATE", "-w=json"]).output().unwrap();
        let all: Value = serde_json::from_slice(&output.stdout).unwrap();
        all["kvs"].as_array()?.iter().find(|it| it["lease"].is_number()).cloned()
    };
    let agent = start();
    let before = poll(|| record().ok_or_else(|| "there is no liveness record".to_owned()));
    let http = agent.shown("HTTP addr");
    assert_eq!(request(http, "PUT", "/v1/session/create", "").status, 200);
    let duplicate = start();
    until("the duplicate writes the record", || {
        record().is_some_and(|it| it["version"] != before["version"])
    });
    drop(duplicate);
    until("the record has the first lease again", || {
        record().is_some_and(|it| it["lease"] == before["lease"])
    });
    assert_eq!(request(http, "GET", "/v1/session/list", "").json().as_array().unwrap().len(), 1);
}
