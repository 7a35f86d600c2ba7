//! Payloads in JSON: `payload` for UTF-8, otherwise `payload_base64`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde_json::Value;

use super::operator::OperationError;

/// The bytes of a request that has `payload` or `payload_base64`.
///
/// # Errors
/// Both are set, or the base64 is invalid.
pub fn read(text: String, base64: &str) -> Result<Bytes, OperationError> {
    match (text.is_empty(), base64.is_empty()) {
        (_, true) => Ok(text.into()),
        (true, false) => STANDARD
            .decode(base64)
            .map(Bytes::from)
            .map_err(|error| OperationError::Invalid(format!("payload_base64: {error}"))),
        (false, false) => Err(OperationError::Invalid(
            "payload and payload_base64 are mutually exclusive: specify only one".to_owned(),
        )),
    }
}

/// Puts bytes into a record.
pub fn attach(mut record: Value, payload: &[u8]) -> Value {
    match str::from_utf8(payload) {
        Ok(text) => record["payload"] = text.into(),
        Err(_) => record["payload_base64"] = STANDARD.encode(payload).into(),
    }
    record
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_survive_a_round_trip() {
        for bytes in [&b""[..], b"v1.2", "\u{e4}\0\n".as_bytes(), &[0xff, 0x00]] {
            let record = attach(serde_json::json!({}), bytes);
            let text = |name: &str| record.get(name).and_then(Value::as_str).unwrap_or_default().to_owned();
            assert_eq!(read(text("payload"), &text("payload_base64")).unwrap(), bytes);
        }
        assert!(read("a".into(), "YQ==").unwrap_err().to_string().contains("specify only one"));
        assert!(read(String::new(), "a").unwrap_err().to_string().starts_with("payload_base64: "));
    }
}
