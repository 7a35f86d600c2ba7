//! Tokens while the store has no leader, or no server at all.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tidings_agent_access::sha256;
use tidings_sim::{Purpose, SeededRng, each_seed_parallel};
use tidings_test_support::seeds::sample;

use super::{A, B, HOST, REPLICAS, ROOT, Token, assert_error, cluster, replicated_cluster};
use crate::harness::{World, millis, secs};

const DISCOVERY: &[&str] = &[
    r#"PUT agent/service/register? {"Name":"web","Check":{"TTL":"1h"}}"#,
    "PUT agent/check/fail/service:web?",
    "GET health/service/web?",
    "GET agent/members?",
];
const STATUS: &[&str] =
    &["GET control/store-status?", "GET agent/metrics?", "GET kv/x?stale", "GET snapshot?stale"];
const OTHERS: &[&str] = &[
    "GET operator/keyring?",
    "GET event/list?",
    "PUT event/fire/a?",
    "PUT agent/reload?",
    "PUT agent/force-leave/a?",
    r#"PUT catalog/register? {"Node":"n","Address":"192.0.2.1"}"#,
    r#"POST control/add-handler? {"script":"true"}"#,
];

#[track_caller]
fn expect(world: &mut World, host: usize, secret: &str, requests: &[&str], is_served: bool) {
    for request in requests {
        let mut words = request.split(' ');
        let [method, target, body] = [(); 3].map(|()| words.next().unwrap_or_default());
        let reply = world.request(host, method, &format!("/v1/{target}&token={secret}"), body);
        let is_unchecked = reply.status == 500 && reply.text().starts_with("cannot check the ACL token");
        assert!(
            if is_served { reply.status == 200 } else { is_unchecked },
            "{request} at host {host}: {reply:?}"
        );
    }
}

/// A token that agent B has used and saved.
fn saved_token(world: &mut World) -> Token {
    let token = world.management_token();
    assert_eq!(world.lookup_status(B, &token.secret), 200);
    world.run(secs(2));
    token
}

#[test]
fn a_replica_without_a_quorum_resolves_tokens_for_lookups_and_status() {
    for has_restarted in [false, true] {
        let mut world = replicated_cluster(json!({}));
        let (cached, unused) = (saved_token(&mut world).secret, world.management_token().secret);
        assert_eq!(world.put(A, &format!("/v1/kv/x?token={ROOT}"), "1").status, 200);
        world.run(secs(2));
        REPLICAS[1..].iter().for_each(|it| world.crash(*it));
        if has_restarted {
            world.crash_and_restart(HOST);
        }
        world.run(secs(20));
        // A restarted replica serves no stale reads, because it does not know what was committed.
        let status =
            Vec::from_iter(STATUS.iter().copied().filter(|it| !has_restarted || !it.contains("kv/")));
        for host in [B, HOST] {
            expect(&mut world, host, &unused, &[DISCOVERY, &status].concat(), true);
            expect(&mut world, host, &unused, OTHERS, false);
        }
        assert_eq!([world.status_for(B, &cached), world.lookup_status(B, "maybe-newer")], [200, 500]);
        world.start_all();
        world.eventually("the token has its full scope", |world| world.status_for(B, &unused) == 200);
    }
}

#[test]
fn a_lagging_replica_does_not_bring_back_a_revoked_token() {
    let mut world = replicated_cluster(json!({}));
    let [revoked, kept] = [(); 2].map(|()| saved_token(&mut world));
    world.crash(HOST);
    world.run(secs(5));
    world.delete_acl(&revoked.path);
    world.run(secs(1));
    REPLICAS.iter().for_each(|it| world.crash(*it));
    world.come_back(HOST);
    world.run(secs(20));
    world.crash_and_restart(B);
    assert_eq!(world.lookup_status(HOST, &revoked.secret), 200, "the replica does not lag");
    assert_eq!([&revoked, &kept].map(|it| world.lookup_status(B, &it.secret)), [500, 200]);
}

