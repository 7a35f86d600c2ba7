//! A set of prepared queries with an index of their names, and changes to such a set.
//!
//! A lookup or a change takes time logarithmic in the number of queries.

use std::collections::{BTreeMap, BTreeSet};

use tidings_agent_web::response;

use super::query::PreparedQuery;

const QUERIES_MAX: usize = 4096;

/// The new state of some queries, by ID. `None` deletes the query.
pub type Changes = BTreeMap<String, Option<PreparedQuery>>;

/// Query IDs by name in lower case. Only the empty name normally has more than one ID.
type NameIndex = BTreeMap<String, BTreeSet<String>>;

#[derive(Clone, Default)]
pub struct QuerySet {
    by_id: BTreeMap<String, PreparedQuery>,
    names: NameIndex,
    templates: NameIndex,
    /// The total size of the queries as JSON.
    bytes: usize,
}

fn size(query: &PreparedQuery) -> usize {
    response::written(query).len()
}

/// Skips queries without an ID.
impl FromIterator<PreparedQuery> for QuerySet {
    fn from_iter<T: IntoIterator<Item = PreparedQuery>>(list: T) -> Self {
        let mut set = QuerySet::default();
        set.apply(by_id(list));
        set
    }
}

/// The changes that add or replace these queries. Skips queries without an ID.
pub fn by_id(list: impl IntoIterator<Item = PreparedQuery>) -> Changes {
    list.into_iter()
        .filter(|query| !query.id.is_empty())
        .map(|query| (query.id.clone(), Some(query)))
        .collect()
}

impl QuerySet {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub fn get(&self, id: &str) -> Option<&PreparedQuery> {
        self.by_id.get(id)
    }

    pub fn contains(&self, id: &str) -> bool {
        self.by_id.contains_key(id)
    }

    /// The queries in order of their IDs.
    pub fn iter(&self) -> impl Iterator<Item = &PreparedQuery> {
        self.by_id.values()
    }

    /// The query with this lower-case name.
    pub(super) fn named(&self, name: &str) -> Option<&PreparedQuery> {
        self.get(self.names.get(name)?.first()?)
    }

    /// The template with this lower-case name.
    pub(super) fn template(&self, name: &str) -> Option<&PreparedQuery> {
        self.get(self.templates.get(name)?.first()?)
    }

    /// The total size of the queries as JSON, after these changes.
    pub fn bytes_after(&self, changes: &Changes) -> usize {
        let added: usize = changes.values().flatten().map(size).sum();
        let removed: usize = changes.keys().filter_map(|id| self.get(id)).map(size).sum();
        self.bytes + added - removed
    }

    /// The changes that turn this set into the complete list `all`.
    pub fn changes_to(&self, all: impl IntoIterator<Item = PreparedQuery>) -> Changes {
        let mut changes: Changes = self.by_id.keys().map(|id| (id.clone(), None)).collect();
        changes.extend(by_id(all));
        changes.retain(|id, query| self.get(id) != query.as_ref());
        changes
    }

    pub fn apply(&mut self, changes: Changes) {
        for (id, query) in changes {
            self.remove(&id);
            let Some(query) = query else { continue };
            let name = query.name.to_ascii_lowercase();
            if query.is_template() {
                self.templates.entry(name.clone()).or_default().insert(id.clone());
            }
            self.names.entry(name).or_default().insert(id.clone());
            self.bytes += size(&query);
            self.by_id.insert(id, query);
        }
    }

    fn remove(&mut self, id: &str) {
        let Some(query) = self.by_id.remove(id) else { return };
        self.bytes -= size(&query);
        let name = query.name.to_ascii_lowercase();
        for index in [&mut self.names, &mut self.templates] {
            if index.get_mut(&name).is_some_and(|ids| ids.remove(id) && ids.is_empty()) {
                index.remove(&name);
            }
        }
    }
}

/// Collects and validates changes to a set, without modifying or copying the set.
pub struct Draft<'a> {
    base: &'a QuerySet,
    /// The index that the changes will have.
    pub index: u64,
    pub changes: Changes,
}

