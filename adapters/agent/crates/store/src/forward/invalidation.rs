//! A write through this agent ends its cached responses for the written keys, so that an outage does not bring back a
//! value that the client has replaced.

use http::Method;
use percent_encoding::percent_decode_str;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, Response};
use tidings_core::store::Operation;

use super::Forwarder;
use super::key_index::Keys;
use super::send::Failure;
use crate::request::{KEYS, Kind, StoreRequest, Subject, TRANSACTION};
use crate::transaction::{self, Transaction};
use crate::types::StoreError;

/// The key or prefix that a request to `/v1/kv` reads or writes.
pub(super) fn keys_in_path(request: &Request) -> Keys {
    let key = percent_decode_str(&request.path[KEYS.len()..]).collect();
    let is_prefix = match request.method {
        Method::GET => request.params.has("recurse") || request.params.has("keys"),
        Method::DELETE => request.params.has("recurse"),
        _ => false,
    };
    if is_prefix { Keys::Prefix(key) } else { Keys::One(key) }
}

fn written_keys(request: &StoreRequest<'_>) -> Vec<Keys> {
    match &request.subject {
        _ if request.kind != Kind::Write => Vec::new(),
        Subject::Keys => vec![keys_in_path(&request.http)],
        Subject::Snapshot => vec![Keys::Prefix("".into())],
        Subject::Transaction(parsed) => parsed.iter().flat_map(written_by).collect(),
        Subject::CatalogTransaction(parsed) => written_by(parsed).collect(),
        // The store's part of a transaction on the catalog.
        Subject::Other if request.http.path == TRANSACTION => {
            transaction::read(&request.http.body).iter().flat_map(written_by).collect()
        }
        Subject::Locks | Subject::Sessions | Subject::Other => Vec::new(),
    }
}

fn written_by(transaction: &Transaction) -> impl Iterator<Item = Keys> {
    transaction.keys.iter().filter_map(|step| match &step.operation {
        Operation::Put { key, .. } | Operation::Delete { key, .. } => Some(Keys::One(key.clone())),
        Operation::DeleteTree { prefix } => Some(Keys::Prefix(prefix.clone())),
        _ => None,
    })
}

/// One attempt of a request. Dropping it ends the cached responses for the keys that the attempt may have written.
pub(crate) struct Invalidation<'a> {
    forwarder: &'a Forwarder,
    keys: Vec<Keys>,
    /// The attempt has begun in an outage, and has no result yet.
    is_connecting: bool,
}

impl Forwarder {
    /// For an attempt that this agent executes itself. It may have cached responses before it became the leader.
    pub(crate) fn invalidation(&self, request: &StoreRequest<'_>) -> Invalidation<'_> {
        Invalidation { forwarder: self, keys: written_keys(request), is_connecting: false }
    }

    /// For an attempt at another agent.
    pub(super) fn remote_invalidation(&self, request: &StoreRequest<'_>) -> Invalidation<'_> {
        let keys = written_keys(request);
        Invalidation { forwarder: self, is_connecting: !keys.is_empty() && self.is_lost(), keys }
    }
}

impl Invalidation<'_> {
    pub(super) fn finish(mut self, result: &Result<Response, Failure>) {
        let may_have_written = match result {
            Ok(Response { body: Body::Written(json), .. }) if json.plain() == "false" => false,
            // A server error can follow a commit, or a part of a restore.
            Ok(response) => response.status.is_success() || response.status.is_server_error(),
            Err(failure) => matches!(failure, Failure::Final(StoreError::Unknown(_))),
        };
        self.is_connecting = false;
        self.keys.retain(|_| may_have_written);
    }
}

impl Drop for Invalidation<'_> {
    fn drop(&mut self) {
        // Clients that give up on their writes during an outage must not empty the cache.
        if !(self.is_connecting && self.forwarder.is_lost()) {
            self.keys.iter().for_each(|keys| self.forwarder.0.last_known.invalidate(keys));
        }
    }
}
