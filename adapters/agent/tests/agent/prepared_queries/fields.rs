//! Every body field and parameter in Consul's API reference for prepared queries works, or is rejected by name.

use Expected::{Finds, Rejected};
use serde_json::{Value, json};

use super::{create, nodes, register_node};
use crate::datacenters::Datacenter;
use crate::support::{Agent, Http as _};

enum Expected {
    /// The query finds the instances on these nodes.
    Finds(&'static [&'static str]),
    /// The request fails with this status, and a message that contains this text.
    Rejected(u16, &'static str),
}

const BOTH: Expected = Finds(&["passing", "warning"]);

/// A field as a JSON pointer, its value, and the result of adding it to a query for the service `web`.
fn fields() -> Vec<(&'static str, Value, Expected)> {
    let target = |field: &str| json!([{"Datacenter": "dc2", field: "other"}]);
    vec![
        ("/Name", json!("named"), BOTH),
        ("/Session", json!("adf4238a-882b-9ddc-4a9d-5b6758e4159e"), Rejected(500, "Session")),
        // Without ACLs a token changes nothing. With them it is rejected, which `access::hiding` tests.
        ("/Token", json!("secret"), BOTH),
        ("/Template/Type", json!("other"), Rejected(500, "Template.Type")),
        ("/DNS/TTL", json!("soon"), Rejected(500, "TTL")),
        ("/Service/Service", json!("db"), Finds(&[])),
        ("/Service/OnlyPassing", json!(true), Finds(&["passing"])),
        ("/Service/IgnoreCheckIDs", json!(["c"]), Finds(&["critical", "passing", "warning"])),
        ("/Service/Tags", json!(["!passing"]), Finds(&["warning"])),
        ("/Service/NodeMeta", json!({"is": "warning"}), Finds(&["warning"])),
        ("/Service/ServiceMeta", json!({"is": "passing"}), Finds(&["passing"])),
        ("/Service/Connect", json!(true), Finds(&[])),
        ("/Service/Namespace", json!("default"), BOTH),
        ("/Service/Namespace", json!("team"), Rejected(400, "Service.Namespace")),
        ("/Service/Partition", json!("default"), BOTH),
        ("/Service/Partition", json!("team"), Rejected(400, "Service.Partition")),
        ("/Service/SamenessGroup", json!("group"), Rejected(400, "Service.SamenessGroup")),
        ("/Service/Peer", json!("east"), Rejected(400, "Service.Peer")),
        ("/Service/Failover/NearestN", json!(-1), Rejected(500, "NearestN")),
        ("/Service/Failover/Targets", json!([{"Peer": "east"}]), Rejected(400, "Targets.Peer")),
        ("/Service/Failover/Targets", target("Namespace"), Rejected(400, "Targets.Namespace")),
        ("/Service/Failover/Targets", target("Partition"), Rejected(400, "Targets.Partition")),
        ("/Service/Failover/Targets", json!([{}]), Rejected(400, "must have a Datacenter")),
        (
            "/Service/Failover",
            json!({"NearestN": 1, "Targets": [{"Datacenter": "a"}]}),
            Rejected(400, "NearestN"),
        ),
        (
            "/Service/Failover",
            json!({"Datacenters": ["b"], "Targets": [{"Datacenter": "a"}]}),
            Rejected(400, "Datacenters"),
        ),
        // Misspelled and misplaced fields.
        (
            "/Service/OnlyPasing",
            json!(true),
            Rejected(400, "\"Service.OnlyPasing\"; did you mean Service.OnlyPassing?"),
        ),
        ("/Tags", json!(["a"]), Rejected(400, "\"Tags\"; did you mean Service.Tags?")),
        ("/Service/NearestN", json!(2), Rejected(400, "did you mean Service.Failover.NearestN?")),
        ("/Service/Failover/Datacenter", json!("dc2"), Rejected(400, "\"Service.Failover.Datacenter\"")),
        ("/Service/Failover/Targets", target("Region"), Rejected(400, "\"Service.Failover.Targets.Region\"")),
        ("/Template/Regex", json!("^a"), Rejected(400, "\"Template.Regex\"")),
        ("/DNS/Time", json!("1s"), Rejected(400, "\"DNS.Time\"")),
        // What a newer client sends for fields that it has not set, and what a client sends back after a read.
        ("/Service/Future", json!({"A": "", "B": null, "C": [], "D": 0, "E": {"F": false}}), BOTH),
        ("/Service/Failover", json!({"NearestN": 0, "Datacenters": null, "Targets": null}), BOTH),
        ("/Service/SamenessGroup", json!(""), BOTH),
        ("/ID", json!("8f246b77-f3e1-ff88-5b48-8ec93abf3e05"), BOTH),
        ("/RaftIndex", json!({"CreateIndex": 23, "ModifyIndex": 42}), BOTH),
    ]
}

/// The parameters of `execute`, except for `near` and `dc`, which need several nodes or datacenters.
const PARAMETERS: [(&str, Expected); 8] = [
    ("connect=true", Finds(&[])),
    ("connect=false", BOTH),
    ("connect=maybe", Rejected(400, "connect")),
    ("limit=1&near=warning", Finds(&["warning"])),
    ("limit=some", Rejected(400, "limit")),
    ("cached", BOTH),
    ("consistent", BOTH),
    ("stale&consistent", Rejected(400, "?stale with ?consistent")),
];

