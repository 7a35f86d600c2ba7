//! Backup and restore, with every backend and through an agent that forwards.

mod files;
mod recovery;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::{Value, json};
use tidings_test_support::wait::poll;

use crate::etcd::server::{Etcd, is_installed};
use crate::support::recordings::start;
use crate::support::start_alpha;
use crate::support::web::{Response, request, send_bytes};

/// Runs a command: exit status, stdout and stderr.
fn run(http: SocketAddr, words: &[&str], file: &Path) -> (u8, String, String) {
    let words: Vec<OsString> = words.iter().map(OsString::from).chain([file.into()]).collect();
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    let env = |name: &str| (name == "TIDINGS_HTTP_ADDR").then(|| http.to_string());
    let exit = tidings::cli::run(&words, &env, &mut stdout, &mut stderr);
    (exit, String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

/// The JSON of a command that succeeds.
#[track_caller]
fn report(http: SocketAddr, words: &[&str], file: &Path) -> Value {
    let (exit, stdout, stderr) = run(http, &[words, &["-format=json"]].concat(), file);
    assert_eq!(exit, 0, "{words:?}: {stderr}");
    serde_json::from_str(&stdout).unwrap()
}

#[tokio::main(flavor = "current_thread")]
async fn upload(http: SocketAddr, path: &str, body: &[u8]) -> Response {
    send_bytes(http, "PUT", path, &[], body).await
}

#[track_caller]
fn put(http: SocketAddr, key: &str, value: impl AsRef<[u8]>) {
    assert_eq!(upload(http, &format!("/v1/kv/{key}"), value.as_ref()).text().trim(), "true", "{key}");
}

fn entry(http: SocketAddr, key: &str) -> Value {
    let answer = request(http, "GET", &format!("/v1/kv/{key}"), "");
    if answer.status == 404 { Value::Null } else { answer.json()[0].take() }
}

/// Value and flags of all keys.
fn contents(http: SocketAddr) -> BTreeMap<String, Value> {
    let all = request(http, "GET", "/v1/kv/?recurse", "").json();
    let fields = |it: &Value| (it["Key"].as_str().unwrap().to_owned(), json!([it["Value"], it["Flags"]]));
    all.as_array().unwrap().iter().map(fields).collect()
}

/// Locks a key: the session, and the fencing token.
fn lock(http: SocketAddr, key: &str, behavior: &str) -> (String, u64) {
    let body = json!({"Lease": "1h", "Behavior": behavior}).to_string();
    let session = request(http, "PUT", "/v1/session/create", &body).json()["ID"].as_str().unwrap().to_owned();
    put(http, &format!("{key}?acquire={session}"), "holder");
    (session, entry(http, key)["ModifyIndex"].as_u64().unwrap())
}

/// Bytes that cannot be compressed.
fn noise(len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    getrandom::fill(&mut bytes).unwrap();
    bytes
}

/// Backs a store up, changes it in every way, and restores it.
fn round_trip(http: SocketAddr, dir: &Path) {
    let file = dir.join("store.snap");
    for key in ["same", "changed", "deleted", "flags?flags=7", "binary%FF", "pool/.lock"] {
        put(http, key, "old");
    }
    // More than a request between members holds, and than a transaction of etcd.
    (0..5).for_each(|n| put(http, &format!("large/{n}"), noise(450_000)));
    for part in 0..3 {
        let set = |n| json!({"KV": {"Verb": "set", "Key": format!("many/{part}/{n}"), "Value": "eA=="}});
        assert_eq!(
            request(http, "PUT", "/v1/txn", &Value::from_iter((0..60).map(set)).to_string()).status,
            200
        );
    }
    let (ended, _) = lock(http, "released", "release");
    let mut expected = contents(http);
    let (ephemeral, _) = lock(http, "ephemeral", "delete");
    let (same, deleted) = (entry(http, "same"), entry(http, "deleted"));
    assert_eq!(report(http, &["backup"], &file)["Keys"], expected.len());
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);

    for session in [ended, ephemeral] {
        request(http, "PUT", &format!("/v1/session/destroy/{session}"), "");
    }
    for keys in ["deleted", "released", "binary%FF", "large/?recurse", "many/?recurse"] {
        request(http, "DELETE", &format!("/v1/kv/{keys}"), "");
    }
    [("changed", "new"), ("flags", "old"), ("added", "new"), ("pool/.lock", "new")]
        .into_iter()
        .for_each(|(key, value)| put(http, key, value));
    let (holder, token) = lock(http, "job", "release");
    lock(http, "pool/contender", "delete");
    let locked = ["job", "pool/contender", "pool/.lock"].map(|key| (key, entry(http, key)));
    expected.extend(locked.iter().map(|(key, it)| ((*key).to_owned(), json!([it["Value"], it["Flags"]]))));
    let seen = entry(http, "changed")["ModifyIndex"].as_u64().unwrap();
    let wait = format!("changed?index={seen}&wait=10m");
    let blocked = std::thread::spawn(move || entry(http, &wait));

    let done = report(http, &["restore"], &file);
    assert_eq!([&done["Written"], &done["Deleted"], &done["Locked"]], [190, 1, 3], "{done}");
    assert!(contents(http) == expected);
    assert_eq!(request(http, "GET", "/v1/kv/binary%FF?raw", "").text(), "old");
    let woken = blocked.join().unwrap();
    assert!(woken["Value"] == "b2xk" && woken["ModifyIndex"].as_u64().unwrap() > token, "{woken}");
    assert_eq!(
        (entry(http, "same"), &entry(http, "deleted")["CreateIndex"]),
        (same, &deleted["CreateIndex"])
    );
    let released = entry(http, "released");
    assert_eq!((released.get("Session"), &released["LockIndex"]), (None, &json!(1)));
    for (key, before) in locked {
        assert_eq!(entry(http, key), before);
    }
    assert_eq!(request(http, "PUT", &format!("/v1/session/renew/{holder}"), "").status, 200);
    assert!(lock(http, "released", "release").1 > token);
}

#[test]
fn a_store_in_memory_is_restored() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-dev", "-http-addr=127.0.0.1:0", "-dns-addr=127.0.0.1:0"]);
    round_trip(agent.shown("HTTP addr"), dir.path());
}

