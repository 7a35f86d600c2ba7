//! Reads one request, and encodes its response: indentation, compression and headers.

use std::net::IpAddr;

use bytes::Bytes;
use http::header::{
    ACCEPT, ACCEPT_ENCODING, CONNECTION, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, VARY,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as _, Incoming};
use tidings_agent_access::Caller;
use tidings_agent_runtime::threads::bulk;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::access::{credentials, reads};
use super::admission::{Admitted, UnderWay};
use super::chunks::Chunks;
use super::half_close::ClientStream;
use super::limits::Limits;
use super::params::{self, Params};
use super::progress::Progress;
use super::request::{Api, Head, LargeBody, Peer, Request, Served};
use super::response::{self, Body, Response};
use super::streaming_body::{Outgoing, Payload};
use super::written::{chunked_form, compress, indented};

/// Encoding options.
#[derive(Clone, Copy, Debug)]
pub struct Style {
    /// Indent responses even if the client does not request it.
    pub pretty: bool,
}

/// A response, and what is to be dropped when it has been sent.
pub(super) type Sent = (http::Response<Outgoing>, Option<oneshot::Sender<()>>);

/// What all requests on one connection share.
pub(super) struct Client<'a, A> {
    pub(super) api: &'a A,
    pub(super) admitted: &'a Admitted,
    pub(super) stream: &'a ClientStream,
    pub(super) from: &'a Peer,
    pub(super) limits: Limits,
    pub(super) style: Style,
}

/// What the response needs to know about its request. Unlike the request's head, it does not keep hyper's buffer alive.
struct Exchange {
    method: Method,
    path: String,
    pretty: bool,
    gzip: bool,
    has_body: bool,
    is_blocking: bool,
    is_refused: bool,
    start: Instant,
    under_way: Option<UnderWay>,
    _large: Option<LargeBody>,
}

impl<A: Api> Client<'_, A> {
    /// Reads a request and encodes its response. `None`: the client hung up, and the request was dropped.
    ///
    /// A blocking query keeps this future for minutes, so each stage is a separate function whose memory the next one reuses.
    pub(super) async fn respond(&self, request: Box<http::Request<Incoming>>) -> Option<Sent> {
        self.stream.set_endless(false);
        let (exchange, request) = self.receive(request).await;
        let answer = match request {
            Ok(request) => {
                self.stream.set_blocking(exchange.is_blocking);
                let can_drop = exchange.is_blocking || self.api.issues_secret(&exchange.path);
                tokio::select! {
                    biased;
                    answer = self.answer(request) => answer,
                    () = self.stream.hung_up(), if can_drop => return None,
                }
            }
            Err(refusal) => refusal,
        };
        Some(self.encode(exchange, answer).await)
    }

    async fn receive(
        &self,
        request: Box<http::Request<Incoming>>,
    ) -> (Exchange, Result<Box<Request>, Response>) {
        let Client { api, admitted, from, limits, style, .. } = *self;
        let (head, body) = request.into_parts();
        let params = Params::parse(head.uri.query().unwrap_or_default()).with_cache_control(&head.headers);
        let path = head.uri.path();
        let known = Head { from, method: &head.method, path, headers: &head.headers, params: &params };
        let (has_body, is_blocking, credentials) =
            (!body.is_end_stream(), is_blocking(&known), credentials(&known));
        api.prepare(&known).await;
        let mut under_way = None;
        let mut large = None;
        let admission = admit(api, admitted, &known, &mut under_way)
            .and_then(|()| api.large_body(&known).map(|permit| large = permit));
        let limits = Limits { body_max: large.as_ref().map_or(limits.body_max, |it| it.bytes_max), ..limits };
        let body = match admission {
            Ok(()) => match head.uri.query().and_then(params::find_invalid) {
                Some(name) => Err(Response::bad(format!("the parameter {name:?} is not valid UTF-8"))),
                None => read(body, limits).await,
            },
            Err(refusal) => Err(refusal),
        };
        let exchange = Exchange {
            method: head.method.clone(),
            path: path.to_owned(),
            pretty: style.pretty || params.has("pretty"),
            gzip: accepts_gzip(line(&head.headers, &ACCEPT_ENCODING)),
            has_body,
            is_blocking,
            is_refused: body.is_err(),
            start: Instant::now(),
            under_way,
            _large: large,
        };
        let ResponseFormat { as_text, as_metrics } =
            ResponseFormat::of(line(&head.headers, &ACCEPT), params.get("format"));
        let request = body.map(|body| {
            Box::new(Request {
                method: head.method.clone(),
                path: path.to_owned(),
                argument: String::new(),
                params,
                body,
                as_text,
                as_metrics,
                forwarded_by: None,
                forwarded_for: forwarded_for(&head.headers),
                credentials,
                caller: Caller::default(),
            })
        });
        (exchange, request)
    }

    /// Frees the box before the wait.
    #[allow(clippy::boxed_local, reason = "the caller's future would keep room for an unboxed request")]
    fn answer(&self, request: Box<Request>) -> impl Future<Output = Response> {
        self.api.answer(*request)
    }

    async fn encode(&self, mut exchange: Exchange, mut answer: Response) -> Sent {
        let Exchange { pretty, gzip, has_body, is_blocking, is_refused, start, .. } = exchange;
        if let (true, Some(under_way)) = (answer.is_stream(), &mut exchange.under_way) {
            answer = under_way.wait().err().unwrap_or(answer);
        }
        let (api, path) = (self.api, &*exchange.path);
        let time = (!is_refused && !is_blocking).then(|| start.elapsed());
        api.on_served(&Served { method: &exchange.method, path, status: answer.status, time });
        self.stream.set_endless(answer.is_stream() && !api.is_finite(path));
        // Unknown paths get no configured headers.
        let common = if answer.is_unknown() { &[] } else { api.headers() };
        let is_overloaded = answer.status == StatusCode::TOO_MANY_REQUESTS;
        let is_large = is_slow_to_encode(&answer.body, pretty, gzip);
        let (mut response, last) = bulk::run_if(is_large, || written(answer, pretty, gzip)).await;
        response.headers_mut().extend(common.iter().cloned());
        // The unread rest of the body is discarded, so no request can follow it.
        if is_refused && has_body || is_overloaded && self.admitted.is_in_excess() {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        (response.map(|payload| Outgoing::new(payload, exchange.under_way)), last)
    }
}

