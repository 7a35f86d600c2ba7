//! Queries that the node itself answers, such as name conflicts and key operations
//! (`core/docs/serf.md#internal-queries`).
//!
//! The payload of a conflict query is a member name, and that of a key query is a key request. `_serf_ping` has no
//! payload, and gets only an ack.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::SocketAddr;

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::context::timers::Key;
use crate::context::{Context, reply};
use crate::interface::command::{KeyCommand, QueryParams, Token};
use crate::interface::error::Refusal;
use crate::interface::input::{PersistId, WriteId};
use crate::interface::output::{Output, Persist};
use crate::interface::trace::Decision;
use crate::members::member::{Member, Status};
use crate::serf::Serf;
use crate::serf::queries::event_receipts;
use crate::serf::queries::keys::{KeyListing, KeyTally, NoKeyring};
use crate::serf::queries::open_queries::{INTERNAL_PREFIX, PING_QUERY, QueryPurpose, ReturnAddress};
use crate::serf::queries::tallies::{KeyVote, NameVote};
use crate::wire::serf_message::{self as serf, Pairs};

pub(crate) const CONFLICT_QUERY: &str = "_serf_conflict";
const INSTALL_QUERY: &str = "_serf_install-key";
const USE_QUERY: &str = "_serf_use-key";
const REMOVE_QUERY: &str = "_serf_remove-key";
const LIST_QUERY: &str = "_serf_list-keys";

/// The key operation that a query requests.
fn key_operation(query: &str) -> Option<&'static str> {
    let names = [INSTALL_QUERY, USE_QUERY, REMOVE_QUERY, LIST_QUERY];
    names.into_iter().find(|name| *name == query)?.strip_prefix(INTERNAL_PREFIX)
}

/// Whether the query changes the keyring, and so carries a key.
pub(crate) fn is_key_change(query: &str) -> bool {
    matches!(query, INSTALL_QUERY | USE_QUERY | REMOVE_QUERY)
}

/// Key operations done here that wait for the keyring to be written.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyringWrites {
    pub(crate) waiting: BTreeMap<PersistId, ReturnAddress>,
    next: u64,
}

impl Serf {
    /// Starts a vote, because another node claims this node's name.
    pub(crate) fn on_own_name_claimed(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        if !cx.config.members.resolve_conflicts || cluster.members.local.is_name_vote_running() {
            return;
        }
        let params = QueryParams {
            name: CONFLICT_QUERY.into(),
            payload: Bytes::copy_from_slice(cluster.members.local.name.as_bytes()),
            ..QueryParams::default()
        };
        let vote = Box::<NameVote>::default();
        if self.send_query(cx, cluster, &params, QueryPurpose::Tally(vote), None).is_ok() {
            cluster.members.local.begin_name_vote();
        }
    }

    /// The application changes or lists the keys of the whole cluster.
    pub(crate) fn command_keys(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        token: Token,
        command: &KeyCommand,
    ) {
        let (name, key): (&str, &[u8]) = match command {
            KeyCommand::Install(key) => (INSTALL_QUERY, key),
            KeyCommand::Use(key) => (USE_QUERY, key),
            KeyCommand::Remove(key) => (REMOVE_QUERY, key),
            KeyCommand::List => (LIST_QUERY, &[]),
        };
        let mut payload = Vec::new();
        serf::KeyRequest { key }.encode(&mut payload);
        let params = QueryParams { name: name.into(), payload: payload.into(), ..QueryParams::default() };
        let vote = KeyVote { token, tally: KeyTally::new(cluster.members.with_status(Status::Alive)) };
        if let Err(error) = self.send_query(cx, cluster, &params, QueryPurpose::Tally(Box::new(vote)), None) {
            reply(cx, token, Err(error));
        }
    }

    pub(crate) fn answer_internal(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        from: SocketAddr,
        back: &ReturnAddress,
        query: &serf::Query<'_>,
    ) {
        let payload = query.payload;
        if let Some(operation) = key_operation(query.name) {
            cx.trace(|| Decision::KeyQuery { operation });
        }
        match query.name {
            PING_QUERY => {}
            CONFLICT_QUERY => self.answer_conflict(cx, cluster, back, payload),
            LIST_QUERY => self.answer_list_keys(cx, cluster, back),
            event_receipts::QUERY => self.answer_receipt_query(cx, cluster, back, payload),
            // As in Serf, the type byte is skipped unchecked.
            name if is_key_change(name) => {
                match serf::KeyRequest::decode(payload.get(1..).unwrap_or_default()) {
                    Ok(request) => self.answer_key_change(cx, cluster, back, name, request.key),
                    Err(error) => cx.refuse(from, Refusal::Malformed { what: "key request", error }),
                }
            }
            _ => cx.refuse(from, Refusal::Other("an internal query of unknown name")),
        }
    }

