//! Finds the line of a policy or token in its file. Parsed values have no positions, so words are looked up in the text.

use std::cell::OnceCell;
use std::collections::HashMap;

use crate::settings::sections::Block;

/// An `access` block, with an index of its file that is built for the first message.
pub(super) struct Source<'a> {
    pub(super) block: &'a Block,
    index: OnceCell<Index>,
}

/// A position is the number of words that precede a word.
#[derive(Default)]
struct Index {
    /// The line of the word at each position.
    lines: Vec<usize>,
    /// The positions of each word, in ascending order.
    positions: HashMap<String, Vec<usize>>,
    /// The position of the last definition of each policy and token, by kind and name.
    stanzas: HashMap<(String, String), usize>,
}

impl<'a> Source<'a> {
    pub(super) const fn new(block: &'a Block) -> Source<'a> {
        Source { block, index: OnceCell::new() }
    }

    /// The file, and the line to which `path` leads from the beginning of a stanza or of the file. After the first
    /// call, this takes logarithmic time.
    pub(super) fn place(&self, stanza: Option<(&str, &str)>, path: &[String]) -> String {
        let index = self.index.get_or_init(|| Index::of(&self.block.text));
        let start = stanza.and_then(|(kind, name)| index.stanzas.get(&(kind.to_owned(), name.to_owned())));
        let mut at = start.copied().unwrap_or(0);
        for positions in path.iter().filter_map(|word| index.positions.get(word)) {
            at = positions.get(positions.partition_point(|position| *position < at)).copied().unwrap_or(at);
        }
        format!("'{}', line {}", self.block.file.display(), index.lines.get(at).unwrap_or(&1))
    }
}

impl Index {
    fn of(text: &str) -> Index {
        let (mut index, mut last_kind) = (Index::default(), "");
        for (position, word) in words(text).into_iter().enumerate() {
            index.lines.push(word.line);
            index.positions.entry(word.text.to_owned()).or_default().push(position);
            if word.opens {
                index.stanzas.insert((last_kind.to_owned(), word.text.to_owned()), position);
            }
            if matches!(word.text, "policy" | "token") {
                last_kind = word.text;
            }
        }
        index
    }
}

struct Word<'a> {
    text: &'a str,
    line: usize,
    /// An object or a list follows.
    opens: bool,
}

fn words(text: &str) -> Vec<Word<'_>> {
    let is_gap = |c: char| c.is_whitespace() || "\"\\=:,{}[]".contains(c);
    let mut words: Vec<Word<'_>> = Vec::new();
    let is_comment = |line: &str| line.trim_start().starts_with('#') || line.trim_start().starts_with("//");
    for (index, line) in text.lines().enumerate().filter(|(_, line)| !is_comment(line)) {
        for piece in line.split_inclusive(is_gap) {
            let text = piece.trim_end_matches(is_gap);
            words.extend((!text.is_empty()).then_some(Word { text, line: index + 1, opens: false }));
            if let Some(last) = words.last_mut() {
                last.opens |= piece.ends_with(['{', '[']);
            }
        }
    }
    words
}
