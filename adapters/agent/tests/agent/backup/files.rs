//! The file of a backup: its form, what a release wrote, and what is refused.

use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::read::{GzDecoder, GzEncoder};
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use tidings_core::Time;
use tidings_core::store::{Change, Commit, Entry, log};

use super::helpers::{backup, contents, entry, restore, set_key};
use crate::support::{Agent, Http as _, shell};

fn stored() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/0.2.0/backup.snap")
}

fn unpack(file: &[u8]) -> Vec<(String, Vec<u8>)> {
    let mut archive = tar::Archive::new(GzDecoder::new(file));
    let entries = archive.entries().unwrap().map(Result::unwrap).map(|mut entry| {
        let mut content = Vec::new();
        entry.read_to_end(&mut content).unwrap();
        (entry.path().unwrap().display().to_string(), content)
    });
    entries.collect()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut file = Vec::new();
    GzEncoder::new(bytes, Compression::fast()).read_to_end(&mut file).unwrap();
    file
}

fn header(name: &str, size: u64) -> tar::Header {
    let mut header = tar::Header::new_ustar();
    header.set_path(name).unwrap();
    header.set_size(size);
    header.set_cksum();
    header
}

fn pack(files: &[(String, Vec<u8>)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, content) in files {
        archive.append(&header(name, content.len() as u64), &content[..]).unwrap();
    }
    gzip(&archive.into_inner().unwrap())
}

/// An archive with matching checksums.
fn sealed(meta: &Value, state: &[u8]) -> Vec<u8> {
    let mut files =
        vec![("meta.json".to_owned(), meta.to_string().into_bytes()), ("state.bin".into(), state.into())];
    let line = |(name, content): &(String, Vec<u8>)| {
        let sum: String = digest(&SHA256, content).as_ref().iter().map(|it| format!("{it:02x}")).collect();
        format!("{sum}  {name}\n")
    };
    files.push(("SHA256SUMS".to_owned(), files.iter().map(line).collect::<String>().into()));
    pack(&files)
}

/// A backup with one key.
fn with_key(key: &'static [u8], index: u64) -> Vec<u8> {
    let (key, value) = (key.into(), "v".into());
    let entry =
        Entry { key, value, flags: 0, lock_index: 0, session: None, create_index: 1, modify_index: 1 };
    let mut state = Vec::new();
    log::start(&mut state, &Commit { index, changes: vec![Change::Put(entry)] });
    let own = json!({"Format": 1, "Keys": 1});
    sealed(
        &json!({"Version": 1, "ID": "", "Index": index, "Term": 1, "Size": state.len(), "Tidings": own}),
        &state,
    )
}

#[test]
fn a_backup_of_0_2_0_is_restored() {
    let agent = Agent::named("alpha").store().start();
    restore(&agent, "", &stored());
    let expected = json!({"app/db": ["MTAuMC4wLjE=", 42], "empty": [null, 0], "leader": ["b25l", 0]});
    assert_eq!((json!(contents(&agent)), &entry(&agent, "leader")["LockIndex"]), (expected, &json!(1)));
}

#[test]
fn keys_of_the_agent_itself_are_saved_and_replaced_like_others() {
    let agent = Agent::named("alpha").store().start();
    for key in [b"\0tidings/test/a", b"\0tidings/test/b"] {
        agent.put("/v1/snapshot", with_key(key, 1)).send().ok();
        let files = unpack(&agent.get("/v1/snapshot").send().body);
        let store = log::read(&files[1].1, Time::ZERO).store;
        assert!(store.with_prefix(b"").map(|entry| &entry.key[..]).eq([&key[..]]));
    }
}

#[test]
fn other_programs_verify_a_backup() {
    let agent = Agent::named("alpha").store().start();
    set_key(&agent, "a", "1");
    let index = backup(&agent, &agent.path("a.snap"))["Index"].take();
    let script = "tar xzf a.snap && sha256sum -c SHA256SUMS && tar czf b.snap SHA256SUMS state.bin meta.json";
    assert_eq!(shell(script).dir(agent.dir()).run().stdout, "meta.json: OK\nstate.bin: OK\n");
    let meta: Value = serde_json::from_str(&agent.read("meta.json")).unwrap();
    let size = fs::metadata(agent.path("state.bin")).unwrap().len();
    assert_eq!((&meta["Index"], &meta["Size"]), (&index, &json!(size)));
    assert_eq!(restore(&agent, "-check", &agent.path("b.snap"))["Index"], index);
}

#[test]
fn a_file_that_is_no_complete_backup_changes_nothing() {
    let agent = Agent::named("alpha").store().start();
    set_key(&agent, "a", "1");
    let (before, good) = (entry(&agent, "a"), fs::read(stored()).unwrap());
    let files = unpack(&good);
    let (meta, state): (Value, _) = (serde_json::from_slice(&files[0].1).unwrap(), &files[1].1);
    let with = |field: &str, value: Value| {
        let mut meta = meta.clone();
        meta[field] = value;
        sealed(&meta, state)
    };
    let altered = |at: usize| {
        let mut files = files.clone();
        files[at].1[20] ^= 1;
        pack(&files)
    };
    let path = agent.path("bad.snap");
    for (file, status, expected) in [
        (Vec::new(), 400, "not a backup"),
        (b"[]".to_vec(), 400, "tidings kv import"),
        ([&good[..], b"\n"].concat(), 400, "unexpected data after the end"),
        (altered(0), 400, "checksum of meta.json"),
        (altered(1), 400, "checksum of state.bin"),
        (pack(&files[..2]), 400, "SHA256SUMS is missing"),
        (pack(&[&files[..], &files[..1]].concat()), 400, "unexpected file"),
        (gzip(header("state.bin", 1 << 30).as_bytes()), 413, "exceeds the limit of 536870912"),
        (with("Tidings", Value::Null), 400, "consul kv export"),
        (with("Tidings", json!({"Format": 2})), 400, "format version 2"),
        (with("Index", json!(1)), 400, "meta.json does not match state.bin"),
        (sealed(&meta, &state[..state.len() - 1]), 400, "is corrupt at byte"),
        (with_key(b"", 1), 400, "contains an invalid entry"),
        (with_key(b"a", 1 << 60), 400, "is out of range"),
    ] {
        let answer = agent.put("/v1/snapshot", &file).send();
        assert!(answer.status == status && answer.text().contains(expected), "{expected}: {}", answer.text());
        fs::write(&path, file).unwrap();
        agent
            .command("restore")
            .arg(&path)
            .run_in_process()
            .fails_with(1)
            .stderr_has(expected)
            .stderr_has("bad.snap");
    }
    for at in 0..good.len() {
        assert_eq!(agent.put("/v1/snapshot", &good[..at]).send().status, 400, "cut at {at}");
    }
    // Not gzip's header, nor the unused bits before its checksum: they are no part of the contents.
    for at in (10..good.len()).filter(|at| *at != good.len() - 9) {
        let mut file = good.clone();
        file[at] ^= 0xff;
        assert_eq!(agent.put("/v1/snapshot", &file).send().status, 400, "altered at {at}");
    }
    assert_eq!((entry(&agent, "a"), contents(&agent).len()), (before, 1));
}
