//! Summaries of all services' health and all sessions' locks, which save the web UI and other clients a request for
//! each (`adapters/agent/docs/http.md#catalog`).

use std::collections::BTreeMap;

use chrono::SecondsFormat;
use serde::{Deserialize, Serialize};
use tidings_core::registry::catalog::Instance;
use tidings_core::registry::check::Health;
use tidings_core::store::{Entry, SessionId};

use super::is_shown;
use crate::access::Resource;
use crate::consul::api::ConsulApi;
use crate::consul::authorize;
use crate::consul::store::kv;
use crate::store::holders::{Holder, Since};
use crate::web::request::Request;
use crate::web::response::{self, Response};

/// A service's instance counts by status. A node's checks apply to all its instances.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Summary<'a> {
    tags: Vec<&'a str>,
    passing: usize,
    warning: usize,
    critical: usize,
    /// Instances on failed nodes, whatever their last check results.
    failed: usize,
}

impl Summary<'_> {
    fn count(&mut self, instance: &Instance<'_>) {
        let count = match (instance.node.membership(), instance.health()) {
            (Some(Health::Critical), _) => &mut self.failed,
            (_, Health::Critical) => &mut self.critical,
            (_, Health::Warning) => &mut self.warning,
            (_, Health::Passing) => &mut self.passing,
        };
        *count += 1;
    }
}

pub(crate) async fn services(api: &ConsulApi, request: &Request) -> Response {
    if let Err(error) = api.catalog.check_ready().await {
        return error.into();
    }
    let catalog = api.catalog.catalog();
    let mut all = BTreeMap::new();
    let is_shown = |name: &str| is_shown(name) && request.caller.sees(Resource::Service, name);
    for (name, tags) in catalog.services().into_iter().filter(|(name, _)| is_shown(name)) {
        let mut summary =
            Summary { tags: tags.into_iter().map(|tag| &**tag).collect(), ..Summary::default() };
        catalog.service(name).for_each(|instance| summary.count(&instance));
        all.insert(&**name, summary);
    }
    Response::written(response::written(&all))
}

/// A locked key, with what is known about its holder.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct LockInfo {
    pub(crate) key: String,
    pub(crate) agent: Option<String>,
    pub(crate) since: Option<String>,
    /// `false`: the lock was acquired earlier than `since`, or at an unknown time.
    pub(crate) exact: bool,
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
pub(crate) async fn locks(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let found = authorize::store::visible_locks(api, request).await?;
    let answer = if request.params.has("detailed") && !found.entries.is_empty() {
        let mut holders = api.store_backend()?.holders().await?;
        let held = by_session(&found.entries, |session, entry| {
            LockInfo::new(entry, holders.remove(&(session, entry.key.clone())).unwrap_or_default())
        });
        kv::with_index(found.index, &held)
    } else {
        kv::with_index(
            found.index,
            &by_session(&found.entries, |_, entry| String::from_utf8_lossy(&entry.key)),
        )
    };
    Ok(authorize::mark_hidden(&request.caller, &[Resource::Session, Resource::Key], b"", answer))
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
