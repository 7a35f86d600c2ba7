//! Agents whose data directory is full, read-only or hung.

use std::fs;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidings_agent_runtime::files;

use super::{first_finding, wait_until_healthy};
use crate::support::wait::{poll, until, until_async};
use crate::support::{Agent, Http as _, Response, needs, sandbox, shell};

const DATA: &str = "-data-dir=disk/data";

fn register(host: &Agent, id: &str) -> Response {
    let service =
        json!({"Name": "web", "ID": id, "Check": {"CheckID": id, "TTL": "10m", "Status": "passing"}});
    host.put("/v1/agent/service/register", service).send()
}

fn passing(host: &Agent) -> Vec<String> {
    let found = host.get("/v1/health/service/web?passing").send().json();
    let id = |it: &Value| it["Service"]["ID"].as_str().unwrap().to_owned();
    found.as_array().unwrap().iter().map(id).collect()
}

/// Registers the instances that [`take_out`] changes, and `kept`.
fn register_all(host: &Agent, removed: usize) {
    for id in
        ["kept", "drained", "failed"].map(String::from).into_iter().chain((0..removed).map(|n| n.to_string()))
    {
        register(host, &id).ok();
    }
}

fn take_out(host: &Agent, removed: usize, status: u16) {
    let others = ["service/maintenance/drained?enable=true", "check/fail/failed"].map(String::from);
    for path in others.into_iter().chain((0..removed).map(|n| format!("service/deregister/{n}"))) {
        host.put(&format!("/v1/agent/{path}"), "").send().has_status(status);
    }
}

fn is_failing(host: &Agent) -> bool {
    host.get("/metrics").send().text().contains("\ntidings_agent_disk_failing 1\n")
}

#[test]
fn a_full_disk_loses_no_removal_even_if_another_program_takes_all_freed_space() {
    needs!(SANDBOX, FULL_RUN);
    if !sandbox::enter() {
        return;
    }
    let mut host = Agent::named("a").fixed_addresses().arg(DATA).build();
    let filler = host.path("disk/filler");
    sandbox::small_disk(&host.path("disk"), 4);
    host.start();
    register_all(&host, 300);
    sandbox::fill_disk(&filler, 0);
    take_out(&host, 300, 200);
    for _ in 0..2 {
        assert!(first_finding(&host, "a (disk)").contains("no space left on device") && is_failing(&host));
        sandbox::fill_disk(&filler, 0);
        host.restart("KILL");
        assert_eq!(passing(&host), ["kept"]);
    }

    // Once the reserved space is used up, the newest instances make room for the checks of older ones.
    assert!((0..5000).any(|n| register(&host, &format!("leak-{n}")).status == 500));
    host.put("/v1/agent/service/maintenance/kept?enable=true", "").send().has_status(500);
    host.restart("KILL");
    assert!(passing(&host).iter().all(|id| id.starts_with("leak-")));
    host.get("/v1/agent/service/kept").send().ok();

    fs::remove_file(filler).unwrap();
    wait_until_healthy(&host);
    assert!(!is_failing(&host));
}

#[test]
fn peers_supply_what_a_read_only_disk_has_lost() {
    needs!(SANDBOX);
    if !sandbox::enter() {
        return;
    }
    let peer = Agent::named("peer").fixed_addresses().start();
    let mut host =
        Agent::named("a").fixed_addresses().arg(DATA).arg(format!("-join={}", peer.gossip())).build();
    fs::create_dir(host.path("disk")).unwrap();
    host.start();
    register_all(&host, 20);
    // A file system with open files cannot be remounted, so an empty read-only one covers it.
    shell("mount -t tmpfs -o ro none disk").dir(host.dir()).succeeds();
    take_out(&host, 20, 500);
    first_finding(&peer, "a (disk)");
    until("the peer has all changes", || passing(&peer) == ["kept"]);
    host.kill();
    shell("umount disk").dir(host.dir()).succeeds();
    host.start();
    host.wait_until_ready();
    poll(|| Some(passing(&host)).filter(|it| it == &["kept"]).ok_or_else(|| format!("{:?}", passing(&host))));
    until("the peer offers the same", || passing(&peer) == ["kept"]);
}

#[test]
fn a_hung_disk_is_reported_and_delays_no_renewal() {
    needs!(FULL_RUN);
    let host = Agent::named("a").fixed_addresses().data_dir().arg("-snapshot=snapshot").start();
    register(&host, "kept").ok();
    register(&host, "removed").ok();
    // The writer reads a file that has replaced the snapshot, and opening a FIFO blocks.
    shell("mkfifo fifo && ln fifo link && mv link snapshot").dir(host.dir()).succeeds();
    first_finding(&host, "a (disk): The disk has not finished a write");
    let deregister = host.put("/v1/agent/service/deregister/removed", "");
    deregister.send().has_status(500);
    let start = Instant::now();
    host.put("/v1/agent/check/pass/kept", "").send().ok();
    deregister.send().has_status(500);
    assert!(start.elapsed() < Duration::from_secs(5) && is_failing(&host));
    shell("rm snapshot && : > fifo").dir(host.dir()).succeeds();
    wait_until_healthy(&host);
    deregister.send().ok();
    assert_eq!(passing(&host), ["kept"]);
}

#[tokio::test]
async fn a_hung_write_times_out_and_cannot_overwrite_a_later_one() {
    needs!(FULL_RUN);
    let dir = tempfile::tempdir().unwrap();
    let (path, (release, released)) = (dir.path().join("tags.json"), std::sync::mpsc::channel::<()>());
    let hung = files::write_in_background(path.clone(), move |path| {
        let _ = released.recv();
        files::replace_now(path, b"first")
    });
    assert!(hung.await.unwrap_err().to_string().contains("the disk is not responding"));
    files::replace(path.clone(), "second".into()).await.unwrap_err();
    drop(release);
    until_async("the file is no longer blocked", async || {
        files::replace(path.clone(), "third".into()).await.is_ok()
    })
    .await;
    assert_eq!(fs::read_to_string(path).unwrap(), "third");
}
