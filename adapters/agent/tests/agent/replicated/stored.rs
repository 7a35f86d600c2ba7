//! What a replicated store of 0.3.0 or later left on disk is served completely.

use std::fs;
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;
use tidings_core::log;
use tidings_core::store::log::{Run, decode_runs};

use super::Replicas;
use crate::cluster::member;
use crate::support::Http as _;

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored");

fn copy_of(release: &str, data_dirs: &[&str]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    for name in data_dirs {
        fs::create_dir(dir.path().join(name)).unwrap();
        for file in fs::read_dir(Path::new(STORED).join(release).join(name)).unwrap().map(Result::unwrap) {
            fs::copy(file.path(), dir.path().join(name).join(file.file_name())).unwrap();
        }
    }
    dir
}

fn recorded(release: &str, name: &str) -> Value {
    serde_json::from_slice(&fs::read(format!("{STORED}/{release}/answers/{name}.json")).unwrap()).unwrap()
}

#[test]
fn replicas_serve_the_store_and_restore_the_backup_of_0_3_0() {
    serve_the_store_and_restore_the_backup("0.3.0");
}

#[test]
fn replicas_serve_the_store_and_restore_the_backup_of_0_4_0() {
    serve_the_store_and_restore_the_backup("0.4.0");
}

#[test]
fn replicas_serve_the_store_and_restore_the_backup_of_0_5_0() {
    serve_the_store_and_restore_the_backup("0.5.0");
}

#[test]
fn replicas_serve_the_store_and_restore_the_backup_of_0_6_0() {
    serve_the_store_and_restore_the_backup("0.6.0");
}

#[test]
fn a_replica_takes_back_a_rename_that_0_6_0_did_not_finish() {
    // `a` has accepted the name `d`. Without `b`, `c` gets its name back only by withdrawing that claim.
    let mut cluster = Replicas::new(copy_of("0.6.0/renaming", &["a", "c"]), member("client"));
    ["a", "c"].iter().for_each(|name| cluster.start(name, "-store=3"));
    cluster.write_key("app/name", "changed");
}

#[test]
fn replicas_remember_a_rename_and_the_autopilot_setting_of_0_5_0() {
    remember_a_rename_and_the_autopilot_setting("0.5.0");
}

#[test]
fn replicas_remember_a_rename_and_the_autopilot_setting_of_0_6_0() {
    remember_a_rename_and_the_autopilot_setting("0.6.0");
}

fn remember_a_rename_and_the_autopilot_setting(release: &str) {
    // Without `b`, the new name of `c` could not be accepted again.
    let mut cluster = Replicas::new(copy_of(release, &["a", "c"]), member("client"));
    ["a", "c"].iter().for_each(|name| cluster.start(name, "-store=3"));
    cluster.write_key("app/name", "changed");
    let autopilot = cluster.client().get("/v1/operator/autopilot/configuration").until_served();
    assert_eq!(autopilot.json()["CleanupDeadServers"], false);
}

fn serve_the_store_and_restore_the_backup(release: &str) {
    let mut cluster = Replicas::new(copy_of(release, &["a", "b", "c", "other"]), member("client"));
    cluster.start("other", "");
    ["a", "b", "c"].iter().for_each(|name| cluster.start(name, "-store=3"));
    cluster.healthy();
    for (path, name) in [("/v1/kv/?recurse", "keys"), ("/v1/session/list", "sessions")] {
        assert_eq!(cluster.client().get(path).until_served().json(), recorded(release, name));
    }
    cluster.client().get("/v1/query").until(|response| response.json() == recorded(release, "queries"));

    cluster.write_key("app/name", "changed");
    let backup = fs::read(format!("{STORED}/{release}/backup.snap")).unwrap();
    cluster.client().put("/v1/snapshot", backup).send().ok();
    assert_eq!(cluster.read_key("app/name"), "shop");
}

#[test]
fn an_agent_remembers_the_store_queries_and_checks_of_0_3_0() {
    remember_the_store_queries_and_checks("0.3.0");
}

#[test]
fn an_agent_remembers_the_store_queries_and_checks_of_0_4_0() {
    remember_the_store_queries_and_checks("0.4.0");
}

#[test]
fn an_agent_remembers_the_store_queries_and_checks_of_0_5_0() {
    remember_the_store_queries_and_checks("0.5.0");
}

#[test]
fn an_agent_remembers_the_store_queries_and_checks_of_0_6_0() {
    remember_the_store_queries_and_checks("0.6.0");
}

fn remember_the_store_queries_and_checks(release: &str) {
    let dir = copy_of(release, &["other"]);
    let agent = member("other").dir(&dir).start();
    assert_eq!(agent.get("/v1/query").send().json(), recorded(release, "queries"));
    assert_eq!(agent.get("/v1/kv/app/name").send().status, 500, "501 would mean that there is no store");
    let checks = agent.get("/v1/agent/checks").send().json();
    assert_eq!([&checks["udp"]["Type"], &checks["tls"]["Type"]], ["udp", "tcp"]);
    let services = agent.get("/v1/agent/services").send().json();
    assert_eq!(services["web"]["Port"], 443);
    assert!(services.get("from-file").is_none(), "its file is not configured");
}

#[test]
fn a_service_that_a_client_registered_with_0_4_0_outlives_an_identical_definition_in_a_file() {
    let dir = copy_of("0.4.0", &["other"]);
    let agent = member("other").dir(&dir).start();
    let services = agent.get("/v1/agent/services").send().json();
    assert_eq!(Vec::from_iter(services.as_object().unwrap().keys()), ["from-both", "web"]);
}

#[test]
fn a_range_delete_of_0_6_0_is_decoded() {
    let record = fs::read(format!("{STORED}/0.6.0/range-record")).unwrap();
    let file = [&log::HEADER[..], &record].concat();
    let Some(log::Entry::Put { value, .. }) = log::replay(&file).entries().next() else {
        panic!("no record")
    };
    // Each item is a kind and an entry that ends with a piece of the commit.
    let (mut items, mut commit) = (value, log::HEADER.to_vec());
    while let Ok(item) = rmpv::decode::read_value(&mut items) {
        commit.extend(item.as_array().and_then(|it| it.last()?.as_slice()).unwrap_or_default());
    }
    let commits = decode_runs(&commit.into()).unwrap();
    let [(_, runs)] = &commits[..] else { panic!("expected one commit") };
    let [Run::Range(keys)] = &runs[..] else { panic!("expected one range") };
    assert_eq!(*keys, "t/1000/100".into()..="t/2024/227".into());
}
