//! Data directories that are rolled back or renamed, stores that shrink, and upgrades, with a client running.

use std::fs;
use std::process::Command;

use tidings_test_support::wait::until_async;

use super::{Cluster, TIDINGS};
use crate::cluster::agents::Agent;
use crate::support::web::get;
use crate::support::{Host, skipped, until};

const REPLICAS: [&str; 3] = ["a", "b", "c"];
const COMPARED: &str = "Data: equal on all voters";

impl Cluster {
    /// Starts a single store on `a`, and converts it. That is faster than a bootstrap.
    fn with_one_voter(flag: &str) -> Cluster {
        let mut cluster = Cluster::new(tempfile::tempdir().unwrap(), &[], "");
        cluster.start("a", &["-store"]);
        cluster.status_is(0, "is available on a");
        cluster.copy("a", "single");
        cluster.restart("a", &[flag]);
        cluster.status_is(2, "it has only 1 voter");
        cluster
    }

    fn grow(&mut self, names: &[&str], flag: &str) {
        names.iter().for_each(|name| self.start(name, &[flag]));
        self.healthy();
    }

    /// Replaces one directory with a copy of another.
    fn copy(&self, from: &str, to: &str) {
        let _ = fs::remove_dir_all(self.path().join(to));
        // A temporary file can disappear while it is copied.
        until("it is copied", || {
            let mut copy = Command::new("cp");
            copy.args(["-R", &format!("{from}/."), to]).current_dir(self.path()).status().unwrap().success()
        });
    }

    async fn put_keys(&self, prefix: &str, count: usize) {
        for number in 0..count {
            self.put(&format!("{prefix}/{number}"), "value").await;
        }
    }

    async fn count_keys(&self, prefix: &str) -> usize {
        let response = self.call(&self.client, "GET", &format!("/v1/kv/{prefix}/?keys"), "").await;
        if response.status == 404 { 0 } else { response.json().as_array().unwrap().len() }
    }

    /// Checks the number of keys while `name` leads.
    async fn assert_keys_on(&mut self, name: &str, prefix: &str, count: usize) {
        for _ in 0..10 {
            let leader = self.healthy();
            assert_eq!(self.count_keys(prefix).await, count, "{leader} leads");
            if leader == name {
                return;
            }
            // With the third voter down, the leader can hand over only to `name`.
            let mut names = self.replicas.iter().map(|it| it.0.clone());
            let third = names.find(|it| it != name && *it != leader).unwrap();
            self.agent(&third).stop("TERM");
            self.restart(&leader, &["-store=3"]);
            self.agent(&third).come_back();
        }
        panic!("{name} has never become the leader");
    }

    fn diverged_copies(&self, name: &str) -> usize {
        let dirs = fs::read_dir(self.path().join(name).join("set-aside")).into_iter().flatten().flatten();
        dirs.filter(|dir| dir.file_name().to_string_lossy().ends_with("-diverged")).count()
    }
}

#[tokio::test]
async fn a_restored_copy_of_the_only_voter_loses_no_keys() {
    let mut cluster = Cluster::with_one_voter("-store=3");
    cluster.copy("a", "saved");
    cluster.grow(&["b", "c"], "-store=3");
    cluster.put_keys("key", 50).await;
    cluster.assert_keys_on("b", "key", 50).await;
    cluster.agent("a").kill();
    cluster.copy("saved", "a");
    cluster.agent("a").come_back();
    cluster.status_is(0, "can lose 1 of its 3 voters");
    cluster.assert_keys_on("a", "key", 50).await;
    cluster.status_is(0, COMPARED);
}

#[tokio::test]
async fn a_replica_that_is_ahead_of_a_restored_majority_sets_its_files_aside() {
    let mut cluster = Cluster::with_one_voter("-store=3");
    cluster.grow(&["b", "c"], "-store=3");
    ["a", "b"].iter().for_each(|name| cluster.copy(name, &format!("saved-{name}")));
    cluster.put_keys("lost", 50).await;
    cluster.healthy();
    cluster.agent("c").process().signal("STOP");
    ["a", "b"].iter().for_each(|name| cluster.agent(name).kill());
    for name in ["a", "b"] {
        cluster.copy(&format!("saved-{name}"), name);
        cluster.agent(name).come_back();
    }
    cluster.put_keys("later", 40).await;
    cluster.agent("c").process().signal("CONT");
    cluster.assert_keys_on("c", "later", 40).await;
    cluster.status_is(0, "The replica on c differed from the majority");
    assert_eq!(REPLICAS.map(|name| cluster.diverged_copies(name)), [0, 0, 1]);
    let (status, output) = cluster.run("doctor");
    assert!(status != 0 && output.contains("may hold writes that the store has lost"), "{output}");
}

