//! What a program has written, of which the end counts.

/// The last part of what was written, and how much there was.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct OutputTail {
    pub(crate) bytes: Vec<u8>,
    /// Bytes that were written, kept or not.
    pub(crate) total: u64,
    keep: usize,
}

impl OutputTail {
    /// Keeps so many bytes, the last ones.
    pub(crate) const fn new(keep: usize) -> OutputTail {
        OutputTail { bytes: Vec::new(), total: 0, keep }
    }

    /// What came as a whole.
    pub(crate) fn whole(bytes: Vec<u8>) -> OutputTail {
        OutputTail { total: bytes.len() as u64, keep: bytes.len(), bytes }
    }

    pub(crate) fn push(&mut self, chunk: &[u8]) {
        self.total += chunk.len() as u64;
        self.bytes.extend_from_slice(chunk);
        let surplus = self.bytes.len().saturating_sub(self.keep);
        self.bytes.drain(..surplus);
    }

    pub(crate) fn is_cut(&self) -> bool {
        self.total > self.bytes.len() as u64
    }
}
