//! A prepared query, as the HTTP API shows it and as it is stored.
//!
//! Each object keeps unknown fields in `other`, so that an agent never drops what a newer one has stored.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidings_client::consul::Pairs;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct PreparedQuery {
    #[serde(rename = "ID")]
    pub(crate) id: String,
    pub(crate) name: String,
    /// Always empty: a query cannot be tied to a session.
    pub(crate) session: String,
    /// Never used: a query runs with the permissions of its caller.
    pub(crate) token: String,
    pub(crate) template: Template,
    pub(crate) service: Criteria,
    #[serde(rename = "DNS")]
    pub(crate) dns: QueryDns,
    /// `None` until the query is stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) create_index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) modify_index: Option<u64>,
    #[serde(flatten)]
    pub(crate) other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Template {
    /// Empty: the query is not a template.
    #[serde(rename = "Type")]
    pub(crate) kind: String,
    pub(crate) regexp: String,
    pub(crate) remove_empty_tags: bool,
    #[serde(flatten)]
    pub(crate) other: Map<String, Value>,
}

/// Which instances a query selects. Empty lists and maps are `None`, as in Consul.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Criteria {
    pub(crate) service: String,
    pub(crate) failover: Failover,
    pub(crate) only_passing: bool,
    #[serde(rename = "IgnoreCheckIDs")]
    pub(crate) ignored_checks: Option<Vec<String>>,
    pub(crate) near: String,
    /// Required tags; one that starts with `!` is excluded.
    pub(crate) tags: Option<Vec<String>>,
    pub(crate) node_meta: Option<Pairs>,
    pub(crate) service_meta: Option<Pairs>,
    pub(crate) connect: bool,
    #[serde(flatten)]
    pub(crate) other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Failover {
    pub(crate) nearest_n: i64,
    pub(crate) datacenters: Option<Vec<String>>,
    /// A query with targets is stored with the same names in `datacenters`, the field that agents of every version use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) targets: Vec<FailoverTarget>,
    #[serde(flatten)]
    pub(crate) other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct FailoverTarget {
    pub(crate) datacenter: String,
    #[serde(flatten)]
    pub(crate) other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct QueryDns {
    #[serde(rename = "TTL")]
    pub(crate) ttl: String,
    #[serde(flatten)]
    pub(crate) other: Map<String, Value>,
}

impl PreparedQuery {
    /// Whether it matches names by prefix.
    pub(crate) const fn is_template(&self) -> bool {
        !self.template.kind.is_empty()
    }

    /// The query as its client wrote it, without the datacenters that were copied from the failover targets.
    pub(crate) fn into_client_form(mut self) -> Self {
        let failover = &mut self.service.failover;
        if !failover.targets.is_empty() {
            failover.datacenters = None;
        }
        self
    }

    /// Replaces its token, which may be a secret.
    pub(crate) fn hide_token(&mut self) {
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
