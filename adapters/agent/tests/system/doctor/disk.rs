//! Agents whose data directory is full, read-only or hung.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidings_agent_runtime::files;
use tidings_test_support::wait::{poll, until};

use crate::consistency::sandbox;
use crate::support::doctor::Host;
use crate::support::skipped;
use crate::support::web::request;

const DATA: &str = "-data-dir=disk/data";

/// Whether this process has its own mounts. Otherwise, it runs the test again in a process that has.
fn is_in_sandbox() -> bool {
    if sandbox::is_inside() {
        sandbox::hosts(&[]);
    } else if sandbox::is_allowed() {
        assert!(sandbox::passes_inside(std::thread::current().name().unwrap(), 0));
    } else {
        skipped("namespaces", "no disk can be filled");
    }
    sandbox::is_inside()
}

fn put(host: Host, path: &str) -> u16 {
    request(host.http, "PUT", &format!("/v1/agent/{path}"), "").status
}

fn register(host: Host, id: &str) -> u16 {
    let service =
        json!({"Name": "web", "ID": id, "Check": {"CheckID": id, "TTL": "10m", "Status": "passing"}});
    request(host.http, "PUT", "/v1/agent/service/register", &service.to_string()).status
}

fn passing(host: Host) -> Vec<String> {
    let found = request(host.http, "GET", "/v1/health/service/web?passing", "").json();
    let id = |it: &Value| it["Service"]["ID"].as_str().unwrap().to_owned();
    found.as_array().unwrap().iter().map(id).collect()
}

/// Registers the instances that [`take_out`] changes, and `kept`.
fn register_all(host: Host, removed: usize) {
    for id in
        ["kept", "drained", "failed"].map(String::from).into_iter().chain((0..removed).map(|n| n.to_string()))
    {
        assert_eq!(register(host, &id), 200);
    }
}

fn take_out(host: Host, removed: usize, status: u16) {
    let others = ["service/maintenance/drained?enable=true", "check/fail/failed"].map(String::from);
    for path in others.into_iter().chain((0..removed).map(|n| format!("service/deregister/{n}"))) {
        assert_eq!(put(host, &path), status, "{path}");
    }
}

fn is_failing(host: Host) -> bool {
    request(host.http, "GET", "/metrics", "").text().contains("\ntidings_agent_disk_failing 1\n")
}

#[test]
fn a_full_disk_loses_no_removal_even_if_another_program_takes_all_freed_space() {
    if !is_in_sandbox() {
        return;
    }
    let (dir, host) = (tempfile::tempdir().unwrap(), Host::new());
    let filler = dir.path().join("disk/filler");
    sandbox::small_disk(&dir.path().join("disk"), 4);
    let mut agent = host.start(dir.path(), "a", &[DATA]);
    register_all(host, 300);
    sandbox::fill_disk(&filler, 0);
    take_out(host, 300, 200);
    for _ in 0..2 {
        assert!(host.first_finding("a (disk)").contains("no space left on device") && is_failing(host));
        sandbox::fill_disk(&filler, 0);
        drop(agent);
        agent = host.start(dir.path(), "a", &[DATA]);
        assert_eq!(passing(host), ["kept"]);
    }

    // Once the reserved space is used up, the newest instances make room for the checks of older ones.
    assert!((0..5000).any(|n| register(host, &format!("leak-{n}")) == 500));
    assert_eq!(put(host, "service/maintenance/kept?enable=true"), 500);
    drop(agent);
    let _agent = host.start(dir.path(), "a", &[DATA]);
    assert!(passing(host).iter().all(|id| id.starts_with("leak-")));
    assert_eq!(request(host.http, "GET", "/v1/agent/service/kept", "").status, 200);

    fs::remove_file(filler).unwrap();
    host.wait_until_healthy();
    assert!(!is_failing(host));
}

#[test]
fn peers_supply_what_a_read_only_disk_has_lost() {
    if !is_in_sandbox() {
        return;
    }
    let (dir, host, peer) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let (disk, flags) = (dir.path().join("disk"), [DATA, &format!("-join={}", peer.gossip)]);
    let _peer = peer.start(dir.path(), "peer", &[]);
    fs::create_dir(&disk).unwrap();
    let agent = host.start(dir.path(), "a", &flags);
    register_all(host, 20);
    // A file system with open files cannot be remounted, so an empty read-only one covers it.
    run(dir.path(), "mount -t tmpfs -o ro none disk");
    take_out(host, 20, 500);
    peer.first_finding("a (disk)");
    until("the peer has all changes", || passing(peer) == ["kept"]);
    drop(agent);
    run(dir.path(), "umount disk");
    let _agent = host.start(dir.path(), "a", &flags);
    host.wait_until_ready();
    poll(|| Some(passing(host)).filter(|it| it == &["kept"]).ok_or_else(|| format!("{:?}", passing(host))));
    until("the peer offers the same", || passing(peer) == ["kept"]);
}

fn run(dir: &Path, script: &str) {
    assert!(Command::new("sh").args(["-c", script]).current_dir(dir).status().unwrap().success(), "{script}");
}

#[test]
fn a_hung_disk_is_reported_and_delays_no_renewal() {
    let (dir, host) = (tempfile::tempdir().unwrap(), Host::new());
    let _agent = host.start(dir.path(), "a", &["-data-dir=data", "-snapshot=snapshot"]);
    assert_eq!((register(host, "kept"), register(host, "removed")), (200, 200));
    // The writer reads a file that has replaced the snapshot, and opening a FIFO blocks.
    run(dir.path(), "mkfifo fifo && ln fifo link && mv link snapshot");
    host.first_finding("a (disk): The disk has not finished a write");
    assert_eq!(put(host, "service/deregister/removed"), 500);
    let start = Instant::now();
    assert_eq!((put(host, "check/pass/kept"), put(host, "service/deregister/removed")), (200, 500));
    assert!(start.elapsed() < Duration::from_secs(5) && is_failing(host));
    run(dir.path(), "rm snapshot && : > fifo");
    host.wait_until_healthy();
    assert_eq!((put(host, "service/deregister/removed"), passing(host)), (200, vec!["kept".to_owned()]));
}

#[tokio::test]
async fn a_hung_write_times_out_and_cannot_overwrite_a_later_one() {
    let dir = tempfile::tempdir().unwrap();
    let (path, (release, released)) = (dir.path().join("tags.json"), std::sync::mpsc::channel::<()>());
    let hung = files::write_in_background(path.clone(), move |path| {
        let _ = released.recv();
        files::replace_now(path, b"first")
    });
    assert!(hung.await.unwrap_err().to_string().contains("the disk is not responding"));
    files::replace(path.clone(), "second".into()).await.unwrap_err();
    drop(release);
    let deadline = Instant::now() + Duration::from_secs(60);
    while files::replace(path.clone(), "third".into()).await.is_err() {
        assert!(Instant::now() < deadline, "the file is still blocked");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(fs::read_to_string(path).unwrap(), "third");
}
