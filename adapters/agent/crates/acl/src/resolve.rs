//! Tells an agent what has changed, and what the tokens with some hashes may do. The response has no secrets.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tidings_agent_access::cache::BATCH_MAX;
use tidings_agent_access::{Caller, Hash};
use tidings_agent_store::{StoreError, acl_keys};
use tidings_core::store::Entry;

use crate::bootstrap::has_had_acls;
use crate::call::{Call, Shared};
use crate::draft::{Error, invalid};
use crate::model::{Policy, Record, Role, Token};
use crate::records::Records;
use crate::revision::{Change, Revision};

/// Bytes of all rules of one token. A response also ends once it has this many.
pub(crate) const RULE_BYTES_MAX: usize = 1 << 20;

#[derive(Serialize, Deserialize)]
pub(crate) struct Query {
    /// The revision of the previous response.
    pub(crate) since: Option<String>,
    pub(crate) hashes: Vec<String>,
}

/// What applies to all tokens.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Conditions {
    pub(crate) has_api: bool,
    /// The store has never had ACLs, and cannot get any. This is a cluster from 0.4.0.
    pub(crate) uses_files: bool,
    pub(crate) allows_by_default: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Reply {
    pub(crate) revision: String,
    pub(crate) index: u64,
    /// The index of the last ACL write of any kind. It is 0 from version 0.5.0, and can be from etcd.
    #[serde(default)]
    pub(crate) state_index: u64,
    /// `None`: anything may have changed.
    pub(crate) changes: Option<Vec<Change>>,
    pub(crate) conditions: Conditions,
    /// For the first hashes of the query, in the same order.
    pub(crate) tokens: Vec<Resolution>,
    /// The rules of their policies, by ID.
    pub(crate) policies: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Resolution {
    Unknown,
    TooLarge,
    Found(Resolved),
}

/// A token with its roles expanded, and without what applies only in other datacenters.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Resolved {
    pub(crate) id: String,
    pub(crate) expires: Option<String>,
    pub(crate) policies: BTreeSet<String>,
    pub(crate) services: BTreeSet<String>,
    pub(crate) nodes: BTreeSet<String>,
    /// Its roles and its issuer.
    pub(crate) sources: Vec<String>,
}

/// Uses this agent's copy of the store, which no quorum has confirmed.
pub(crate) async fn resolve_in_own_copy(shared: &Shared, query: &Query) -> Result<Reply, Error> {
    let (backend, copy) = shared.store.own_copy().await.ok_or(StoreError::NotLeader)?;
    let entry = copy.get(acl_keys::REVISION).cloned();
    Call::new(shared, backend, Caller::default())
        .resolve_in(Records::of_copy(backend, copy), entry, query)
        .await
}

impl Call<'_> {
    pub(crate) async fn resolve(&self, query: &Query) -> Result<Reply, Error> {
        let mut records = Records::open(self.backend).await?;
        // This comes first, so that the next response reports any change that the reads below miss.
        let mut entry = records.entry(acl_keys::REVISION.into()).await?;
        if entry.is_none() {
            self.initialize().await?;
            records = Records::open(self.backend).await?;
            entry = records.entry(acl_keys::REVISION.into()).await?;
        }
        self.resolve_in(records, entry, query).await
    }

    /// `entry` is the record of the revision.
    async fn resolve_in(
        &self,
        mut records: Records<'_>,
        entry: Option<Entry>,
        query: &Query,
    ) -> Result<Reply, Error> {
        let (revision, options) = (Revision::of(entry.as_ref()), self.files.options());
        let uses_files = entry.is_none()
            && (!options.has_api || self.unready().is_some_and(|it| it.is_certain))
            && !has_had_acls(&records).await?;
        let mut reply = Reply {
            changes: query.since.as_deref().and_then(|id| revision.since(id)),
            revision: revision.id,
            index: entry.map_or(0, |it| it.modify_index),
            conditions: Conditions {
                has_api: options.has_api,
                uses_files,
                allows_by_default: options.allows_by_default,
            },
            ..Reply::default()
        };
        if !query.hashes.is_empty() || !self.shared.store.uses_etcd() {
            // Fails for an unknown layout.
            reply.state_index = records.state().await?.index;
        }
        for hash in query.hashes.iter().take(BATCH_MAX) {
            let hash = Hash::parse(hash).ok_or_else(|| invalid("invalid token hash"))?;
            // Nobody could revoke a token while the API is off.
            reply.tokens.push(match records.token_with(hash).await?.filter(|_| options.has_api) {
                Some(token) => self.expand(&mut records, token, &mut reply.policies).await?,
                None => Resolution::Unknown,
            });
            if reply.policies.values().map(String::len).sum::<usize>() > RULE_BYTES_MAX {
                break;
            }
        }
        Ok(reply)
    }

    async fn expand(
        &self,
        records: &mut Records<'_>,
        token: Token,
        rules: &mut BTreeMap<String, String>,
    ) -> Result<Resolution, Error> {
        let is_here = |name: &String| *name == self.agent.datacenter;
        let applies = |datacenters: &[String]| datacenters.is_empty() || datacenters.iter().any(is_here);
        let sources = Vec::from_iter(token.owner().map(|_| token.metadata.issuer.clone()));
        let mut resolved =
            Resolved { id: token.id, expires: token.expiration_time, sources, ..Resolved::default() };
        let mut all = Vec::new();
        for link in &token.grants.roles {
            resolved.sources.push(link.id.clone());
            all.extend(records.get::<Role>(&link.id).await?.map(|role| role.grants));
        }
        for grants in all.into_iter().chain([token.grants]) {
            resolved.policies.extend(grants.policies.into_iter().map(|it| it.id));
            resolved.services.extend(
                grants
                    .service_identities
                    .into_iter()
                    .filter(|it| applies(&it.datacenters))
                    .map(|it| it.service_name),
            );
            resolved.nodes.extend(
                grants
                    .node_identities
                    .into_iter()
                    .filter(|it| is_here(&it.datacenter))
                    .map(|it| it.node_name),
            );
        }
        let mut bytes = 0;
        for id in &resolved.policies {
            if !rules.contains_key(id) {
                let policy = records.get::<Policy>(id).await?.filter(|it| applies(&it.datacenters));
                rules.insert(id.clone(), policy.and_then(|it| it.rules).unwrap_or_default());
            }
            bytes += rules[id].len();
            if bytes > RULE_BYTES_MAX {
                return Ok(Resolution::TooLarge);
            }
        }
        Ok(Resolution::Found(resolved))
    }
}
