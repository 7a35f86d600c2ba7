//! Large clusters.

use std::cell::Cell;
use std::rc::Rc;

use tidings_core::{Event, Output};
use tidings_sim::{Cluster, FaultKind, LinkPick, Observation, World};

use crate::protocol::{ms, node, secs};

/// Counts the members in delivered events, from now on.
fn announced(cluster: &mut Cluster) -> Rc<Cell<usize>> {
    let count = Rc::new(Cell::new(0));
    let counted = Rc::clone(&count);
    cluster.watch(move |_: &World, _, sight: &Observation<'_>| {
        if let Observation::Output(Output::Event(Event::Members(changes))) = sight {
            counted.set(counted.get() + changes.members.len());
        }
        None
    });
    count
}

#[test]
#[ignore = "takes minutes; .ci/long runs it"]
fn a_thousand_join_through_one_seed_within_five_seconds() {
    let n = 1000;
    let mut cluster = Cluster::lan(n).keep_events(false).alone().start();
    let announced = announced(&mut cluster);
    cluster.join_storm(secs(1)).run(secs(4));
    // By gossip alone each pair has a chance of about one in 100,000 to miss each other; push/pull
    // finds those later.
    let missing = cluster.missing();
    assert!(missing <= 2 + n * n / 50_000, "{missing} members are missing in views");
    cluster.eventually(secs(600), |c| c.missing() == 0);
    cluster.run(secs(1)).assert(|c| c.converged());
    assert_eq!(announced.get(), n * (n - 1), "each member announced to each other once");
}

#[test]
fn a_large_cluster_finds_a_crash() {
    let n = 300;
    let mut cluster = Cluster::lan(n).seed(2).start();
    let announced = announced(&mut cluster);
    cluster.run(secs(10)).crash(n - 1);
    cluster.eventually(secs(60), |_| announced.get() >= n - 3);
    // Push/pull reaches the members that gossip missed.
    cluster.run(secs(600)).assert(|c| c.converged());
    assert_eq!(announced.get(), n - 1, "one failure each, and no others");
}

#[test]
fn churn_settles() {
    let n = 100;
    let mut cluster = Cluster::lan(n).start();
    cluster.loss(0.05);
    let links = LinkPick::default();
    cluster.trouble(secs(32), FaultKind::Reorder { rate: 1.0, later: ms(20), links });
    for round in 0..20 {
        let host = 1 + (round * 7) % (n - 1);
        cluster.crash(host).run(ms(700)).restart(host).run(ms(900));
    }
    cluster.heal();
    // A join may have met a dead seed or lost its stream; a member that is alone retries.
    for host in 0..n {
        if node(&cluster, host).view().len() < 2 {
            cluster.join(host, &[0]);
        }
    }
    cluster.eventually(secs(120), |c| c.converged());
}
