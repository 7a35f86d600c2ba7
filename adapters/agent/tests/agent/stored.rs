//! Data that released versions stored is read completely, with every field. The expected values are those that the
//! `write.sh` scripts in `stored` sent.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tidings_core::registry::check::{Action, CheckSpec, Health, Probe};
use tidings_core::registry::record::{Key, Kind};
use tidings_core::serf::told::DeliveredEvents;
use tidings_core::{Config, Input, LamportTime, Node, Restored, Time};
use tidings_tokio::Options;

use crate::support::wait::{until, until_async};
use crate::support::{Agent, AgentBuilder, Http as _, tidings};

/// Written by the agent of commit da6d756. Each later release has a folder in it.
const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored");

/// JSON without the indexes, which restart with each run.
fn unnumbered(mut value: Value) -> Value {
    match &mut value {
        Value::Object(fields) => {
            fields.retain(|name, _| !["CreateIndex", "ModifyIndex"].contains(&name.as_str()));
            fields.values_mut().for_each(|field| *field = unnumbered(field.take()));
        }
        Value::Array(list) => list.iter_mut().for_each(|item| *item = unnumbered(item.take())),
        _ => {}
    }
    value
}

#[test]
fn an_agent_serves_what_a_released_one_stored() {
    let agent = Agent::named("alpha").flags("-data-dir=data -keyring-file=keyring.json -tags-file=tags.json");
    let mut agent = agent.arg("-enable-script-checks").build();
    for name in ["keyring.json", "tags.json", "data/node-id", "data/queries.json", "data/registrations.log"] {
        agent.write(name, fs::read(Path::new(STORED).join(name)).unwrap());
    }
    agent.start();
    let get = |path: &str| unnumbered(agent.get(path).send().json());

    assert_eq!(
        get("/v1/agent/services"),
        json!({
            "web-1": {
                "ID": "web-1", "Service": "web", "Tags": ["v1", "primary"], "Meta": {"rack": "r1"},
                "Address": "10.1.0.1", "Port": 8080, "EnableTagOverride": true,
                "TaggedAddresses": {
                    "lan_ipv4": {"Address": "10.1.0.1", "Port": 8080},
                    "wan": {"Address": "198.51.100.7", "Port": 80},
                    "wan_ipv4": {"Address": "10.1.0.1", "Port": 8080},
                },
                "Weights": {"Passing": 10, "Warning": 2},
            },
            "db": {
                "ID": "db", "Service": "db", "Tags": [], "Meta": {}, "Address": "", "Port": 5432,
                "EnableTagOverride": false, "Weights": {"Passing": 1, "Warning": 1},
            },
            "msd:aHR0cDovLzEwLjAuMC4xOjgw:shop": {
                "ID": "msd:aHR0cDovLzEwLjAuMC4xOjgw:shop", "Service": "shop", "Tags": [],
                "Meta": {"msd-addr": "http://10.0.0.1:80"}, "Address": "10.0.0.1", "Port": 80,
                "EnableTagOverride": false, "Weights": {"Passing": 1, "Warning": 1},
            },
        })
    );
    // Every check is probed soon after the start. Nothing listens at the stored addresses.
    let checks = || serde_json::from_value::<BTreeMap<String, Value>>(get("/v1/agent/checks")).unwrap();
    let is_probed = |id: &&str| {
        checks()[*id]["Output"].as_str().is_some_and(|it| !it.is_empty() && !it.starts_with("Waiting"))
    };
    until("the first probes have run", || {
        ["db-alias", "db-grpc", "web-http", "web-tcp"].iter().all(is_probed)
            && checks()["db-script"]["Status"] == "passing"
    });
    let checks = checks();
    let shown = checks.iter().map(|(id, check)| {
        let fields = ["Name", "ServiceID", "Status", "Notes", "Type"];
        (id.as_str(), fields.map(|field| check[field].as_str().unwrap()))
    });
    let shop = "msd:aHR0cDovLzEwLjAuMC4xOjgw:shop";
    let expected = [
        ("_node_maintenance", ["Node Maintenance Mode", "", "critical", "new kernel", "maintenance"]),
        ("_service_maintenance:db", ["Service Maintenance Mode", "db", "critical", "moving", "maintenance"]),
        ("db-alias", ["As the web server", "db", "critical", "", "alias"]),
        ("db-grpc", ["Health call", "db", "critical", "", "grpc"]),
        ("db-script", ["Replication", "db", "passing", "", "script"]),
        ("disk", ["Disk", "", "passing", "of the node", "ttl"]),
        ("service:msd:aHR0cDovLzEwLjAuMC4xOjgw:shop", ["Service 'shop' check", shop, "passing", "", "ttl"]),
        // The first result after an unknown downtime counts at once, whatever `failures_before_critical` says.
        ("web-http", ["Front page", "web-1", "critical", "", "http"]),
        ("web-tcp", ["Port", "web-1", "critical", "", "tcp"]),
        ("web-ttl", ["Heartbeat", "web-1", "warning", "said by the program", "ttl"]),
    ];
    assert_eq!(shown.collect::<Vec<_>>(), expected);
    assert_eq!(checks["disk"]["Output"], "81 GB left");
    assert!(checks["web-tcp"]["Output"].as_str().unwrap().contains("127.0.0.1:1"));

    let nodes = get("/v1/catalog/nodes");
    assert_eq!(nodes[0]["ID"], "e504eff6-63df-4985-aea6-8ab2ef0b5cef");
    let printer = json!({
        "ID": "40e4a748-2192-161a-0510-9bf59fe950b5", "Node": "printer", "Address": "192.0.2.9",
        "Datacenter": "dc1", "TaggedAddresses": {"lan": "192.0.2.9"}, "Meta": {"floor": "2"},
    });
    assert_eq!((nodes.as_array().unwrap().len(), &nodes[1]), (2, &printer));
    let ipp = &get("/v1/health/service/ipp")[0];
    assert_eq!(
        (&ipp["Service"]["Tags"], &ipp["Service"]["Meta"], &ipp["Service"]["Port"]),
        (&json!(["a4"]), &json!({"ink": "full"}), &json!(631))
    );
    let of_printer = get("/v1/health/node/printer");
    let shown = of_printer.as_array().unwrap().iter().map(|check| {
        ["CheckID", "Name", "Status", "Notes", "Output", "ServiceID"]
            .map(|field| check[field].as_str().unwrap())
    });
    let expected = [
        ["power", "Power", "passing", "", "", ""],
        ["paper", "Paper", "warning", "tray 1", "almost empty", "ipp"],
    ];
    assert_eq!(shown.collect::<Vec<_>>(), expected);

    assert_eq!(
        get("/v1/query"),
        json!([{
            "ID": "f230fd11-fbb7-42f9-96c7-2cea445655c2", "Name": "near-web", "Session": "", "Token": "",
            "DNS": {"TTL": "10s"}, "Template": {"Type": "", "Regexp": "", "RemoveEmptyTags": false},
            "Service": {
                "Service": "web", "OnlyPassing": true, "Tags": ["v1", "!old"], "NodeMeta": null,
                "ServiceMeta": {"rack": "r1"}, "IgnoreCheckIDs": ["web-http"], "Near": "_agent",
                "Failover": {"NearestN": 2, "Datacenters": ["dc2"]}, "Connect": false,
            },
        }])
    );

    let tags = &get("/v1/agent/members")[0]["Tags"];
    assert_eq!((&tags["role"], &tags["zone"]), (&json!("web"), &json!("eu")));
    agent.wait_for("Restored keyring with 2 keys from keyring.json", 1);
    // The first key is the one it encrypts with.
    let beta = Agent::named("beta").without("-http-addr").arg(format!("-join={}", agent.gossip()));
    let beta = beta.arg("-encrypt=HvY8ubRZMgafUOWvrOadwOckVa1wN3QWAo46FVKbVN8=").start();
    beta.wait_for("EventMemberJoin: alpha", 1);
}

