//! HTTP checks.
//!
//! Each probe opens its own connection. URLs and redirects are parsed as in browsers, and the response size is bounded.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{AUTHORIZATION, CONNECTION, CONTENT_LENGTH, COOKIE, TRANSFER_ENCODING};
use http::{HeaderName, HeaderValue, Method, StatusCode};
use percent_encoding::{CONTROLS, percent_decode_str, percent_encode};
use tidings_agent_catalog::NonstandardIpv4;
use tidings_agent_config::handlers::http_url::{parse, require_http};
use tidings_agent_runtime::util::masked_url::MaskedUrl;
use tidings_core::registry::check::Health;
use tidings_net::dial;
use tidings_net::tls::{self, Connection, Trust};
use tokio::time::{Instant, timeout_at};
use url::{Position, Url};

use super::exchange::{ProbeResponse, exchange};
use super::outcome::Outcome;

const REDIRECTS_MAX: usize = 10;

/// The request as defined in the check.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request<'a> {
    pub(super) url: &'a str,
    pub(super) method: &'a str,
    pub(super) header: &'a [(String, Vec<String>)],
    pub(super) body: &'a str,
    pub(super) trust: Trust<'a>,
    /// The name to send in the TLS handshake; empty for the URL's host.
    pub(super) server_name: &'a str,
    /// Redirects are followed. Otherwise their own status counts.
    pub(super) redirects: bool,
}

pub(super) async fn probe(request: &Request<'_>, timeout: Duration, output_max: usize) -> Outcome {
    let method = method(request.method);
    // Every member can read a check's output.
    let url = MaskedUrl::new(request.url).to_string();
    let failed = |what: &str| {
        // Go capitalises only the method's first letter here.
        let (first, rest) = method.split_at(method.chars().next().map_or(0, char::len_utf8));
        Outcome::critical(format!("{first}{} {url:?}: {what}", rest.to_lowercase()))
    };
    match fetch(request, &method, output_max, Instant::now() + timeout).await {
        Ok(ProbeResponse { status: code, body, .. }) => {
            let health = match code {
                200..=299 => Health::Passing,
                429 => Health::Warning,
                _ => Health::Critical,
            };
            let words =
                StatusCode::from_u16(code).ok().and_then(|status| status.canonical_reason()).unwrap_or("");
            let body = String::from_utf8_lossy(&body);
            Outcome::new(health, format!("HTTP {method} {url}: {code} {words} Output: {body}"))
        }
        Err(error) => failed(&error),
    }
}

/// Converts the common methods to upper case.
fn method(given: &str) -> String {
    let upper = given.trim().to_ascii_uppercase();
    match &*upper {
        "" => "GET".to_owned(),
        "GET" | "HEAD" | "POST" | "PUT" | "DELETE" | "OPTIONS" | "PATCH" => upper,
        _ => given.trim().to_owned(),
    }
}

/// Sends the request, follows redirects, and returns the final response.
async fn fetch(
    request: &Request<'_>,
    method: &str,
    output_max: usize,
    deadline: Instant,
) -> Result<ProbeResponse, String> {
    require_unambiguous(request.url)?;
    let mut url = parse(request.url)?;
    let mut headers = headers(request.header)?;
    if Method::from_bytes(method.as_bytes()).is_err() {
        return Err(format!("net/http: invalid method {method:?}"));
    }
    let (mut method, mut body) = (method, request.body);
    for _ in 0..=REDIRECTS_MAX {
        let stream = connect(&url, request, deadline).await?;
        let request_bytes = message(&url, method, &headers, body);
        let answer = exchange(stream, &request_bytes, output_max, deadline).await?;
        match answer.status {
            _ if !request.redirects => return Ok(answer),
            301..=303 => {
                if method != "HEAD" {
                    method = "GET";
                }
                body = "";
            }
            307 | 308 => {}
            _ => return Ok(answer),
        }
        let Some(location) = answer.location else {
            return Err(format!("{} response missing Location header", answer.status));
        };
        let next = redirected(&url, &location)?;
        if next.host() != url.host() {
            require_unambiguous(&String::from_utf8_lossy(&location))?;
            // Credentials must not leak to another host.
            headers.retain(|(name, _)| ![AUTHORIZATION, COOKIE].contains(name));
        }
        url = next;
    }
    Err(format!("stopped after {REDIRECTS_MAX} redirects"))
}