/// Admits or refuses a request before its body is read.
///
/// # Errors
/// The request is refused.
fn admit<A: Api>(
    api: &A,
    admitted: &Admitted,
    head: &Head<'_>,
    under_way: &mut Option<UnderWay>,
) -> Result<(), Response> {
    let under_way = under_way.insert(admitted.begin()?);
    if let Some(refusal) = api.refusal(head) {
        return Err(refusal);
    }
    if is_blocking(head) { under_way.wait() } else { Ok(()) }
}

fn is_blocking(head: &Head<'_>) -> bool {
    reads(head.method) && matches!(head.params.waiting(), Ok(Some(_)))
}

/// The body of a request.
///
/// # Errors
/// The body is too large, stalled or incomplete.
async fn read(mut body: Incoming, limits: Limits) -> Result<Vec<u8>, Response> {
    let too_large = || {
        let message = format!("Request body too large, max size: {} bytes", limits.body_max);
        Response::error(StatusCode::PAYLOAD_TOO_LARGE, message)
    };
    // A client that announces too much need not send it.
    if body.size_hint().lower() > limits.body_max as u64 {
        return Err(too_large());
    }
    let (mut bytes, mut progress) = (Vec::new(), Progress::new(limits.read_time));
    loop {
        match tokio::time::timeout_at(progress.deadline(), body.frame()).await {
            Ok(Some(Ok(frame))) => {
                let Ok(data) = frame.into_data() else { continue };
                if bytes.len() + data.len() > limits.body_max {
                    return Err(too_large());
                }
                progress.add(data.len());
                bytes.extend_from_slice(&data);
            }
            Ok(None) => return Ok(bytes),
            Ok(Some(Err(error))) => return Err(Response::bad(format!("cannot read the body: {error}"))),
            Err(_) => {
                let message = format!("timed out reading the request body: {} bytes received", bytes.len());
                return Err(Response::error(StatusCode::REQUEST_TIMEOUT, message));
            }
        }
    }
}

/// The first value of a header; empty if absent.
fn line<'a>(headers: &'a HeaderMap, name: &HeaderName) -> &'a str {
    headers.get(name).and_then(|line| line.to_str().ok()).unwrap_or_default()
}

/// The first valid address in `X-Forwarded-For`, which is the original client's.
fn forwarded_for(headers: &HeaderMap) -> Option<IpAddr> {
    let addresses = line(headers, &HeaderName::from_static("x-forwarded-for"));
    addresses.split(',').find_map(|it| it.trim().parse().ok())
}

/// The requested format, for endpoints with several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ResponseFormat {
    as_text: bool,
    as_metrics: bool,
}

impl ResponseFormat {
    /// Interprets `Accept` and `format` as Consul does: a client that lists plain text among other types gets JSON.
    fn of(accept: &str, format: Option<&str>) -> ResponseFormat {
        let of_prometheus = |entry: &str| {
            let mut words = entry.split(';').map(str::trim);
            let kind = words.next().unwrap_or_default().to_ascii_lowercase();
            kind == "application/openmetrics-text"
                || kind == "text/plain" && words.next() == Some("version=0.4.0")
        };
        ResponseFormat {
            as_text: accept.starts_with("text/plain") || format == Some("text"),
            as_metrics: format == Some("prometheus") || accept.split(',').any(of_prometheus),
        }
    }
}