/// A check that is done at an interval, with what all of those stored have in common.
fn run(id: &str, name: &str, service: &str, hours: u64, timeout: u64, action: Action) -> CheckSpec {
    CheckSpec {
        id: id.into(),
        name: name.into(),
        notes: "".into(),
        service_id: service.into(),
        status: Some(Health::Passing),
        probe: Probe::Run {
            interval: Duration::from_secs(hours * 3600),
            timeout: Duration::from_secs(timeout),
            action: Arc::new(action),
        },
        success_before_passing: 0,
        failures_before_critical: 0,
        deregister_after: Duration::ZERO,
        output_max: 4096,
    }
}

#[test]
fn checks_go_on_as_they_were_defined() {
    let registrations = fs::read(Path::new(STORED).join("data/registrations.log")).unwrap().into();
    let stored = Restored { registrations, ..Restored::default() };
    let mut config = Config::lan("alpha", "127.0.0.1:7946".parse().unwrap());
    config.registry.enabled = true;
    let node = Node::restore(config, [1; 32], Time::ZERO, &stored).unwrap();
    let check = |id: &str| (**node.check(id).unwrap_or_else(|| panic!("no {id}")).spec).clone();
    // The stored statuses, before any probe has run.
    for id in ["db-grpc", "db-script", "web-http", "web-tcp"] {
        assert_eq!(node.check(id).unwrap().status, Health::Passing, "{id}");
    }

    let action = Action::Http {
        url: "http://127.0.0.1:1/health".into(),
        method: "POST".into(),
        header: vec![("X-Probe".into(), vec!["a".into(), "b".into()])],
        body: "ping".into(),
        tls_skip_verify: true,
    };
    let http = run("web-http", "Front page", "web-1", 720, 3, action);
    assert_eq!(
        check("web-http"),
        CheckSpec { success_before_passing: 2, failures_before_critical: 3, ..http }
    );
    let tcp = run("web-tcp", "Port", "web-1", 721, 4, Action::Tcp { address: "127.0.0.1:1".into() });
    assert_eq!(check("web-tcp"), CheckSpec { output_max: 100, ..tcp });
    let action = Action::Grpc { target: "127.0.0.1:1/db".into(), tls: true, tls_skip_verify: true };
    assert_eq!(check("db-grpc"), run("db-grpc", "Health call", "db", 722, 5, action));
    let action = Action::Script { args: ["/bin/true", "--lag", "10"].map(String::from).to_vec() };
    assert_eq!(check("db-script"), run("db-script", "Replication", "db", 723, 6, action));
    let ttl = check("web-ttl");
    assert_eq!(ttl.probe, Probe::Ttl(Duration::from_secs(24 * 3600)));
    assert_eq!(ttl.deregister_after, Duration::from_secs(2160 * 3600));
    assert_eq!(check("disk").probe, Probe::Ttl(Duration::from_secs(36 * 3600)));
    let Probe::Run { action, .. } = check("db-alias").probe else { panic!() };
    assert_eq!(*action, Action::Alias { node: String::new(), service: "web-1".into() });
    let shop = check("service:msd:aHR0cDovLzEwLjAuMC4xOjgw:shop");
    // It goes as soon as its time is over.
    assert_eq!(
        (shop.probe, shop.deregister_after),
        (Probe::Ttl(Duration::from_secs(60)), Duration::from_nanos(1))
    );
}

