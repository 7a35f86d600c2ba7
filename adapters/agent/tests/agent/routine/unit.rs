//! Sessions on a host whose agent is supervised as the systemd unit specifies. The test takes the place of systemd.

use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::wait::until;
use crate::support::{Agent, Http as _, shell};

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

    let (_, advice) = include_str!("../../../docs/cloud.md")
        .split_once("<!-- test: short-lived instances -->\n```hcl\n")
        .unwrap();
    let store = Agent::named("store").fixed_addresses().store().start();
    let mut host = Agent::named("b")
        .fixed_addresses()
        .data_dir()
        .file("cloud.hcl", advice.split_once("```").unwrap().0)
        .flags(&format!("-config-file=cloud.hcl -retry-join={}", store.gossip()))
        .start();
    host.wait_until_ready();
    host.get("/v1/session/list").until(|it| it.status == 200);
    let id = host.put("/v1/session/create", json!({})).send().ok().json()["ID"].clone();
    let session = || -> Value { store.get("/v1/session/list").send().json()[0]["ID"].clone() };

    for signal in ["KILL"; 6].into_iter().chain([signal("RestartKillSignal")]) {
        host.stop(signal);
        thread::sleep(Duration::from_millis(delay));
        host.start();
        host.wait_until_ready();
        assert_eq!(session(), id, "after SIG{signal}");
    }
    host.stop(signal("KillSignal"));
    until("the host has left", || store.command("members -status=left").run().stdout.starts_with("b "));
    assert_eq!(store.get("/v1/catalog/node/b").send().json(), Value::Null);
}

#[test]
fn only_a_failed_start_delays_the_restart() {
    let script = setting("Service", "ExecStopPost").strip_prefix("-/bin/sh -c ").unwrap().trim_matches('\'');
    // systemd passes the exit status, or the name of the signal.
    for (status, expected) in
        [("1", "2\n"), ("203", "2\n"), ("0", ""), ("101", ""), ("143", ""), ("KILL", "")]
    {
        let line = format!("sleep() {{ echo $1; }}; EXIT_STATUS={status}; {}", script.replace("$$", "$"));
        assert_eq!(shell(&line).succeeds().text(), expected, "{status}");
    }
}
