//! Suggestions for mistyped commands, flags and keys.

/// No name is longer; this bounds the work for a word from a file.
const WORD_BYTES_MAX: usize = 100;

/// The name that `word` probably stands for: one with a typing error for every three letters, two at most, or else the
/// shortest one that it begins.
pub(crate) fn nearest<'a>(word: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if word.len() > WORD_BYTES_MAX {
        return None;
    }
    let word = word.to_lowercase();
    let errors_max = (word.chars().count() / 3).min(2);
    let rank = |name: &str| match distance(&word, name) {
        errors if errors <= errors_max => Some(errors),
        _ => (word.len() >= 3 && name.starts_with(&word)).then_some(name.len()),
    };
    names.into_iter().filter_map(|name| Some((rank(name)?, name))).min().map(|(_, name)| name)
}

/// The end of an error about an unknown name, or nothing. `dash` precedes the suggestion.
pub(crate) fn did_you_mean<'a>(word: &str, dash: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    nearest(word, names).map(|name| format!("; did you mean {dash}{name}?")).unwrap_or_default()
}

/// Levenshtein distance, in which swapping two neighbours counts once.
fn distance(from: &str, to: &str) -> usize {
    let (from, to): (Vec<char>, Vec<char>) = (from.chars().collect(), to.chars().collect());
    let mut rows: Vec<Vec<usize>> = vec![(0..=to.len()).collect()];
    for (i, a) in from.iter().enumerate() {
        let mut row = vec![i + 1];
        for (j, b) in to.iter().enumerate() {
            let mut least = (rows[i][j] + usize::from(a != b)).min(rows[i][j + 1] + 1).min(row[j] + 1);
            if i > 0 && j > 0 && *a == to[j - 1] && *b == from[i - 1] {
                least = least.min(rows[i - 1][j - 1] + 1);
            }
            row.push(least);
        }
        rows.push(row);
    }
    rows[from.len()][to.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typing_errors_and_beginnings_are_recognised() {
        let names = ["name", "detailed", "rpc-addr", "rpc-auth", "tag", "tags-file"];
        for (word, expected) in [
            ("nmae", Some("name")),
            ("NAME", Some("name")),
            ("nope", None),
            ("detialde", Some("detailed")),
            ("det", Some("detailed")),
            ("de", None),
            ("rpc_addr", Some("rpc-addr")),
            ("tags", Some("tag")),
            ("", None),
        ] {
            assert_eq!(nearest(word, names), expected, "{word}");
        }
    }
}
