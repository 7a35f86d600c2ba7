//! A store in the place of another one: moved by an export, restored from a backup, or started empty. Indexes go on, so
//! that fencing tokens never shrink, and no client waits for an index that only the other one had reached.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::entries;
use crate::support::etcd::Etcd;
use crate::support::{Agent, Http as _, needs};

/// How long a client would wait. An answer that comes within half of it was not waited for.
const WAIT: Duration = Duration::from_secs(50);

/// Locks a key as an election does: the fencing token of the holder.
fn lock(store: &Agent, key: &str) -> u64 {
    let session = store.put("/v1/session/create", r#"{"Lease":"1h"}"#).send().json();
    let path = format!("/v1/kv/{key}?acquire={}", session["ID"].as_str().unwrap());
    assert_eq!(store.put(&path, "").send().json(), json!(true));
    store.get(&format!("/v1/kv/{key}")).send().json()[0]["ModifyIndex"].as_u64().unwrap()
}

/// Has a store count on from a month ahead of the clock, as if it had been written to very often. Returns that index.
fn ahead(store: &Agent) -> u64 {
    let index = lock(store, "now") + 30 * 24 * 3_600_000;
    assert_eq!(store.put(&format!("/v1/txn?above={index}"), "[]").send().ok().index(), index);
    index
}

#[test]
fn tokens_grow_over_an_export_and_in_a_new_store() {
    let old = Agent::named("old").store().start();
    // Nothing is left of its first keys, and the new store knows of none.
    let first = lock(&old, "job");
    let lost = Agent::named("lost").store().start();
    assert!(lock(&lost, "job") > first, "a new store goes on from the clock");

    let month_ahead = ahead(&old);
    let last = lock(&old, "gone");
    assert!(last > month_ahead);
    old.delete("/v1/kv/gone").send();
    let export = old.command("kv export").run_in_process().succeeds().stdout;
    let entries: Vec<Value> = serde_json::from_str(&export).unwrap();
    // Names and types as `consul kv import` reads them.
    for entry in &entries {
        assert!(entry["key"].is_string() && entry["flags"].is_u64() && entry["value"].is_string(), "{entry}");
        assert!(entry["index"].as_u64().unwrap() >= last, "{entry} after {last}");
    }
    let new = Agent::named("new").store().start();
    assert!(lock(&new, "before") < last);
    let imported = new.command("kv import").arg(&export).run_in_process().succeeds().without_stderr();
    assert_eq!(imported.stdout, format!("Imported {} keys\n", entries.len()));
    assert!(lock(&new, "later") > last, "it goes on from the old one");

    new.put(&format!("/v1/txn?above={}", u64::MAX), "[]").send().has_status(400);
    assert!(lock(&new, "last") < last + 1000);
}

#[test]
fn an_export_carries_the_tokens_of_other_keys_or_warns() {
    // It has started first, so its indexes are behind.
    let idle = Agent::named("idle").store().start();
    let old = Agent::named("old").store().start();
    // `tidings lock` leaves no key behind.
    let first = lock(&old, "job");
    old.delete("/v1/kv/job").send();
    let export = old.command("kv export").run_in_process().succeeds();
    assert_eq!(export.stdout, "[]\n");
    let export = export.stderr_has("fencing tokens may go backward").stdout;
    idle.command("kv import").arg(&export).run_in_process().succeeds();
    assert!(lock(&idle, "job") > first, "an import without keys continues from the clock");

    old.put("/v1/kv/app/a", "1").send();
    ahead(&old);
    let last = lock(&old, "job");
    let export = old.command("kv export app/").run_in_process().succeeds().without_stderr().stdout;
    let new = Agent::named("new").store().start();
    new.command("kv import").arg(&export).run_in_process().succeeds();
    assert!(lock(&new, "job") > last, "{export} after {last}");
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
    let mut store = Agent::named("alpha").store().start();
    let mut restored = Agent::named("beta").store().build();
    lock(&store, "job");
    copy(&store.path("alpha"), &restored.path("beta"));
    let mut last = 0;
    for job in 0..20 {
        last = lock(&store, &format!("job-{job}"));
    }
    let waiting = format!("/v1/kv/job?index={last}&wait={}s", WAIT.as_secs());
    store.kill();
    restored.start();
    let begun = Instant::now();
    restored.get(&waiting).send().ok();
    assert!(begun.elapsed() < WAIT / 2, "the backup does not know this index");
    assert!(lock(&restored, "other") > last);
}

#[tokio::test]
async fn who_waits_for_an_index_of_another_store_or_agent_is_answered_at_once() {
    let store = Agent::named("alpha").store().start();
    store.put("/v1/kv/dir/a", "1").await;
    store.put("/v1/event/fire/deploy", "").await;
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
        let known = store.get(path).await.index();
        let wait = WAIT.as_secs();
        for other in [5000, known + (1 << 40)] {
            let begun = Instant::now();
            let answer = store.get(&format!("{path}index={other}&wait={wait}s")).await;
            assert!(begun.elapsed() < WAIT / 2, "{path} waits for {other}, and has {known}");
            // With that it can wait for the next change.
            assert_eq!(answer.index(), known, "{path}");
        }
        let begun = Instant::now();
        store.get(&format!("{path}index={known}&wait=100ms")).await;
        // Coordinates move by themselves.
        let is_still = !path.starts_with("/v1/coordinate");
        assert!(begun.elapsed() >= Duration::from_millis(100) || !is_still, "{path} does not wait");
    }
}

/// Exports more than a page, with small and large values.
fn export_in_pages(store_flag: &str) {
    let store = Agent::named("a").data_dir().arg(store_flag).start();
    let sizes = (0..140).map(|n| (format!("p/{n:03}"), if (70..105).contains(&n) { 170_000 } else { n }));
    for (key, size) in sizes.clone().chain([("o".to_owned(), 1), ("q".to_owned(), 1)]) {
        store.put(&format!("/v1/kv/{key}"), "abc".repeat(size)).send().ok();
    }
    let page = store.get("/v1/kv/p/?recurse&page=").send();
    assert!(page.headers.contains_key("x-tidings-next-page"), "{} {:.200}", page.status, page.text());
    let entries: Vec<Value> =
        serde_json::from_str(&store.command("kv export p/").run_in_process().succeeds().stdout).unwrap();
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
    needs!(ETCD, ETCDCTL, FULL_RUN);
    let etcd = Etcd::alone(&[]);
    export_in_pages(&format!("-store=etcd://{}", etcd.client));
}

#[test]
fn keys_that_are_not_utf8_survive_an_export() {
    let store = Agent::named("a").store().start();
    let keys = ["a", "m%FCll", "m%E4ll", "z"];
    for key in keys {
        store.put(&format!("/v1/kv/{key}"), key).send();
    }
    let export = store.command("kv export").run_in_process().succeeds().stdout;
    store.command("kv import -prefix=copy/").arg(&export).run_in_process().succeeds();
    for key in keys {
        assert_eq!(store.get(&format!("/v1/kv/copy/{key}?raw")).send().text(), key);
    }
}

#[test]
fn an_import_beyond_a_limit_writes_nothing() {
    let store = Agent::named("alpha").store().start();
    for (key, size) in [("z", 180_000), ("z//z", 150_000)] {
        let file = json!([{"key": "a", "value": "MQ=="}, {"key": key, "value": "YWJj".repeat(size)}]);
        let output = store.command("kv import").arg(file.to_string()).run_in_process();
        output.fails_with(1).stderr_has("entry 2").stderr_has("the limit is 52");
        assert!(entries(&store).is_empty());
    }
}