/// A file that the agent of commit 915e74c wrote.
fn from_915e74c(name: &str) -> Vec<u8> {
    fs::read(Path::new(STORED).join("915e74c").join(name)).unwrap()
}

/// An agent that is not running yet, with a copy of a stored data directory as its working directory.
fn with_stored_data(agent: AgentBuilder, data: &str) -> Agent {
    let agent = agent.arg("-data-dir=.").build();
    for file in fs::read_dir(Path::new(STORED).join(data)).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), agent.dir().join(file.file_name())).unwrap();
    }
    agent
}

#[test]
fn an_agent_serves_the_keys_sessions_and_apps_of_915e74c() {
    let mut agent =
        with_stored_data(Agent::named("alpha").flags("-store -rest-addr=127.0.0.1:0"), "915e74c/data");
    agent.start();
    let recorded = |name: &str| serde_json::from_slice::<Value>(&from_915e74c(name)).unwrap();
    let keys = recorded("answers/disk-keys.json");
    assert_eq!(agent.get("/v1/kv/?recurse").send().json(), keys);
    assert_eq!(agent.get("/v1/session/list").send().json(), recorded("answers/disk-sessions.json"));
    assert_eq!(fs::read(agent.path("store-id")).unwrap(), from_915e74c("data/store-id"));

    let rest: SocketAddr = agent.process().shown("Rest addr");
    let app = rest.get("/msd/fetch/aHR0cDovLzEwLjAuMC4xOjgw").send().json();
    assert_eq!(app["routers"][0]["service"], "shop");
    assert!(
        agent.get("/v1/agent/services").send().json().get("from-file").is_none(),
        "its file is no longer configured"
    );

    tidings(&format!("kv import -http-addr={} -prefix=copy/", agent.http()))
        .arg(format!("@{STORED}/915e74c/export.json"))
        .succeeds();
    let copies = agent.get("/v1/kv/copy/?recurse").send().json();
    for (at, key) in keys.as_array().unwrap().iter().enumerate() {
        assert_eq!((&copies[at]["Flags"], &copies[at]["Value"]), (&key["Flags"], &key["Value"]));
    }
}

