//! A client in Consul mode that has no ACLs, although its server does.

use serde_json::{Value, json};

use super::{GOSSIP_KEY, ROOT, assert_error};
use crate::harness::{World, millis, secs};

const SERVER: usize = 0;
const CLIENT: usize = 1;

fn server(has_acls: bool) -> Value {
    let acl = json!({"enabled": has_acls, "default_policy": "deny", "tokens": {"master": ROOT}});
    json!({"consul": {"server": true, "bootstrap": true, "acl": acl}, "store_key": crate::replicas::STORE_KEY})
}

/// Only the client runs.
fn world(has_acls: bool) -> World {
    let mut world = World::new(1, None);
    world.defaults = json!({"encrypt_key": GOSSIP_KEY});
    world.add("server", server(has_acls));
    world.launch("client", json!({"consul": {}}));
    world
}

/// Starts the server. Returns the statuses of a lookup, a registration, a catalog write, an event and the keyring.
fn statuses(world: &mut World) -> [u16; 5] {
    world.start_all();
    world.run(secs(20));
    [
        world.get(CLIENT, "/v1/catalog/services"),
        world.put(CLIENT, "/v1/agent/service/register", json!({"Name": "web"})),
        world.put(CLIENT, "/v1/catalog/register", json!({"Node": "n", "Address": "192.0.2.1"})),
        world.put(CLIENT, "/v1/event/fire/a", ""),
        world.get(CLIENT, "/v1/operator/keyring"),
    ]
    .map(|it| it.status)
}

#[test]
fn a_new_client_refuses_requests_until_it_has_acls() {
    let mut world = world(true);
    assert_error(&world.get(CLIENT, "/v1/operator/keyring"), 500, "does not know yet");
    world.crash_and_restart(CLIENT);
    assert_eq!(statuses(&mut world), [403; 5]);
    assert_error(&world.request(CLIENT, "POST", "/v1/control/list-keys", ""), 403, "acl.enabled");
    assert_error(&world.get(CLIENT, "/v1/catalog/services?dc=other"), 403, "acl.enabled");
    assert!(world.get(CLIENT, "/v1/control/examine").text().contains("acls-missing"));
    assert_eq!(
        ["", ROOT].map(|it| world.put(CLIENT, &format!("/v1/kv/a?token={it}"), "").status),
        [403, 200]
    );
    world.hosts[CLIENT].config = json!({"consul": {"acl": {"enabled": true}}});
    world.reload(CLIENT);
    assert_eq!(world.lookup_status(CLIENT, ROOT), 200);
}

#[test]
fn only_an_operator_lifts_the_refusal() {
    let mut world = world(true);
    assert_eq!(statuses(&mut world), [403; 5]);
    world.hosts[SERVER].config = server(false);
    [SERVER, CLIENT].iter().for_each(|it| world.crash(*it));
    assert_eq!(statuses(&mut world), [403; 5]);
    world.crash(CLIENT);
    world.disk(CLIENT, |disk| std::fs::remove_file(disk.dir.join("server-acls.json")).unwrap());
    assert_eq!(statuses(&mut world), [200; 5]);
}

#[test]
fn an_upgrade_or_a_rollout_of_acls_keeps_discovery() {
    let mut upgraded = world(true);
    upgraded.run(secs(1));
    upgraded.crash(CLIENT);
    upgraded.disk(CLIENT, |disk| std::fs::remove_file(disk.dir.join("server-acls.json")).unwrap());
    assert_eq!(statuses(&mut upgraded), [200, 200, 403, 403, 403]);

    let mut allowing = world(true);
    allowing.hosts[SERVER].config["consul"]["acl"]["default_policy"] = "allow".into();
    assert_eq!(statuses(&mut allowing), [200, 200, 403, 403, 403]);

    let mut world = world(false);
    assert_eq!(statuses(&mut world), [200; 5]);
    world.crash(SERVER);
    world.crash_and_restart(CLIENT);
    assert_eq!(world.get(CLIENT, "/v1/operator/keyring").status, 200);
    world.hosts[SERVER].config = server(true);
    world.crash(SERVER);
    assert_eq!(statuses(&mut world), [200, 200, 403, 403, 403]);
}

/// Registers `early` and the external service `outside` on a client that has `filed` in its files.
fn register_early(world: &mut World) {
    world.hosts[CLIENT].config["consul"]["service"] = json!({"name": "filed"});
    world.reload(CLIENT);
    let external = json!({"Node": "n", "Address": "192.0.2.1", "Service": {"Service": "outside"}});
    for (path, body) in [
        ("agent/service/register", json!({"Name": "early", "Check": {"TTL": "1h"}})),
        ("agent/check/pass/service:early", Value::Null),
        ("catalog/register", external),
    ] {
        assert_eq!(world.put(CLIENT, &format!("/v1/{path}"), body).status, 200, "{path}");
    }
}

/// Which of those services a host lists.
fn published(world: &mut World, host: usize) -> [bool; 3] {
    let reply = world.get(host, &format!("/v1/catalog/services?token={ROOT}"));
    ["filed", "early", "outside"].map(|it| reply.json().get(it).is_some())
}

#[test]
fn early_registrations_never_reach_servers_that_deny_them() {
    for restarts in [false, true] {
        let mut world = world(true);
        world.hosts[SERVER].config["retry_join"] = json!([]);
        world.isolate(&[CLIENT]);
        world.start_all();
        register_early(&mut world);
        if restarts {
            world.crash_and_restart(CLIENT);
        }
        world.run(secs(20));
        world.heal();
        world.eventually("the client removes them", |world| {
            assert_eq!(published(world, SERVER), [false; 3]);
            world.count_logged(CLIENT, "no token has authorized") > 0
        });
        world.run(millis(100));
        world.crash_and_restart(CLIENT);
        assert_eq!(published(&mut world, SERVER), [false; 3]);
        world.hosts[CLIENT].config["consul"]["acl"] = json!({"enabled": true});
        world.reload(CLIENT);
        world.run(secs(3));
        assert_eq!(published(&mut world, SERVER), [true, false, false]);
    }
}

#[test]
fn early_registrations_are_published_in_a_cluster_without_acls() {
    for has_server in [true, false] {
        let mut world = world(false);
        register_early(&mut world);
        let other = if has_server { SERVER } else { world.add("other", json!({"consul": {}})) };
        world.come_back(other);
        world.run(secs(2));
        assert_eq!(published(&mut world, other), [true; 3]);
    }
}

#[test]
fn a_client_that_loses_its_acl_settings_keeps_its_registrations() {
    let mut world = world(true);
    world.crash(CLIENT);
    world.hosts[CLIENT].config["consul"] = json!({"acl": {"enabled": true, "tokens": {"default": ROOT}}});
    world.start_all();
    world.run(secs(20));
    register_early(&mut world);
    world.hosts[CLIENT].config["consul"].as_object_mut().unwrap().remove("acl");
    world.crash_and_restart(CLIENT);
    assert_eq!(published(&mut world, SERVER), [true; 3]);
}

#[test]
fn the_saved_state_applies_even_if_it_is_damaged() {
    for (text, lookup) in
        [(r#"{"is_enforced":true,"keeps_discovery":false,"had_acls":false}"#, 403), ("{", 200)]
    {
        let mut world = world(false);
        world.crash(CLIENT);
        world.disk(CLIENT, |disk| std::fs::write(disk.dir.join("server-acls.json"), text).unwrap());
        assert_eq!(statuses(&mut world), [lookup, lookup, 403, 403, 403]);
    }
}
