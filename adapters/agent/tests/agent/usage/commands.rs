//! What `maint`, `register`, `kv list`, `backup` and `top` do and print, against a real agent.

use serde_json::{Value, json};

use super::{assert_fits_80_columns, run_with};
use crate::support::Agent;
use crate::support::access::{config, secret};
use crate::support::web::request;
use crate::support::{own_addr, start_tidings, until};

impl Agent {
    fn with_store(config: &Value) -> Agent {
        Agent::start(config, &[&format!("-rpc-addr={}", own_addr()), "-store", "-data-dir=data"])
    }

    fn run(&self, words: &[&str]) -> (u8, String, String) {
        run_with(
            words,
            &[("TIDINGS_HTTP_ADDR", &self.http.to_string()), ("TIDINGS_RPC_ADDR", &self.rpc().to_string())],
        )
    }

    /// Runs a command that must succeed, and returns its stdout.
    #[track_caller]
    fn stdout(&self, words: &[&str]) -> String {
        let (status, stdout, stderr) = self.run(words);
        assert_eq!(status, 0, "{words:?}: {stdout}{stderr}");
        stdout
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).to_str().unwrap().to_owned()
    }

    fn register_file(&self, name: &str, text: &str) -> (u8, String, String) {
        std::fs::write(self.path(name), text).unwrap();
        self.run(&["register", &self.path(name)])
    }
}

/// The expected text is what `consul maint` 1.7.3 prints.
#[test]
fn maint_drains_a_service_or_the_node() {
    let agent = Agent::with_store(&json!({"service": {"id": "web/1", "name": "web"}}));
    let wait_for_passing = |count: usize| {
        until("the number of passing instances changes", || {
            agent.get("/v1/health/service/web?passing").as_array().unwrap().len() == count
        });
    };
    wait_for_passing(1);
    assert_eq!(agent.stdout(&["maint"]), "");
    assert_eq!(
        agent.stdout(&["maint", "-enable", "-service", "web/1", "-reason", "50% done & more"]),
        "Service maintenance is now enabled for \"web/1\"\n"
    );
    wait_for_passing(0);
    assert_eq!(agent.stdout(&["maint", "-enable", "-reason=reboot"]), "Node maintenance is now enabled\n");
    assert_eq!(
        agent.stdout(&["maint"]),
        "Node:\n  Name:   alpha\n  Reason: reboot\n\nService:\n  ID:     web/1\n  Reason: 50% done & more\n\n"
    );
    let listed: Value = serde_json::from_str(&agent.stdout(&["maint", "-format=json"])).unwrap();
    assert_eq!([&listed[0]["Notes"], &listed[1]["ServiceID"]], ["reboot", "web/1"]);
    assert_eq!(agent.stdout(&["maint", "-disable"]), "Node maintenance is now disabled\n");
    assert_eq!(
        agent.stdout(&["maint", "-disable", "-service=web/1"]),
        "Service maintenance is now disabled for \"web/1\"\n"
    );
    wait_for_passing(1);
    assert_eq!(agent.stdout(&["maint"]), "");
    let (status, _, stderr) = agent.run(&["maint", "-enable", "-service=nope"]);
    assert!(status == 1 && stderr.contains("nope"), "{stderr}");
}

#[test]
fn register_accepts_standalone_checks() {
    let agent = Agent::with_store(&json!({}));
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
        assert_eq!(agent.register_file(file, text), (0, expected.to_owned(), String::new()));
    }
    let half = r#"{"service": {"name": "new"}, "check": {"name": "x", "service_id": "nope", "ttl": "1h"}}"#;
    let (status, stdout, stderr) = agent.register_file("e.json", half);
    assert_eq!((status, stdout.as_str()), (1, ""));
    assert!(stderr.ends_with("no service with the ID \"nope\"; nothing was registered\n"), "{stderr}");
    let checks = agent.get("/v1/agent/checks");
    let owners = ["disk", "memory", "ping", "service:db"].map(|id| checks[id]["ServiceID"].as_str());
    assert_eq!(owners, ["", "", "web", "db"].map(Some));
}

