//! The records of a member whose name a second host uses too.

use tidings_core::{Command, Config, Status};
use tidings_sim::{Cluster, HostId, Start};

use crate::protocol::registry::{instances, knows, register, web};
use crate::protocol::{ms, secs};

const HOLDER: HostId = 1;
const DUPLICATE: HostId = 4;

/// Four members, and a fifth host that is about to join with the name `n1`.
fn with_duplicate(seed: u64, configure: impl Fn(&mut Config)) -> Cluster {
    let mut cluster =
        Cluster::lan(5).seed(seed).configure(|_, config| config.registry.enabled = true).alone().start();
    (1..4).for_each(|host| _ = cluster.join(host, &[0]));
    register(&mut cluster, HOLDER, "web", web("holder"));
    cluster.crash(DUPLICATE).run(secs(10));
    cluster.reconfigure(DUPLICATE, |config| {
        config.name = "n1".into();
        configure(config);
    });
    cluster.start(DUPLICATE, Start::Fresh);
    register(&mut cluster, DUPLICATE, "web", web("duplicate"));
    register(&mut cluster, DUPLICATE, "other", web("duplicate"));
    cluster
}

fn shows_only(cluster: &Cluster, tag: &str) -> bool {
    let expected = [("n1".to_owned(), "web".to_owned(), tag.to_owned())];
    (0..4).all(|host| {
        instances(cluster, host) == expected && cluster.status(host, HOLDER) == Some(Status::Alive)
    })
}

#[track_caller]
fn assert_undisturbed(cluster: &mut Cluster, seconds: u64, tag: &str) {
    for _ in 0..seconds * 100 {
        assert!(shows_only(cluster.run(ms(10)), tag));
    }
}

#[test]
fn the_holder_keeps_publishing_during_the_vote() {
    for (seed, via) in (0..20).zip([0, HOLDER].into_iter().cycle()) {
        let mut cluster = with_duplicate(seed, |_| {});
        cluster.join(DUPLICATE, &[via]);
        assert_undisturbed(&mut cluster, 1, "holder");
        register(&mut cluster, HOLDER, "web", web("changed"));
        cluster.run(ms(500));
        assert_undisturbed(&mut cluster, 10, "changed");
    }
}

#[test]
fn a_duplicate_that_leaves_does_not_take_the_holder_along() {
    let mut cluster = with_duplicate(0, |_| {});
    cluster.join(DUPLICATE, &[0]);
    cluster.run(secs(1)).command(DUPLICATE, Command::Leave);
    assert_undisturbed(&mut cluster, 10, "holder");
}

#[test]
fn a_duplicate_that_keeps_running_publishes_only_once_the_holder_is_gone() {
    for seed in 0..5 {
        let mut cluster = with_duplicate(seed, |config| config.members.resolve_conflicts = false);
        cluster.join(DUPLICATE, &[0]);
        assert_undisturbed(&mut cluster, 70, "holder");
        cluster.crash(HOLDER).eventually(secs(120), |c| {
            [0, 2, 3].iter().all(|host| knows(c, *host, "n1", "other", "duplicate"))
        });
    }
}
