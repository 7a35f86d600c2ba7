//! `cluster_name` keeps clusters apart, but not their gateways.

use std::fs;
use std::net::SocketAddr;

use crate::support::{Spec, agent, cluster, start_alpha, web};

#[tokio::test]
async fn only_agents_with_the_same_cluster_name_can_join() {
    let data = tempfile::tempdir().unwrap();
    let data = format!("-data-dir={}", data.path().display());
    let red = cluster(&[
        Spec::new("a", &["-cluster-name=red", "-http-addr=127.0.0.1:0"]),
        Spec::new("b", &["-cluster-name=red", "-store", &data]),
    ])
    .await;
    // Requests to the store use their own connections, which need the label too.
    let http = red.agents[0].http().unwrap().addr();
    assert_eq!(web::put(http, "/v1/kv/a", "1").await.text().trim(), "true");
    for flags in [&["-cluster-name=blue"][..], &[]] {
        let other = agent(&Spec::new("c", flags)).await;
        other.control().join(vec![red.gossip(0).to_string()], false).await.unwrap_err();
        let addr = other.control().node().local_addr().to_string();
        red.agents[0].control().join(vec![addr], false).await.unwrap_err();
        assert_eq!(other.control().node().view().iter().count(), 1);
    }
    assert!(red.agents[0].control().node().view().get("c").is_none());
}

#[test]
fn gateways_with_different_cluster_names_share_the_wan_pool() {
    let dir = tempfile::tempdir().unwrap();
    let paris = start_alpha(dir.path(), &["-cluster-name=red", "-datacenter=paris", "-wan-bind=127.0.0.1:0"]);
    let wan: SocketAddr = paris.shown("WAN addr");
    let join = format!("-wan-join={wan}");
    let tokyo =
        start_alpha(dir.path(), &["-cluster-name=blue", "-datacenter=tokyo", "-wan-bind=127.0.0.1:0", &join]);
    paris.wait_for("Datacenter tokyo is reachable", 1);
    tokyo.wait_for("Datacenter paris is reachable", 1);
}

#[test]
fn a_reload_does_not_change_the_cluster_name() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a.hcl"), "cluster_name = \"red\"").unwrap();
    let agent = start_alpha(dir.path(), &["-config-file=a.hcl"]);
    assert_eq!(agent.shown::<String>("Cluster name"), "red");
    fs::write(dir.path().join("a.hcl"), "cluster_name = \"blue\"").unwrap();
    agent.signal("HUP");
    agent.wait_for("Restart required for changed settings: cluster_name", 1);
}
