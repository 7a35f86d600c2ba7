//! Input that is accepted as in Consul, and input that must not be ignored silently.

use std::fs;

use serde_json::json;

use crate::support::{Agent, Http as _, assert_contains, needs, tidings};

const CHECK: &str = "agent -bind=127.0.0.1 -check-config";

#[test]
fn leave_stops_no_agent_if_only_a_variable_names_another_host() {
    needs!(MANY_IPS);
    let [mut a, mut b] = ["a", "b"].map(|name| Agent::named(name).fixed_addresses().start());
    let (http, rpc) = (b.http().to_string(), a.rpc().to_string());
    for variables in [
        &[("TIDINGS_HTTP_ADDR", &*http)][..],
        &[("CONSUL_HTTP_ADDR", &http)],
        &[("TIDINGS_RPC_AUTH", "key"), ("CONSUL_HTTP_ADDR", &http)],
    ] {
        for line in ["leave", "leave -token=t"] {
            let printed = tidings(line).envs(variables.iter().copied()).fails_with(1).text();
            assert_contains(&printed, &["-http-addr=", "-rpc-addr="]);
        }
    }
    for line in ["members", "leave"] {
        let printed =
            tidings(line).env("CONSUL_HTTP_ADDR", &http).env("SERF_RPC_ADDR", &rpc).succeeds().text();
        assert_contains(&printed, &[&format!("Warning: this command uses RPC at {rpc}")]);
    }
    a.end().succeeds();
    assert!(b.is_running());
}

#[test]
fn the_spellings_of_consul_are_accepted() {
    let host = Agent::named("a")
        .fixed_addresses()
        .file("empty.json", "\n")
        .flags("-log-level=ERROR -node-meta=a:b=c -node-meta=d=e:f -config-file=empty.json")
        .start();
    host.wait_for("'empty.json' has no settings", 1);
    let meta = &host.get("/v1/agent/self").send().json()["Meta"];
    assert_eq!([&meta["a"], &meta["d"]], ["b=c", "e:f"]);

    host.put(
        "/v1/catalog/register",
        json!({"Node": "x", "SkipNodeUpdate": true, "Check": {"CheckID": "c", "Name": "c"}}),
    )
    .send()
    .ok();
    assert_eq!(host.get("/v1/catalog/node/x").send().json()["Node"]["Address"], "");
    for verb in ["get", "set"] {
        let result = host
            .put("/v1/txn", json!([{"Check": {"Verb": verb, "Check": {"Node": "x", "CheckID": "c"}}}]))
            .send()
            .ok()
            .json();
        assert_eq!(result["Results"][0]["Check"]["ServiceTags"], json!([]));
    }
}

#[test]
fn all_unknown_flags_get_advice_at_once() {
    let printed = tidings(CHECK).line("-server -client 0.0.0.0 -node=a -ca-file=ca.pem").fails_with(1).text();
    assert!(printed.lines().count() < 8, "{printed}");
    assert_contains(
        &printed,
        &["has no servers", "use -http-addr and -dns-addr", "use -http-client-ca-file"],
    );
    let printed = tidings("members -ca-path ca.pem -detaled").run().text();
    assert_contains(&printed, &["did you mean -http-ca-file?\n", "did you mean -detailed?"]);
}

#[test]
fn files_that_disagree_on_any_setting_cause_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let a = json!({"bind": "127.0.0.1:1", "advertise": "127.0.0.1:1", "domain": "a", "leave_on_terminate": true, "protocol": 4,
        "tags": {"x": "1", "y": "1"}, "timings": {"suspicion": {"mult": 5}}, "retry_interval": "60s", "recursors": ["127.0.0.1"]});
    let b = json!({"bind": "127.0.0.1:2", "advertise": "127.0.0.1:2", "domain": "b", "leave_on_terminate": false, "protocol": 5,
        "tags": {"x": "2", "z": "1"}, "timings": {"suspicion": {"mult": 6}}, "retry_interval": "1m", "recursors": ["127.0.0.2"]});
    fs::write(dir.path().join("a.json"), a.to_string()).unwrap();
    fs::write(dir.path().join("b.json"), b.to_string()).unwrap();
    let printed = tidings("agent -check-config -config-dir=.").dir(&dir).run().text();
    let warnings = printed.lines().filter(|line| line.contains("has different values"));
    let keys: Vec<_> = warnings.filter_map(|line| line.split('\'').nth(1)).collect();
    assert_eq!(
        keys,
        ["advertise", "bind", "domain", "leave_on_terminate", "protocol", "tags.x", "timings.suspicion.mult"]
    );
}

#[test]
fn ignored_input_is_named_in_a_warning() {
    let store = Agent::named("a").fixed_addresses().store().start();
    let host = Agent::named("b")
        .fixed_addresses()
        .arg(format!("-join=exec=echo '<none>' {}", store.gossip()))
        .start();
    host.wait_for("Skipping <none>", 1);
    host.wait_until_ready();
    let check = json!({"Name": "c", "TCP": host.http(), "UDP": host.http(), "Interval": "1h"});
    for (path, body, warning) in [
        ("/v1/session/create", json!({"Behaviour": "delete"}), r#""Behaviour" is not a field"#),
        ("/v1/agent/service/register", json!({"Name": "web", "Check": check}), "UDP is ignored"),
        ("/v1/agent/check/register", check, "UDP is ignored"),
    ] {
        assert!(host.put(path, &body).send().ok().headers["x-tidings-warning"].contains(warning), "{path}");
    }
    host.command("members -status=faild").run().stderr_has("-status=faild matches none");
    host.command("members -status=fail.*|left").run().without_stderr();
    host.command("sync nobody").run().stderr_has(r#"ignoring "nobody""#);
}

#[test]
fn a_secret_in_an_assignment_or_a_header_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    for (prefix, expected) in [
        ("", 0),
        ("NAME=", 1),
        ("export A_B=", 1),
        ("token = ", 1),
        ("Bearer ", 1),
        ("Authorization: bearer ", 1),
    ] {
        let create = tidings("token create -stdin -policy=global-management t").dir(&dir);
        let output = create.stdin(format!("{prefix}AAECAwQFBgcICQoLDA0ODw==\n")).run();
        assert_eq!(output.code(), expected, "{prefix}");
    }
}

#[test]
fn an_unresolvable_seed_is_a_problem_only_if_there_is_no_other() {
    for (other, expected) in [("", 1), ("-join=127.0.0.1:1", 0)] {
        let printed = tidings(CHECK).arg("-join=seed.invalid").line(other).run().exits_with(expected).text();
        assert_contains(&printed, &["seed.invalid"]);
    }
}
