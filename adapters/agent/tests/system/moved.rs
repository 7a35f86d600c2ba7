//! A store in the place of another one: moved by an export, restored from a backup, or started empty. Indexes go on, so
//! that fencing tokens never shrink, and no client waits for an index that only the other one had reached.

use std::ffi::OsString;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::etcd::server::{Etcd, is_installed};
use crate::support::recordings::start;
use crate::support::web::{get, put, request};

/// How long a client would wait. An answer that comes within half of it was not waited for.
const WAIT: Duration = Duration::from_secs(50);

/// Locks a key as an election does: the fencing token of the holder.
fn lock(http: SocketAddr, key: &str) -> u64 {
    let session = request(http, "PUT", "/v1/session/create", r#"{"Lease":"1h"}"#).json();
    let path = format!("/v1/kv/{key}?acquire={}", session["ID"].as_str().unwrap());
    assert_eq!(request(http, "PUT", &path, "").json(), json!(true));
    request(http, "GET", &format!("/v1/kv/{key}"), "").json()[0]["ModifyIndex"].as_u64().unwrap()
}

/// What a command prints, and its warnings.
fn run(http: SocketAddr, words: &[&str]) -> (String, String) {
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    let env = |name: &str| (name == "TIDINGS_HTTP_ADDR").then(|| http.to_string());
    let exit = tidings::cli::run(
        &words.iter().map(OsString::from).collect::<Vec<_>>(),
        &env,
        &mut stdout,
        &mut stderr,
    );
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let (stdout, stderr) = (text(stdout), text(stderr));
    assert_eq!(exit, 0, "{words:?}: {stderr}");
    (stdout, stderr)
}

/// Has a store count on from a month ahead of the clock, as if it had been written to very often. Returns that index.
fn ahead(http: SocketAddr) -> u64 {
    let index = lock(http, "now") + 30 * 24 * 3_600_000;
    let answer = request(http, "PUT", &format!("/v1/txn?above={index}"), "[]");
    assert_eq!((answer.status, &*answer.headers["x-consul-index"]), (200, &*index.to_string()));
    index
}

#[test]
fn tokens_grow_over_an_export_and_in_a_new_store() {
    let dir = tempfile::tempdir().unwrap();
    let (_old, old) = start(dir.path(), "old", &["-store"]);
    // Nothing is left of its first keys, and the new store knows of none.
    let first = lock(old, "job");
    let (_lost, lost) = start(dir.path(), "lost", &["-store"]);
    assert!(lock(lost, "job") > first, "a new store goes on from the clock");

    let month_ahead = ahead(old);
    let last = lock(old, "gone");
    assert!(last > month_ahead);
    request(old, "DELETE", "/v1/kv/gone", "");
    let (export, _) = run(old, &["kv", "export"]);
    let entries: Vec<Value> = serde_json::from_str(&export).unwrap();
    // Names and types as `consul kv import` reads them.
    for entry in &entries {
        assert!(entry["key"].is_string() && entry["flags"].is_u64() && entry["value"].is_string(), "{entry}");
        assert!(entry["index"].as_u64().unwrap() >= last, "{entry} after {last}");
    }
    let (_new, new) = start(dir.path(), "new", &["-store"]);
    assert!(lock(new, "before") < last);
    let imported = run(new, &["kv", "import", &export]);
    assert_eq!(imported, (format!("Imported {} keys\n", entries.len()), String::new()));
    assert!(lock(new, "later") > last, "it goes on from the old one");

    let too_large = request(new, "PUT", &format!("/v1/txn?above={}", u64::MAX), "[]");
    assert_eq!(too_large.status, 400, "{}", too_large.text());
    assert!(lock(new, "last") < last + 1000);
}

#[test]
fn an_export_carries_the_tokens_of_other_keys_or_warns() {
    let dir = tempfile::tempdir().unwrap();
    // It has started first, so its indexes are behind.
    let (_idle, idle) = start(dir.path(), "idle", &["-store"]);
    let (_old, old) = start(dir.path(), "old", &["-store"]);
    // `tidings lock` leaves no key behind.
    let first = lock(old, "job");
    request(old, "DELETE", "/v1/kv/job", "");
    let (export, warning) = run(old, &["kv", "export"]);
    assert!(export == "[]\n" && warning.contains("fencing tokens may go backward"), "{export} {warning}");
    run(idle, &["kv", "import", &export]);
    assert!(lock(idle, "job") > first, "an import without keys continues from the clock");

    request(old, "PUT", "/v1/kv/app/a", "1");
    ahead(old);
    let last = lock(old, "job");
    let (export, warning) = run(old, &["kv", "export", "app/"]);
    assert_eq!(warning, "");
    let (_new, new) = start(dir.path(), "new", &["-store"]);
    run(new, &["kv", "import", &export]);
    assert!(lock(new, "job") > last, "{export} after {last}");
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

#[test]
fn tokens_grow_in_a_store_restored_from_a_backup() {
    let dir = tempfile::tempdir().unwrap();
    let (agent, http) = start(dir.path(), "alpha", &["-store"]);
    lock(http, "job");
    copy(&dir.path().join("alpha"), &dir.path().join("beta"));
    let mut last = 0;
    for job in 0..20 {
        last = lock(http, &format!("job-{job}"));
    }
    let waiting = format!("/v1/kv/job?index={last}&wait={}s", WAIT.as_secs());
    agent.signal("KILL");
    agent.end();
    let (_agent, http) = start(dir.path(), "beta", &["-store"]);
    let begun = Instant::now();
    assert_eq!(request(http, "GET", &waiting, "").status, 200);
    assert!(begun.elapsed() < WAIT / 2, "the backup does not know this index");
    assert!(lock(http, "other") > last);
}

#[tokio::test]
async fn who_waits_for_an_index_of_another_store_or_agent_is_answered_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let (_agent, http) = start(dir.path(), "alpha", &["-store"]);
    put(http, "/v1/kv/dir/a", "1").await;
    put(http, "/v1/event/fire/deploy", "").await;
    let index = async |path: &str| -> u64 {
        get(http, path).await.headers["x-consul-index"].parse().unwrap_or_else(|_| panic!("{path}"))
    };
    for path in [
        "/v1/kv/dir/a?",
        "/v1/kv/dir/?recurse&",
        "/v1/kv/dir/?keys&",
        "/v1/kv/missing?",
        "/v1/session/list?",
        "/v1/session/info/8f9d6a1c-0000-0000-0000-00000000000f?",
        "/v1/catalog/nodes?",
        "/v1/catalog/services?",
        "/v1/catalog/service/web?",
        "/v1/health/service/web?passing&",
        "/v1/health/state/any?",
        "/v1/event/list?",
        "/v1/coordinate/nodes?",
        "/v1/query?",
    ] {
        let known = index(path).await;
        let wait = WAIT.as_secs();
        for other in [5000, known + (1 << 40)] {
            let begun = Instant::now();
            let answer = get(http, &format!("{path}index={other}&wait={wait}s")).await;
            assert!(begun.elapsed() < WAIT / 2, "{path} waits for {other}, and has {known}");
            // With that it can wait for the next change.
            assert_eq!(answer.headers["x-consul-index"].parse::<u64>().unwrap(), known, "{path}");
        }
        let begun = Instant::now();
        get(http, &format!("{path}index={known}&wait=100ms")).await;
        // Coordinates move by themselves.
        let is_still = !path.starts_with("/v1/coordinate");
        assert!(begun.elapsed() >= Duration::from_millis(100) || !is_still, "{path} does not wait");
    }
}

/// Exports more than a page, with small and large values.
fn export_in_pages(store: &str) {
    let dir = tempfile::tempdir().unwrap();
    let (_agent, http) = start(dir.path(), "a", &[store]);
    let sizes = (0..140).map(|n| (format!("p/{n:03}"), if (70..105).contains(&n) { 170_000 } else { n }));
    for (key, size) in sizes.clone().chain([("o".to_owned(), 1), ("q".to_owned(), 1)]) {
        assert_eq!(request(http, "PUT", &format!("/v1/kv/{key}"), &"abc".repeat(size)).status, 200);
    }
    let page = request(http, "GET", "/v1/kv/p/?recurse&page=", "");
    assert!(page.headers.contains_key("x-tidings-next-page"), "{} {:.200}", page.status, page.text());
    let entries: Vec<Value> = serde_json::from_str(&run(http, &["kv", "export", "p/"]).0).unwrap();
    assert_eq!(entries.len(), 140);
    for (entry, (key, size)) in entries.iter().zip(sizes) {
        assert!(entry["key"] == key && entry["value"] == "YWJj".repeat(size), "{key}");
    }
}

#[test]
fn an_export_spans_pages() {
    export_in_pages("-store");
}

#[test]
fn an_export_from_etcd_spans_pages() {
    if is_installed() {
        let etcd = Etcd::alone(&[]);
        export_in_pages(&format!("-store=etcd://{}", etcd.client));
    }
}

#[test]
fn keys_that_are_not_utf8_survive_an_export() {
    let dir = tempfile::tempdir().unwrap();
    let (_agent, http) = start(dir.path(), "a", &["-store"]);
    let keys = ["a", "m%FCll", "m%E4ll", "z"];
    for key in keys {
        request(http, "PUT", &format!("/v1/kv/{key}"), key);
    }
    run(http, &["kv", "import", "-prefix=copy/", &run(http, &["kv", "export"]).0]);
    for key in keys {
        assert_eq!(request(http, "GET", &format!("/v1/kv/copy/{key}?raw"), "").text(), key);
    }
}

#[test]
fn an_import_beyond_a_limit_writes_nothing() {
    let store = crate::support::commands::Store::start();
    for (key, size) in [("z", 180_000), ("z//z", 150_000)] {
        let file = json!([{"key": "a", "value": "MQ=="}, {"key": key, "value": "YWJj".repeat(size)}]);
        let (exit, _, stderr) = store.run(&["kv", "import", &file.to_string()]);
        assert!(exit == 1 && stderr.contains("entry 2") && stderr.contains("the limit is 52"), "{stderr}");
        assert!(store.entries().is_empty());
    }
}
