//! What a request asks of the store. Each agent decides that once, when the request arrives.

use std::borrow::Cow;
use std::sync::OnceLock;

use bytes::Bytes;
use http::Method;
use tidings_agent_access::Scope;
use tidings_agent_web::request::Request;

use super::transaction::{self, InvalidTransaction, Transaction};
use super::types::WaitOptions;

/// The path prefix of all keys.
pub const KEYS: &str = "/v1/kv/";
const SESSIONS: &str = "/v1/session/";
pub(super) const TRANSACTION: &str = "/v1/txn";
pub const SNAPSHOT: &str = "/v1/snapshot";
/// The path at which the store host gives the prepared queries to other members, and takes theirs. HTTP does not serve it.
pub const QUERIES: &str = "/member/store/queries";
/// The paths at which other members fetch tokens, and wait for them to change.
pub const TOKENS: &str = "/member/store/tokens";
pub const TOKEN_CHANGES: &str = "/member/store/token-changes";
/// The path prefix of the ACL API.
pub const ACL: &str = "/v1/acl/";

/// The scope that a token needs for a request to the store.
pub fn scope_of(request: &Request) -> Scope {
    if is_stale_read(request) { Scope::Status } else { Scope::Full }
}

fn is_stale_read(request: &Request) -> bool {
    request.method == Method::GET && request.params.consistency() == Ok("stale")
}

pub struct StoreRequest<'a> {
    pub http: Cow<'a, Request>,
    pub subject: Subject,
    pub(super) kind: Kind,
    /// Set for a blocking query. The end stays the same when the query moves to another leader.
    pub(super) wait: Option<WaitOptions>,
    /// The client accepts an outdated response.
    pub(super) is_stale: bool,
    /// Another member has forwarded it. It is never forwarded again, because the leader would take its client for one of
    /// this agent's.
    pub(super) is_from_member: bool,
    /// Computed on first use, because only an agent that forwards the request needs it.
    pub(super) cache_key: OnceLock<Option<Bytes>>,
}

pub enum Subject {
    Keys,
    Locks,
    Sessions,
    Transaction(Box<Result<Transaction, InvalidTransaction>>),
    Snapshot,
    /// A transaction that also has operations on the catalog, which a higher layer executes.
    CatalogTransaction(Box<Transaction>),
    /// Any other request that a higher layer executes next to the store.
    Other,
}

/// Decides how a request is queued, and whether it may be sent twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Retried if its response is lost.
    Read,
    /// A blocking query: a lost response also restarts the timeout.
    Watch,
    /// Never sent again once the store host may have received it.
    Write,
    /// Renews a session, fetches tokens, or is a message between replicas. It is as urgent as a write, and as safe to repeat as a read.
    Renewal,
}

impl Kind {
    pub(super) const fn is_read(self) -> bool {
        matches!(self, Kind::Read | Kind::Watch)
    }
}

impl<'a> StoreRequest<'a> {
    pub fn of_client(http: &'a Request) -> Self {
        StoreRequest::new(Subject::of(http), Cow::Borrowed(http), false)
    }

    pub(super) fn of_member(http: Request) -> Self {
        StoreRequest::new(Subject::of(&http), Cow::Owned(http), true)
    }

    /// A request that the store only routes. Unlike those for keys, it never comes from a remote datacenter.
    pub(super) fn opaque(http: &'a Request) -> Self {
        StoreRequest::new(Subject::Other, Cow::Borrowed(http), http.forwarded_by.is_some())
    }

    fn new(subject: Subject, http: Cow<'a, Request>, is_from_member: bool) -> Self {
        let is_read = http.method == Method::GET;
        let wait = is_read.then(|| WaitOptions::of(&http.params.waiting().ok()??)).flatten();
        let kind = match wait {
            Some(_) => Kind::Watch,
            None if is_read => Kind::Read,
            None if http.path.starts_with("/v1/session/renew/") || http.path == TOKENS => Kind::Renewal,
            None => Kind::Write,
        };
        let is_stale = is_stale_read(&http);
        StoreRequest { http, subject, kind, wait, is_stale, is_from_member, cache_key: OnceLock::new() }
    }

    /// Whether it reads a key or a prefix in one response.
    pub(super) fn reads_keys(&self) -> bool {
        matches!(self.subject, Subject::Keys) && self.kind.is_read() && !self.http.params.has("page")
    }

    pub(super) const fn is_snapshot(&self) -> bool {
        matches!(self.subject, Subject::Snapshot)
    }
}

impl Subject {
    fn of(request: &Request) -> Subject {
        match &*request.path {
            path if path.starts_with(KEYS) => Subject::Keys,
            "/v1/session/locks" => Subject::Locks,
            path if path.starts_with(SESSIONS) => Subject::Sessions,
            TRANSACTION => match transaction::read(&request.body) {
                Ok(parsed) if !parsed.registry.is_empty() && request.method == Method::PUT => {
                    Subject::CatalogTransaction(Box::new(parsed))
                }
                parsed => Subject::Transaction(Box::new(parsed)),
            },
            SNAPSHOT => Subject::Snapshot,
            _ => Subject::Other,
        }
    }
}
