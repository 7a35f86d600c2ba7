//! Helpers of the `drop_in::reload` tests that both programs use.

use serde_json::{Value, json};

use crate::support::drop_in::listeners::with_tls;

pub(crate) fn mutual_tls(ca_file: &str) -> Value {
    with_tls(
        json!({ "https_addr": "127.0.0.1:0", "http_client_ca_file": ca_file, "http_require_client_cert": true }),
    )
}