#[test]
fn a_lagging_replica_does_not_show_keys_that_a_policy_has_since_denied() {
    let mut world = replicated_cluster(json!({}));
    let policy = |prefix: &str| json!({"Name": "p", "Rules": format!(r#"key_prefix "{prefix}" {{ policy = "read" }}"#)});
    let id = world.put_acl("policy", policy("p/"))["ID"].as_str().unwrap().to_owned();
    let token = Token::of(&world.put_acl("token", json!({"Policies": [{"Name": "p"}]})));
    for key in ["public", "secret"] {
        assert_eq!(world.put(B, &format!("/v1/kv/p/{key}?token={ROOT}"), "x").status, 200);
    }
    let read =
        |world: &mut World, what: &str| world.get(B, &format!("/v1/kv/p/{what}stale&token={}", token.secret));
    assert_eq!(read(&mut world, "secret?").status, 200);
    world.run(secs(1));
    for other in [HOST, REPLICAS[1]] {
        world.cut(REPLICAS[2], other);
        world.cut(other, REPLICAS[2]);
    }
    world.run(secs(5));
    world.put_acl(&format!("policy/{id}"), policy("p/public"));
    world.run(secs(1));
    assert_eq!(read(&mut world, "?keys&").json(), json!(["p/public"]));
    [HOST, REPLICAS[1]].into_iter().for_each(|it| world.crash(it));
    world.run(secs(10));
    assert_eq!(read(&mut world, "?keys&").json(), json!(["p/public"]));
    assert_eq!(["public?", "secret?"].map(|key| read(&mut world, key).status), [200, 500]);
}

#[test]
fn a_replica_that_missed_a_revocation_gives_a_stale_backup_unless_the_down_policy_is_deny() {
    for (down_policy, alone) in [("extend-cache", 200), ("deny", 500)] {
        let mut world = replicated_cluster(json!({"access": {"api": true, "down_policy": down_policy}}));
        let (token, behind) = (world.management_token(), REPLICAS[2]);
        let backup =
            |world: &mut World| world.get(behind, &format!("/v1/snapshot?stale&token={}", token.secret));
        assert_eq!(backup(&mut world).status, 200);
        world.isolate(&[behind]);
        world.run(secs(5));
        world.delete_acl(&token.path);
        world.run(secs(30));
        assert_eq!(backup(&mut world).status, alone, "{down_policy}");
        world.crash_and_restart(behind);
        assert_eq!(backup(&mut world).status, alone, "{down_policy}");
        world.heal();
        world.eventually("the token is rejected", |world| backup(world).status == 403);
    }
}

#[test]
fn saved_tokens_allow_only_discovery() {
    let mut world = cluster(json!({"default_token": ROOT, "enable_script_checks": true}));
    let [web, brief] = ["1h", "1m"].map(|ttl| {
        let token = json!({"ServiceIdentities": [{"ServiceName": "web"}], "ExpirationTTL": ttl});
        Token::of(&world.put_acl("token", token)).secret
    });
    assert_eq!([&web, &brief].map(|it| world.lookup_status(B, it)), [200; 2]);
    world.run(secs(2));
    // A restart with the store keeps them, even if no client uses them.
    world.crash_and_restart(B);
    world.crash(HOST);
    [A, B, B].into_iter().for_each(|host| world.crash_and_restart(host));
    let start = world.shared.now();
    [&web, ""].iter().for_each(|secret| expect(&mut world, B, secret, DISCOVERY, true));
    assert!(world.shared.now() - start < millis(500), "a saved token has waited for the store");
    expect(&mut world, B, ROOT, &[STATUS, OTHERS].concat(), false);
    assert_error(
        &world.put(B, &format!("/v1/agent/service/register?token={web}"), json!({"Name": "db"})),
        403,
        "service:write",
    );
    let script = json!({"Name": "c", "Args": ["true"], "Interval": "1h"});
    assert_eq!(world.put(B, "/v1/agent/check/register", script).status, 403);
    world.run(secs(20));
    assert_eq!(world.lookup_status(B, &brief), 403);
    let file = world.disk(B, |disk| fs::read_to_string(disk.dir.join("token-cache")).unwrap());
    assert!(!file.contains(ROOT) && !file.contains(&web));
}

#[test]
fn a_restarted_agent_asks_the_store_before_it_uses_a_saved_token() {
    let mut world = cluster(json!({}));
    let token = saved_token(&mut world);
    world.crash(B);
    world.delete_acl(&token.path);
    world.come_back(B);
    assert_eq!(world.get(B, &format!("/v1/agent/services?token={}", token.secret)).status, 403);
}

#[test]
fn without_a_leader_a_restarted_agent_asks_a_replica_first() {
    let mut world = replicated_cluster(json!({}));
    let token = saved_token(&mut world);
    world.crash(B);
    world.delete_acl(&token.path);
    world.run(secs(2));
    REPLICAS[1..].iter().for_each(|it| world.crash(*it));
    world.run(secs(10));
    world.come_back(B);
    world.run(millis(500));
    assert_eq!(world.get(B, &format!("/v1/agent/services?token={}", token.secret)).status, 500);
}

#[test]
fn a_revocation_survives_a_restart_even_on_a_full_disk() {
    for (is_full, status_of_other) in [(false, 200), (true, 500)] {
        let mut world = cluster(json!({}));
        let [revoked, other] = [(); 2].map(|()| saved_token(&mut world));
        world.disk(B, |disk| disk.is_full = is_full);
        world.delete_acl(&revoked.path);
        world.run(millis(300));
        assert_eq!(world.lookup_status(B, &revoked.secret), 403);
        [HOST, B].iter().for_each(|it| world.crash(*it));
        world.disk(B, |disk| disk.is_full = false);
        world.crash_and_restart(B);
        assert_eq!([&revoked, &other].map(|it| world.lookup_status(B, &it.secret)), [500, status_of_other]);
    }
}

#[test]
fn an_unusable_file_grants_nothing() {
    let mut world = cluster(json!({}));
    let token = saved_token(&mut world);
    world.crash(HOST);
    let path = world.disk(B, |disk| disk.dir.join("token-cache"));
    let text = fs::read_to_string(&path).unwrap();
    let saved: Value = serde_json::from_str(text.split_once('\n').unwrap().1).unwrap();
    let with = |pointer: &str, value: Value| {
        let mut saved = saved.clone();
        *saved.pointer_mut(pointer).unwrap() = value;
        format!("{}\n{saved}", STANDARD.encode(sha256(&[saved.to_string().as_bytes()])))
    };
    let days_old = |days: i64| {
        with("/position/seen_at", (saved["position"]["seen_at"].as_i64().unwrap() - days * 86_400).into())
    };
    for (content, warning) in [
        (days_old(6), None),
        (days_old(7), Some("for 7 days")),
        (days_old(-1), Some("this host's clock")),
        (text.replace("write", "read"), Some("damaged")),
        (String::new(), Some("damaged")),
        (with("/format", 2.into()), Some("later version")),
        (with("/tokens/0/rules", 99.into()), Some("damaged")),
        (with("/owner/node_id", "other".into()), Some("another node")),
        (with("/position/store", "other".into()), Some("another node, cluster or store")),
        (with("/position/allows_by_default", true.into()), Some("default policy")),
    ] {
        world.crash(B);
        fs::write(&path, &content).unwrap();
        let count = |world: &World| world.count_logged(B, warning.unwrap_or("Ignoring the saved"));
        let before = count(&world);
        world.crash_and_restart(B);
        let expected = if warning.is_some() { (500, 1) } else { (200, 0) };
        assert_eq!((world.lookup_status(B, &token.secret), count(&world) - before), expected, "{content}");
    }
}

#[test]
fn the_down_policy_deny_has_no_fallback() {
    let mut world = replicated_cluster(json!({"access": {"api": true, "down_policy": "deny"}}));
    let token = saved_token(&mut world);
    REPLICAS[1..].iter().for_each(|it| world.crash(*it));
    world.crash_and_restart(B);
    world.run(secs(10));
    assert_eq!(world.lookup_status(B, &token.secret), 500);
    assert!(!world.disk(B, |disk| disk.dir.join("token-cache").exists()));
}

#[test]
fn an_agent_reports_how_old_its_tokens_are() {
    let mut world = cluster(json!({"default_token": ROOT}));
    for (ages, is_reported) in [(0..=10, false), (60..=80, true)] {
        world.run(secs(60));
        let metrics = world.get(B, "/metrics");
        let age = metrics.text().lines().find_map(|it| it.strip_prefix("tidings_access_cache_age_seconds "));
        assert!(ages.contains(&age.unwrap().parse::<u64>().unwrap()), "{age:?}");
        assert_eq!(world.get(B, "/v1/agent/problems").text().contains("tokens-stale"), is_reported);
        world.crash(HOST);
    }
}

#[test]
fn a_diverged_replica_resolves_no_token() {
    let mut world = replicated_cluster(json!({}));
    let unused = world.management_token().secret;
    let follower = REPLICAS.into_iter().find(|it| Some(*it) != world.leader()).unwrap();
    world.skip_write(follower, "skipped").unwrap();
    let is_found = |world: &mut World| world.status(follower).unwrap().advert.is_disputed;
    world.run_until(secs(60), "the difference is found", is_found).unwrap();
    REPLICAS.into_iter().filter(|it| *it != follower).for_each(|it| world.crash(it));
    world.run(secs(20));
    assert_eq!([follower, B].map(|it| world.lookup_status(it, &unused)), [500; 2]);
}

#[test]
fn a_reload_warns_of_an_agent_token_that_does_not_work() {
    for (key, name) in [("dns_token", "DNS"), ("default_token", "default")] {
        let mut world = cluster(json!({}));
        let [valid, unused] = [(); 2].map(|()| world.management_token().secret);
        let reload_with = |world: &mut World, secret: &str| {
            world.defaults[key] = secret.into();
            world.write_config(B);
            let reply = world.put(B, &format!("/v1/agent/reload?token={ROOT}"), "");
            assert_eq!(reply.status, 200, "{reply:?}");
            reply.headers.get("x-tidings-warning").map(|it| format!("{it:?}")).unwrap_or_default()
        };
        assert_eq!(reload_with(&mut world, &valid), "");
        assert!(reload_with(&mut world, "mistyped").contains(&format!("The {name} token is unknown")));
        world.crash(HOST);
        world.run(secs(10));
        assert!(reload_with(&mut world, &unused).contains(&format!("The {name} token cannot be checked")));
        assert_eq!(reload_with(&mut world, &valid), "");
    }
}

/// The store's random runs seldom restart a client while no replica can correct its saved tokens.
#[test]
fn revocations_survive_a_power_loss_without_servers() {
    each_seed_parallel(sample(0..3), |seed| {
        let (mut world, mut rng) = (replicated_cluster(json!({})), SeededRng::of(seed, Purpose::Script, 0));
        let (mut valid, mut revoked) = (Vec::new(), Vec::new());
        for _ in 0..3 {
            valid.extend([(); 4].map(|()| world.management_token()));
            for (host, token) in valid.iter().flat_map(|it| [(A, it), (B, it)]) {
                assert_eq!(world.lookup_status(host, &token.secret), 200);
            }
            world.run(secs(2));
            for _ in 0..=rng.index(3) {
                let token = valid.swap_remove(rng.index(valid.len()));
                world.delete_acl(&token.path);
                world.eventually("both clients reject the token", |world| {
                    [A, B].iter().all(|host| world.lookup_status(*host, &token.secret) == 403)
                });
                revoked.push(token);
                // A write takes up to 4 ms, and may have to wait for another one.
                world.run(rng.between(millis(10), millis(500)));
            }
            world.all().into_iter().for_each(|host| world.crash(host));
            [A, B].into_iter().for_each(|host| world.come_back(host));
            world.run(secs(10));
            for host in [A, B] {
                for token in &revoked {
                    assert_ne!(world.lookup_status(host, &token.secret), 200, "a revoked token works again");
                }
                valid.iter().for_each(|it| assert_eq!(world.lookup_status(host, &it.secret), 200));
            }
            world.start_all();
            world.run(secs(20));
        }
    });
}
