//! Requests about keys and locks as they are sent over HTTP, and what their answers mean.

use std::collections::HashMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tidings_test_support::linear;

use super::linear::{FENCED, KEYS, LOCK, Request, Version};
use crate::support::Response;

/// How long no client can lock a key whose holder's session has ended.
pub(crate) const LOCK_DELAY_SECS: u64 = 2;

/// How a request is sent, if there are several ways.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Way {
    Plain,
    /// With `?consistent`, or as a transaction.
    Other,
    /// Reads wait for a change behind this index.
    Waiting(u64),
}

/// What became of a request.
#[derive(Debug, PartialEq)]
pub(crate) enum Outcome {
    Answered(linear::Returned),
    /// The agent states that it was not carried out.
    Failed,
    /// It may have been carried out, and may still be.
    Unknown,
}

/// Method, path and body of a request about the keys below a prefix. `ids` has the sessions' IDs by their numbers.
pub(crate) fn written(
    request: &Request,
    way: Way,
    prefix: &str,
    ids: &HashMap<u32, String>,
) -> (&'static str, String, String) {
    let path = |key: usize| format!("/v1/kv/{prefix}{}", KEYS[key]);
    let operations = |list: Vec<Value>| {
        let list: Vec<Value> = list.into_iter().map(|operation| json!({ "KV": operation })).collect();
        ("PUT", "/v1/txn".to_owned(), Value::from(list).to_string())
    };
    let name = |key: usize| format!("{prefix}{}", KEYS[key]);
    let encoded = |value: u32| STANDARD.encode(value.to_string());
    let simple = matches!(way, Way::Plain);
    match request {
        Request::Begin(_) => {
            let session = json!({ "TTL": "10s", "LockDelay": format!("{LOCK_DELAY_SECS}s") });
            ("PUT", "/v1/session/create".to_owned(), session.to_string())
        }
        Request::Renew(session) => ("PUT", format!("/v1/session/renew/{}", ids[session]), String::new()),
        Request::End(session) => ("PUT", format!("/v1/session/destroy/{}", ids[session]), String::new()),
        Request::Read(key) => {
            let flags = match way {
                Way::Plain => String::new(),
                Way::Other => "?consistent".to_owned(),
                Way::Waiting(index) => format!("?index={index}&wait=3s"),
            };
            ("GET", path(*key) + &flags, String::new())
        }
        Request::ReadAll if simple => ("GET", format!("/v1/kv/{prefix}?recurse"), String::new()),
        Request::ReadAll => operations(vec![json!({ "Verb": "get-tree", "Key": prefix })]),
        Request::Write(writes) => match writes[..] {
            [(key, 0)] if simple => ("DELETE", path(key), String::new()),
            [(key, value)] if simple => ("PUT", path(key), value.to_string()),
            _ => operations(
                writes
                    .iter()
                    .map(|(key, value)| match value {
                        0 => json!({ "Verb": "delete", "Key": name(*key) }),
                        _ => json!({ "Verb": "set", "Key": name(*key), "Value": encoded(*value) }),
                    })
                    .collect(),
            ),
        },
        Request::Swap(swaps) => match swaps[..] {
            [(key, known, 0)] if simple => {
                ("DELETE", format!("{}?cas={}", path(key), known.index), String::new())
            }
            [(key, known, value)] if simple => {
                ("PUT", format!("{}?cas={}", path(key), known.index), value.to_string())
            }
            _ => operations(
                swaps
                    .iter()
                    .map(|(key, known, value)| {
                        let verb = if *value == 0 { "delete-cas" } else { "cas" };
                        json!({ "Verb": verb, "Key": name(*key), "Index": known.index, "Value": encoded(*value) })
                    })
                    .collect(),
            ),
        },
        Request::Lock(session, value) | Request::Unlock(session, value) => {
            let lock = matches!(request, Request::Lock(..));
            let id = &ids[session];
            if simple {
                let verb = if lock { "acquire" } else { "release" };
                return ("PUT", format!("{}?{verb}={id}", path(LOCK)), value.to_string());
            }
            let verb = if lock { "lock" } else { "unlock" };
            let value = encoded(*value);
            operations(vec![json!({ "Verb": verb, "Key": name(LOCK), "Session": id, "Value": value })])
        }
        Request::Fenced(session, value) => operations(vec![
            json!({ "Verb": "check-session", "Key": name(LOCK), "Session": ids[session] }),
            json!({ "Verb": "set", "Key": name(FENCED), "Value": encoded(*value) }),
        ]),
    }
}

/// What an answer means. `Err`: it is none that a client can make sense of.
pub(crate) fn read(request: &Request, way: Way, answer: &Response) -> Result<Outcome, String> {
    let text = answer.text();
    let done = |answer| Ok(Outcome::Answered(answer));
    match (request, answer.status) {
        (Request::Lock(..), 500) if text.contains("invalid session") => done(linear::Returned::Refused),
        (Request::Renew(_), 404) => done(linear::Returned::Refused),
        (_, 500) if text.starts_with("it is not known whether") => Ok(Outcome::Unknown),
        // No agent with a store is known yet, or none is in reach.
        (_, 500 | 501) => Ok(Outcome::Failed),
        (Request::Read(_), 200 | 404) => {
            let index = answer.headers.get("x-consul-index").and_then(|index| index.parse().ok());
            let index: u64 = index.ok_or("no index")?;
            // Where nothing has changed, etcd's revision may be greater by now.
            let is_repeated = matches!(way, Way::Waiting(given) if given == index);
            let entry = if answer.status == 404 { Value::Null } else { answer.json()[0].take() };
            done(linear::Returned::Read(version(&entry), (!is_repeated).then_some(index)))
        }
        (Request::ReadAll, 404) => done(linear::Returned::All(Default::default())),
        (Request::ReadAll, 200) => {
            let found = answer.json();
            let entries = found.as_array().or(found["Results"].as_array()).cloned().unwrap_or_default();
            let entries: Vec<&Value> = entries.iter().map(|it| it.get("KV").unwrap_or(it)).collect();
            let find = |key: &str| {
                entries.iter().find(|entry| entry["Key"].as_str().is_some_and(|it| it.ends_with(key)))
            };
            done(linear::Returned::All(
                KEYS.map(|key| find(key).map_or(Version::default(), |it| version(it))),
            ))
        }
        (_, 409) => done(linear::Returned::Refused),
        (_, 200) if text.trim() == "false" => done(linear::Returned::Refused),
        (_, 200) => {
            // Transactions have the written entries in their answers.
            let index = answer.json()["Results"].as_array().and_then(|results| {
                results.iter().filter_map(|result| result["KV"]["ModifyIndex"].as_u64()).max()
            });
            done(linear::Returned::Done(index.unwrap_or_default()))
        }
        (_, status) => Err(format!("{status} {text}")),
    }
}

fn version(entry: &Value) -> Version {
    let value = entry["Value"].as_str().and_then(|value| STANDARD.decode(value).ok());
    let value = value.and_then(|value| String::from_utf8(value).ok()?.parse().ok());
    Version { value: value.unwrap_or_default(), index: entry["ModifyIndex"].as_u64().unwrap_or_default() }
}
