//! gRPC's message framing and status trailers.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use http::HeaderMap;
use prost::Message;

/// Size limit of a received message, which may hold all keys under a prefix.
const MESSAGE_MAX: usize = 256 << 20;
/// Bytes in front of each message: whether it is compressed, and its length.
const FRAME_HEAD: usize = 5;

/// A message with its length, not compressed.
pub fn framed(message: &impl Message) -> Bytes {
    let len = message.encoded_len();
    let mut framed = BytesMut::with_capacity(FRAME_HEAD + len);
    framed.put_u8(0);
    framed.put_u32(u32::try_from(len).unwrap_or(u32::MAX));
    message.encode(&mut framed).expect("there is room for it");
    framed.freeze()
}

/// Takes a message out of what was received, if one is there in full.
///
/// # Errors
/// The message is compressed or too large.
pub fn unframed(received: &mut BytesMut) -> Result<Option<Bytes>, String> {
    let Some(&[compressed, a, b, c, d]) = received.first_chunk::<FRAME_HEAD>() else { return Ok(None) };
    let len = u32::from_be_bytes([a, b, c, d]) as usize;
    if compressed != 0 {
        return Err("the response is compressed, but compression was not requested".to_owned());
    }
    if len > MESSAGE_MAX {
        // The words that gRPC servers use for this.
        return Err(format!("received message larger than max ({len} vs. {MESSAGE_MAX})"));
    }
    if received.len() < FRAME_HEAD + len {
        return Ok(None);
    }
    received.advance(FRAME_HEAD);
    Ok(Some(received.split_to(len).freeze()))
}

/// The status code and message of a failed call; `None`: it succeeded.
pub fn failure(trailers: &HeaderMap) -> Option<(&str, String)> {
    let line = |name: &str| trailers.get(name).and_then(|value| value.to_str().ok());
    let code = line("grpc-status").filter(|code| *code != "0")?;
    let words = percent_encoding::percent_decode_str(line("grpc-message").unwrap_or_default());
    Some((code, words.decode_utf8_lossy().into_owned()))
}
