//! The version and commit of this agent, and those of other members.

use std::fs;

use serde_json::json;
use tidings_agent_daemon::agent::COMMIT;

use crate::support::{Agent, Http as _, tidings};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The commit as `tidings version` prints it.
pub(crate) fn commit() -> &'static str {
    if COMMIT.is_empty() { "unknown" } else { COMMIT }
}

#[test]
fn every_member_with_a_catalog_shows_its_version() {
    let printed = tidings("version").run_in_process().succeeds().stdout;
    assert_eq!(printed.lines().last().unwrap(), format!("Commit: {}", commit()));
    let one = Agent::named("one").data_dir().start();
    let own = &one.get("/v1/agent/self").send().json();
    assert_eq!(own["Config"]["TidingsCommit"], COMMIT);
    let join = format!("-join=127.0.0.1:{}", own["Member"]["Port"]);
    let two = Agent::named("two").data_dir().arg(&join).start();
    let plain = Agent::named("alpha").without("-http-addr").arg(&join).start();

    let version = if COMMIT.is_empty() { VERSION.to_owned() } else { format!("{VERSION} ({COMMIT})") };
    let expected = json!({"alpha": null, "one": version, "two": version});
    one.get("/v1/control/versions").until(|it| it.json()["versions"] == expected);
    let nodes = &one.get("/v1/agent/overview").send().json()["Nodes"];
    for (name, version) in expected.as_object().unwrap() {
        let members = one.command(&format!("members -detailed -name={name}"));
        let end = format!("Range: [2, 5]  Version: {}\n", version.as_str().unwrap_or("unknown"));
        assert!(members.run_in_process().succeeds().stdout.ends_with(&end), "{name}");
        let listed = members.arg("-format=json").run_in_process().succeeds().json();
        assert_eq!((listed["members"][0].get("version"), &nodes[name]["Version"]), (Some(version), version));
    }
    for line in ["members", "members -format=json"] {
        assert!(!one.command(line).run_in_process().succeeds().stdout.contains(VERSION), "{line}");
    }
    let listed = plain.command("members -detailed").run_in_process().succeeds().stderr_has("-data-dir");
    assert!(listed.stdout.ends_with("Range: [2, 5]\n"), "{listed}");

    assert!(!(one.printed() + &two.printed()).contains("Failed to announce"));
    // An older release would go on announcing a version that it finds there.
    one.put("/v1/agent/service/register", r#"{"Name":"web"}"#).send().ok();
    let log = String::from_utf8_lossy(&fs::read(one.path("one/registrations.log")).unwrap()).into_owned();
    assert!(log.contains("web") && !log.contains("tidings-version"));
}
