//! `cluster_name` keeps clusters apart, but not their gateways.

use super::like_serf;
use crate::support::{Agent, Cluster, Http as _};

#[tokio::test]
async fn only_agents_with_the_same_cluster_name_can_join() {
    let agents = [Agent::named("a"), like_serf("b").store()];
    let red = Cluster::of(agents).flags("-cluster-name=red").start_in_process().await;
    // Requests to the store use their own connections, which need the label too.
    assert_eq!(red[0].put("/v1/kv/a", "1").await.text().trim(), "true");
    for flags in ["-cluster-name=blue", ""] {
        let other = like_serf("c").flags(flags).start_in_process().await;
        other.control().join(vec![red[0].gossip().to_string()], false).await.unwrap_err();
        red[0].control().join(vec![other.gossip().to_string()], false).await.unwrap_err();
        assert_eq!(other.control().node().view().iter().count(), 1);
    }
    assert!(red[0].control().node().view().get("c").is_none());
}

#[test]
fn gateways_with_different_cluster_names_share_the_wan_pool() {
    let gateway = like_serf("alpha").flags("-wan-bind=127.0.0.1:0");
    let paris = gateway.clone().flags("-cluster-name=red -datacenter=paris").start();
    let wan: String = paris.process().shown("WAN addr");
    let tokyo = gateway.flags(&format!("-cluster-name=blue -datacenter=tokyo -wan-join={wan}")).start();
    paris.wait_for("Datacenter tokyo is reachable", 1);
    tokyo.wait_for("Datacenter paris is reachable", 1);
}

#[test]
fn a_reload_does_not_change_the_cluster_name() {
    let agent =
        like_serf("alpha").file("a.hcl", r#"cluster_name = "red""#).flags("-config-file=a.hcl").start();
    assert_eq!(agent.process().shown::<String>("Cluster name"), "red");
    agent.write("a.hcl", r#"cluster_name = "blue""#);
    agent.signal("HUP");
    agent.wait_for("Restart required for changed settings: cluster_name", 1);
}
