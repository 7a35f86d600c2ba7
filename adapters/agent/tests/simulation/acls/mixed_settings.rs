//! A client in Consul mode that has no ACLs, although its server does.

use serde_json::{Value, json};

use super::{GOSSIP_KEY, ROOT, assert_error};
use crate::harness::{World, secs};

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