    fn answer_conflict(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        back: &ReturnAddress,
        name: &[u8],
    ) {
        // Nodes with that name do not vote.
        if *name == *cluster.members.local.name.as_bytes() {
            return;
        }
        let known = core::str::from_utf8(name)
            .ok()
            .and_then(|name| cluster.members.get(name))
            .filter(|member| member.status != Status::None);
        let mut answer = Vec::new();
        match known {
            None => serf::ConflictResponse::encode_unknown(&mut answer),
            Some(member) => encode_member(member, &mut answer),
        }
        let _ = self.send_response(cx, cluster, back, Some(&answer));
    }

    /// Lists the keys: as many as fit the response.
    fn answer_list_keys(&mut self, cx: &mut Context, cluster: &mut Cluster, back: &ReturnAddress) {
        let keyring = cluster.transport.packets.keyring();
        let mut answer = Vec::new();
        if keyring.is_empty() {
            let none = core::iter::empty();
            serf::KeyResponse::encode(false, &NoKeyring::List.to_string(), none, "", &mut answer);
        } else {
            let limit = Self::answer_max(cx, &cluster.members, &cluster.transport, back);
            let overhead = back.response_overhead(&cluster.members.local.name, limit);
            let listing = KeyListing::fitting(keyring.keys(), limit, |listing| {
                answer.clear();
                encode_listing(listing, &mut answer);
                answer.len() + overhead <= limit
            });
            if listing.is_none() {
                return;
            }
        }
        let _ = self.send_response(cx, cluster, back, Some(&answer));
    }

    fn answer_key_change(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        back: &ReturnAddress,
        name: &str,
        key: &[u8],
    ) {
        let keyring = cluster.transport.packets.keyring_mut();
        let result = match name {
            _ if keyring.is_empty() => Err(NoKeyring::Modify.to_string()),
            INSTALL_QUERY => keyring.add(key).map_err(|error| error.to_string()),
            USE_QUERY => keyring.use_key(key).map_err(|error| error.to_string()),
            _ => keyring.remove(key).map_err(|error| error.to_string()),
        };
        if result.is_ok() && cx.config.security.persist_keyring {
            let writes = self.keyring_writes.get_or_insert_default();
            let id = WriteId::Keyring(writes.next).into();
            writes.next += 1;
            let keys = cluster.transport.packets.keyring().keys().map(Bytes::copy_from_slice).collect();
            writes.waiting.insert(id, back.clone());
            cx.timers.set(Key::Persist(id), cx.now + cx.config.leave.broadcast_timeout);
            cx.outputs.push_back(Output::Persist(Persist::Keyring { id, keys }));
            return;
        }
        self.answer_key(cx, cluster, back, result);
    }

    /// The keyring was written, or could not be.
    pub(crate) fn on_persisted(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        id: PersistId,
        result: Result<(), String>,
    ) {
        cx.timers.cancel(&Key::Persist(id));
        if let Some(back) = self.keyring_writes.as_mut().and_then(|writes| writes.waiting.remove(&id)) {
            self.answer_key(cx, cluster, &back, result);
        }
    }

    fn answer_key(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        back: &ReturnAddress,
        result: Result<(), String>,
    ) {
        let message = result.as_ref().err().map_or("", String::as_str);
        if !message.is_empty() {
            cx.trace(|| Decision::KeyQueryFailed { reason: message.into() });
        }
        let mut answer = Vec::new();
        serf::KeyResponse::encode(result.is_ok(), message, core::iter::empty(), "", &mut answer);
        let _ = self.send_response(cx, cluster, back, Some(&answer));
    }
}

fn encode_listing(listing: &KeyListing, out: &mut Vec<u8>) {
    let keys = listing.keys.iter().map(String::as_str);
    serf::KeyResponse::encode(true, &listing.message, keys, &listing.primary, out);
}

fn encode_member(member: &Member, out: &mut Vec<u8>) {
    let tags = member.tags();
    let (addr, port) = (member.addr().ip(), member.addr().port());
    let (name, status, versions) = (member.name(), member.status, member.identity.versions);
    serf::MemberRecord { name, addr, port, status, versions, tags: Pairs::default() }
        .encode_with(tags.iter(), out);
}
