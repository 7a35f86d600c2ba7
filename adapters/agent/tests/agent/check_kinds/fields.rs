//! Every body field in Consul's API reference for registrations is either accepted or rejected by name.

use Place::{
    AgentCheck, AgentService, CatalogCheck, CatalogNode, CatalogService, Definition, Deregistration,
    ServiceCheck, TxnCheck, TxnNode, TxnService, Update,
};
use serde_json::{Value, json};

use super::{CHECK, DEREGISTER, REGISTER, SERVICE, TXN, assert_rejected, dev_agent, merged, wait_for_check};
use crate::support::Http as _;

/// A JSON object in a request, which the fields of a table row are added to.
#[derive(Clone, Copy, Debug)]
enum Place {
    AgentService,
    ServiceCheck,
    AgentCheck,
    Update,
    CatalogNode,
    CatalogService,
    CatalogCheck,
    Definition,
    Deregistration,
    TxnNode(&'static str),
    TxnService(&'static str),
    TxnCheck(&'static str),
}

impl Place {
    fn request(self, fields: &Value) -> (&'static str, Value) {
        let with = |base: Value| merged(base, fields);
        let node = |more: Value| merged(json!({"Node": "db", "Address": "127.0.0.9"}), &more);
        let (service, check) = (json!({"ID": "s", "Service": "s"}), json!({"Node": "db", "CheckID": "c"}));
        match self {
            AgentService => (SERVICE, with(json!({"Name": "s"}))),
            ServiceCheck => (SERVICE, json!({"Name": "s", "Check": with(json!({"TTL": "1h"}))})),
            AgentCheck => (CHECK, with(json!({"Name": "c", "TTL": "1h"}))),
            Update => ("/v1/agent/check/update/ttl", with(json!({"Status": "passing"}))),
            CatalogNode => (REGISTER, node(fields.clone())),
            CatalogService => (REGISTER, node(json!({"Service": with(service)}))),
            CatalogCheck => (REGISTER, node(json!({"Check": with(check)}))),
            Definition => CatalogCheck.request(&json!({"Definition": fields})),
            Deregistration => (DEREGISTER, with(json!({"Node": "db"}))),
            TxnNode(verb) => (TXN, json!([{"Node": {"Verb": verb, "Node": node(fields.clone())}}])),
            TxnService(verb) => {
                (TXN, json!([{"Service": {"Verb": verb, "Node": "db", "Service": with(service)}}]))
            }
            TxnCheck(verb) => (TXN, json!([{"Check": {"Verb": verb, "Check": with(check)}}])),
        }
    }
}

const SCOPED: &[Place] = &[
    AgentService,
    ServiceCheck,
    AgentCheck,
    Update,
    CatalogNode,
    CatalogService,
    CatalogCheck,
    Deregistration,
    TxnNode("get"),
    TxnNode("set"),
    TxnNode("delete"),
    TxnService("get"),
    TxnService("set"),
    TxnService("delete"),
    TxnCheck("get"),
    TxnCheck("set"),
    TxnCheck("delete"),
];
const SERVICES: &[Place] = &[AgentService, CatalogService, TxnService("set")];
const NODES: &[Place] = &[CatalogNode, TxnNode("set")];
const AGENT_CHECKS: &[Place] = &[ServiceCheck, AgentCheck];
const CATALOG_CHECKS: &[Place] = &[CatalogCheck, TxnCheck("set")];

/// Where a field may appear, its name, values that are accepted, and values that are rejected.
fn table() -> Vec<(&'static [Place], &'static str, Value, Value)> {
    let (no_region, region) = (json!([null, {"Region": "", "Zone": ""}]), json!([{"Region": "us-west-1"}]));
    vec![
        (SCOPED, "Namespace", json!(["", "default", null]), json!(["team-1", "*"])),
        (SCOPED, "Partition", json!(["", "default"]), json!(["eu"])),
        (SCOPED, "PeerName", json!([""]), json!(["other"])),
        (SERVICES, "Locality", no_region.clone(), region.clone()),
        (NODES, "Locality", no_region, region),
        (
            SERVICES,
            "Kind",
            json!(["", "typical"]),
            json!(["mesh-gateway", "terminating-gateway", "ingress-gateway", "api-gateway"]),
        ),
        (&[AgentService], "Kind", json!([]), json!(["connect-proxy"])),
        (
            SERVICES,
            "Proxy",
            json!([null, {}, {"Mode": "", "MeshGateway": {}, "Expose": {}, "Upstreams": []}]),
            json!([{"DestinationServiceName": "web"}, {"Expose": {"Checks": true}}]),
        ),
        (
            SERVICES,
            "Connect",
            json!([null, {}, {"Native": false, "SidecarService": null}]),
            json!([{"Native": true}, {"SidecarService": {}}, [{"sidecar_service": [{}]}]]),
        ),
        (SERVICES, "AI", json!([null, {}, {"Role": ""}]), json!([{"Role": "mcp-server"}])),
        (SCOPED, "FromANewerVersion", json!([null]), json!([])),
        (&[AgentService, AgentCheck], "FromANewerVersion", json!([]), json!(["x", false])),
        (SERVICES, "SocketPath", json!([""]), json!(["/run/s"])),
        (
            SERVICES,
            "Ports",
            json!([null, [], [{"Name": "http", "Port": 80}]]),
            json!([[{"Port": 1}, {"Port": 2}]]),
        ),
        (SERVICES, "Datacenter", json!(["", "dc1"]), json!([])),
        (&[CatalogService, TxnService("set")], "Check", json!([null]), json!([{"TTL": "1h"}])),
        (AGENT_CHECKS, "H2PING", json!([""]), json!(["127.0.0.1:1"])),
        (AGENT_CHECKS, "H2PingUseTLS", json!([false, true]), json!([])),
        (AGENT_CHECKS, "OSService", json!([""]), json!(["sshd"])),
        (AGENT_CHECKS, "UDP", json!([""]), json!([])),
        (AGENT_CHECKS, "TCPUseTLS", json!([false]), json!([])),
        (AGENT_CHECKS, "FailuresBeforeWarning", json!([0, 2]), json!([])),
        (AGENT_CHECKS, "ExposedPort", json!([0]), json!([21500])),
        (CATALOG_CHECKS, "ExposedPort", json!([0]), json!([21500])),
        (CATALOG_CHECKS, "ModifyIndex", json!([7]), json!([])),
        (&[CatalogCheck], "Node", json!(["", "DB"]), json!(["other"])),
        // This field belongs in the definition.
        (&[Definition], "SessionName", json!([""]), json!(["leader"])),
        (&[Definition], "Header", json!([null, {"A": ["b"]}]), json!([{"X-Tidings-Definition-e30": []}])),
        (&[Deregistration], "Address", json!(["127.0.0.9"]), json!([])),
        (&[Deregistration], "Service", json!([null]), json!(["s"])),
        (&[TxnService("delete")], "ID", json!(["s"]), json!([""])),
        (&[TxnCheck("delete")], "CheckID", json!(["c"]), json!([""])),
    ]
}

#[test]
fn a_field_that_would_be_lost_is_rejected_by_name() {
    let agent = dev_agent().start();
    agent.put(CHECK, json!({"Name": "ttl", "TTL": "1h"})).send().ok();
    let existing =
        json!({"Node": "db", "Address": "127.0.0.9", "Service": {"Service": "s"}, "Check": {"CheckID": "c"}});
    let state = || {
        ["/v1/catalog/node/db", "/v1/health/node/db", "/v1/agent/services"]
            .map(|path| agent.get(path).send().json())
    };
    for (places, name, accepted, rejected) in table() {
        for place in places {
            agent.put(REGISTER, &existing).send().ok();
            let before = state();
            for value in rejected.as_array().unwrap() {
                let (path, body) = place.request(&json!({ name: value }));
                let response = agent.put(path, &body).send();
                // Like Consul, the catalog returns 500 for a service that it finds invalid.
                let status = if name == "Ports" && path != SERVICE { 500 } else { 400 };
                assert!(
                    response.status == status && response.text().contains(name),
                    "{body}: {}",
                    response.text()
                );
            }
            assert_eq!(state(), before, "{name} in {place:?}");
            for value in accepted.as_array().unwrap() {
                let (path, body) = place.request(&json!({ name: value }));
                agent.put(path, &body).send().ok();
            }
        }
    }
}

#[test]
fn an_alias_check_cannot_also_be_of_another_kind() {
    let check = json!({"Name": "c", "AliasNode": "alpha", "TCP": "127.0.0.1:1", "Interval": "1h"});
    assert_rejected(&dev_agent().start(), CHECK, &check, "TCP is not supported: an alias check");
}

#[test]
fn a_kind_that_is_only_a_label_causes_a_warning() {
    let agent = dev_agent().start();
    let response = agent.put(SERVICE, json!({"Name": "web", "Kind": "http"})).send().ok();
    assert!(response.headers["x-tidings-warning"].contains("Kind"), "{response:?}");
}

#[test]
fn registrations_in_the_form_of_nomad_and_vault_are_accepted() {
    let agent = dev_agent().start();
    let nomad = json!({
        "ID": "_nomad-task-1", "Name": "web", "Tags": ["a"], "Port": 80, "Address": "127.0.0.1",
        "Meta": {"external-source": "nomad"}, "TaggedAddresses": {}, "Weights": {"Passing": 1, "Warning": 1},
        "Check": null, "Proxy": null, "Connect": {},
        "Checks": [{
            "CheckID": "_nomad-check-1", "Name": "alive", "Interval": "1h0m0s", "Timeout": "2s", "Notes": "n",
            "HTTP": "https://127.0.0.1:1/", "Method": "GET", "TLSServerName": "web", "TLSSkipVerify": true,
            "SuccessBeforePassing": 1, "FailuresBeforeWarning": 2, "FailuresBeforeCritical": 3,
        }],
    });
    agent.put(SERVICE, nomad).send().ok();
    let check = &agent.get("/v1/agent/checks").send().json()["_nomad-check-1"];
    assert_eq!((&check["Type"], &check["Notes"]), (&json!("http"), &json!("n")));
    let vault = json!({"ID": "vault:1", "Name": "vault", "Port": 8200, "Check": null, "Checks": null});
    agent.put(SERVICE, &vault).send().ok();
    let sealed =
        json!({"ID": "sealed", "Name": "Sealed", "ServiceID": "vault:1", "TTL": "5s", "Status": "critical"});
    agent.put(CHECK, sealed).send().ok();
    agent
        .put("/v1/agent/check/update/sealed", json!({"Status": "passing", "Output": "Vault Unsealed"}))
        .send()
        .ok();
}

#[test]
fn a_configuration_file_with_unsupported_fields_starts_with_warnings() {
    let agent = dev_agent()
        .config(&json!({
            "service": {"name": "web", "namespace": "team-1", "connect": {"sidecar_service": {}}},
            "check": {"name": "disk", "ttl": "1h", "partition": "eu"},
        }))
        .start();
    wait_for_check(&agent, "disk", "critical", "");
    assert_eq!(agent.get("/v1/agent/services").send().json()["web"]["Service"], "web");
    for warning in
        ["service: Namespace is ignored", "service: Connect is ignored", "check: Partition is ignored"]
    {
        agent.wait_for(warning, 1);
    }
}