fn accepts_gzip(accepted: &str) -> bool {
    let accepts = |entry: &str| {
        let mut words = entry.split(';').map(str::trim);
        let named = words.next().is_some_and(|word| word.eq_ignore_ascii_case("gzip"));
        // A weight of zero means "not acceptable".
        let weight = words.find_map(|word| word.strip_prefix("q=")?.trim().parse::<f32>().ok());
        named && weight != Some(0.0)
    };
    accepted.split(',').any(accepts)
}

fn is_slow_to_encode(body: &Body, pretty: bool, gzip: bool) -> bool {
    match body {
        Body::Written(json) if json.has_form(pretty, gzip) => false,
        Body::Other(..) if !gzip => false,
        _ => body.exceeds(bulk::BYTES),
    }
}

fn written(
    mut answer: Response,
    pretty: bool,
    gzip: bool,
) -> (http::Response<Payload>, Option<oneshot::Sender<()>>) {
    let last = answer.last.take();
    let mut response = match answer.body {
        Body::Log { lines, json } => {
            let mut response = http::Response::new(Payload::Log { lines, json });
            response.headers_mut().insert(VARY, HeaderValue::from_static("Accept-Encoding"));
            response
        }
        Body::Lines(lines) => {
            let mut response = http::Response::new(Payload::Lines(lines));
            let kind = HeaderValue::from_static("application/x-ndjson");
            response.headers_mut().insert(CONTENT_TYPE, kind);
            response
        }
        _ => complete(answer, pretty, gzip),
    };
    if last.is_some() {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    (response, last)
}

fn complete(answer: Response, pretty: bool, gzip: bool) -> http::Response<Payload> {
    let unknown = answer.is_unknown();
    let (mut zipped, mut chunked) = (false, None);
    let (kind, bytes) = match answer.body {
        Body::Empty | Body::Lines(_) | Body::Log { .. } => (None, Bytes::new()),
        Body::Text(text) => (Some(response::TEXT), text.into()),
        Body::Json(value) => {
            let plain = response::written(&value);
            (Some(response::JSON), if pretty { indented(&plain) } else { plain })
        }
        Body::Written(written) => {
            let (bytes, compressed) = written.form(pretty, gzip);
            zipped = compressed;
            (Some(response::JSON), bytes)
        }
        Body::Other(kind, bytes) => (Some(kind), bytes),
        Body::Chunked(kind, chunks) => {
            let is_json = kind == response::JSON;
            zipped = gzip && is_json;
            chunked = Some(chunked_form(*chunks, pretty && is_json, zipped));
            (Some(kind), Bytes::new())
        }
    };
    let gzip = gzip && kind != Some(response::GZIP);
    let compressed = (gzip && !zipped && !bytes.is_empty()).then(|| compress(&bytes)).flatten();
    zipped |= compressed.is_some();
    let bytes = compressed.unwrap_or(bytes);
    let len = chunked.is_none().then_some(bytes.len());
    let mut response = http::Response::new(match chunked {
        Some(chunks) => Payload::Chunked(Box::new(chunks)),
        None if bytes.len() > 4 * bulk::BYTES => Payload::Chunked(Box::new(Chunks::of(bytes))),
        None => Payload::Complete(Full::new(bytes)),
    });
    *response.status_mut() = answer.status;
    let headers = response.headers_mut();
    headers.extend(answer.headers);
    headers.extend(len.map(|len| (CONTENT_LENGTH, HeaderValue::from(len))));
    if let Some(kind) = kind {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    }
    if !unknown {
        headers.insert(VARY, HeaderValue::from_static("Accept-Encoding"));
    }
    if zipped {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_text_is_sent_only_if_preferred() {
        let formats = |as_text, as_metrics| ResponseFormat { as_text, as_metrics };
        for (accept, format, expected) in [
            ("", None, formats(false, false)),
            ("*/*", None, formats(false, false)),
            ("text/plain", None, formats(true, false)),
            ("text/plain;q=0.5, */*", None, formats(true, false)),
            ("text/plain", Some("json"), formats(true, false)),
            // As JavaScript's, Angular's and Java's clients request JSON.
            ("application/json, text/plain, */*", None, formats(false, false)),
            ("application/json", Some("text"), formats(true, false)),
            ("", Some("prometheus"), formats(false, true)),
            (
                "application/openmetrics-text; version=1.0.0,text/plain;version=0.0.4;q=0.5",
                None,
                formats(false, true),
            ),
            ("application/json, text/plain; version=0.4.0", None, formats(false, true)),
        ] {
            assert_eq!(ResponseFormat::of(accept, format), expected, "{accept:?} {format:?}");
        }
    }
}