/// Fails if the parsed URL may lead to another host than its author meant.
fn require_unambiguous(url: &str) -> Result<(), String> {
    NonstandardIpv4::in_url(url)
        .filter(NonstandardIpv4::is_ambiguous)
        .map_or(Ok(()), |host| Err(host.to_string()))
}

/// Resolves a `Location` header, preserving bytes that are not UTF-8.
fn redirected(from: &Url, location: &[u8]) -> Result<Url, String> {
    require_http(from.join(&percent_encode(location, CONTROLS).to_string()))
}

/// Validates the check's headers.
fn headers(given: &[(String, Vec<String>)]) -> Result<Vec<(HeaderName, HeaderValue)>, String> {
    let mut headers = Vec::new();
    for (name, values) in given {
        let wrong = || format!("net/http: invalid header field name {name:?}");
        let name = HeaderName::from_bytes(name.trim().as_bytes()).map_err(|_| wrong())?;
        // Framing headers cannot be overridden.
        if [CONNECTION, CONTENT_LENGTH, TRANSFER_ENCODING].contains(&name) {
            continue;
        }
        for value in values {
            let wrong = || format!("net/http: invalid header field value for {name:?}");
            let value = HeaderValue::from_bytes(value.trim().as_bytes()).map_err(|_| wrong())?;
            headers.push((name.clone(), value));
        }
    }
    Ok(headers)
}

/// The `Authorization` value for a URL's credentials.
pub(crate) fn basic(url: &Url) -> String {
    let mut plain: Vec<u8> = percent_decode_str(url.username()).collect();
    plain.push(b':');
    plain.extend(percent_decode_str(url.password().unwrap_or_default()));
    format!("Basic {}", STANDARD.encode(plain))
}

/// The `HOST:PORT` that a probe of this URL contacts first. `None` if the probe fails before that.
pub(super) fn dialed_address(url: &str) -> Option<String> {
    require_unambiguous(url).ok()?;
    let url = parse(url).ok()?;
    Some(format!("{}:{}", url.host_str()?, url.port_or_known_default()?))
}

async fn connect(url: &Url, request: &Request<'_>, deadline: Instant) -> Result<Connection, String> {
    let host = url.host_str().ok_or("http: no Host in request URL")?;
    let port = url.port_or_known_default().ok_or("http: no port in request URL")?;
    let stream = dial::tcp(&format!("{host}:{port}"), deadline).await?;
    if url.scheme() == "https" {
        let host = if request.server_name.is_empty() { host } else { request.server_name };
        let secured = timeout_at(deadline, tls::connect(stream, host, request.trust, b"http/1.1")).await;
        secured.map_err(|_| "tls: no handshake response from the server (i/o timeout)".to_owned())?
    } else {
        Ok(Box::new(stream))
    }
}

/// Encodes a request. Header names are capitalised, because some small servers require it.
fn message(url: &Url, method: &str, headers: &[(HeaderName, HeaderValue)], body: &str) -> Vec<u8> {
    let mut message =
        format!("{method} {} HTTP/1.1\r\n", &url[Position::BeforePath..Position::AfterQuery]).into_bytes();
    let mut line = |name: &str, value: &[u8]| {
        let mut begins = true;
        message.extend(name.bytes().map(|byte| {
            let letter = if begins { byte.to_ascii_uppercase() } else { byte };
            begins = byte == b'-';
            letter
        }));
        message.extend_from_slice(b": ");
        message.extend_from_slice(value);
        message.extend_from_slice(b"\r\n");
    };
    let is_given = |name: &str| headers.iter().any(|(given, _)| given == name);
    let own = [
        ("host", url[Position::BeforeHost..Position::AfterPort].to_owned()),
        ("user-agent", "Consul Health Check".to_owned()),
        ("accept", "text/plain, text/*, */*".to_owned()),
        (
            "authorization",
            if url.username().is_empty() && url.password().is_none() { String::new() } else { basic(url) },
        ),
    ];
    for (name, value) in own {
        if !value.is_empty() && !is_given(name) {
            line(name, value.as_bytes());
        }
    }
    headers.iter().for_each(|(name, value)| line(name.as_str(), value.as_bytes()));
    if !body.is_empty() || matches!(method, "POST" | "PUT" | "PATCH") {
        line("content-length", body.len().to_string().as_bytes());
    }
    line("connection", b"close");
    message.extend_from_slice(b"\r\n");
    message.extend_from_slice(body.as_bytes());
    message
}

#[cfg(test)]
mod tests;
