//! Interns member names, so that the checkers' tables are not keyed by text.

use std::sync::Arc;

use crate::util::hash::FastMap;

/// The ID of an interned name. Two members that claim the same name have the same ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NameId(u32);

pub(crate) type ByName<T> = FastMap<NameId, T>;

/// Every name seen so far, numbered from 0 in order of first use.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    ids: FastMap<Arc<str>, NameId>,
    texts: Vec<Arc<str>>,
}

impl Names {
    /// The ID of a name, assigned at first use.
    pub(crate) fn id(&mut self, name: &str) -> NameId {
        if let Some(id) = self.ids.get(name) {
            return *id;
        }
        let id = NameId(self.ids.len() as u32);
        let name: Arc<str> = name.into();
        self.texts.push(name.clone());
        self.ids.insert(name, id);
        id
    }

    pub(crate) fn text(&self, id: NameId) -> &str {
        &self.texts[id.index()]
    }
}

impl NameId {
    /// The ID as an index into a table of all names.
    pub(crate) const fn index(self) -> usize {
        self.0 as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_keeps_its_number() {
        let mut names = Names::default();
        let ids = ["a", "b", "a", "c", "b"].map(|name| names.id(name).index());
        assert_eq!(ids, [0, 1, 0, 2, 1]);
        let b = names.id("b");
        assert_eq!(names.text(b), "b");
    }
}
