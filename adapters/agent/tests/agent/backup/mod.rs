//! Backup and restore, with every backend and through an agent that forwards.

mod etcd;
mod files;
mod helpers;
mod recovery;
mod scheduled;
mod small_disk;

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use self::helpers::{backup, contents, lock, restore, round_trip, set_key};
use crate::support::{Agent, Http as _};

#[test]
fn a_store_in_memory_is_restored() {
    let agent = Agent::named("alpha").arg("-dev").dns().start();
    round_trip(&agent, agent.dir());
}

#[test]
fn a_store_on_disk_is_restored_through_another_agent_and_atomically() {
    let dir = tempfile::tempdir().unwrap();
    let host = Agent::named("host").store().dir(&dir).start();
    let other = Agent::named("other").data_dir().dir(&dir).arg(format!("-join={}", host.gossip())).start();
    round_trip(&other, dir.path());
    assert_eq!(other.get("/v1/snapshot").send().headers["content-type"], "application/x-gzip");

    set_key(&other, "same", "before");
    set_key(&other, "added", "before");
    let before = contents(&other);
    restore(&other, "", &dir.path().join("store.snap"));
    let after = contents(&other);
    assert!(before != after);
    drop((other, host));
    // A crash before the last byte of the restore was written.
    let log = fs::read(dir.path().join("host/store.log")).unwrap();
    for (name, len, expected) in [("complete", log.len(), after), ("torn", log.len() - 1, before)] {
        fs::create_dir(dir.path().join(name)).unwrap();
        fs::write(dir.path().join(name).join("store.log"), &log[..len]).unwrap();
        let agent = Agent::named(name).store().dir(&dir).start();
        assert!(contents(&agent) == expected, "{name}");
    }
}

#[test]
fn tokens_grow_after_a_restore_into_a_new_store() {
    let [old, new] = ["old", "new"].map(|name| Agent::named(name).store().start());
    // Far ahead of the clock, and without a key that would show it.
    old.put(&format!("/v1/txn?above={}", 1_u64 << 50), "[]").send();
    let (_, token) = lock(&old, "job", "delete");
    let file = old.path("empty.snap");
    assert_eq!(backup(&old, &file)["Keys"], 0);
    restore(&new, "", &file);
    assert!(lock(&new, "job", "delete").1 > token);
}

#[test]
fn uploads_are_bounded_in_size_and_number() {
    let agent = Agent::named("alpha").store().start();
    let announce = |len: u64| {
        let mut stream = TcpStream::connect(agent.http()).unwrap();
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
    agent.put("/v1/snapshot", "").until(|response| response.status != 429);

    let file = agent.get("/v1/snapshot").send().body;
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
        assert_eq!(agent.put(&path, &file[range]).send().status, status, "{path}");
    }
}
