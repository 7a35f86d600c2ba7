//! Backup and restore of a store in etcd.

use serde_json::Value;

use super::helpers::{backup, contents, entry, noise, restore, round_trip, set_key};
use super::scheduled::{SCHEDULE, await_scheduled};
use crate::support::etcd::Etcd;
use crate::support::{Agent, AgentBuilder, needs};

fn backed_by(etcd: &Etcd) -> AgentBuilder {
    Agent::named("alpha").data_dir().arg(format!("-store=etcd://{}", etcd.client))
}

#[test]
fn a_store_in_etcd_is_restored_unless_tokens_would_shrink() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let agent = backed_by(&etcd).start();
    round_trip(&agent, etcd.dir());

    let disk = Agent::named("disk").store().start();
    let file = etcd.dir().join("store.snap");
    restore(&disk, "", &file);
    set_key(&disk, "from-disk", "1");
    backup(&disk, &file);
    agent
        .command("restore")
        .arg(&file)
        .run_in_process()
        .fails_with(1)
        .stderr_has("fencing tokens would go backward");
    assert_eq!(entry(&agent, "from-disk"), Value::Null);
    restore(&agent, "-force", &file);
    let moved = entry(&agent, "from-disk");
    assert!(moved["Value"] == "MQ==" && moved["CreateIndex"] == moved["ModifyIndex"], "{moved}");
}

#[test]
fn scheduled_backups_tell_a_new_etcd_from_a_restored_one() {
    needs!(ETCD, ETCDCTL);
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("a.hcl"), SCHEDULE).unwrap();
    let file = dir.path().join("empty.snap");
    for expected in [&[1][..], &[1, 1]] {
        let etcd = Etcd::alone(&[]);
        let agent = backed_by(&etcd).dir(&dir).arg("-config-file=a.hcl").start();
        agent.wait_for("Saved a backup", 1);
        if !file.exists() {
            backup(&agent, &file);
        }
        restore(&agent, "-force", &file);
        set_key(&agent, "a", "1");
        await_scheduled(dir.path(), expected);
    }
}

#[test]
fn an_interrupted_restore_into_etcd_is_reported_until_it_is_repeated() {
    needs!(ETCD, ETCDCTL, FULL_RUN);
    let mut etcd = Etcd::alone(&["--quota-backend-bytes=3000000", "--backend-batch-limit=1"]);
    let disk = Agent::named("disk").store().start();
    (0..12).for_each(|n| set_key(&disk, &format!("large/{n}"), noise(450_000)));
    let file = disk.path("store.snap");
    backup(&disk, &file);
    let mut agent = backed_by(&etcd).start();
    agent
        .command("restore -force")
        .arg(&file)
        .run_in_process()
        .fails_with(1)
        .stderr_has("Run the restore again");
    agent.wait_for("Failed to restore a backup: the restore stopped", 1);
    agent.kill();

    etcd.kill();
    etcd.server.command.args.retain(|word| !word.starts_with("--quota"));
    etcd.start();
    etcd.wait_until_ready();
    etcd.ctl(&["alarm", "disarm"]);
    agent.start();
    agent.wait_for("run `tidings restore` again", 1);
    assert_eq!(restore(&agent, "-force", &file)["Deleted"], 0);
    assert!(contents(&agent) == contents(&disk));
    let keys = etcd.ctl(&["get", "--prefix", "--keys-only", "tidings/"]);
    assert!(keys.contains("large/0") && !keys.contains("restoring"), "{keys}");
}
