//! Texts that many records share, held once.

use alloc::sync::Arc;

use hashbrown::HashSet;

use super::service::Text;

/// The texts in use: owners, services and tags have few names and many records.
///
/// Unused texts are removed each time the set has doubled in length or in bytes, so that the cost of removal
/// stays constant per text.
#[derive(Clone, Debug)]
pub(crate) struct Interner {
    known: HashSet<Text, foldhash::fast::FixedState>,
    /// The number of texts at which unused ones are removed.
    sweep_at: usize,
    /// Bytes of new texts until then. A few large records that were rejected must not stay behind many small ones.
    bytes_left: usize,
    empty: Text,
}

/// Below this many texts, unused ones stay.
const SWEEP_MIN: usize = 64;
const SWEEP_BYTES_MIN: usize = 1 << 20;

impl Interner {
    pub(crate) fn new(hash_seed: u64) -> Self {
        let hasher = foldhash::fast::FixedState::with_seed(hash_seed);
        Interner {
            known: HashSet::with_hasher(hasher),
            sweep_at: SWEEP_MIN,
            bytes_left: SWEEP_BYTES_MIN,
            empty: Arc::from(""),
        }
    }

    /// The shared copy of this text, which is made if there is none.
    pub(crate) fn intern(&mut self, text: &str) -> Text {
        if let Some(known) = self.known(text) {
            return known;
        }
        self.bytes_left = self.bytes_left.saturating_sub(text.len());
        if self.known.len() >= self.sweep_at || self.bytes_left == 0 {
            self.sweep();
        }
        let text = Text::from(text);
        self.known.insert(text.clone());
        text
    }

    /// The shared copy of this text if there is one, or else a copy of its own. For texts that are hardly
    /// ever equal, such as IDs, an entry in the set would cost more than it saves.
    pub(crate) fn find(&self, text: &str) -> Text {
        self.known(text).unwrap_or_else(|| text.into())
    }

    fn known(&self, text: &str) -> Option<Text> {
        if text.is_empty() { Some(self.empty.clone()) } else { self.known.get(text).cloned() }
    }

    fn sweep(&mut self) {
        self.known.retain(|text| Arc::strong_count(text) > 1);
        self.sweep_at = (2 * self.known.len()).max(SWEEP_MIN);
        self.bytes_left = self.known.iter().map(|text| text.len()).sum::<usize>().max(SWEEP_BYTES_MIN);
        self.known.shrink_to(self.sweep_at);
    }
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;
    use std::format;
    use std::vec::Vec;

    use super::Interner;

    #[test]
    fn equal_texts_are_one() {
        let mut texts = Interner::new(1);
        let (a, b) = (texts.intern("web"), texts.intern("web"));
        assert!(Arc::ptr_eq(&a, &b));
        assert!(Arc::ptr_eq(&texts.intern(""), &texts.intern("")));
    }

    #[test]
    fn unused_texts_are_dropped() {
        let mut texts = Interner::new(1);
        let held: Vec<_> = (0..100).map(|i| texts.intern(&format!("held {i}"))).collect();
        for i in 0..100_000 {
            texts.intern(&format!("passing {i}"));
        }
        assert!(texts.known.len() <= 2 * held.len(), "{}", texts.known.len());
        for i in 0..100 {
            texts.intern(&format!("{i:02}").repeat(50_000));
            assert!(texts.known.iter().map(|text| text.len()).sum::<usize>() < 2 << 20);
        }
        assert!(held.iter().all(|text| Arc::ptr_eq(text, &texts.intern(text))));
    }
}
