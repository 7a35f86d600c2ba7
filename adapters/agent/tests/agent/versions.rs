//! The version and commit of this agent, and those of other members.

use std::ffi::OsString;
use std::fs;
use std::net::SocketAddr;

use serde_json::{Value, json};
use tidings_agent_daemon::agent::COMMIT;
use tidings_test_support::wait::poll;

use crate::support::recordings::start;
use crate::support::web::request;
use crate::support::{Process, own_addr, start_alpha};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The commit as `tidings version` prints it.
pub(crate) fn commit() -> &'static str {
    if COMMIT.is_empty() { "unknown" } else { COMMIT }
}

/// What a successful command prints, and its warnings.
fn run(words: &[&str]) -> (String, String) {
    let (words, mut stdout, mut stderr) = (words.iter().map(OsString::from), Vec::new(), Vec::new());
    assert_eq!(tidings::cli::run(&words.collect::<Vec<_>>(), &|_| None, &mut stdout, &mut stderr), 0);
    (String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

fn members(agent: &Process, flags: &[&str]) -> (String, String) {
    let rpc = format!("-rpc-addr={}", agent.shown::<SocketAddr>("RPC addr"));
    run(&[&["members", &rpc], flags].concat())
}

#[test]
fn every_member_with_a_catalog_shows_its_version() {
    assert_eq!(run(&["version"]).0.lines().last().unwrap(), format!("Commit: {}", commit()));
    let dir = tempfile::tempdir().unwrap();
    let rpc = || format!("-rpc-addr={}", own_addr());
    let (one, http) = start(dir.path(), "one", &[&rpc()]);
    let own = &request(http, "GET", "/v1/agent/self", "").json();
    assert_eq!(own["Config"]["TidingsCommit"], COMMIT);
    let join = format!("-join=127.0.0.1:{}", own["Member"]["Port"]);
    let (two, _) = start(dir.path(), "two", &[&join]);
    let plain = start_alpha(dir.path(), &[&join, &rpc()]);

    let version = if COMMIT.is_empty() { VERSION.to_owned() } else { format!("{VERSION} ({COMMIT})") };
    let expected = json!({"alpha": null, "one": version, "two": version});
    poll(|| {
        if request(http, "GET", "/v1/control/versions", "").json()["versions"] == expected {
            Ok(())
        } else {
            Err(members(&one, &["-detailed"]).0)
        }
    });
    let nodes = &request(http, "GET", "/v1/agent/overview", "").json()["Nodes"];
    for (name, version) in expected.as_object().unwrap() {
        let name_flag = format!("-name={name}");
        let end = format!("Range: [2, 5]  Version: {}\n", version.as_str().unwrap_or("unknown"));
        assert!(members(&one, &["-detailed", &name_flag]).0.ends_with(&end), "{name}");
        let listed: Value =
            serde_json::from_str(&members(&one, &["-detailed", "-format=json", &name_flag]).0).unwrap();
        assert_eq!((listed["members"][0].get("version"), &nodes[name]["Version"]), (Some(version), version));
    }
    assert!(!members(&one, &[]).0.contains(VERSION) && !members(&one, &["-format=json"]).0.contains(VERSION));
    let (listed, warning) = members(&plain, &["-detailed"]);
    assert!(listed.ends_with("Range: [2, 5]\n") && warning.contains("-data-dir"), "{listed}{warning}");

    assert!(!(one.printed() + &two.printed()).contains("Failed to announce"));
    // An older release would go on announcing a version that it finds there.
    assert_eq!(request(http, "PUT", "/v1/agent/service/register", r#"{"Name":"web"}"#).status, 200);
    let log =
        String::from_utf8_lossy(&fs::read(dir.path().join("one/registrations.log")).unwrap()).into_owned();
    assert!(log.contains("web") && !log.contains("tidings-version"));
}
