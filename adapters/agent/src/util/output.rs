//! The tail of a program's output.

/// The last part of what was written, and how much there was.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct OutputTail {
    pub(crate) bytes: Vec<u8>,
    /// Bytes that were written, kept or not.
    pub(crate) total: u64,
    limit: usize,
}

impl OutputTail {
    /// Retains the last `limit` bytes.
    pub(crate) const fn new(limit: usize) -> OutputTail {
        OutputTail { bytes: Vec::new(), total: 0, limit }
    }

    /// Wraps untruncated output.
    pub(crate) fn complete(bytes: Vec<u8>) -> OutputTail {
        OutputTail { total: bytes.len() as u64, limit: bytes.len(), bytes }
    }

    pub(crate) fn push(&mut self, chunk: &[u8]) {
        self.total += chunk.len() as u64;
        self.bytes.extend_from_slice(chunk);
        let surplus = self.bytes.len().saturating_sub(self.limit);
        self.bytes.drain(..surplus);
    }

    pub(crate) fn is_cut(&self) -> bool {
        self.total > self.bytes.len() as u64
    }
}
