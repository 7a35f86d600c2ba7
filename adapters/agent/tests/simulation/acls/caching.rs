//! What agents know about tokens, and when.

use serde_json::json;

use super::{A, B, HOST, ROOT, Token, assert_error, cluster};
use crate::harness::{millis, secs};

const AGENT_READ: &str = r#"agent_prefix "" { policy = "read" }"#;

#[test]
fn revocation_ends_blocking_queries_on_every_agent() {
    let mut world = cluster(json!({}));
    let (token, mut watches) = (world.management_token(), Vec::new());
    for (host, path) in [HOST, A, B]
        .into_iter()
        .flat_map(|it| ["kv/a", "session/list", "health/service/web", "acl/tokens"].map(|path| (it, path)))
    {
        let target = format!("/v1/{path}?token={}", token.secret);
        let index = world.get(host, &target).index();
        watches.push(world.watch(host, &format!("{target}&index={index}")));
    }
    world.run(secs(12));
    assert!(watches.iter().all(|it| it.is_empty()));
    world.delete_acl(&token.path);
    world.run(millis(500));
    watches.iter_mut().for_each(|it| assert!(it.try_recv().unwrap().text().starts_with("ACL not found")));
}

#[test]
fn changes_to_policies_and_roles_reach_cached_tokens() {
    let mut world = cluster(json!({}));
    let policy = format!("policy/{}", world.acl("PUT", "policy", &json!({"Name": "p"})).id());
    let role =
        format!("role/{}", world.acl("PUT", "role", &json!({"Name": "r", "Policies": [{"Name": "p"}]})).id());
    let token = Token::of(&world.put_acl("token", json!({"Roles": [{"Name": "r"}]})));
    for (path, body, status) in [
        (&policy, json!({"Name": "p", "Rules": AGENT_READ, "Datacenters": ["other"]}), 403),
        (&policy, json!({"Name": "q", "Rules": AGENT_READ}), 200),
        (&role, json!({"Name": "r"}), 403),
        (&token.path, json!({"Policies": [{"Name": "q"}]}), 200),
    ] {
        world.put_acl(path, body);
        assert_eq!(world.status_for(A, &token.secret), status, "the writer's agent lags");
        world.run(millis(500));
        assert_eq!([HOST, B].map(|it| world.status_for(it, &token.secret)), [status; 2]);
    }
    world.delete_acl(&policy);
    world.put_acl("policy", json!({"Name": "q", "Rules": AGENT_READ}));
    assert_eq!(world.status_for(A, &token.secret), 403, "links follow IDs, not names");
}

#[test]
fn known_tokens_survive_an_outage_until_they_expire() {
    for (down_policy, status) in [("extend-cache", 200), ("deny", 500)] {
        let mut world = cluster(json!({"access": {"api": true, "down_policy": down_policy}}));
        let [known, unused] = [(); 2].map(|()| world.management_token().secret);
        let brief =
            Token::of(&world.put_acl(
                "token",
                json!({"Policies": [{"Name": "global-management"}], "ExpirationTTL": "1m"}),
            ))
            .secret;
        assert_eq!([&known, &brief].map(|it| world.status_for(B, it)), [200; 2]);
        world.crash(HOST);
        assert_eq!([&unused, &known, &brief].map(|it| world.status_for(B, it)), [500, 200, 200]);
        world.run(secs(60));
        let start = world.shared.now();
        assert_eq!([world.status_for(B, &known), world.get(B, "/v1/catalog/nodes").status], [status; 2]);
        assert!(
            status == 500 || world.shared.now() - start < millis(50),
            "a known token has waited for the store"
        );
        assert_eq!(world.status_for(B, &brief), status.max(403));
        world.come_back(HOST);
        world.eventually("the token is loaded", |world| world.status_for(B, &unused) == 200);
    }
}

#[test]
fn an_agent_that_has_missed_many_changes_checks_all_its_tokens() {
    let mut world = cluster(json!({}));
    let tokens = Vec::from_iter((0..100).map(|_| world.management_token()));
    assert!(tokens.iter().all(|it| world.status_for(B, &it.secret) == 200));
    world.isolate(&[B]);
    tokens[1..].iter().for_each(|it| world.delete_acl(&it.path));
    world.heal();
    world.eventually("it reaches the store", |world| {
        world.get(B, &format!("/v1/kv/a?token={}", tokens[0].secret)).status == 404
    });
    world.run(secs(2));
    world.crash(HOST);
    assert_eq!(tokens.iter().rposition(|it| world.status_for(B, &it.secret) == 200), Some(0));
}

