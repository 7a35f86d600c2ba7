//! The wire format of forwarded requests and their responses: MessagePack maps, whose unknown fields are skipped.

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method, StatusCode};
use tidings_agent_access::{Caller, Credentials, Identity, Proof};
use tidings_agent_web::EncodedJson;
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, Body, Response};
use tidings_core::Malformed;
use tidings_core::wire::msgpack::{Dialect, Reader, Writer};

/// The parameter that names the store for which a request is meant. A host that restarts with an empty disk accepts requests
/// before gossip has told the other agents about its new store.
pub(crate) const STORE_ID: &str = "store-id";

/// The last three are left out if they are empty.
const REQUEST: &[&str] = &["Body", "Method", "Path", "Query", "Text", "Proof", "From", "DNS"];
const ANSWER: &[&str] = &["Body", "Headers", "Kind", "Status"];

/// Body kinds that are not content types.
const EMPTY: &str = "";
const JSON: &str = "json";
const TEXT: &str = "text";

/// Encodes a request with these parameters. Of a secret only the proof is passed on.
pub fn write_request(request: &Request, params: &Params) -> Bytes {
    write_request_as(request, params, request.credentials)
}

/// As [`write_request`], with other credentials than those of the request.
pub fn write_request_as(request: &Request, params: &Params, credentials: Credentials) -> Bytes {
    let Credentials { identity, from } = credentials;
    let has_identity = matches!(identity, Identity::Proof(_) | Identity::Dns);
    let fields = REQUEST.len() - 3 + usize::from(has_identity) + usize::from(from.is_some());
    let query = params.name("", &["token"]);
    let mut out = Vec::with_capacity(request.body.len() + request.path.len() + query.len() + 64);
    let mut w = Writer::new(&mut out, Dialect::Gossip);
    w.map(fields).str("Body").bytes(&request.body).str("Method").str(request.method.as_str());
    w.str("Path").str(&request.path).str("Query").str(query.trim_start_matches('?'));
    w.str("Text").bool(request.as_text);
    match identity {
        Identity::Proof(proof) => _ = w.str("Proof").bytes(proof.as_bytes()),
        Identity::Dns => _ = w.str("DNS").bool(true),
        // The other agent could not verify a certificate.
        Identity::Anonymous | Identity::Certificate | Identity::Host => {}
    }
    if let Some(from) = from {
        w.str("From").str(&from.to_string());
    }
    out.into()
}

/// Decodes a request that the member `from` has forwarded.
///
/// # Errors
/// The request is malformed.
pub fn read_request(bytes: &[u8], from: &str) -> Result<Request, Malformed> {
    let mut request = Request {
        method: Method::GET,
        path: String::new(),
        argument: String::new(),
        params: Params::default(),
        body: Vec::new(),
        as_text: false,
        as_metrics: false,
        forwarded_by: Some(from.to_owned()),
        forwarded_for: None,
        credentials: Credentials::default(),
        caller: Caller::default(),
    };
    Reader::new(bytes).fields(REQUEST, |field, r| {
        match field {
            0 => request.body = r.bytes()?.to_vec(),
            1 => request.method = Method::from_bytes(r.bytes()?).map_err(|_| Malformed::Range)?,
            2 => request.path = r.str()?.to_owned(),
            3 => request.params = Params::parse(r.str()?),
            4 => request.as_text = r.bool()?,
            5 => {
                let proof = r.bytes()?.try_into().map_err(|_| Malformed::Range)?;
                request.credentials.identity = Identity::Proof(Proof::new(proof));
            }
            6 => request.credentials.from = r.str()?.parse().ok(),
            _ if r.bool()? => request.credentials.identity = Identity::Dns,
            _ => {}
        }
        Ok(())
    })?;
    Ok(request)
}

/// The kind and the bytes of a body.
pub(super) fn content(body: Body) -> (&'static str, Bytes) {
    match body {
        Body::Chunked(..) => unreachable!("`download` encodes responses that may be chunked"),
        Body::Empty | Body::Lines(_) | Body::Log { .. } => (EMPTY, Bytes::new()),
        Body::Text(text) => (TEXT, text.into()),
        Body::Json(value) => (JSON, response::written(&value)),
        Body::Written(written) => (JSON, written.plain().clone()),
        Body::Other(kind, bytes) => (kind, bytes),
    }
}

pub fn write_answer(answer: Response) -> Bytes {
    let (kind, body) = content(answer.body);
    let mut out = Vec::with_capacity(body.len() + 512);
    let mut w = Writer::new(&mut out, Dialect::Gossip);
    w.map(ANSWER.len()).str("Body").bytes(&body).str("Headers").array(2 * answer.headers.len());
    for (name, value) in &answer.headers {
        w.str(name.as_str()).bytes(value.as_bytes());
    }
    w.str("Kind").str(kind).str("Status").uint(answer.status.as_u16().into());
    out.into()
}

