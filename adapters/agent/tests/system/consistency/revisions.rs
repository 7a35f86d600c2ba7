//! What has happened to locks in etcd, one revision after the other, and whether it may have.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use serde_json::Value;

use super::linear::{KEYS, LOCK};
use crate::support::etcd::Etcd;

const ROOT: &str = "tidings/v1/";

/// An entry as it lies in etcd, behind the byte of its format.
#[derive(Clone, PartialEq, Message)]
struct Record {
    #[prost(uint64, tag = "2")]
    lock_index: u64,
    #[prost(bytes = "vec", tag = "3")]
    session: Vec<u8>,
}

/// One record written or deleted.
struct Event {
    revision: i64,
    place: String,
    /// `None`: it is deleted.
    value: Option<Vec<u8>>,
}

/// A key that clients lock.
#[derive(Clone, Debug, Default)]
struct Lock {
    holder: Option<String>,
    /// How many have held it.
    holders: u64,
    is_delayed: bool,
}

fn events(etcd: &Etcd) -> Vec<Event> {
    let watch = etcd.command(&["watch", ROOT, "--prefix", "--rev=1", "-w=json"]).spawn();
    let last = format!("{ROOT}z");
    etcd.ctl(&["put", &last, "the end"]);
    watch.wait_for(&format!("\"key\":\"{}\"", STANDARD.encode(&last)), 1);
    // It is cut off within no line: the last one may still be on its way.
    let printed = watch.printed();
    let mut events = Vec::new();
    for line in printed.lines() {
        let Ok(line) = serde_json::from_str::<Value>(line) else { continue };
        for event in line["Events"].as_array().into_iter().flatten() {
            let text = |name: &str| STANDARD.decode(event["kv"][name].as_str().unwrap_or_default()).unwrap();
            events.push(Event {
                revision: event["kv"]["mod_revision"].as_i64().unwrap(),
                place: String::from_utf8(text("key")).unwrap()[ROOT.len()..].to_owned(),
                value: (event["type"] != 1 && event["type"] != "DELETE").then(|| text("value")),
            });
        }
    }
    events
}

fn id(session: &[u8]) -> String {
    let hex: String = session.iter().map(|byte| format!("{byte:02x}")).collect();
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

/// Walks through everything that has happened to the locks of the clients' histories. Returns how often a session has ended
/// that held one.
///
/// # Errors
/// What must not have happened.
pub(crate) fn check(etcd: &Etcd) -> Result<usize, String> {
    let events = events(etcd);
    let (mut sessions, mut locks) = (BTreeSet::new(), BTreeMap::<String, Lock>::new());
    let mut ended = 0;
    for events in events.chunk_by(|one, other| one.revision == other.revision) {
        // What one revision has changed counts together.
        let before = locks.clone();
        for Event { revision, place, value } in events {
            let (kind, name) = place.split_once('/').unwrap_or_default();
            let wrong = |what: &str| Err(format!("revision {revision} of etcd, {place}: {what}"));
            match kind {
                "s" => {
                    let name = name.to_owned();
                    let is_first =
                        if value.is_some() { sessions.insert(name) } else { sessions.remove(&name) };
                    if !is_first {
                        return wrong("a session begins or ends twice");
                    }
                }
                "d" if name.ends_with(KEYS[LOCK]) => {
                    locks.entry(name.to_owned()).or_default().is_delayed = value.is_some();
                }
                "k" if name.ends_with(KEYS[LOCK]) => {
                    let Some(value) = value else { return wrong("no client deletes it") };
                    let record = Record::decode(&value[1..]).map_err(|error| error.to_string())?;
                    let (was, lock) = (before.get(name), locks.entry(name.to_owned()).or_default());
                    let was = was.cloned().unwrap_or_default();
                    lock.holder = (!record.session.is_empty()).then(|| id(&record.session));
                    if let Some(holder) = lock.holder.as_ref().filter(|_| lock.holder != was.holder) {
                        lock.holders += 1;
                        let wrongs = [
                            (was.holder.is_some(), "it changes hands without being free"),
                            (!sessions.contains(holder), "an ended session gets it"),
                            (was.is_delayed, "a session gets it within the lock-delay"),
                            (record.lock_index != lock.holders, "the count of its holders"),
                        ];
                        if let Some((_, what)) = wrongs.iter().find(|(is_wrong, _)| *is_wrong) {
                            return wrong(what);
                        }
                    }
                }
                _ => {}
            }
        }
        for (name, was) in &before {
            let now = &locks[name];
            if let (Some(holder), None) = (&was.holder, &now.holder)
                && !sessions.contains(holder)
            {
                if !now.is_delayed || was.is_delayed {
                    return Err(format!("{name}: no lock-delay begins when it is freed of an ended session"));
                }
                ended += 1;
            }
        }
    }
    Ok(ended)
}
