//! Access control of the HTTP API (`adapters/agent/docs/access.md#permissions`). A row of `routes` names the permission that is
//! checked here; the files below have what handlers authorize after they have read a request.

pub(super) mod query;
pub(super) mod registry;

use http::HeaderValue;
use tidings_agent_access::{Caller, Level, Need, Resource};
use tidings_agent_catalog::Watch;
use tidings_agent_runtime::task;
use tidings_agent_web::response::Response;
use tokio::sync::mpsc;

/// Prefixes the cache key of a look-up with the client's rights, unless it may read the complete catalog.
pub(super) fn cache_key(caller: &Caller, key: String) -> String {
    if [Resource::Node, Resource::Service].iter().all(|it| caller.may_all(Level::Read, *it, "")) {
        return key;
    }
    let (generation, number) = caller.rights_id();
    format!("{generation}.{number} {key}")
}

/// The part of the catalog whose index a client gets in place of that of a hidden node or service, which would show
/// that it exists.
pub(super) fn substitute(caller: &Caller, part: &Watch) -> Option<Watch> {
    match part {
        _ if !caller.is_enforced() => None,
        Watch::Node(name) if !caller.may(Level::Read, Resource::Node, &**name) => Some(Watch::Nodes),
        Watch::Service(name) if !caller.may(Level::Read, Resource::Service, &**name) => Some(Watch::Services),
        _ => None,
    }
}

pub(super) fn replace_index(answer: &mut Response, index: u64) {
    let headers = answer.headers.iter_mut().filter(|(name, _)| name == "x-consul-index");
    headers.for_each(|(_, value)| *value = HeaderValue::from(index.max(1)));
}

/// Passes a stream on as long as the client has the right to it.
pub(super) fn while_allowed<T: Send + 'static>(
    mut source: mpsc::Receiver<T>,
    mut caller: Caller,
    need: Need,
) -> mpsc::Receiver<T> {
    let (sender, items) = mpsc::channel(16);
    task::spawn(async move {
        loop {
            let item = task::select! {
                item = source.recv() => item,
                () = sender.closed() => None,
                () = caller.loses(|caller| caller.check(need, "")) => None,
            };
            let Some(item) = item.filter(|_| caller.keeps(|caller| caller.check(need, ""))) else { return };
            if sender.send(item).await.is_err() {
                return;
            }
        }
    });
    items
}
