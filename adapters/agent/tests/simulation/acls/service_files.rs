//! Services in configuration files that have a `token`.

use serde_json::{Value, json};

use super::{A, B, HOST, ROOT, Token, cluster};
use crate::harness::{World, millis, secs};

const SECRET: &str = "5e000000-1111-4222-8333-444455556666";

fn define(world: &mut World, name: &str, token: Value) {
    world.hosts[B].config["service"] =
        json!({"id": "id", "name": name, "token": token, "check": {"ttl": "1h"}});
    world.reload(B);
}

/// Checks whether another agent finds the service, and what its own agent reports.
#[track_caller]
fn expect(world: &mut World, name: &str, is_published: bool, problem: Option<&str>) {
    world.run(secs(3));
    let found = world.get(A, &format!("/v1/health/service/{name}")).json();
    assert_eq!(found[0]["Checks"].as_array().map(Vec::len), is_published.then_some(2), "{found}");
    let problems = world.get(B, "/v1/agent/problems").json().to_string();
    assert!(problem.map_or(problems == "[]", |it| problems.contains(it)), "{problems}");
}

#[test]
fn a_token_is_needed_to_publish_a_service_but_not_to_keep_it() {
    let mut world = cluster(json!({"default_token": ROOT}));
    for token in [json!(7), json!(SECRET)] {
        define(&mut world, "web", token);
        world.crash_and_restart(B);
        expect(&mut world, "web", false, Some("not registered, because its token is unknown"));
    }
    let token = json!({"SecretID": SECRET, "ServiceIdentities": [{"ServiceName": "web"}]});
    let token = Token::of(&world.put_acl("token", token));
    expect(&mut world, "web", true, None);

    define(&mut world, "db", SECRET.into());
    expect(&mut world, "db", false, Some("lacks service:write"));
    expect(&mut world, "web", false, Some("lacks service:write"));

    define(&mut world, "web", SECRET.into());
    world.delete_acl(&token.path);
    world.crash_and_restart(B);
    expect(&mut world, "web", true, Some("registered, although"));
    assert_eq!(world.count_logged(B, SECRET), 0);
}

#[test]
fn a_new_service_waits_for_the_store_to_check_its_token() {
    let mut world = cluster(json!({"default_token": ROOT}));
    let token = world.management_token();
    world.crash(HOST);
    define(&mut world, "web", token.secret.into());
    world.run(secs(10));
    expect(&mut world, "web", false, Some("cannot be checked"));
    world.crash_and_restart(HOST);
    expect(&mut world, "web", true, None);
}

#[test]
fn an_invalid_token_is_only_reported_in_audit_mode_or_without_a_data_directory() {
    for (key, value) in [("access", json!({"api": true, "enforce": false})), ("data_dir", json!(""))] {
        let mut world = cluster(json!({"default_token": ROOT}));
        world.hosts[B].config[key] = value;
        world.crash_and_restart(B);
        define(&mut world, "web", SECRET.into());
        expect(&mut world, "web", true, Some("registered, although"));
    }
}

#[test]
fn a_reload_either_registers_the_service_or_warns() {
    let mut world = cluster(json!({"default_token": ROOT}));
    world.set_round_trip(B, millis(300));
    for (secret, is_valid) in [(SECRET.to_owned(), false), (world.management_token().secret, true)] {
        world.hosts[B].config["service"] = json!({"name": "web", "token": secret});
        world.write_config(B);
        let reply = format!("{:?}", world.put(B, "/v1/agent/reload", ""));
        assert_eq!(reply.contains("is not registered"), !is_valid, "{reply}");
        assert_eq!(world.get(B, "/v1/agent/service/web").status, if is_valid { 200 } else { 404 });
    }
}