impl<'a> Draft<'a> {
    pub const fn new(base: &'a QuerySet, index: u64) -> Self {
        Draft { base, index, changes: Changes::new() }
    }

    pub fn get(&self, id: &str) -> Option<&PreparedQuery> {
        self.changes.get(id).map_or_else(|| self.base.get(id), Option::as_ref)
    }

    /// Returns whether the query existed.
    pub fn remove(&mut self, id: &str) -> bool {
        let exists = self.get(id).is_some();
        if exists {
            self.changes.insert(id.to_owned(), None);
        }
        exists
    }

    /// Adds or replaces a query, and gives it this `ModifyIndex`.
    ///
    /// # Errors
    /// Another query has the same name, or the set is full.
    pub fn put(&mut self, id: &str, query: &PreparedQuery, index: u64) -> Result<(), String> {
        if self.has_alias(id, query) {
            return Err(format!("name '{}' aliases an existing query name", query.name));
        }
        let added = self.changes.values().flatten().count();
        let removed = self.changes.keys().filter(|id| self.base.contains(id)).count();
        if self.get(id).is_none() && self.base.len() + added - removed >= QUERIES_MAX {
            return Err(format!("this agent has reached its limit of {QUERIES_MAX} prepared queries"));
        }
        let create_index = self.get(id).unwrap_or(query).create_index.or(Some(index));
        let query =
            PreparedQuery { id: id.to_owned(), create_index, modify_index: Some(index), ..query.clone() };
        self.changes.insert(id.to_owned(), Some(query));
        Ok(())
    }

    /// Whether a query with another ID has the name of `query`.
    fn has_alias(&self, id: &str, query: &PreparedQuery) -> bool {
        // Many queries may be unnamed, but only one can be the catch-all template.
        let is_unnamed = query.name.is_empty();
        if is_unnamed && !query.is_template() {
            return false;
        }
        let index = if is_unnamed { &self.base.templates } else { &self.base.names };
        let stored = index.get(&query.name.to_ascii_lowercase()).into_iter().flatten();
        stored
            .chain(self.changes.keys())
            .filter(|other| *other != id)
            .filter_map(|other| self.get(other))
            .any(|other| other.name.eq_ignore_ascii_case(&query.name) && (!is_unnamed || other.is_template()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(id: &str, name: &str) -> PreparedQuery {
        PreparedQuery { id: id.into(), name: name.into(), ..PreparedQuery::default() }
    }

    #[test]
    fn a_name_is_taken_until_its_query_is_renamed_or_deleted() {
        let mut set: QuerySet = [query("1", "Web"), query("2", "db"), query("3", "")].into_iter().collect();
        let mut draft = Draft::new(&set, 1);
        assert!(draft.put("4", &query("", "WEB"), 1).is_err());
        assert_eq!(draft.put("1", &query("", "www"), 1), Ok(()));
        assert_eq!(draft.put("4", &query("", "WEB"), 1), Ok(()));
        assert!(draft.put("5", &query("", "WWW"), 1).is_err(), "the draft has taken the name");
        assert_eq!(draft.put("5", &query("", ""), 1), Ok(()));
        assert!(draft.remove("2") && !draft.remove("2"));
        let Draft { changes, .. } = draft;
        let bytes = set.bytes_after(&changes);
        set.apply(changes);
        let found = ["web", "www", "db"].map(|name| set.named(name).map(|query| &*query.id));
        assert_eq!(found, [Some("4"), Some("1"), None]);
        let total: usize = set.iter().map(|query| serde_json::to_string(query).unwrap().len()).sum();
        assert_eq!((bytes, set.bytes), (total, total));
    }

    #[test]
    fn a_full_set_accepts_only_replacements() {
        let set: QuerySet = (0..4096).map(|id| query(&id.to_string(), "")).collect();
        let mut draft = Draft::new(&set, 1);
        assert_eq!(draft.put("7", &query("", "web"), 1), Ok(()));
        assert!(draft.put("new", &query("", ""), 1).unwrap_err().contains("limit of 4096"));
    }
}
