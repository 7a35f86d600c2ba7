//! Data directories that are rolled back or renamed, stores that shrink, and upgrades, with a client running.

use std::fs;

use super::{COMPARED, REPLICAS, Replicas};
use crate::support::Command;
use crate::support::wait::until;

impl Replicas {
    /// Starts a single store on `a`, and converts it. That is faster than a bootstrap.
    fn with_one_voter(flag: &str) -> Replicas {
        let mut cluster = Replicas::client_only();
        cluster.start("a", "-store");
        cluster.status_is(0, "is available on a");
        cluster.copy("a", "single");
        cluster.restart_with("a", flag);
        cluster.status_is(2, "it has only 1 voter");
        cluster
    }

    /// Replaces one directory with a copy of another.
    fn copy(&self, from: &str, to: &str) {
        let _ = fs::remove_dir_all(self.dir().join(to));
        let copy = Command::new("cp").args(["-R", &format!("{from}/."), to]).dir(self.dir());
        // A temporary file can disappear while it is copied.
        until("it is copied", || copy.run().is_success());
    }

    fn put_keys(&self, prefix: &str, count: usize) {
        for number in 0..count {
            self.write_key(&format!("{prefix}/{number}"), "value");
        }
    }

    /// Checks the number of keys while `name` leads.
    fn assert_keys_on(&mut self, name: &str, prefix: &str, count: usize) {
        for _ in 0..10 {
            let leader = self.healthy();
            assert_eq!(self.count_keys(prefix), count, "{leader} leads");
            if leader == name {
                return;
            }
            // With the third voter down, the leader can hand over only to `name`.
            let mut names = self.others().iter().map(|agent| agent.name.clone());
            let third = names.find(|it| it != name && *it != leader).unwrap();
            self[third.as_str()].stop("TERM");
            self[leader.as_str()].restart("TERM");
            self[third.as_str()].start();
        }
        panic!("{name} has never become the leader");
    }

    fn diverged_copies(&self, name: &str) -> usize {
        let dirs = fs::read_dir(self.dir().join(name).join("set-aside")).into_iter().flatten().flatten();
        dirs.filter(|dir| dir.file_name().to_string_lossy().ends_with("-diverged")).count()
    }
}

#[test]
fn a_restored_copy_of_the_only_voter_loses_no_keys() {
    let mut cluster = Replicas::with_one_voter("-store=3");
    cluster.copy("a", "saved");
    cluster.grow(&["b", "c"], "-store=3");
    cluster.put_keys("key", 50);
    cluster.assert_keys_on("b", "key", 50);
    cluster["a"].kill();
    cluster.copy("saved", "a");
    cluster["a"].start();
    cluster.status_is(0, "can lose 1 of its 3 voters");
    cluster.assert_keys_on("a", "key", 50);
    cluster.status_is(0, COMPARED);
}

#[test]
fn a_replica_that_is_ahead_of_a_restored_majority_sets_its_files_aside() {
    let mut cluster = Replicas::with_one_voter("-store=3");
    cluster.grow(&["b", "c"], "-store=3");
    ["a", "b"].iter().for_each(|name| cluster.copy(name, &format!("saved-{name}")));
    cluster.put_keys("lost", 50);
    cluster.healthy();
    cluster["c"].signal("STOP");
    ["a", "b"].iter().for_each(|&name| cluster[name].kill());
    for name in ["a", "b"] {
        cluster.copy(&format!("saved-{name}"), name);
        cluster[name].start();
    }
    cluster.put_keys("later", 40);
    cluster["c"].signal("CONT");
    cluster.assert_keys_on("c", "later", 40);
    cluster.status_is(0, "The replica on c differed from the majority");
    assert_eq!(REPLICAS.map(|name| cluster.diverged_copies(name)), [0, 0, 1]);
    let doctor =
        cluster.command("doctor").merged().run().stdout_has("may hold writes that the store has lost");
    assert_ne!(doctor.code(), 0);
}

#[test]
fn a_restored_copy_from_before_the_conversion_is_ignored() {
    let mut cluster = Replicas::with_one_voter("-store=3");
    cluster.grow(&["b", "c"], "-store=3");
    cluster.put_keys("key", 5);
    cluster["a"].kill();
    cluster.copy("single", "a");
    cluster["a"].start();
    until("doctor names the stray store", || {
        cluster.command("doctor -format=json").run().text().contains("store-stray")
    });
    cluster.put_keys("key", 10);
    assert_eq!(cluster.count_keys("key"), 10);
}

#[test]
fn all_replicas_come_back_under_new_names() {
    let mut cluster = Replicas::with_one_voter("-store=3");
    cluster.grow(&["b", "c"], "-store=3");
    cluster.put_keys("key", 5);
    REPLICAS.iter().for_each(|&name| cluster[name].kill());
    cluster.agents.truncate(1);
    for name in REPLICAS {
        cluster.copy(name, &format!("new-{name}"));
        cluster.start(&format!("new-{name}"), "-store=3");
    }
    assert_eq!(cluster.count_keys("key"), 5);
    let status = cluster.status_is(0, COMPARED);
    assert!(
        status.contains("can lose 1 of its 3 voters") && status.matches("\nnew-").count() == 3,
        "{status}"
    );
    cluster.assert_keys_on("new-c", "key", 5);
}

#[test]
fn five_voters_shrink_to_three_and_to_one_while_a_lock_is_held() {
    let mut cluster = Replicas::with_one_voter("-store=5");
    cluster.grow(&["b", "c", "d", "e"], "-store=5");
    let holder = cluster.hold("lock");
    for (flag, text) in
        [("-store=3", "can lose 1 of its 3 voters"), ("-store=1", "is available, and has 1 voter")]
    {
        let status = cluster.status_is(0, "");
        let has_vote = |name: &&str| {
            status.lines().any(|line| line.starts_with(&format!("{name} ")) && line.contains("position"))
        };
        for name in ["a", "b", "c", "d", "e"].into_iter().filter(has_vote) {
            cluster.restart_with(name, flag);
            cluster.healthy();
            cluster.write_key(name, flag);
        }
        cluster.status_is(0, text);
        until("the former voters are spares", || !cluster.status_is(0, "").contains("not up to date"));
    }
    holder.assert_uninterrupted();
}