#[test]
fn a_store_on_disk_is_restored_through_another_agent_and_atomically() {
    let dir = tempfile::tempdir().unwrap();
    let (host, direct) = start(dir.path(), "host", &["-store"]);
    let port = request(direct, "GET", "/v1/agent/self", "").json()["Member"]["Port"].take();
    let (other, http) = start(dir.path(), "other", &[&format!("-join=127.0.0.1:{port}")]);
    round_trip(http, dir.path());
    assert_eq!(request(http, "GET", "/v1/snapshot", "").headers["content-type"], "application/x-gzip");

    put(http, "same", "before");
    put(http, "added", "before");
    let before = contents(http);
    report(http, &["restore"], &dir.path().join("store.snap"));
    let after = contents(http);
    assert!(before != after);
    drop((other, host));
    // A crash before the last byte of the restore was written.
    let log = fs::read(dir.path().join("host/store.log")).unwrap();
    for (name, len, expected) in [("complete", log.len(), after), ("torn", log.len() - 1, before)] {
        fs::create_dir(dir.path().join(name)).unwrap();
        fs::write(dir.path().join(name).join("store.log"), &log[..len]).unwrap();
        let (_agent, http) = start(dir.path(), name, &["-store"]);
        assert!(contents(http) == expected, "{name}");
    }
}

#[test]
fn a_store_in_etcd_is_restored_unless_tokens_would_shrink() {
    if !is_installed() {
        return;
    }
    let etcd = Etcd::alone(&[]);
    let (_agent, http) = start(etcd.dir(), "alpha", &[&format!("-store=etcd://{}", etcd.client)]);
    round_trip(http, etcd.dir());

    let (_disk, disk) = start(etcd.dir(), "disk", &["-store"]);
    let file = etcd.dir().join("store.snap");
    report(disk, &["restore"], &file);
    put(disk, "from-disk", "1");
    report(disk, &["backup"], &file);
    let (exit, _, error) = run(http, &["restore"], &file);
    assert!(exit == 1 && error.contains("fencing tokens would go backward"), "{error}");
    assert_eq!(entry(http, "from-disk"), Value::Null);
    report(http, &["restore", "-force"], &file);
    let moved = entry(http, "from-disk");
    assert!(moved["Value"] == "MQ==" && moved["CreateIndex"] == moved["ModifyIndex"], "{moved}");
}

#[test]
fn tokens_grow_after_a_restore_into_a_new_store() {
    let dir = tempfile::tempdir().unwrap();
    let ((_old, old), (_new, new)) =
        (start(dir.path(), "old", &["-store"]), start(dir.path(), "new", &["-store"]));
    // Far ahead of the clock, and without a key that would show it.
    request(old, "PUT", &format!("/v1/txn?above={}", 1_u64 << 50), "[]");
    let (_, token) = lock(old, "job", "delete");
    let file = dir.path().join("empty.snap");
    assert_eq!(report(old, &["backup"], &file)["Keys"], 0);
    report(new, &["restore"], &file);
    assert!(lock(new, "job", "delete").1 > token);
}

#[test]
fn uploads_are_bounded_in_size_and_number() {
    let dir = tempfile::tempdir().unwrap();
    let (_agent, http) = start(dir.path(), "alpha", &["-store"]);
    let announce = |len: u64| {
        let mut stream = TcpStream::connect(http).unwrap();
        let head = format!(
            "PUT /v1/snapshot HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: {len}\r\n\r\n"
        );
        stream.write_all(head.as_bytes()).unwrap();
        let mut status = [0; 12];
        stream.read_exact(&mut status).unwrap();
        (String::from_utf8_lossy(&status[9..]).into_owned(), stream)
    };
    assert_eq!(announce(1 << 30).0, "413");
    let first = announce(1 << 20);
    assert_eq!((&*first.0, &*announce(10).0), ("100", "429"));
    drop(first);
    poll(|| {
        if upload(http, "/v1/snapshot", b"").status != 429 {
            Ok(())
        } else {
            Err("the first upload is never given up".to_owned())
        }
    });

    let file = request(http, "GET", "/v1/snapshot", "").body;
    let size = file.len();
    for (id, range, claimed, status) in [
        ("a", 0..10, 1 << 30, 400),
        ("a", 0..10, 9, 400),
        ("a", 10..20, size, 500),
        ("a", 0..10, size, 202),
        ("b", 0..10, size, 429),
        ("a", 0..10, size, 202),
        ("a", 20..size, size, 500),
        ("a", 10..size, size, 200),
        ("b", 0..size, size, 200),
    ] {
        let path = format!("/v1/snapshot?upload={id}&offset={}&size={claimed}", range.start);
        assert_eq!(upload(http, &path, &file[range]).status, status, "{path}");
    }
}