/// Whether a response is a successful read: 200 or 404.
pub(super) fn is_reading(bytes: &Bytes) -> bool {
    read_answer(bytes).is_ok_and(|answer| matches!(answer.status, StatusCode::OK | StatusCode::NOT_FOUND))
}

/// Reads an answer. Its body is not copied.
pub fn read_answer(bytes: &Bytes) -> Result<Response, Malformed> {
    let mut answer = Response::new(StatusCode::OK, Body::Empty);
    let (mut kind, mut body) = (EMPTY, Bytes::new());
    Reader::new(bytes).fields(ANSWER, |field, r| {
        match field {
            0 => body = bytes.slice_ref(r.bytes()?),
            1 => {
                for _ in 0..r.array_len()? / 2 {
                    let name = HeaderName::from_bytes(r.bytes()?).map_err(|_| Malformed::Range)?;
                    let value = HeaderValue::from_bytes(r.bytes()?).map_err(|_| Malformed::Range)?;
                    answer.headers.push((name, value));
                }
            }
            2 => kind = r.str()?,
            _ => answer.status = StatusCode::from_u16(r.u16()?).map_err(|_| Malformed::Range)?,
        }
        Ok(())
    })?;
    answer.body = match kind {
        EMPTY => Body::Empty,
        JSON | response::JSON => Body::Written(EncodedJson::new(body)),
        TEXT => Body::Text(String::from_utf8(body.into()).map_err(|_| Malformed::Utf8)?),
        "text/plain" => Body::Other("text/plain", body),
        response::GZIP => Body::Other(response::GZIP, body),
        _ => Body::Other("application/octet-stream", body),
    };
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_request_arrives_unchanged_except_for_the_token() {
        let request = Request {
            method: Method::PUT,
            path: "/v1/kv/a%2Fb+c".into(),
            argument: "a/b+c".into(),
            params: Params::parse("cas=1&token=secret&x=%26%3D%20&x"),
            body: vec![0, 159, 255],
            as_text: true,
            as_metrics: false,
            forwarded_by: None,
            forwarded_for: None,
            credentials: Credentials {
                identity: Identity::Proof(Proof::of("secret")),
                from: Some([10, 0, 0, 7].into()),
            },
            caller: Caller::default(),
        };
        for (identity, expected) in [
            (request.credentials.identity, request.credentials.identity),
            (Identity::Dns, Identity::Dns),
            (Identity::Certificate, Identity::Anonymous),
            (Identity::Host, Identity::Anonymous),
        ] {
            let bytes =
                write_request_as(&request, &request.params, Credentials { identity, ..request.credentials });
            let read = read_request(&bytes, "lima").unwrap().credentials;
            assert_eq!(read, Credentials { identity: expected, ..request.credentials });
        }
        let bytes = write_request(&request, &request.params);
        assert!(!bytes.windows(6).any(|part| part == b"secret"));
        let read = read_request(&bytes, "lima").unwrap();
        assert_eq!((read.method, read.path, read.body), (request.method, request.path, request.body));
        assert_eq!(read.params, Params::parse("cas=1&x=%26%3D%20&x"));
        assert_eq!((read.as_text, read.forwarded_by.as_deref()), (true, Some("lima")));
    }

    #[test]
    fn an_answer_arrives_with_its_headers_and_its_kind() {
        for body in [
            Body::Empty,
            Body::Text("No cluster leader".into()),
            Body::Json(json!([1, "a"])),
            Body::Written(EncodedJson::new("[1]".into())),
            Body::Other("text/plain", vec![0, 255].into()),
        ] {
            let shown = format!("{body:?}");
            let answer = Response::new(StatusCode::CONFLICT, body).with("x-consul-index", 7);
            let read = read_answer(&write_answer(answer)).unwrap();
            assert_eq!(read.status, StatusCode::CONFLICT);
            assert_eq!(read.headers, [("x-consul-index".parse().unwrap(), "7".parse().unwrap())]);
            // JSON always arrives in encoded form.
            let json = r#"Written(EncodedJson { plain: b"[1,\"a\"]""#;
            let expected = if shown.starts_with("Json") { json } else { &*shown };
            assert!(format!("{:?}", read.body).starts_with(expected), "{:?} for {shown}", read.body);
        }
    }

    quickcheck! {
        fn no_bytes_do_harm(bytes: Vec<u8>) -> bool {
            let _ = read_request(&bytes, "a");
            let _ = read_answer(&bytes.into());
            true
        }
    }
}
