//! Scheduled backups, and what keeps an empty store from replacing a lost one.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;
use tidings_agent_store::backup::archive;

use super::{metric, next_leader, problems, replicas, status, with_client};
use crate::harness::hooks::EPOCH_MILLIS;
use crate::harness::{World, secs};
use crate::single;

fn schedule(world: &mut World, host: usize, dir: &Path) {
    let config = &mut world.hosts[host].config;
    (config["backup_dir"], config["backup_interval"], config["backup_keep"]) =
        (json!(dir), json!("5s"), json!(2));
    world.reload(host);
}

/// The backups and their numbers of keys, oldest first.
fn backups(dir: &Path) -> (Vec<PathBuf>, Vec<usize>) {
    let mut paths: Vec<_> = fs::read_dir(dir).unwrap().map(|it| it.unwrap().path()).collect();
    paths.sort();
    let keys =
        paths.iter().map(|path| archive::read(&fs::read(path).unwrap()).unwrap().0.key_count()).collect();
    (paths, keys)
}

#[test]
fn whichever_replica_leads_takes_the_backups() {
    let ((mut world, client), root) = (with_client(1), tempfile::tempdir().unwrap());
    let dirs = ["a", "b", "c"].map(|name| root.path().join(name));
    (0..3).for_each(|host| schedule(&mut world, host, &dirs[host]));
    world.run(secs(17));
    assert_eq!(dirs.each_ref().map(|dir| backups(dir).1), [vec![3, 3], vec![], vec![]]);
    assert_eq!(world.count_logged(0, "Saved a backup"), 4);
    assert_ne!(metric(&mut world, client, "tidings_store_last_backup_timestamp_seconds"), 0);
    world.crash(0);
    let leader = next_leader(&mut world, 0);
    world.run(secs(1));
    assert_eq!(backups(&dirs[leader]).1, [3]);
}

#[test]
fn a_follower_reports_a_leader_that_takes_no_backups() {
    let ((mut world, _), dir) = (with_client(1), tempfile::tempdir().unwrap());
    schedule(&mut world, 1, dir.path());
    world.run(secs(80));
    assert_eq!(problems(&mut world, 1), ["store-backup [n1]"]);
    schedule(&mut world, 0, dir.path());
    world.run(secs(6));
    assert_eq!(problems(&mut world, 1), [""; 0]);
}

#[test]
fn a_backup_that_lacks_space_is_reported_and_deletes_nothing() {
    let (mut world, dir) = (single::cluster(), tempfile::tempdir().unwrap());
    schedule(&mut world, 0, dir.path());
    world.run(secs(7));
    let before = backups(dir.path());
    for is_short in [true, false] {
        world.disk(0, |disk| disk.capacity = Some(if is_short { 60 << 20 } else { 70 << 20 }));
        world.run(secs(12));
        assert_eq!(backups(dir.path()) == before, is_short);
        assert_eq!(metric(&mut world, 0, "tidings_store_backups_failing"), u64::from(is_short));
        assert_eq!(world.get(1, "/v1/control/examine").text().contains("has 60.0 MiB free"), is_short);
    }
}

#[test]
fn restarts_and_a_new_store_displace_no_backups() {
    let (mut world, dir) = (single::cluster(), tempfile::tempdir().unwrap());
    schedule(&mut world, 0, dir.path());
    world.run(secs(1));
    world.crash(0);
    world.come_back(0);
    world.run(secs(2));
    assert_eq!(backups(dir.path()).1, [1]);
    (0..2).for_each(|host| world.wipe(host));
    world.start_all();
    world.run(secs(30));
    assert_eq!(backups(dir.path()).1, [1, 0, 0]);
}

#[test]
fn a_former_leader_applies_a_lower_retention() {
    let ((mut world, _), dir) = (with_client(1), tempfile::tempdir().unwrap());
    schedule(&mut world, 0, dir.path());
    world.run(secs(7));
    world.crash(0);
    next_leader(&mut world, 0);
    world.come_back(0);
    world.run(secs(5));
    let (before, _) = backups(dir.path());
    world.hosts[0].config["backup_keep"] = json!(1);
    world.reload(0);
    world.run(secs(1));
    assert_eq!(backups(dir.path()).0, before[1..]);
}

