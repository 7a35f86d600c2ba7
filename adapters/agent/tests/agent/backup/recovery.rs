//! Restores that are interrupted, offline, or into another datacenter.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use tidings_test_support::wait::poll;

use crate::support::backup::{contents, entry, lock, noise, put, report, run};
use crate::support::recordings::start;
use crate::support::web::request;
use crate::support::{Process, own_addr};

fn add_query(http: SocketAddr, name: &str) {
    let query = json!({"Name": name, "Service": {"Service": "web"}});
    assert_eq!(request(http, "POST", "/v1/query", &query.to_string()).status, 200);
}

fn wait_for_queries(http: SocketAddr, expected: &[&str]) {
    poll(|| {
        let all = request(http, "GET", "/v1/query", "").json();
        if all.as_array().unwrap().iter().map(|it| it["Name"].as_str().unwrap()).eq(expected.iter().copied())
        {
            return Ok(());
        }
        Err(format!("{all}"))
    });
}

fn restore_offline(data: &Path, file: &Path) -> (u8, String, String) {
    run(own_addr(), &["restore", &format!("-data-dir={}", data.display())], file)
}

fn files_in(dir: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let paths = fs::read_dir(dir).unwrap().map(|it| it.unwrap().path());
    paths.map(|path| (path.clone(), fs::read(path).ok())).collect()
}

#[test]
fn a_restore_finishes_after_the_forwarding_agent_has_died() {
    let dir = tempfile::tempdir().unwrap();
    let (host, direct) = start(dir.path(), "host", &["-store"]);
    let (other, http) =
        start(dir.path(), "other", &[&format!("-join={}", host.shown::<String>("Bind addr"))]);
    // Enough for the restore to take a while.
    (0..20).for_each(|n| put(direct, &format!("large/{n}"), noise(450_000)));
    add_query(direct, "old");
    let (file, expected) = (dir.path().join("store.snap"), contents(direct));
    report(direct, &["backup"], &file);
    request(direct, "DELETE", "/v1/kv/?recurse", "");
    add_query(direct, "new");

    let client = std::thread::spawn(move || run(http, &["restore"], &file));
    host.wait_for("Restoring a backup", 1);
    other.signal("KILL");
    host.wait_for("Restored the backup", 1);
    assert!(contents(direct) == expected);
    wait_for_queries(direct, &["old"]);
    let (exit, _, error) = client.join().unwrap();
    assert!(exit == 0 || error.contains("Run the restore again"), "{error}");
}

#[test]
fn an_offline_restore_creates_a_store_or_rolls_one_back() {
    let dir = tempfile::tempdir().unwrap();
    let (old, http) = start(dir.path(), "old", &["-store"]);
    put(http, "kept", "1");
    add_query(http, "saved");
    request(http, "PUT", &format!("/v1/txn?above={}", 1_u64 << 50), "[]");
    let (file, expected) = (dir.path().join("store.snap"), contents(http));
    report(http, &["backup"], &file);
    put(http, "added", "1");
    add_query(http, "added");
    let (holder, token) = lock(http, "job", "release");
    drop(old);

    let data = dir.path().join("new");
    fs::create_dir(&data).unwrap();
    // Only root can do this.
    let _ = chown(&data, Some(12345), Some(12345));
    let (exit, printed, warnings) = restore_offline(&data, &file);
    assert!(exit == 0 && printed.starts_with("Restored ") && warnings.is_empty(), "{printed}{warnings}");
    for path in files_in(&data).keys() {
        assert_eq!(fs::metadata(path).unwrap().uid(), fs::metadata(&data).unwrap().uid(), "{path:?}");
    }
    let (_new, http) = start(dir.path(), "new", &["-store"]);
    assert_eq!(contents(http), expected);
    wait_for_queries(http, &["saved"]);
    assert!(lock(http, "job", "release").1 > 1 << 50);

    assert_eq!(restore_offline(&dir.path().join("old"), &file).0, 0);
    let (_old, http) = start(dir.path(), "old", &["-store"]);
    assert_eq!((entry(http, "added"), &entry(http, "job")["Session"]), (Value::Null, &json!(holder)));
    wait_for_queries(http, &["saved"]);
    assert!(lock(http, "next", "release").1 > token);
}

#[test]
fn an_offline_restore_that_fails_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (agent, http) = start(dir.path(), "alpha", &["-store"]);
    put(http, "large", noise(100_000));
    let (file, cut) = (dir.path().join("store.snap"), dir.path().join("cut.snap"));
    report(http, &["backup"], &file);
    fs::write(&cut, &fs::read(&file).unwrap()[..50_000]).unwrap();
    let (data, missing) = (dir.path().join("alpha"), dir.path().join("missing"));
    let (exit, _, error) = restore_offline(&data, &file);
    assert!(exit == 1 && error.contains("in use by another agent"), "{error}");
    drop(agent);

    let before = files_in(&data);
    for target in [data.clone(), missing.join("data")] {
        let (exit, _, error) = restore_offline(&target, &cut);
        assert!(exit == 1 && error.contains("damaged or incomplete"), "{error}");
        // A limit on the size of files stands in for a full disk.
        let script = r#"trap '' XFSZ; ulimit -f 8; exec "$0" restore -data-dir="$1" "$2" 2>&1"#;
        let mut command = Command::new("sh");
        command.args(["-c", script, env!("CARGO_BIN_EXE_tidings")]).arg(&target).arg(&file);
        let (status, printed) = Process::spawn(&mut command).end();
        assert!(status == Some(1) && printed.contains("file too large"), "{printed}");
        assert!(files_in(&data) == before && !missing.exists());
    }
    fs::write(data.join("store.log"), "another program's file").unwrap();
    let before = files_in(&data);
    assert_eq!(restore_offline(&data, &file).0, 1);
    assert!(files_in(&data) == before);
}

#[test]
fn a_restore_into_another_datacenter_prints_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let (_tokyo, tokyo) = start(dir.path(), "tokyo", &["-store", "-datacenter=tokyo"]);
    let (agent, paris) = start(dir.path(), "paris", &["-store", "-datacenter=paris"]);
    let file = dir.path().join("store.snap");
    assert_eq!(report(tokyo, &["backup"], &file)["Datacenter"], "tokyo");
    assert_eq!(run(tokyo, &["restore"], &file).2, "");
    let online = run(paris, &["restore"], &file);
    drop(agent);
    for (exit, _, warning) in [online, restore_offline(&dir.path().join("paris"), &file)] {
        let expected = "Warning: the backup is from datacenter \"tokyo\", but was restored into \"paris\"\n";
        assert_eq!((exit, &*warning), (0, expected));
    }
    // A new directory has no datacenter until its agent starts.
    assert_eq!(restore_offline(&dir.path().join("new"), &file).2, "");
    let (agent, _) = start(dir.path(), "new", &["-store", "-datacenter=paris"]);
    agent.wait_for("is from datacenter \"tokyo\", but this agent is in \"paris\"", 1);
}