#[test]
fn a_flood_of_unknown_secrets_does_not_delay_a_revocation() {
    let mut world = cluster(json!({}));
    let token = world.management_token();
    assert_eq!(world.status_for(B, &token.secret), 200);
    let flood = Vec::from_iter((0..3000).map(|number| world.watch(B, &format!("/v1/kv/a?token={number}"))));
    world.delete_acl(&token.path);
    world.run(millis(300));
    assert_ne!(world.status_for(B, &token.secret), 200);
    let asked = flood.into_iter().map(|it| world.reply(it)).filter(|it| it.status != 500).count();
    assert!((1024..1200).contains(&asked), "the store was asked about {asked} secrets");
    assert_eq!(world.count_logged(HOST, "/v1/kv/a"), 0);
}

#[test]
fn a_secret_that_was_unknown_works_once_it_is_created() {
    let secret = "11111111-1111-1111-1111-111111111111";
    let mut world = cluster(json!({"default_token": secret}));
    assert_eq!(world.get(B, "/v1/agent/version").status, 403);
    world.put_acl("token", json!({"SecretID": secret, "Policies": [{"Name": "global-management"}]}));
    world.run(millis(500));
    world.crash(HOST);
    assert_eq!(world.get(B, "/v1/agent/version").status, 200);
}

#[test]
fn the_default_policy_allows_only_if_the_store_host_agrees() {
    let mut world = cluster(json!({"access": {"api": true, "default_policy": "allow"}}));
    assert_eq!(
        ["agent/version", "acl/tokens", "snapshot"].map(|it| world.get(B, &format!("/v1/{it}")).status),
        [200, 403, 403]
    );
    world.hosts[HOST].config["access"] = json!({"api": true});
    world.reload(HOST);
    world.eventually("it denies", |world| world.get(B, "/v1/agent/version").status == 403);
}

#[test]
fn agent_tokens_are_saved_only_on_request() {
    for (persists, status) in [(true, 200), (false, 403)] {
        let mut world =
            cluster(json!({"enable_token_persistence": persists, "agent_recovery_token": "recovery"}));
        assert_eq!(
            world.put(B, "/v1/agent/token/default?token=recovery", json!({"Token": ROOT})).status,
            200
        );
        assert_eq!([A, B].map(|it| world.get(it, "/v1/agent/version").status), [403, 200]);
        world.crash(B);
        world.come_back(B);
        world.eventually("it has restarted", |world| world.get(B, "/v1/agent/version").status == status);
        world.crash(HOST);
        assert_eq!(world.status_for(A, "recovery"), 200);
    }
}

#[test]
fn an_unverified_token_cannot_run_programs() {
    let mut world = cluster(json!({"enable_script_checks": true}));
    let check = json!({"Name": "c", "Args": ["true"], "Interval": "1h"});
    for (method, path, body) in [
        ("PUT", "agent/check/register", &check),
        ("PUT", "agent/service/register", &json!({"Name": "web", "Checks": [check]})),
        ("POST", "control/add-handler", &json!({"script": "true"})),
    ] {
        assert_error(
            &world.request(B, method, &format!("/v1/{path}?token={ROOT}"), body.to_string()),
            403,
            "store_tls",
        );
    }
}

#[test]
fn lookups_never_wait_for_a_new_default_token() {
    for reloads in [true, false] {
        let mut world = cluster(json!({"default_token": ROOT}));
        let token = world.management_token();
        world.set_round_trip(B, millis(300));
        let change = if reloads {
            world.hosts[B].config["default_token"] = token.secret.into();
            world.write_config(B);
            world.shared.send(B, "PUT", "/v1/agent/reload", "")
        } else {
            world.shared.send(B, "PUT", "/v1/agent/token/default", json!({"Token": token.secret}).to_string())
        };
        for _ in 0..40 {
            let start = world.shared.now();
            assert_eq!(world.lookup_status(B, ""), 200);
            assert!(world.shared.now() - start < millis(100), "DNS would have failed");
            world.run(millis(50));
        }
        assert_eq!(world.reply(change).status, 200);
        world.delete_acl(&token.path);
        world.run(secs(5));
        assert_eq!(world.lookup_status(B, ""), 403);
    }
}
