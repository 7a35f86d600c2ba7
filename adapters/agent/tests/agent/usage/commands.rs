//! What `maint`, `register`, `kv list`, `backup` and `top` do and print, against a real agent.

use serde_json::json;

use super::assert_fits_80_columns;
use crate::support::access::{config, secret};
use crate::support::{Agent, Http as _, Output, tidings};

/// Writes a file, and runs `tidings register` with it.
fn register_file(agent: &Agent, name: &str, text: &str) -> Output {
    agent.write(name, text);
    agent.command("register").arg(agent.path(name)).run_in_process()
}

/// The expected text is what `consul maint` 1.7.3 prints.
#[test]
fn maint_drains_a_service_or_the_node() {
    let agent =
        Agent::named("alpha").store().config(&json!({"service": {"id": "web/1", "name": "web"}})).start();
    let wait_for_passing = |count: usize| {
        agent.get("/v1/health/service/web?passing").until(|it| it.json().as_array().unwrap().len() == count);
    };
    wait_for_passing(1);
    assert_eq!(agent.command("maint").run_in_process().succeeds().stdout, "");
    let enable = agent.command("maint -enable -service web/1 -reason").arg("50% done & more");
    assert_eq!(
        enable.run_in_process().succeeds().stdout,
        "Service maintenance is now enabled for \"web/1\"\n"
    );
    wait_for_passing(0);
    assert_eq!(
        agent.command("maint -enable -reason=reboot").run_in_process().succeeds().stdout,
        "Node maintenance is now enabled\n"
    );
    assert_eq!(
        agent.command("maint").run_in_process().succeeds().stdout,
        "Node:\n  Name:   alpha\n  Reason: reboot\n\nService:\n  ID:     web/1\n  Reason: 50% done & more\n\n"
    );
    let listed = agent.command("maint -format=json").run_in_process().succeeds().json();
    assert_eq!([&listed[0]["Notes"], &listed[1]["ServiceID"]], ["reboot", "web/1"]);
    assert_eq!(
        agent.command("maint -disable").run_in_process().succeeds().stdout,
        "Node maintenance is now disabled\n"
    );
    assert_eq!(
        agent.command("maint -disable -service=web/1").run_in_process().succeeds().stdout,
        "Service maintenance is now disabled for \"web/1\"\n"
    );
    wait_for_passing(1);
    assert_eq!(agent.command("maint").run_in_process().succeeds().stdout, "");
    agent.command("maint -enable -service=nope").run_in_process().fails_with(1).stderr_has("nope");
}

