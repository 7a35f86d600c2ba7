//! The `backup::recovery` tests that need other programs, root or long timers.

use crate::etcd::server::{Etcd, is_installed};
use crate::support::backup::{contents, noise, put, report, run};
use crate::support::recordings::start;

#[test]
fn an_interrupted_restore_into_etcd_is_reported_until_it_is_repeated() {
    if !is_installed() {
        return;
    }
    let mut etcd = Etcd::alone(&["--quota-backend-bytes=3000000", "--backend-batch-limit=1"]);
    let dir = tempfile::tempdir().unwrap();
    let (_disk, disk) = start(dir.path(), "disk", &["-store"]);
    (0..12).for_each(|n| put(disk, &format!("large/{n}"), noise(450_000)));
    let file = dir.path().join("store.snap");
    report(disk, &["backup"], &file);
    let flag = format!("-store=etcd://{}", etcd.client);
    let (agent, http) = start(dir.path(), "alpha", &[&flag]);
    let (exit, _, error) = run(http, &["restore", "-force"], &file);
    assert!(exit == 1 && error.contains("Run the restore again"), "{error}");
    agent.wait_for("Failed to restore a backup: the restore stopped", 1);
    drop(agent);

    etcd.kill();
    etcd.server.words.retain(|word| !word.starts_with("--quota"));
    etcd.start();
    etcd.wait_until_ready();
    etcd.ctl(&["alarm", "disarm"]);
    let (agent, http) = start(dir.path(), "alpha", &[&flag]);
    agent.wait_for("run `tidings restore` again", 1);
    assert_eq!(report(http, &["restore", "-force"], &file)["Deleted"], 0);
    assert!(contents(http) == contents(disk));
    let keys = etcd.ctl(&["get", "--prefix", "--keys-only", "tidings/"]);
    assert!(keys.contains("large/0") && !keys.contains("restoring"), "{keys}");
}