#[test]
fn a_snapshot_of_915e74c_lists_the_delivered_events() {
    let snapshot = from_915e74c("snapshot");
    let restored = Restored::read(&snapshot, false, 10);
    assert_eq!((restored.alive.len(), restored.event_clock, restored.ignored), (1, LamportTime(3), 0));
    let delivered = DeliveredEvents::read(&snapshot, false);
    assert!(delivered.contains(LamportTime(2), "deploy", b"v1"));
    assert!(delivered.contains(LamportTime(3), "deploy", b"v2"));
    assert!(!delivered.contains(LamportTime(3), "deploy", b"v1"));
}

/// Starts an agent with a data directory and the token hash of 0.2.0. Returns the response to a read with that token.
fn read_from_0_2_0(data: &str, flag: &str, path: &str) -> Value {
    let access = format!("-config-file={STORED}/0.2.0/access.hcl");
    let key = "-encrypt=HvY8ubRZMgafUOWvrOadwOckVa1wN3QWAo46FVKbVN8=";
    let mut agent =
        with_stored_data(Agent::named("alpha").args([&access, key, flag]), &format!("0.2.0/{data}"));
    if flag == "-store" {
        // The queries have to come from the store itself, not from the agent's copy.
        fs::remove_file(agent.path("shared-queries.json")).unwrap();
    }
    agent.start();
    until("the queries are loaded", || agent.path("shared-queries.json").exists());
    agent.get(path).token("another-secret").send().has_status(403);
    agent.get(path).token("the-secret-of-the-operator").send().json()
}

#[test]
fn an_agent_serves_the_queries_keys_and_tokens_of_0_2_0() {
    let recorded = |name: &str| {
        let bytes = fs::read(Path::new(STORED).join("0.2.0/answers").join(name)).unwrap();
        serde_json::from_slice::<Value>(&bytes).unwrap()
    };
    assert_eq!(read_from_0_2_0("host", "-store", "/v1/query"), recorded("queries.json"));
    assert_eq!(read_from_0_2_0("host", "-store", "/v1/kv/?recurse"), recorded("keys.json"));
    assert_eq!(read_from_0_2_0("other", "-node=beta", "/v1/query"), recorded("queries.json"));
}

fn from_0_4_0(name: &str) -> Vec<u8> {
    fs::read(Path::new(STORED).join("0.4.0").join(name)).unwrap()
}

/// Restores a node from a stored log, at this Unix time in milliseconds.
fn restore_at(name: &str, log: &str, time: u64) -> Node {
    let stored = Restored {
        registrations: fs::read(Path::new(STORED).join(log)).unwrap().into(),
        ..Restored::default()
    };
    let mut config = Config::lan(name, "127.0.0.1:7946".parse().unwrap());
    (config.registry.enabled, config.registry.generation) = (true, time);
    Node::restore(config, [1; 32], Time::ZERO, &stored).unwrap()
}

#[test]
fn the_heartbeat_of_0_4_0_decides_whether_a_probe_result_is_trusted() {
    let killed_at: u64 = serde_json::from_slice(&from_0_4_0("answers/killed-at.json")).unwrap();
    for (downtime_secs, status) in [(2, Health::Passing), (12, Health::Critical)] {
        let node = restore_at("other", "0.4.0/other/registrations.log", (killed_at + downtime_secs) * 1000);
        assert_eq!(node.check("probed").unwrap().status, status, "after {downtime_secs} s");
    }
}

