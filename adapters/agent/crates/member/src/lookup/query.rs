//! A prepared query, as the HTTP API shows it and as it is stored.
//!
//! Each object keeps unknown fields in `other`, so that an agent never drops what a newer one has stored.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidings_client::consul::Pairs;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct PreparedQuery {
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    /// Always empty: a query cannot be tied to a session.
    pub session: String,
    /// Never used: a query runs with the permissions of its caller.
    pub token: String,
    pub template: Template,
    pub service: Criteria,
    #[serde(rename = "DNS")]
    pub dns: QueryDns,
    /// `None` until the query is stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub create_index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub modify_index: Option<u64>,
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Template {
    /// Empty: the query is not a template.
    #[serde(rename = "Type")]
    pub kind: String,
    pub regexp: String,
    pub remove_empty_tags: bool,
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// Which instances a query selects. Empty lists and maps are `None`, as in Consul.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Criteria {
    pub service: String,
    pub failover: Failover,
    pub only_passing: bool,
    #[serde(rename = "IgnoreCheckIDs")]
    pub ignored_checks: Option<Vec<String>>,
    pub near: String,
    /// Required tags; one that starts with `!` is excluded.
    pub tags: Option<Vec<String>>,
    pub node_meta: Option<Pairs>,
    pub service_meta: Option<Pairs>,
    pub connect: bool,
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Failover {
    pub nearest_n: i64,
    pub datacenters: Option<Vec<String>>,
    /// A query with targets is stored with the same names in `datacenters`, the field that agents of every version use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<FailoverTarget>,
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct FailoverTarget {
    pub datacenter: String,
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct QueryDns {
    #[serde(rename = "TTL")]
    pub ttl: String,
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

impl PreparedQuery {
    /// Whether it matches names by prefix.
    pub const fn is_template(&self) -> bool {
        !self.template.kind.is_empty()
    }

    /// The query as its client wrote it, without the datacenters that were copied from the failover targets.
    pub fn into_client_form(mut self) -> Self {
        let failover = &mut self.service.failover;
        if !failover.targets.is_empty() {
            failover.datacenters = None;
        }
        self
    }

    /// Replaces its token, which may be a secret.
    pub fn hide_token(&mut self) {
        if !self.token.is_empty() {
            "<hidden>".clone_into(&mut self.token);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unknown_fields_are_kept_at_every_level() {
        let mut stored = json!(PreparedQuery::default());
        for object in ["", "/Template", "/Service", "/Service/Failover", "/DNS"] {
            stored.pointer_mut(object).unwrap()["FromANewerVersion"] = json!([1, {"a": null}]);
        }
        assert_eq!(json!(serde_json::from_value::<PreparedQuery>(stored.clone()).unwrap()), stored);
    }
}
