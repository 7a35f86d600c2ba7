//! Sessions on a host whose agent is supervised as the systemd unit specifies. The test takes the place of systemd.

use std::time::Duration;
use std::{fs, thread};

use serde_json::{Value, json};

use super::{get, put};
use crate::support::doctor::Host;
use crate::support::until;

fn setting(section: &str, key: &str) -> &'static str {
    let (_, rest) =
        include_str!("../../../packaging/tidings.service").split_once(&format!("\n[{section}]\n")).unwrap();
    let mut lines = rest.lines().take_while(|line| !line.starts_with('['));
    lines.find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).unwrap_or_default()
}

fn signal(key: &str) -> &'static str {
    setting("Service", key).strip_prefix("SIG").unwrap()
}

#[test]
fn crashes_and_restarts_keep_sessions_and_a_shutdown_leaves() {
    // By default, systemd gives up after five starts within 10 s. See systemd.unit(5).
    assert_eq!(setting("Unit", "StartLimitIntervalSec"), "0");
    assert_eq!(setting("Service", "Restart"), "on-failure");
    let delay = setting("Service", "RestartSec").strip_suffix("ms").unwrap().parse().unwrap();

    let (dir, store, host) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let (_, advice) = include_str!("../../../docs/cloud.md")
        .split_once("<!-- test: short-lived instances -->\n```hcl\n")
        .unwrap();
    fs::write(dir.path().join("cloud.hcl"), advice.split_once("```").unwrap().0).unwrap();
    let _store = store.start(dir.path(), "store", &["-store", "-data-dir=store"]);
    let flags = ["-data-dir=b", "-config-file=cloud.hcl", &format!("-retry-join={}", store.gossip)];
    let start = || {
        let agent = host.start(dir.path(), "b", &flags);
        host.wait_until_ready();
        agent
    };
    let mut agent = start();
    until("the store is known", || get(host, "session/list").status == 200);
    let id = put(host, "session/create", &json!({})).json()["ID"].clone();
    let session = || -> Value { get(store, "session/list").json()[0]["ID"].clone() };

    for signal in ["KILL"; 6].into_iter().chain([signal("RestartKillSignal")]) {
        agent.signal(signal);
        agent.end();
        thread::sleep(Duration::from_millis(delay));
        agent = start();
        assert_eq!(session(), id, "after SIG{signal}");
    }
    agent.signal(signal("KillSignal"));
    agent.end();
    until("the host has left", || store.run_with_stderr(&["members", "-status=left"]).1.starts_with("b "));
    assert_eq!(get(store, "catalog/node/b").json(), Value::Null);
}

#[test]
fn only_a_failed_start_delays_the_restart() {
    let script = setting("Service", "ExecStopPost").strip_prefix("-/bin/sh -c ").unwrap().trim_matches('\'');
    // systemd passes the exit status, or the name of the signal.
    for (status, expected) in
        [("1", "2\n"), ("203", "2\n"), ("0", ""), ("101", ""), ("143", ""), ("KILL", "")]
    {
        let line = format!("sleep() {{ echo $1; }}; EXIT_STATUS={status}; {}", script.replace("$$", "$"));
        assert_eq!(super::shell("/".as_ref(), &line), (0, expected.to_owned()), "{status}");
    }
}
