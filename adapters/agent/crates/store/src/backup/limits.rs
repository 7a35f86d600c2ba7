//! The size limits of a backup.

/// Bytes of a backup's contents before compression.
pub(crate) const STATE_BYTES_MAX: usize = 512 << 20;
/// Bytes of its file. Compression enlarges random values a little.
pub const FILE_BYTES_MAX: usize = STATE_BYTES_MAX + (32 << 20);