#[test]
fn a_log_of_0_4_0_tells_which_registrations_came_from_clients() {
    let node = restore_at("other", "0.4.0/other/registrations.log", 0);
    let by_client =
        ["from-file", "from-both", "web"].map(|id| node.is_registered_by_client(Kind::Service, id));
    assert_eq!(by_client, [false, true, true]);
    assert!(node.is_registered_by_client(Kind::Check, "probed"));
}

#[test]
fn a_property_of_0_4_0_keeps_its_remaining_ttl() {
    // `properties.rs` set the properties 10 minutes before this time.
    let mut node = restore_at("alpha", "0.4.0/properties.log", 1_800_000_600_000);
    let both = [("lease", "held"), ("zone", "eu")];
    for (secs, expected) in [(0, &both[..]), (2999, &both), (3001, &both[1..])] {
        node.handle_input(Time::ZERO + Duration::from_secs(secs), Input::Timeout).unwrap();
        assert_eq!(Vec::from_iter(node.list_properties("alpha", "")), expected, "after {secs} s");
    }
}

#[test]
fn logs_of_a_release_keep_docker_checks_and_the_properties_of_a_server() {
    for release in ["0.5.0", "0.6.0"] {
        let node = restore_at("other", &format!("{release}/other/registrations.log"), 0);
        let Probe::Run { action, .. } = &node.check("docker").unwrap().spec.probe else { panic!("no probe") };
        let args = ["test", "-e", "/ready"].map(str::to_owned).into();
        assert_eq!(**action, Action::Docker { container: "web-1".into(), args });

        let node = restore_at("translated", &format!("{release}/translated/registrations.log"), 0);
        assert_eq!(node.property("translated", "tidings.server_port"), Some("18539"));
        assert!(node.property("translated", "tidings.reloaded").unwrap().parse::<u64>().is_ok());
    }
}

#[test]
fn logs_of_0_6_0_keep_the_health_of_instances_and_the_default_policy() {
    let node = restore_at("other", "0.6.0/other/registrations.log", 0);
    for (id, status) in
        [("passing", Health::Passing), ("warning", Health::Warning), ("critical", Health::Critical)]
    {
        assert_eq!(node.check(&format!("service:{id}")).unwrap().status, status);
        let key = Key { owner: "other".into(), node: "other".into(), kind: Kind::Service, id: id.into() };
        assert_eq!(node.registry().get(&key).unwrap().stamp().version & 0b11, status as u64, "{id}");
    }
    let node = restore_at("ranged", "0.6.0/default-allow.log", 0);
    assert_eq!(node.property("ranged", "tidings.default-allow"), Some("true"));
}

#[tokio::test]
async fn an_embedded_member_of_0_6_0_keeps_its_gossip_keys_members_and_registrations() {
    let dir = tempfile::tempdir().unwrap();
    let stored = |name: &str| fs::read(Path::new(STORED).join("0.6.0/embedded").join(name)).unwrap();
    let [old, new, spare] = [1, 2, 3].map(|byte| bytes::Bytes::from(vec![byte; 16]));
    let mut config = Config::local("beta", "127.0.0.1:0".parse().unwrap());
    config.security.keys = vec![new.clone()];
    let peer = tidings_tokio::spawn(config, Options::default()).unwrap();
    // The peer has moved to a free port.
    let snapshot = String::from_utf8(stored("snapshot")).unwrap();
    let snapshot = snapshot.replace("127.0.0.1:18501", &peer.local_addr().to_string());
    fs::write(dir.path().join("snapshot"), snapshot).unwrap();
    for name in ["keyring.log", "registrations.log"] {
        fs::write(dir.path().join(name), stored(name)).unwrap();
    }

    let mut config = Config::local("alpha", "127.0.0.1:0".parse().unwrap());
    (config.registry.enabled, config.security.keys) = (true, vec![old]);
    let mut options = Options::default();
    options.data_dir = Some(dir.path().into());
    let node = tidings_tokio::spawn(config, options).unwrap();
    assert_eq!(node.config().security.keys, [new, spare]);
    assert_eq!(node.property("alpha", "shard").as_deref(), Some("7"));
    let key =
        Key { owner: "alpha".into(), node: "alpha".into(), kind: Kind::Service, id: "greeter-1".into() };
    assert_eq!(node.registry().get(&key).unwrap().service().unwrap().port, 80);
    until_async("the member rejoins its peer", async || peer.view().len() == 2).await;
}
