//! Restores that are interrupted, offline, or into another datacenter.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::helpers::{backup, contents, entry, lock, noise, set_key};
use crate::support::wait::until;
use crate::support::{Agent, Host, Http as _, Output, own_addr, shell, tidings};

fn add_query(agent: &Agent, name: &str) {
    agent.post("/v1/query", json!({"Name": name, "Service": {"Service": "web"}})).send().ok();
}

fn wait_for_queries(agent: &Agent, expected: &[&str]) {
    agent.get("/v1/query").until(|response| {
        let all = response.json();
        all.as_array().unwrap().iter().map(|it| it["Name"].as_str().unwrap()).eq(expected.iter().copied())
    });
}

/// Restores into a data directory. No agent listens at the address that the command gets.
fn restore_offline(data: &Path, file: &Path) -> Output {
    let restore = tidings("restore").arg(format!("-data-dir={}", data.display())).arg(file);
    restore.env("TIDINGS_HTTP_ADDR", own_addr().to_string()).run_in_process()
}

fn files_in(dir: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let paths = fs::read_dir(dir).unwrap().map(|it| it.unwrap().path());
    paths.map(|path| (path.clone(), fs::read(path).ok())).collect()
}

#[test]
fn a_restore_finishes_after_the_forwarding_agent_has_died() {
    let host = Agent::named("host").store().start();
    let other = Agent::named("other").data_dir().arg(format!("-join={}", host.gossip())).start();
    // Enough for the restore to take a while.
    (0..20).for_each(|n| set_key(&host, &format!("large/{n}"), noise(450_000)));
    add_query(&host, "old");
    let (file, expected) = (host.path("store.snap"), contents(&host));
    backup(&host, &file);
    host.delete("/v1/kv/?recurse").send();
    add_query(&host, "new");

    let restore = other.command("restore").arg(&file);
    let client = std::thread::spawn(move || restore.run_in_process());
    host.wait_for("Restoring a backup", 1);
    other.signal("KILL");
    host.wait_for("Restored the backup", 1);
    assert!(contents(&host) == expected);
    wait_for_queries(&host, &["old"]);
    let output = client.join().unwrap();
    assert!(output.is_success() || output.stderr.contains("Run the restore again"), "{output}");
}

#[test]
fn an_offline_restore_creates_a_store_or_rolls_one_back() {
    let dir = tempfile::tempdir().unwrap();
    let mut old = Agent::named("old").store().dir(&dir).start();
    set_key(&old, "kept", "1");
    add_query(&old, "saved");
    old.put(&format!("/v1/txn?above={}", 1_u64 << 50), "[]").send();
    let (file, expected) = (dir.path().join("store.snap"), contents(&old));
    backup(&old, &file);
    set_key(&old, "added", "1");
    add_query(&old, "added");
    let (holder, token) = lock(&old, "job", "release");
    old.kill();

    let data = dir.path().join("new");
    fs::create_dir(&data).unwrap();
    // Only root can do this.
    let _ = chown(&data, Some(12345), Some(12345));
    let output = restore_offline(&data, &file).succeeds().without_stderr();
    assert!(output.stdout.starts_with("Restored "), "{output}");
    for path in files_in(&data).keys() {
        assert_eq!(fs::metadata(path).unwrap().uid(), fs::metadata(&data).unwrap().uid(), "{path:?}");
    }
    let new = Agent::named("new").store().dir(&dir).start();
    assert_eq!(contents(&new), expected);
    wait_for_queries(&new, &["saved"]);
    assert!(lock(&new, "job", "release").1 > 1 << 50);

    restore_offline(&dir.path().join("old"), &file).succeeds();
    old.start();
    assert_eq!((entry(&old, "added"), &entry(&old, "job")["Session"]), (Value::Null, &json!(holder)));
    wait_for_queries(&old, &["saved"]);
    assert!(lock(&old, "next", "release").1 > token);
}

#[test]
fn an_offline_restore_that_fails_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::named("alpha").store().dir(&dir).start();
    set_key(&agent, "large", noise(100_000));
    let (file, cut) = (dir.path().join("store.snap"), dir.path().join("cut.snap"));
    backup(&agent, &file);
    fs::write(&cut, &fs::read(&file).unwrap()[..50_000]).unwrap();
    let (data, missing) = (dir.path().join("alpha"), dir.path().join("missing"));
    restore_offline(&data, &file).fails_with(1).stderr_has("in use by another agent");
    drop(agent);

    let before = files_in(&data);
    for target in [data.clone(), missing.join("data")] {
        restore_offline(&target, &cut).fails_with(1).stderr_has("damaged or incomplete");
        // A limit on the size of files stands in for a full disk.
        let script = r#"trap '' XFSZ; ulimit -f 8; exec "$TIDINGS" restore -data-dir="$1" "$2""#;
        shell(script).arg(&target).arg(&file).fails_with(1).stderr_has("file too large");
        assert!(files_in(&data) == before && !missing.exists());
    }
    fs::write(data.join("store.log"), "another program's file").unwrap();
    let before = files_in(&data);
    restore_offline(&data, &file).fails_with(1);
    assert!(files_in(&data) == before);
}

#[test]
fn a_restore_into_another_datacenter_prints_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let tokyo = Agent::named("tokyo").store().arg("-datacenter=tokyo").start();
    let paris = Agent::named("paris").store().dir(&dir).arg("-datacenter=paris").start();
    let file = dir.path().join("store.snap");
    assert_eq!(backup(&tokyo, &file)["Datacenter"], "tokyo");
    tokyo.command("restore").arg(&file).run_in_process().without_stderr();
    let online = paris.command("restore").arg(&file).run_in_process();
    drop(paris);
    for output in [online, restore_offline(&dir.path().join("paris"), &file)] {
        let expected = "Warning: the backup is from datacenter \"tokyo\", but was restored into \"paris\"\n";
        assert_eq!(output.succeeds().stderr, expected);
    }
    // A new directory has no datacenter until its agent starts.
    restore_offline(&dir.path().join("new"), &file).without_stderr();
    let agent = Agent::named("new").store().dir(&dir).arg("-datacenter=paris").start();
    agent.wait_for("is from datacenter \"tokyo\", but this agent is in \"paris\"", 1);
}

#[test]
fn a_restored_server_is_not_healthy_until_its_clients_have_found_it() {
    let (old, host) = (Agent::named("old").store().start(), Host::own());
    let (file, seed) = (old.path("store.snap"), format!("-retry-join={}", host.addr(7946)));
    backup(&old, &file);
    let mut new = Agent::named("new").on(host).store().arg(&seed).build();
    restore_offline(&new.path("new"), &file).succeeds();
    new.start();
    new.command("doctor").fails_with(1).stdout_has("no other member has found it yet");
    new.command("force-leave old").fails_with(1).stderr_has("knows no other member yet");
    let client = Agent::named("client").fixed_addresses().arg(&seed).start();
    until("the finding ends", || new.command("doctor").run().is_success());
    assert!(!new.command("force-leave old").fails_with(1).stderr.contains("knows no other member"));
    client.command("leave").succeeds();
    new.restart("TERM");
    assert!(!new.command("doctor").run().stdout.contains("restored store"));
}
