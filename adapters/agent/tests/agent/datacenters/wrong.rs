//! Borders that are set up wrongly.

use serde_json::Value;
use tidings::config::{Flags, resolve};

use super::{Datacenter, WAN_KEY};
use crate::support::{Agent, Http as _};

/// Waits until the doctor at the last agent has this finding; returns what it has seen.
async fn finding(cluster: &Datacenter, trouble: &str, member: &str) -> String {
    let find = |all: Value| {
        let is_it = |it: &&Value| it["trouble"] == trouble && it["members"][0] == member;
        all["findings"].as_array()?.iter().find(is_it)?["seen"].as_str().map(str::to_owned)
    };
    find(cluster.get("/v1/control/examine").until_async(|it| find(it.json()).is_some()).await.json()).unwrap()
}

#[test]
fn settings_that_cannot_work_are_refused() {
    let (named, gossip_key) = ("-datacenter=dc1", WAN_KEY.replace("wan-", ""));
    for (flags, expected) in [
        (&["-wan-join=10.0.0.1"][..], "'wan_join' applies only to gateways: set -wan-bind"),
        (&[WAN_KEY], "'wan_encrypt' applies only to gateways"),
        (&["-wan-bind=0.0.0.0", named], "any host that can reach 0.0.0.0:8302 could read"),
        (
            &["-wan-bind=127.0.0.1", named, "-wan-encrypt=c2hvcnQ="],
            "it is 5 bytes long, but must be 16, 24 or 32",
        ),
        (&["-wan-bind=127.0.0.1", named, "-wan-encrypt=my secret!"], "Invalid key in 'wan_encrypt'"),
        (&["-wan-bind=127.0.0.1", named, WAN_KEY, &gossip_key], "the same key as 'encrypt_key'"),
        (&["-wan-bind=127.0.0.1:x", named], "Invalid address in 'wan_bind'"),
        (&["-wan-bind=127.0.0.1"], "A gateway requires an explicit datacenter name"),
    ] {
        let settings = Flags::parse(flags).unwrap().read().unwrap();
        let error = resolve(&settings, &mut |_| {}).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("secret"), "{flags:?}: {error}");
    }
}

#[tokio::test]
async fn a_gateway_with_another_key_stays_outside_and_is_named() {
    let one = Datacenter::named("dc1", None, ["g1"]).await;
    let other_key = "-wan-encrypt=ZmVkY2JhOTg3NjU0MzIxMA==";
    let two = Datacenter::with_keys("dc2", Some(&one), &[other_key], ["g2", "a2"].map(Agent::named)).await;
    let seen = finding(&two, "wan-join", &one.wan.to_string()).await;
    assert!(seen.contains("key"), "{seen}");
    for (cluster, other) in [(&one, "dc2"), (&two, "dc1")] {
        let answer = cluster.get(&format!("/v1/catalog/nodes?dc={other}")).await;
        assert_eq!((answer.status, answer.text().as_str()), (500, "No path to datacenter"));
    }
    // During a rotation a gateway has both.
    let three = Datacenter::with_keys("dc3", Some(&one), &[WAN_KEY, other_key], [Agent::named("g3")]).await;
    three.wait_for(&["dc1"]).await;
}

#[tokio::test]
async fn a_name_that_two_clusters_claim_belongs_to_most_of_its_gateways() {
    let one = Datacenter::named("dc1", None, ["g1", "a1"]).await;
    let mut two = Datacenter::named("dc2", Some(&one), ["g2"]).await;
    let _twin = Datacenter::named("dc2", Some(&one), ["twin"]).await;
    finding(&two, "datacenter-name", "twin.dc2").await;
    finding(&one, "datacenter-name", "dc2").await;
    let refused =
        one.get("/v1/catalog/nodes?dc=dc2").until_async(|it| it.text().contains("several clusters")).await;
    assert!(refused.text().starts_with(r#"No path to datacenter: several clusters are named "dc2""#));

    // It finds the pool through the gateway at home.
    let second = Datacenter::named("dc2", None, ["h2"]).await.agents.remove(0);
    second.join(two.agents[0].gossip()).await;
    two.agents.push(second);
    for agent in &one.agents {
        let nodes = agent.get("/v1/catalog/nodes?dc=dc2").until_async(|it| it.text().contains("h2")).await;
        assert!(!nodes.text().contains("twin"));
    }
}