#[test]
fn register_accepts_ipv6_and_warns_about_other_addresses_with_colons() {
    let agent = Agent::with_store(&json!({}));
    assert_eq!(agent.run(&["register", "-name=web", "-address=fd00::1:80"]).2, "");
    assert_eq!(agent.get("/v1/agent/service/web")["Address"], "fd00::1:80");
    let (status, _, stderr) = agent.run(&["register", "-name=web", "-address=[fd00::1]"]);
    assert!(status == 0 && stderr.contains("without brackets"), "{stderr}");
    let (status, _, stderr) = agent.register_file("a.json", r#"{"name": "web", "address": "x:80"}"#);
    assert!(status == 0 && stderr.starts_with("Warning: ") && stderr.contains("includes a port"), "{stderr}");
}

#[test]
fn listing_keys_without_permission_fails() {
    let agent = Agent::with_store(&config(&[("app", r#"key_prefix "app/" { policy = "write" }"#)]));
    let token = format!("-token={}", secret("app"));
    agent.stdout(&["kv", "put", &token, "app/a", "1"]);
    for command in
        [&["kv", "list"][..], &["kv", "get", "-keys"], &["kv", "get", "-recurse"], &["kv", "export"]]
    {
        for rest in [&[][..], &["app/"], &[&token, "other/"]] {
            let (status, stdout, stderr) = agent.run(&[command, rest].concat());
            assert_eq!((status, stdout.as_str()), (1, ""), "{command:?} {rest:?}");
            assert!(stderr.contains("key:read"), "{stderr}");
        }
    }
    assert_eq!(agent.stdout(&["kv", "list", &token]), "app/\n");
    assert_eq!(agent.stdout(&["kv", "list", &token, "app/none"]), "");
    assert_eq!(agent.stdout(&["kv", "get", "-recurse", &token, "app/none"]), "");
}

#[test]
fn backup_and_restore_count_only_kv_keys() {
    let agent = Agent::with_store(&json!({}));
    let create_query = |name: &str| {
        let query = json!({"Name": name, "Service": {"Service": "web"}}).to_string();
        assert_eq!(request(agent.http, "POST", "/v1/query", &query).status, 200);
    };
    let (file, other_dir) = (agent.path("store.snap"), format!("-data-dir={}", agent.path("other")));
    agent.stdout(&["kv", "put", "a", "1"]);
    create_query("saved");
    assert!(agent.stdout(&["backup", &file]).starts_with("Saved 1 key at index "));
    assert!(agent.stdout(&["restore", "-check", &file]).starts_with("The backup is intact: 1 key at "));
    assert!(agent.stdout(&["restore", &other_dir, &file]).ends_with(": 1 written, 0 deleted\n"));
    agent.stdout(&["kv", "put", "b", "2"]);
    create_query("later");
    assert!(agent.stdout(&["restore", &file]).ends_with(": 0 written, 1 deleted\n"));
    until("only the saved query is left", || {
        agent.get("/v1/query").as_array().unwrap().iter().map(|query| &query["Name"]).eq([&json!("saved")])
    });
}

#[test]
fn errors_do_not_print_control_characters() {
    let agent = Agent::with_store(&json!({}));
    let file = agent.path("store.snap");
    agent.stdout(&["backup", &file]);
    // No file can be created below a regular file.
    let odd = format!("{file}/\u{1b}[2J\r/x");
    let data_dir = format!("-data-dir={odd}");
    for words in
        [&["backup", &odd][..], &["restore", &odd], &["restore", &data_dir, &file], &["register", &odd]]
    {
        let (status, _, stderr) = agent.run(words);
        assert!(status == 1 && stderr.contains(r"\x1b[2J\r"), "{words:?}: {stderr:?}");
        assert!(!stderr.trim_end().contains(char::is_control), "{words:?}: {stderr:?}");
    }
}

#[test]
fn top_fits_80_columns_and_says_that_the_agent_is_healthy() {
    let agent = Agent::with_store(&json!({}));
    let words = ["top", "-interval=100ms", &format!("-rpc-addr={}", agent.rpc())].map(str::to_owned);
    let (status, page) = start_tidings(agent.dir.path(), &words).end();
    assert!(status == Some(0) && page.contains("agent health: healthy (score 0; "), "{page}");
    assert_fits_80_columns(&page);
}
