//! Cutting a byte stream into objects.

use bytes::{Bytes, BytesMut};
use tidings_core::wire::msgpack::Scanner;

use crate::protocol::Malformed;

/// Buffers bytes from a connection and splits them into complete MessagePack objects.
///
/// An object that exceeds the size limit passed to [`new`](Self::new) is rejected as soon as its declared length shows
/// that it is too large, without waiting for the rest of its bytes.
///
/// ```
/// use tidings_client::protocol::ObjectBuffer;
///
/// let mut buffer = ObjectBuffer::new(1 << 20);
/// buffer.extend(b"\x81\xa7Versi");
/// assert_eq!(buffer.next_object(), Ok(None));
/// buffer.extend(b"on\x01\x82");
/// assert_eq!(buffer.next_object(), Ok(Some(b"\x81\xa7Version\x01"[..].into())));
/// assert_eq!(buffer.next_object(), Ok(None));
/// ```
#[derive(Debug)]
pub struct ObjectBuffer {
    buffer: BytesMut,
    scanner: Scanner,
    object_bytes_max: usize,
}

impl ObjectBuffer {
    /// Creates an empty buffer that rejects objects larger than `object_bytes_max` bytes.
    #[must_use]
    pub fn new(object_bytes_max: usize) -> Self {
        ObjectBuffer { buffer: BytesMut::new(), scanner: Scanner::new(object_bytes_max), object_bytes_max }
    }

    /// Appends received bytes to the buffer.
    pub fn extend(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the internal buffer, so that you can read from a socket directly into it. Only append to it. Appending
    /// has the same effect as [`extend`](Self::extend).
    pub fn spare(&mut self) -> &mut BytesMut {
        &mut self.buffer
    }

    /// Returns whether the buffer is empty. Use it at the end of a stream to check that no partial object remains.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Removes and returns the next complete object, or returns `None` if more bytes are needed.
    ///
    /// # Errors
    /// Fails if the bytes are not valid MessagePack or the object is too large. The rest of the stream is then
    /// unreadable.
    pub fn next_object(&mut self) -> Result<Option<Bytes>, Malformed> {
        let Some(len) = self.scanner.scan(&self.buffer)? else { return Ok(None) };
        self.scanner = Scanner::new(self.object_bytes_max);
        Ok(Some(self.buffer.split_to(len).freeze()))
    }
}
