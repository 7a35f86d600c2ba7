//! The difference between two listings.

use std::collections::BTreeMap;

/// One line for each entry that was added (`+`), removed (`-`) or changed (`~`), with its state.
pub(crate) fn changes(before: &BTreeMap<String, String>, now: &BTreeMap<String, String>) -> Vec<String> {
    let removed = before.keys().filter(|key| !now.contains_key(*key)).map(|key| format!("- {key}"));
    let present = now.iter().filter_map(|(key, state)| match before.get(key) {
        None => Some(format!("+ {key} {state}")),
        Some(old) if old != state => Some(format!("~ {key} {state}")),
        Some(_) => None,
    });
    removed.chain(present).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn additions_removals_and_changes_are_listed() {
        let of = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(key, state)| ((*key).to_owned(), (*state).to_owned())).collect()
        };
        let before = of(&[("a/1", "x"), ("a/2", "x"), ("a/3", "x")]);
        let now = of(&[("a/1", "x"), ("a/2", "y"), ("a/4", "z")]);
        assert_eq!(changes(&before, &now), ["- a/3", "~ a/2 y", "+ a/4 z"]);
        assert!(changes(&now, &now).is_empty());
    }
}
