//! Requests that the agent sends to its own API, without a socket.

use std::net::Ipv4Addr;

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use tidings_agent_access::ProofCache;
use tidings_agent_runtime::threads::bulk;

use super::access::credentials;
use super::audit;
use super::params::Params;
use super::request::{Api, Head, Peer, Request};
use super::response::{Body, INDEX, written};

/// Maximum bytes of a response that the API produces in chunks.
const BODY_MAX: usize = 256 << 20;

pub struct Reply {
    pub status: StatusCode,
    /// The index for a blocking query; 0 if the response has none.
    pub index: u64,
    pub body: Bytes,
    /// A list of KV keys is empty because of the ACLs.
    pub hides_all_keys: bool,
}

/// Reads `path` with the permissions of a client on the loopback address that sends these headers and no certificate.
pub async fn get(api: &impl Api, path: &str, query: &str, headers: &HeaderMap) -> Reply {
    let from = &Peer { addr: Ipv4Addr::LOCALHOST.into(), certified: false, proofs: ProofCache::default() };
    let params = Params::parse(query);
    let head = Head { from, method: &Method::GET, path, headers, params: &params };
    let credentials = credentials(&head);
    let response = match api.refusal(&head) {
        Some(refusal) => refusal,
        None => {
            let request = Request { params, credentials, ..Request::of_agent(Method::GET, path.to_owned()) };
            api.answer(request).await.buffered(BODY_MAX).await
        }
    };
    let (mut status, index) = (response.status, response.number(INDEX).unwrap_or(0));
    let hides_all_keys = audit::hides_all_keys(&response);
    let is_large = response.body.exceeds(bulk::BYTES);
    let body = match response.body {
        Body::Empty => Bytes::new(),
        Body::Text(text) => text.into(),
        Body::Json(value) => bulk::run_if(is_large, || written(&value)).await,
        Body::Written(json) => json.form(false, false).0,
        Body::Other(_, bytes) => bytes,
        Body::Chunked(..) | Body::Lines(_) | Body::Log { .. } => {
            status = StatusCode::INTERNAL_SERVER_ERROR;
            format!("the response is larger than the limit of {BODY_MAX} bytes").into()
        }
    };
    Reply { status, index, body, hides_all_keys }
}
