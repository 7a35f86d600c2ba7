//! Helpers of the `limits` tests that both programs use.

use tidings_client::protocol::{Handshake, Request};

pub(crate) fn encoded(requests: impl IntoIterator<Item = Request>) -> Vec<u8> {
    let mut out = Vec::new();
    for (seq, request) in requests.into_iter().enumerate() {
        request.encode(seq as u64, &mut out);
    }
    out
}

pub(crate) fn handshake() -> Request {
    Request::Handshake(Handshake { version: 1 })
}
