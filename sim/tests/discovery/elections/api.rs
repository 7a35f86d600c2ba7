//! The part of Consul's HTTP API that locks need: requests as operations of the core's store, and its entries as JSON.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use tidings_core::store::{Behavior, Condition, Entry, Operation, SessionId, Store};

use super::connection::{Request, Response};

/// What a client requests.
pub(super) enum Call {
    /// `after`: wait for an index above this one.
    Read {
        key: Bytes,
        is_prefix: bool,
        after: Option<u64>,
    },
    Write(Operation),
    Begin(SessionFields),
    Renew(SessionId),
    End(SessionId),
}

/// A session as a client requests it.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct SessionFields {
    /// Only our agents know it.
    lease: String,
    #[serde(rename = "TTL")]
    ttl: String,
    lock_delay: String,
    behavior: String,
}

impl SessionFields {
    pub(super) fn lease(&self) -> Duration {
        time(&self.lease)
    }

    pub(super) fn ttl(&self) -> Duration {
        time(&self.ttl)
    }

    pub(super) fn lock_delay(&self) -> Duration {
        time(&self.lock_delay)
    }

    pub(super) fn behavior(&self) -> Behavior {
        if self.behavior == "delete" { Behavior::Delete } else { Behavior::Release }
    }
}

fn time(text: &str) -> Duration {
    tidings_sim::span::parse(text).expect("a duration")
}

impl Call {
    pub(super) fn parse(request: &Request) -> Call {
        let (path, query) = request.path.split_once('?').unwrap_or((&request.path, ""));
        let session = |text: &str| text.parse().expect("the ID of a session");
        if let Some(path) = path.strip_prefix("/v1/session/") {
            return match path.split_once('/') {
                None => Call::Begin(serde_json::from_slice(&request.body).expect("a session")),
                Some(("renew", id)) => Call::Renew(session(id)),
                Some((_, id)) => Call::End(session(id)),
            };
        }
        let param = |name: &str| {
            let mut params = query.split('&').map(|param| param.split_once('=').unwrap_or((param, "")));
            params.find(|(found, _)| *found == name).map(|(_, value)| value)
        };
        let number = |name| param(name).map(|text| text.parse::<u64>().expect("a number"));
        let key = path.strip_prefix("/v1/kv/").expect("the path of a key").to_owned().into();
        match request.method {
            Method::GET => Call::Read { key, is_prefix: param("recurse").is_some(), after: number("index") },
            Method::DELETE => Call::Write(Operation::Delete { key, index: number("cas") }),
            _ => {
                let condition = match (number("cas"), param("acquire"), param("release")) {
                    (Some(index), ..) => Condition::Index(index),
                    (_, Some(id), _) => Condition::Lock(session(id)),
                    (.., Some(id)) => Condition::Unlock(session(id)),
                    _ => Condition::Always,
                };
                let (value, flags) = (request.body.clone(), number("flags").unwrap_or(0));
                Call::Write(Operation::Put { key, value, flags, condition })
            }
        }
    }
}

/// An entry as the API shows it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct EntryJson<'a> {
    key: &'a str,
    flags: u64,
    value: Option<String>,
    session: Option<String>,
    create_index: u64,
    modify_index: u64,
}

impl<'a> From<&'a Entry> for EntryJson<'a> {
    fn from(entry: &'a Entry) -> Self {
        EntryJson {
            key: std::str::from_utf8(&entry.key).expect("keys are text"),
            flags: entry.flags,
            value: (!entry.value.is_empty()).then(|| STANDARD.encode(&entry.value)),
            session: entry.session.map(|session| session.to_string()),
            create_index: entry.create_index,
            modify_index: entry.modify_index,
        }
    }
}

/// A reader waits for an index above this one.
pub(super) fn index(store: &Store, key: &[u8], is_prefix: bool) -> u64 {
    if is_prefix { store.prefix_index(key) } else { store.index_of(key) }
}

pub(super) fn read(store: &Store, key: &[u8], is_prefix: bool) -> Response {
    let entries = store.with_prefix(key).filter(|entry| is_prefix || entry.key == key);
    let entries: Vec<EntryJson<'_>> = entries.map(EntryJson::from).collect();
    let status = if entries.is_empty() { StatusCode::NOT_FOUND } else { StatusCode::OK };
    let body = serde_json::to_vec(&entries).expect("entries can be written").into();
    Response { status, index: index(store, key, is_prefix).max(1), body }
}

pub(super) fn answer(status: StatusCode, body: impl Into<Bytes>) -> Response {
    Response { status, index: 0, body: body.into() }
}
