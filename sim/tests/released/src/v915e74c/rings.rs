//! Gossip on rings: its setting and its metrics.

use std::time::Duration;

use tidings_sim::Cluster;

#[test]
fn an_event_reaches_all_members_with_and_without_rings() {
    for rings in [true, false] {
        let mut cluster =
            Cluster::lan(5).configure(move |_, config| config.gossip.rings = rings).seed(1).start();
        cluster.run(Duration::from_secs(5)).event(0, "deploy", b"v2");
        cluster.eventually(Duration::from_secs(60), |c| {
            (0..5).all(|host| c.user_events(host, "deploy").len() == 1)
        });
        let metrics = |host| cluster.host(host).node().unwrap().metrics();
        let (sender, receiver) = (metrics(0), metrics(1));
        assert_eq!((sender.updates_told > 0, receiver.news > 0), (rings, rings));
        let _ = (sender.updates_given, receiver.updates_missed, receiver.news_hops, receiver.news_millis);
    }
}
