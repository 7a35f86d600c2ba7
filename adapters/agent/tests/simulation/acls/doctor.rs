//! What `doctor` on one member reports about the others.

use serde_json::{Value, json};

use super::{A, B, HOST, REPLICAS, ROOT, Token, cluster, replicated_cluster};
use crate::harness::{World, secs};

fn examine(world: &mut World, host: usize, secret: &str) -> Value {
    world.get(host, &format!("/v1/control/examine?token={secret}")).json()
}

/// Null if the report has no such finding.
fn finding<'a>(report: &'a Value, trouble: &str) -> &'a Value {
    report["findings"].as_array().unwrap().iter().find(|it| it["trouble"] == trouble).unwrap_or(&Value::Null)
}

#[test]
fn a_healthy_cluster_is_checked_completely_without_a_write() {
    let mut world = replicated_cluster(json!({}));
    let before = world.dump(HOST).unwrap();
    for host in world.all() {
        let report = examine(&mut world, host, ROOT);
        assert_eq!([&report["findings"], &report["unchecked"]], [&json!([]); 2]);
    }
    assert_eq!(world.dump(HOST).unwrap(), before);
}

#[test]
fn the_checks_leave_no_refusal_in_the_audit_log() {
    let mut world = cluster(json!({"access": {"api": true, "enforce": false}}));
    assert_eq!(examine(&mut world, A, ROOT)["unchecked"], json!([]));
    assert_eq!(world.count_logged(HOST, "/v1/session"), 0);
}

#[test]
fn members_with_a_revoked_default_token_share_one_finding() {
    let mut world = cluster(json!({}));
    let token = world.management_token();
    for host in [A, B] {
        world.put(host, &format!("/v1/agent/token/default?token={ROOT}"), json!({"Token": token.secret}));
    }
    assert_eq!(examine(&mut world, HOST, ROOT)["findings"], json!([]));
    world.delete_acl(&token.path);
    world.run(secs(2));
    for host in [HOST, A] {
        assert_eq!(finding(&examine(&mut world, host, ROOT), "default-token")["members"], json!(["a", "b"]));
    }
}

#[test]
fn a_member_that_cannot_use_the_store_is_shown_as_far_as_the_token_allows() {
    let mut world = cluster(json!({}));
    world.cut(B, HOST);
    world.run(secs(60));
    for (number, (rules, is_named, has_details)) in [
        (r#"agent "b" { policy = "read" }"#, true, true),
        (r#"node "b" { policy = "read" }"#, true, false),
        ("", false, false),
    ]
    .into_iter()
    .enumerate()
    {
        let (name, rules) = (format!("p{number}"), format!(r#"agent "a" {{ policy = "read" }} {rules}"#));
        world.put_acl("policy", json!({"Name": name, "Rules": rules}));
        let token = Token::of(&world.put_acl("token", json!({"Policies": [{"Name": name}]})));
        let report = examine(&mut world, A, &token.secret);
        let found = finding(&report, "store-requests");
        assert_eq!(found["members"] == json!(["b"]), is_named, "{report}");
        assert_eq!(found.to_string().contains("No cluster leader"), has_details, "{report}");
        assert_eq!(finding(&report, "tokens-stale").is_object(), has_details, "{report}");
        assert!(report["unchecked"].to_string().contains("lacks agent:read"), "{report}");
    }
}

#[test]
fn a_member_that_hangs_is_named_as_not_checked() {
    let mut world = cluster(json!({}));
    world.set_paused(B, true);
    let (start, report) = (world.shared.now(), examine(&mut world, A, ROOT));
    assert!(report["unchecked"].to_string().contains("on b (no valid response"), "{report}");
    assert!(world.shared.now() - start < secs(5));
}

#[test]
fn a_member_that_has_joined_but_cannot_sync_is_a_problem() {
    let mut world = cluster(json!({"agent_recovery_token": "recovery"}));
    world.crash(B);
    world.isolate(&[B]);
    world.come_back(B);
    world.run(secs(10));
    assert!(finding(&examine(&mut world, B, "recovery"), "not-ready").is_null(), "`join` is the cause");
    world.heal();
    world.set_round_trip(B, secs(2));
    world.eventually("b joins", |it| it.get(B, "/v1/agent/members?token=recovery").json()[1].is_object());
    let report = examine(&mut world, B, "recovery");
    assert_eq!(finding(&report, "not-ready")["members"], json!(["b"]), "{report}");
    world.heal();
    world.run(secs(30));
    assert!(finding(&examine(&mut world, A, ROOT), "not-ready").is_null());
}

#[test]
fn the_text_of_a_failed_reload_stays_on_its_host() {
    let mut world = cluster(json!({}));
    world.hosts[B].config["confidential"] = true.into();
    world.write_config(B);
    assert_eq!(world.put(B, &format!("/v1/agent/reload?token={ROOT}"), "").status, 500);
    for host in [A, B] {
        let report = examine(&mut world, host, ROOT);
        assert_eq!(finding(&report, "reload-failed")["members"], json!(["b"]));
        assert_eq!(report.to_string().contains("confidential"), host == B, "{report}");
    }
}

#[test]
fn an_agent_with_an_old_gossip_key_is_not_told_to_remove_a_server() {
    let settings = json!({"agent_recovery_token": "recovery"});
    for mut world in [cluster(settings.clone()), replicated_cluster(settings)] {
        world.hosts[B].config["encrypt_key"] = "AAECAwQFBgcICQoLDA0ODw==".into();
        world.crash_and_restart(B);
        let report = examine(&mut world, B, "recovery").to_string();
        assert!(report.contains("may be healthy") && report.contains("gossip key"), "{report}");
        assert!(!report.contains("force-leave"), "{report}");
    }
}

#[test]
fn an_outage_is_not_repeated_for_every_member() {
    let mut world = replicated_cluster(json!({}));
    REPLICAS[1..].iter().for_each(|it| world.crash(*it));
    world.run(secs(20));
    let report = examine(&mut world, A, ROOT);
    assert!(
        finding(&report, "store-leaderless").is_object() && finding(&report, "store-requests").is_null(),
        "{report}"
    );
}

#[test]
#[ignore = "takes minutes without optimization; .ci/long runs it"]
fn a_large_cluster_is_checked_in_bounded_time_even_if_most_members_hang() {
    let mut world = cluster(json!({}));
    let client = json!({"retry_join": [world.address(HOST)], "default_token": "revoked"});
    let clients = Vec::from_iter((0..100).map(|number| world.add(&format!("c{number}"), client.clone())));
    world.start_all();
    world.run(secs(15));
    let report = examine(&mut world, A, ROOT);
    assert_eq!(finding(&report, "default-token")["members"].as_array().unwrap().len(), 100, "{report}");
    clients.iter().for_each(|it| world.set_paused(*it, true));
    let (start, report) = (world.shared.now(), examine(&mut world, A, ROOT));
    assert!(report["unchecked"].to_string().contains("and 92 more"), "{report}");
    assert!(world.shared.now() - start < secs(8));
}
