//! `/v1/session/locks`: the locks of all sessions, which saves the web UI a request for each.

use std::collections::BTreeMap;

use chrono::SecondsFormat;
use serde::{Deserialize, Serialize};
use tidings_agent_access::Resource;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_web::audit::mark_hidden;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::Response;
use tidings_core::store::{Entry, SessionId};

use super::authorize;
use super::call::Call;
use super::kv;
use crate::ApiError;
use crate::holders::{Holder, Since};

/// A locked key, with what is known about its holder.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct LockInfo {
    pub key: String,
    pub agent: Option<String>,
    pub since: Option<String>,
    /// `false`: the lock was acquired earlier than `since`, or at an unknown time.
    pub exact: bool,
}

impl LockInfo {
    fn new(entry: &Entry, Holder { agent, since }: Holder) -> Self {
        let time = match since {
            Since::At(time) | Since::Before(time) => Some(time.to_rfc3339_opts(SecondsFormat::Secs, true)),
            Since::Unknown => None,
        };
        LockInfo {
            key: String::from_utf8_lossy(&entry.key).into_owned(),
            agent,
            since: time,
            exact: matches!(since, Since::At(_)),
        }
    }
}

/// The keys that sessions hold, by session; those without any are not named. `?detailed` adds each lock's holder.
pub(super) async fn locks(call: &Call<'_>, request: &Request) -> Result<Response, ApiError> {
    let found = authorize::visible_locks(call, request).await?;
    let is_detailed = request.params.has("detailed") && !found.entries.is_empty();
    let holders = if is_detailed { Some(call.backend.holders(&found.entries).await?) } else { None };
    let is_large = found.entries.len() > bulk::ITEMS;
    let encode = move || {
        if let Some(mut holders) = holders {
            let held = by_session(&found.entries, |session, entry| {
                LockInfo::new(entry, holders.remove(&(session, entry.key.clone())).unwrap_or_default())
            });
            kv::with_index(found.index, &held)
        } else {
            kv::with_index(
                found.index,
                &by_session(&found.entries, |_, entry| String::from_utf8_lossy(&entry.key)),
            )
        }
    };
    let answer = bulk::run_if(is_large, encode).await;
    Ok(mark_hidden(call.caller, &[Resource::Session, Resource::Key], b"", answer))
}

fn by_session<'a, T>(
    entries: &'a [Entry],
    mut json: impl FnMut(SessionId, &'a Entry) -> T,
) -> BTreeMap<String, Vec<T>> {
    let mut held = BTreeMap::<String, Vec<T>>::new();
    for entry in entries {
        if let Some(session) = entry.session {
            held.entry(session.to_string()).or_default().push(json(session, entry));
        }
    }
    held
}