#[tokio::test]
async fn a_restored_copy_from_before_the_conversion_is_ignored() {
    let mut cluster = Cluster::with_one_voter("-store=3");
    cluster.grow(&["b", "c"], "-store=3");
    cluster.put_keys("key", 5).await;
    cluster.agent("a").kill();
    cluster.copy("single", "a");
    cluster.agent("a").come_back();
    until("doctor names the stray store", || cluster.run("doctor -format=json").1.contains("store-stray"));
    cluster.put_keys("key", 10).await;
    assert_eq!(cluster.count_keys("key").await, 10);
}

#[tokio::test]
async fn all_replicas_come_back_under_new_names() {
    let mut cluster = Cluster::with_one_voter("-store=3");
    cluster.grow(&["b", "c"], "-store=3");
    cluster.put_keys("key", 5).await;
    REPLICAS.iter().for_each(|name| cluster.agent(name).kill());
    cluster.replicas.clear();
    for name in REPLICAS {
        cluster.copy(name, &format!("new-{name}"));
        cluster.start(&format!("new-{name}"), &["-store=3"]);
    }
    assert_eq!(cluster.count_keys("key").await, 5);
    let status = cluster.status_is(0, COMPARED);
    assert!(
        status.contains("can lose 1 of its 3 voters") && status.matches("\nnew-").count() == 3,
        "{status}"
    );
    cluster.assert_keys_on("new-c", "key", 5).await;
}

#[tokio::test]
async fn five_voters_shrink_to_three_and_to_one_while_a_lock_is_held() {
    let mut cluster = Cluster::with_one_voter("-store=5");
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
            cluster.restart(name, &[flag]);
            cluster.healthy();
            cluster.put(name, flag).await;
        }
        cluster.status_is(0, text);
        until("the former voters are spares", || !cluster.status_is(0, "").contains("not up to date"));
    }
    holder.assert_uninterrupted();
}

#[tokio::test]
#[ignore = "needs the agent of the last release: `.ci/long mixed` builds it"]
async fn a_rolling_upgrade_and_a_rollback_lose_nothing() {
    let Ok(released) = std::env::var("TIDINGS_RELEASED") else {
        return skipped("released-agent", "TIDINGS_RELEASED does not name the agent of the last release");
    };
    let mut cluster = Cluster::new(tempfile::tempdir().unwrap(), &[], "");
    let join = format!("-retry-join={}", cluster.client.gossip);
    for name in REPLICAS {
        let host = Host::own();
        let mut agent = Agent::of_program(&released, host, cluster.path(), name, &["-store=3", &join]);
        agent.come_back();
        cluster.replicas.push((name.to_owned(), agent));
    }
    cluster.status_is(0, "Data: not compared on a, b, c");
    let (holder, mut written) = (cluster.hold("lock"), 0);
    let statuses = [
        "not compared on a, b, c",
        "not compared on c",
        COMPARED,
        "not compared on a",
        "not compared on a, b, c",
    ];
    let steps =
        [TIDINGS, &released, TIDINGS].into_iter().flat_map(|program| REPLICAS.map(|name| (program, name)));
    for (step, (program, name)) in steps.enumerate() {
        let agent = cluster.agent(name);
        agent.stop("TERM");
        program.clone_into(&mut agent.server.program);
        agent.come_back();
        let address = agent.http;
        cluster.status_is(0, statuses.get(step % 6).unwrap_or(&statuses[0]));
        let is_ready = async || get(address, "/v1/status/replica").await.status == 200;
        until_async("the replica is ready", is_ready).await;
        // These values fill the log, so each version also reads a snapshot that the other has written.
        for _ in 0..12 {
            written += 1;
            cluster.put(&format!("key/{written}"), "value").await;
            cluster.put("large", &written.to_string().repeat(400_000 / written.to_string().len())).await;
        }
        assert_eq!(cluster.count_keys("key").await, written);
    }
    for name in REPLICAS {
        assert!(!cluster.path().join(name).join("set-aside").exists(), "{name} has set its files aside");
    }
    holder.assert_uninterrupted();
}
