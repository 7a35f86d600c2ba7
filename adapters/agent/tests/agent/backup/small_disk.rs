//! Scheduled backups on a disk that cannot hold as many as `backup_keep` asks for.

use std::fs;
use std::path::PathBuf;

use super::helpers::{noise, set_key};
use crate::support::wait::{poll, until};
use crate::support::{Agent, Http as _, needs, sandbox, shell};

const SAVED: &str = "Saved a backup";
/// The backup of another store, and an operator's file.
const FOREIGN: [&str; 2] = ["disk/tidings-20200101T000000Z-0a1b2c3d.snap", "disk/manual.snap"];

/// A store host with 400 kB of data, whose backups need 66 MiB of free space.
fn store_host() -> Agent {
    let agent = Agent::named("a").store().file("a.hcl", "").arg("-config-file=a.hcl").start();
    set_key(&agent, "a", noise(400_000));
    agent
}

fn schedule(agent: &Agent, keep: usize) {
    agent.write("a.hcl", format!(r#"backup_dir = "disk" backup_interval = "1s" backup_keep = {keep}"#));
    agent.command("reload").succeeds();
}

/// The agent's own backups, oldest first.
fn backups(agent: &Agent) -> Vec<PathBuf> {
    let paths = fs::read_dir(agent.path("disk")).unwrap().map(|it| it.unwrap().path());
    let is_own = |path: &PathBuf| {
        path.extension().is_some_and(|it| it == "snap") && !FOREIGN.iter().any(|it| path.ends_with(it))
    };
    let mut paths = Vec::from_iter(paths.filter(is_own));
    paths.sort();
    paths
}

#[track_caller]
fn await_doctor(agent: &Agent, text: &str) {
    poll(|| {
        let report = agent.command("doctor").run().stdout;
        if report.contains(text) { Ok(()) } else { Err(report) }
    });
}

#[test]
fn old_backups_make_room_for_new_ones() {
    needs!(SANDBOX);
    if !sandbox::enter() {
        return;
    }
    let agent = store_host();
    sandbox::small_disk(&agent.path("disk"), 69);
    FOREIGN.iter().for_each(|name| agent.write(name, noise(1 << 20)));
    schedule(&agent, 24);
    agent.wait_for(SAVED, 6);
    await_doctor(&agent, "has room for only 3 backups, but backup_keep is 24");
    assert!(agent.get("/metrics").send().text().contains("\ntidings_store_backups_failing 0\n"));
    assert!(FOREIGN.iter().all(|name| agent.path(name).exists()));

    schedule(&agent, 2);
    until("the finding has cleared", || agent.command("doctor").run().is_success());
    until("two backups are left", || backups(&agent).len() == 2);
}

#[test]
fn only_the_retention_deletes_backups_if_that_cannot_make_enough_room() {
    needs!(SANDBOX);
    if !sandbox::enter() {
        return;
    }
    let agent = store_host();
    sandbox::small_disk(&agent.path("disk"), 80);
    schedule(&agent, 24);
    agent.wait_for(SAVED, 3);
    let first = backups(&agent);
    sandbox::fill_disk(&agent.path("disk/filler"), 0);
    await_doctor(&agent, "deleting older backups would not make enough room");
    let all = backups(&agent);
    assert!(all.starts_with(&first));

    for keep in [2, 1] {
        schedule(&agent, keep);
        until("the retention applies", || backups(&agent) == all[all.len() - keep..]);
    }
    fs::remove_file(agent.path("disk/filler")).unwrap();
    schedule(&agent, 1);
    until("backups work again", || agent.command("doctor").run().is_success());
}

/// As with a user's quota, the disk has enough free bytes, but the write fails.
#[test]
fn old_backups_make_room_on_a_disk_without_free_inodes() {
    needs!(SANDBOX);
    if !sandbox::enter() {
        return;
    }
    let agent = store_host();
    shell("mkdir disk && mount -t tmpfs -o size=80m,nr_inodes=5 none disk").dir(agent.dir()).succeeds();
    schedule(&agent, 24);
    agent.wait_for(SAVED, 6);
    await_doctor(&agent, "but backup_keep is 24");
}
