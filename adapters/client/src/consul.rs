//! The JSON objects of Consul's HTTP API, shared by this crate and the agent. Fields are named as in that API.
//!
//! Catalog objects keep unknown fields in `other`, so that an agent can pass on what a newer one has sent. An `Option` is a list
//! or a map that the API writes as `null` when it is empty.
#![allow(missing_docs, reason = "Consul's API documents the fields")]

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidings_core::registry::check::Health;

pub type Pairs = BTreeMap<String, String>;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Node {
    #[serde(default, rename = "ID")]
    pub id: String,
    #[serde(rename = "Node")]
    pub name: String,
    #[serde(default)]
    pub address: String,
    #[serde(default)]
    pub datacenter: String,
    pub tagged_addresses: Option<Pairs>,
    pub meta: Option<Pairs>,
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// An instance of a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Service {
    #[serde(rename = "ID")]
    pub id: String,
    #[serde(rename = "Service")]
    pub name: String,
    pub tags: Option<Vec<String>>,
    /// Empty: the address of its node.
    #[serde(default)]
    pub address: String,
    #[serde(default)]
    pub port: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tagged_addresses: Option<BTreeMap<String, ServiceAddress>>,
    pub meta: Option<Pairs>,
    pub weights: Option<Weights>,
    #[serde(default)]
    pub create_index: u64,
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ServiceAddress {
    pub address: String,
    pub port: i64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Weights {
    pub passing: u16,
    pub warning: u16,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Check {
    #[serde(default)]
    pub node: String,
    #[serde(default, rename = "CheckID")]
    pub id: String,
    pub status: String,
    #[serde(default)]
    pub output: String,
    /// Empty for a check of the node.
    #[serde(default, rename = "ServiceID")]
    pub service_id: String,
    #[serde(default)]
    pub service_name: String,
    pub service_tags: Option<Vec<String>>,
    #[serde(default, rename = "Type")]
    pub kind: String,
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

impl Check {
    /// An unknown status counts as critical, so that no traffic goes to an instance by mistake.
    #[must_use]
    pub fn health(&self) -> Health {
        Health::from_word(&self.status).unwrap_or(Health::Critical)
    }
}

/// The worst status of some checks; passing if there are none.
pub fn worst<'a>(checks: impl IntoIterator<Item = &'a Check>) -> Health {
    checks.into_iter().map(Check::health).max().unwrap_or(Health::Passing)
}

/// An entry of `/v1/health/service`: an instance, its node, and the checks of both.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct HealthEntry {
    pub node: Node,
    pub service: Service,
    pub checks: Option<Vec<Check>>,
    /// Orders registrations across Tidings agents, each of which has its own indexes. Consul's agents share theirs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub registered_at: Option<u64>,
}

impl HealthEntry {
    #[must_use]
    pub fn health(&self) -> Health {
        worst(self.checks.iter().flatten())
    }

    pub fn tags(&self) -> &[String] {
        self.service.tags.as_deref().unwrap_or_default()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct KvEntry {
    #[serde(default)]
    pub lock_index: u64,
    pub key: String,
    /// In a page of entries: the exact key, if it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    #[serde(default)]
    pub flags: u64,
    /// In base64; `None` for an empty value.
    pub value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
    #[serde(default)]
    pub create_index: u64,
    #[serde(default)]
    pub modify_index: u64,
}

impl KvEntry {
    /// The session that holds the key's lock, if any.
    #[must_use]
    pub fn holder(&self) -> Option<&str> {
        self.session.as_deref().filter(|session| !session.is_empty())
    }
}

/// A session. The response to `/v1/session/create` has only its ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Session {
    #[serde(rename = "ID")]
    pub id: String,
    #[serde(default)]
    pub name: String,
    #[serde(default)]
    pub node: String,
    /// In nanoseconds.
    #[serde(default)]
    pub lock_delay: u64,
    #[serde(default)]
    pub behavior: String,
    #[serde(default, rename = "TTL")]
    pub ttl: String,
    pub node_checks: Option<Vec<String>>,
    pub service_checks: Option<Vec<SessionCheck>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checks: Option<Vec<String>>,
    #[serde(default)]
    pub create_index: u64,
    #[serde(default)]
    pub modify_index: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct SessionCheck {
    #[serde(rename = "ID")]
    pub id: String,
    pub namespace: String,
}