#[test]
fn register_accepts_standalone_checks() {
    let agent = Agent::named("alpha").store().start();
    for (file, text, expected) in [
        ("a.json", r#"{"check": {"name": "disk", "ttl": "1h"}}"#, "Registered check: disk\n"),
        ("b.hcl", "check {\n name = \"memory\"\n ttl = \"1h\"\n}\n", "Registered check: memory\n"),
        (
            "c.json",
            r#"{"Checks": [{"name": "ping", "service_id": "web", "ttl": "1h"}], "service": {"name": "web"}}"#,
            "Registered service: web\nRegistered check: ping\n",
        ),
        ("d.json", r#"{"name": "db", "check": {"ttl": "1h"}}"#, "Registered service: db\n"),
    ] {
        assert_eq!(register_file(&agent, file, text).parts(), (0, expected, ""));
    }
    let half = r#"{"service": {"name": "new"}, "check": {"name": "x", "service_id": "nope", "ttl": "1h"}}"#;
    let Output { stdout, stderr, .. } = register_file(&agent, "e.json", half).fails_with(1);
    assert_eq!(stdout, "");
    assert!(stderr.ends_with("no service with the ID \"nope\"; nothing was registered\n"), "{stderr}");
    let checks = agent.get("/v1/agent/checks").send().json();
    let owners = ["disk", "memory", "ping", "service:db"].map(|id| checks[id]["ServiceID"].as_str());
    assert_eq!(owners, ["", "", "web", "db"].map(Some));
}

#[test]
fn register_accepts_ipv6_and_warns_about_other_addresses_with_colons() {
    let agent = Agent::named("alpha").store().start();
    agent.command("register -name=web -address=fd00::1:80").run_in_process().without_stderr();
    assert_eq!(agent.get("/v1/agent/service/web").send().json()["Address"], "fd00::1:80");
    let output = agent.command("register -name=web -address=[fd00::1]").run_in_process();
    output.succeeds().stderr_has("without brackets");
    let output = register_file(&agent, "a.json", r#"{"name": "web", "address": "x:80"}"#).succeeds();
    assert!(output.stderr_has("includes a port").stderr.starts_with("Warning: "));
}

#[test]
fn listing_keys_without_permission_fails() {
    let rules = config(&[("app", r#"key_prefix "app/" { policy = "write" }"#)]);
    let agent = Agent::named("alpha").store().config(&rules).start();
    let token = format!("-token={}", secret("app"));
    agent.command("kv put").args([&token, "app/a", "1"]).run_in_process().succeeds();
    for line in ["kv list", "kv get -keys", "kv get -recurse", "kv export"] {
        for rest in [&[][..], &["app/"], &[&token, "other/"]] {
            let output = agent.command(line).args(rest).run_in_process().fails_with(1).stderr_has("key:read");
            assert_eq!(output.stdout, "", "{line} {rest:?}");
        }
    }
    assert_eq!(agent.command("kv list").arg(&token).run_in_process().succeeds().stdout, "app/\n");
    assert_eq!(agent.command("kv list").args([&token, "app/none"]).run_in_process().succeeds().stdout, "");
    assert_eq!(
        agent.command("kv get -recurse").args([&token, "app/none"]).run_in_process().succeeds().stdout,
        ""
    );
}

#[test]
fn backup_and_restore_count_only_kv_keys() {
    let agent = Agent::named("alpha").store().start();
    let create_query = |name: &str| {
        agent.post("/v1/query", json!({"Name": name, "Service": {"Service": "web"}})).send().ok();
    };
    let file = agent.path("store.snap").display().to_string();
    let other_dir = format!("-data-dir={}", agent.path("other").display());
    agent.command("kv put a 1").run_in_process().succeeds();
    create_query("saved");
    let saved = agent.command("backup").arg(&file).run_in_process().succeeds();
    assert!(saved.stdout.starts_with("Saved 1 key at index "));
    let checked = agent.command("restore -check").arg(&file).run_in_process().succeeds();
    assert!(checked.stdout.starts_with("The backup is intact: 1 key at "));
    let copied = agent.command("restore").args([&other_dir, &file]).run_in_process().succeeds();
    assert!(copied.stdout.ends_with(": 1 written, 0 deleted\n"));
    agent.command("kv put b 2").run_in_process().succeeds();
    create_query("later");
    let restored = agent.command("restore").arg(&file).run_in_process().succeeds();
    assert!(restored.stdout.ends_with(": 0 written, 1 deleted\n"));
    // Only the saved query is left.
    agent
        .get("/v1/query")
        .until(|it| it.json().as_array().unwrap().iter().map(|query| &query["Name"]).eq([&json!("saved")]));
}

#[test]
fn errors_do_not_print_control_characters() {
    let agent = Agent::named("alpha").store().start();
    let file = agent.path("store.snap").display().to_string();
    agent.command("backup").arg(&file).run_in_process().succeeds();
    // No file can be created below a regular file.
    let odd = format!("{file}/\u{1b}[2J\r/x");
    let data_dir = format!("-data-dir={odd}");
    for words in
        [&["backup", &odd][..], &["restore", &odd], &["restore", &data_dir, &file], &["register", &odd]]
    {
        let stderr =
            agent.command("").args(words).run_in_process().fails_with(1).stderr_has(r"\x1b[2J\r").stderr;
        assert!(!stderr.trim_end().contains(char::is_control), "{words:?}: {stderr:?}");
    }
}

#[test]
fn top_fits_80_columns_and_says_that_the_agent_is_healthy() {
    let agent = Agent::named("alpha").store().start();
    let top = tidings(&format!("top -interval=100ms -rpc-addr={}", agent.rpc()));
    assert_fits_80_columns(&top.succeeds().stdout_has("agent health: healthy (score 0; ").stdout);
}