#[test]
fn the_retention_applies_while_backups_fail_and_spares_the_newest_intact_one() {
    for is_damaged in [false, true] {
        let (mut world, dir) = (single::cluster(), tempfile::tempdir().unwrap());
        schedule(&mut world, 0, dir.path());
        world.run(secs(7));
        world.disk(0, |disk| disk.capacity = Some(60 << 20));
        let (before, _) = backups(dir.path());
        if is_damaged {
            fs::write(&before[1], "").unwrap();
        }
        world.hosts[0].config["backup_keep"] = json!(1);
        world.reload(0);
        world.run(secs(7));
        assert_eq!([before[0].exists(), before[1].exists()], [is_damaged, true]);
    }
}

#[test]
fn deleting_backups_pauses_if_it_frees_no_space() {
    let (mut world, dir) = (single::cluster(), tempfile::tempdir().unwrap());
    schedule(&mut world, 0, dir.path());
    world.hosts[0].config["backup_keep"] = json!(10);
    world.reload(0);
    world.run(secs(22));
    // The simulated disk does not see the backups, like a file system whose snapshots hold deleted files.
    world.disk(0, |disk| disk.capacity = Some(64 << 20));
    world.hosts[0].config["backup_interval"] = json!("10m");
    world.suspend(0, secs(600));
    world.reload(0);
    world.run(secs(130));
    assert_eq!(backups(dir.path()).0.len(), 4);
    assert_eq!(metric(&mut world, 0, "tidings_store_backups_failing"), 1);
}

#[test]
fn a_stepped_clock_changes_neither_the_schedule_nor_which_backups_are_kept() {
    for step in [-86_400, -7, 86_400] {
        let (mut world, dir) = (single::cluster(), tempfile::tempdir().unwrap());
        schedule(&mut world, 0, dir.path());
        world.run(secs(7));
        world.step_clock(0, step);
        world.reload(0);
        for saved in 2..6 {
            assert_eq!(world.count_logged(0, "Saved a backup"), saved, "{step}");
            world.set(0, &saved.to_string(), "1");
            world.run(secs(5));
            let mut keys = backups(dir.path()).1;
            keys.sort_unstable();
            assert_eq!(keys, [saved - 1, saved], "{step}");
        }
    }
}

#[test]
fn backups_from_the_future_are_not_fresh_and_are_rotated() {
    let (mut world, dir) = (single::cluster(), tempfile::tempdir().unwrap());
    world.step_clock(0, 86_400);
    schedule(&mut world, 0, dir.path());
    world.run(secs(7));
    world.set(0, "y", "1");
    world.crash(0);
    world.step_clock(0, -86_400);
    world.come_back(0);
    world.run(secs(2));
    assert_eq!(backups(dir.path()).1, [2, 1]);
    world.run(secs(5));
    assert_eq!(backups(dir.path()).1, [2, 2]);
}

#[test]
fn a_recorded_time_in_the_future_hides_no_later_backup() {
    let ((mut world, client), dir) = (with_client(1), tempfile::tempdir().unwrap());
    let last = |world: &mut World| metric(world, client, "tidings_store_last_backup_timestamp_seconds");
    world.step_clock(0, 86_400);
    assert_eq!(world.get(client, "/v1/snapshot").status, 200);
    world.run(secs(2));
    assert_eq!(last(&mut world), 0);
    world.crash(0);
    let leader = next_leader(&mut world, 0);
    world.come_back(0);
    (0..3).for_each(|host| schedule(&mut world, host, &dir.path().join(host.to_string())));
    world.run(secs(80));
    assert_eq!(problems(&mut world, 3 - leader), [""; 0]);
    assert!((EPOCH_MILLIS / 1000 + world.shared.now().as_secs()).abs_diff(last(&mut world)) < 10);
}

#[test]
fn the_bootstrap_file_allows_one_store() {
    for voters in [1, 3] {
        let (mut world, dir) = (replicas(1, voters.into(), voters, None), tempfile::tempdir().unwrap());
        let files = Vec::from_iter((0..voters).map(|host| dir.path().join(host.to_string())));
        world
            .hosts
            .iter_mut()
            .zip(&files)
            .for_each(|(host, file)| host.config["store_bootstrap_file"] = json!(file));
        for _ in 0..2 {
            world.start_all();
            world.run(secs(30));
            assert!(status(&mut world, 0).to_string().contains("a missing store_bootstrap_file"));
            files.iter().for_each(|file| fs::write(file, "").unwrap());
            world.run(secs(15));
            world.set(0, "x", "1");
            world.all().into_iter().for_each(|host| world.wipe(host));
        }
    }
}
