//! The tail of a program's output.

/// The last part of what was written, and how much there was.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct OutputTail {
    pub bytes: Vec<u8>,
    /// Bytes that were written, kept or not.
    pub total: u64,
    limit: usize,
}

impl OutputTail {
    /// Retains the last `limit` bytes.
    pub const fn new(limit: usize) -> OutputTail {
        OutputTail { bytes: Vec::new(), total: 0, limit }
    }

    /// Wraps untruncated output.
    pub fn complete(bytes: Vec<u8>) -> OutputTail {
        OutputTail { total: bytes.len() as u64, limit: bytes.len(), bytes }
    }

    pub fn push(&mut self, chunk: &[u8]) {
        self.total += chunk.len() as u64;
        self.bytes.extend_from_slice(chunk);
        let surplus = self.bytes.len().saturating_sub(self.limit);
        self.bytes.drain(..surplus);
    }

    pub fn is_cut(&self) -> bool {
        self.total > self.bytes.len() as u64
    }
}
