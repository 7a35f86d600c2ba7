//! Requests that free space or take away permissions must work in a store that has reached its limit.

use serde_json::json;

use super::{A, HOST, ROOT, cluster};
use crate::harness::{World, secs};

/// Adds keys until not even the smallest one fits.
fn fill(world: &mut World, params: &str) {
    let mut count = 0;
    for size in [50_000, 5000, 500, 0] {
        let path = |count| format!("/v1/kv/fill/{}/{count}?token={ROOT}{params}", params.len());
        while world.put(A, &path(count), "x".repeat(size)).status == 200 {
            count += 1;
        }
    }
}

#[test]
fn expired_tokens_are_deleted() {
    let mut world = cluster(json!({"store_quota": 1 << 20}));
    world.put_acl("token", json!({"ExpirationTTL": "1m"}));
    let before = world.token_records();
    world.disk(HOST, |disk| disk.capacity = Some(disk.used() + 100));
    world.run(secs(400));
    assert_eq!(world.token_records(), before - 2);
}

#[test]
fn a_token_can_lose_its_policies_after_locks_have_used_up_the_reserve() {
    let mut world = cluster(json!({"store_quota": 200_000}));
    let tokens = [(); 8].map(|()| world.management_token());
    let session = world.put(A, &format!("/v1/session/create?token={ROOT}"), "").id();
    for token in tokens {
        fill(&mut world, &format!("&acquire={session}"));
        world.put_acl(&token.path, json!({}));
    }
}

#[test]
fn a_prepared_query_can_be_deleted_without_room_to_compact() {
    let mut world = cluster(json!({}));
    let id = world
        .request(A, "POST", &format!("/v1/query?token={ROOT}"), r#"{"Service": {"Service": "web"}}"#)
        .id();
    world.disk(HOST, |disk| disk.capacity = Some(disk.used() + 100));
    world.run(secs(4));
    assert_eq!(world.put(A, &format!("/v1/kv/a?token={ROOT}"), "1").status, 500);
    let reply = world.request(A, "DELETE", &format!("/v1/query/{id}?token={ROOT}"), "");
    assert_eq!(reply.status, 200, "{reply:?}");
}

#[test]
fn a_transaction_can_replace_a_tree_with_a_smaller_one() {
    let mut world = cluster(json!({"store_quota": 200_000}));
    assert_eq!(world.put(A, &format!("/v1/kv/small/a?token={ROOT}"), "x".repeat(450)).status, 200);
    fill(&mut world, "");
    let delete = |tree| json!({"KV": {"Verb": "delete-tree", "Key": tree}});
    // The value has 750 bytes.
    let set = |key| json!({"KV": {"Verb": "set", "Key": key, "Value": "eHh4".repeat(250)}});
    for (operations, status) in [
        (json!([delete("small/"), delete("small"), set("new")]), 500),
        (json!([delete("small/"), set("small/a")]), 500),
        (json!([delete("fill/"), set("fill/new")]), 200),
    ] {
        assert_eq!(world.put(A, &format!("/v1/txn?token={ROOT}"), operations).status, status);
    }
}

#[test]
fn the_cleanup_of_dead_servers_can_be_turned_on_without_room_to_compact() {
    let mut world = cluster(json!({}));
    let path = format!("/v1/operator/autopilot/configuration?token={ROOT}");
    assert_eq!(world.put(A, &path, json!({"CleanupDeadServers": false})).status, 200);
    world.disk(HOST, |disk| disk.capacity = Some(disk.used() + 100));
    world.run(secs(4));
    assert_eq!(world.put(A, &format!("/v1/kv/a?token={ROOT}"), "1").status, 500);
    let reply = world.put(A, &path, json!({"CleanupDeadServers": true}));
    assert_eq!(reply.status, 200, "{reply:?}");
    assert_eq!(world.get(A, &path).json()["CleanupDeadServers"], true);
}