#[tokio::test]
async fn every_field_and_parameter_works_or_is_rejected_by_name() {
    let agent = Agent::named("alpha").dns().start_in_process().await;
    for status in ["passing", "warning", "critical"] {
        let body = json!({
            "Node": status, "Address": "192.0.2.1", "NodeMeta": {"is": status},
            "Service": {"Service": "web", "Tags": [status], "Meta": {"is": status}},
            "Check": {"CheckID": "c", "Name": "c", "Status": status},
        });
        agent.put("/v1/catalog/register", &body).await.ok();
    }
    agent.get("/v1/health/service/web").until_async(|it| it.json().as_array().unwrap().len() == 3).await;
    let check = |what: &str, response, expected| match expected {
        Finds(expected) => {
            let mut found = nodes(&response);
            found.sort();
            assert_eq!(found, expected, "{what}");
        }
        Rejected(status, text) => {
            assert!(
                response.status == status && response.text().contains(text),
                "{what}: {}",
                response.text()
            );
        }
    };
    let plain = json!({"Service": {"Service": "web"}});
    for (pointer, value, expected) in fields() {
        let mut query = plain.clone();
        *pointer.split('/').skip(1).fold(&mut query, |object, name| &mut object[name]) = value;
        let response = match expected {
            Finds(_) => agent.get(&format!("{}/execute", create(&agent, &query).await)).await,
            Rejected(..) => agent.post("/v1/query", &query).await,
        };
        check(pointer, response, expected);
    }
    let path = create(&agent, &plain).await;
    for (parameters, expected) in PARAMETERS {
        check(parameters, agent.get(&format!("{path}/execute?{parameters}")).await, expected);
    }
    let misspelled = json!({"Service": {"Service": "web", "OnlyPasing": true}});
    agent.put(&path, &misspelled).await.has_status(400);
    let read = agent.get(&path).await.json();
    agent.put(&path, &read[0]).await.ok();
}

#[tokio::test]
async fn failover_targets_and_remote_parameters_work_across_datacenters() {
    let one = Datacenter::named("dc1", None, ["g1"]).await;
    let two = Datacenter::named("dc2", Some(&one), ["g2"]).await;
    one.wait_for(&["dc2"]).await;
    for node in ["a", "b", "c"] {
        register_node(&two, node, "192.0.2.1", "web").await;
    }
    let targets = json!([{"Datacenter": "dc9", "Peer": ""}, {"Datacenter": "${name.suffix}"}]);
    let service = json!({"Service": "web", "Failover": {"Targets": targets}});
    create(&one, &json!({"Name": "in-", "Template": {"Type": "name_prefix_match"}, "Service": service}))
        .await;
    let found = one.get("/v1/query/in-dc2/execute").until_async(|it| nodes(it).len() == 3).await.json();
    assert_eq!((&found["Datacenter"], &found["Failovers"]), (&json!("dc2"), &json!(1)));
    assert_eq!(
        one.get("/v1/query/in-dc2/explain").await.json()["Query"]["Service"]["Failover"],
        json!({"NearestN": 0, "Datacenters": null, "Targets": [{"Datacenter": "dc9"}, {"Datacenter": "dc2"}]})
    );

    create(&two, &json!({"Name": "there", "Service": {"Service": "web"}})).await;
    let remote = async |rest: &str| {
        one.get(&format!("/v1/query/there/{rest}")).until_async(|it| it.status == 200).await
    };
    let explained = one.get("/v1/query/there/explain?dc=dc2").await;
    assert!(
        explained.status == 400 && explained.text().contains("cannot be forwarded to another datacenter")
    );
    assert!(nodes(&remote("execute?dc=dc2&connect=true").await).is_empty());
    for node in ["a", "b", "c"].repeat(3) {
        assert_eq!(nodes(&remote(&format!("execute?dc=dc2&near={node}&limit=1")).await), [node]);
    }
}

#[tokio::test]
async fn a_template_expands_only_up_to_a_limit() {
    let agent = Agent::named("alpha").dns().start_in_process().await;
    let kind = "name_prefix_match";
    let service = json!({"Service": "web", "Tags": vec!["${name.full}".repeat(10); 100]});
    create(&agent, &json!({"Name": "t", "Template": {"Type": kind}, "Service": service})).await;
    create(
        &agent,
        &json!({"Name": "r", "Template": {"Type": kind, "Regexp": "."}, "Service": {"Service": "a"}}),
    )
    .await;
    agent.get(&format!("/v1/query/{}/explain", "t".repeat(60))).await.ok();
    for (name, expected) in [("t".repeat(70), "more than 64 KiB"), ("r".repeat(1025), "at most 1024 bytes")] {
        let response = agent.get(&format!("/v1/query/{name}/execute")).await;
        assert!(response.status == 500 && response.text().contains(expected), "{}", response.text());
    }
    let response = agent
        .post("/v1/query", json!({"Name": "n".repeat(70), "Template": {"Type": kind}, "Service": service}))
        .await;
    assert!(response.text().contains("more than 64 KiB"), "{}", response.text());
}
