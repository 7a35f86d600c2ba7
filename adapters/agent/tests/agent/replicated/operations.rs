//! Data directories that are rolled back or renamed, stores that shrink, and upgrades, with a client running.

use crate::support::replicated::Cluster;
use crate::support::replicated::operations::{COMPARED, REPLICAS};
use crate::support::until;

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
