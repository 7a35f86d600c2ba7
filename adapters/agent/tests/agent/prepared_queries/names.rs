//! DNS names of prepared queries, as queried names and as the addresses of services.

use serde_json::json;

use super::{create, register_node};
use crate::datacenters::{Datacenter, dig};
use crate::dns::client::Question;
use crate::support::Agent;

#[tokio::test]
async fn a_query_has_a_name_in_the_format_of_rfc_2782() {
    let agent = Agent::named("alpha").dns().start_in_process().await;
    register_node(&agent, "one", "192.0.2.1", "web").await;
    register_node(&agent, "two", "192.0.2.2", "db").await;
    for (name, service) in [("web", "web"), ("a.b", "web"), ("old", "web"), ("_old._tcp", "db")] {
        create(&agent, &json!({"Name": name, "Service": {"Service": service}})).await;
    }
    for (name, node) in
        [("_web._tcp", "one"), ("_WEB._udp", "one"), ("_a.b._tcp", "one"), ("_old._tcp", "two")]
    {
        let expected = format!("{name}.query.consul. 0 IN SRV 1 1 80 {node}.node.dc1.consul.");
        assert_eq!(dig(&agent, &format!("{name}.query.consul SRV")).await.1, [expected]);
    }
    // Resolvers that minimize queries stop at a parent that does not exist.
    assert_eq!(dig(&agent, "_tcp.query.consul").await, ("NOERROR", vec![]));
    assert_eq!(dig(&agent, "_none._tcp.query.consul").await.0, "NXDOMAIN");
}

#[tokio::test]
async fn names_of_peers_namespaces_and_the_mesh_never_return_local_instances() {
    let agent = Agent::named("alpha").dns().start_in_process().await;
    register_node(&agent, "web", "192.0.2.1", "web").await;
    create(&agent, &json!({"Name": "web", "Service": {"Service": "web"}})).await;
    for name in ["web.service", "_web._tcp.service", "_web._tcp", "web.node", "web.query"] {
        for scope in ["dc1", "dc1.dc", "default.ns", "default.ap", "default.ns.default.ap.dc1.dc"] {
            assert_eq!(dig(&agent, &format!("{name}.{scope}.consul")).await.1.len(), 1, "{name}.{scope}");
        }
        for scope in [
            "east",
            "east.peer",
            "dc1.peer",
            "default.peer",
            "east.peer.dc1.dc",
            "default.ns.east.peer.default.ap",
            "team.ns",
            "team.ap",
            "team.ns.dc1.dc",
            "team.dc1",
            "dc2.dc",
            "group.sg",
            "default.sg",
            "group.sg.default.ap",
            "virtual",
        ] {
            let response = dig(&agent, &format!("{name}.{scope}.consul")).await;
            assert_eq!(response, ("NXDOMAIN", vec![]), "{name}.{scope}");
        }
    }
    for name in ["web.virtual", "web.virtual.east", "web.virtual.dc1", "web.connect", "web.ingress"] {
        assert_eq!(dig(&agent, &format!("{name}.consul")).await, ("NXDOMAIN", vec![]), "{name}");
    }
}

#[tokio::test]
async fn every_kind_of_name_in_the_zone_is_followed_as_an_address() {
    let one = Datacenter::named("dc1", None, ["g1"]).await;
    let two = Datacenter::named("dc2", Some(&one), ["g2"]).await;
    one.wait_for(&["dc2"]).await;
    for (datacenter, address) in [(&one, "192.0.2.1"), (&two, "192.0.2.2")] {
        register_node(datacenter, "host", address, "web").await;
        create(datacenter, &json!({"Name": "q", "Service": {"Service": "web"}})).await;
    }
    let kind = json!({"Type": "name_prefix_match"});
    create(&one, &json!({"Name": "via-", "Template": kind, "Service": {"Service": "${name.suffix}"}})).await;
    let cases = [
        ("query", "q.query.consul", Some("192.0.2.1")),
        ("rfc", "_q._tcp.query.dc1.consul", Some("192.0.2.1")),
        ("remote-query", "q.query.dc2.consul", Some("192.0.2.2")),
        ("remote-rfc", "_q._tcp.query.dc2.consul", Some("192.0.2.2")),
        ("remote-service", "web.service.dc2.consul", Some("192.0.2.2")),
        ("remote-node", "host.node.dc2.dc.consul", Some("192.0.2.2")),
        ("remote-addr", "c0000209.addr.dc2.consul", Some("192.0.2.9")),
        ("chain", "via-remote-service.query.consul", Some("192.0.2.2")),
        ("cycle", "via-cycle.query.consul", None),
        ("no-query", "none.query.consul", None),
        ("no-datacenter", "web.service.dc9.consul", None),
    ];
    let agent = &one.agents[0];
    for (name, address, expected) in cases {
        register_node(&one, name, address, name).await;
        for owner in [format!("{name}.service"), format!("{name}.node"), format!("via-{name}.query")] {
            let records = Vec::from_iter(expected.map(|addr| format!("{owner}.consul. 0 IN A {addr}")));
            assert_eq!(dig(agent, &format!("{owner}.consul")).await, ("NOERROR", records), "{owner}");
        }
        let srv = Question::of(&[&format!("{name}.service.consul"), "SRV"]).send(agent.dns()).await;
        assert_eq!(
            srv.additionals(),
            Vec::from_iter(expected.map(|addr| format!("{address}. 0 IN A {addr}")))
        );
    }
}
