//! `force-leave` of servers that have crashed so recently that gossip still considers them alive.

use serde_json::json;
use tidings_agent_member::persist::offline_restore;
use tidings_agent_store::backup::archive;

use super::{servers, with_client};
use crate::harness::{World, millis, secs};
use crate::single;

/// Crashes all servers, and starts another one from a backup. Returns their names, and the new server.
fn replace_servers(world: &mut World, client: usize) -> (Vec<String>, usize) {
    world.set(client, "x", "kept");
    world.run(secs(2));
    let (backup, _) = archive::read(&world.get(client, "/v1/snapshot").body).unwrap();
    let old = Vec::from_iter(world.all().into_iter().filter(|host| *host != client));
    let is_consul = world.hosts[old[0]].config["consul"].is_object();
    let new =
        world.add("new", if is_consul { world.hosts[old[0]].config.clone() } else { json!({"store": true}) });
    world.disk(new, |disk| offline_restore::restore(&disk.dir, backup, None).map(drop)).unwrap();
    old.iter().for_each(|host| world.crash(*host));
    world.come_back(new);
    world.run(millis(500));
    (old.iter().map(|host| world.hosts[*host].name.clone()).collect(), new)
}

#[test]
fn the_old_store_is_removed_once_its_servers_have_left() {
    let clusters: [fn() -> (World, usize); 3] =
        [|| (single::cluster(), 1), || servers::cluster(&[1], 1), || with_client(1)];
    for cluster in clusters {
        for (is_at_client, query) in [(false, ""), (false, "?prune"), (true, "")] {
            let (mut world, client) = cluster();
            let (old, new) = replace_servers(&mut world, client);
            for name in old {
                let target = format!("/v1/agent/force-leave/{name}{query}");
                assert_eq!(world.put(if is_at_client { client } else { new }, &target, "").status, 200);
            }
            for host in [client, new] {
                world.eventually("the restored store serves", |world| world.value(host, "x") == "kept");
            }
        }
    }
}

#[test]
fn the_command_reports_that_it_has_removed_the_store() {
    let (mut world, client) = servers::cluster(&[1], 1);
    let (_, new) = replace_servers(&mut world, client);
    let summary = world.request(new, "POST", "/v1/control/remove", r#"{"name": "n0"}"#).json();
    assert_eq!(summary["store_removed"], true, "{summary}");
}

#[test]
fn a_leader_that_has_refuted_it_is_still_the_leader() {
    let (mut world, client) = with_client(1);
    let leader = world.get(client, "/v1/status/leader").json();
    assert_eq!(world.put(client, "/v1/agent/force-leave/n0", "").status, 200);
    world.run(secs(2));
    assert_eq!(world.get(client, "/v1/status/leader").json(), leader);
}

#[test]
fn a_server_that_has_refuted_it_keeps_its_store_through_a_later_crash() {
    let (mut world, client) = servers::cluster(&[1], 1);
    let summary = world.request(client, "POST", "/v1/control/remove", r#"{"name": "n0"}"#).json();
    assert_eq!((&summary["objected"], &summary["store_removed"]), (&json!(true), &json!(null)));
    world.crash(0);
    world.run(secs(60));
    assert_eq!(world.get(client, "/v1/kv/x").status, 500);
    assert_eq!(world.count_logged(client, "was removed by force-leave"), 0);
}
