//! HTTP checks.
//!
//! Each probe opens its own connection. URLs and redirects are parsed as in browsers, and the response size is bounded.

use std::borrow::Cow;
use std::net::Ipv4Addr;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{AUTHORIZATION, CONNECTION, CONTENT_LENGTH, COOKIE, TRANSFER_ENCODING};
use http::{HeaderName, HeaderValue, Method, StatusCode};
use percent_encoding::{CONTROLS, percent_decode_str, percent_encode};
use tidings_core::registry::check::Health;
use tidings_net::dial;
use tidings_net::tls::{self, Connection, Trust};
use tokio::time::{Instant, timeout_at};
use url::{ParseError, Position, Url};

use super::Outcome;
use super::exchange::{Answer, exchange};

const REDIRECTS_MAX: usize = 10;

/// The request as defined in the check.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request<'a> {
    pub(super) url: &'a str,
    pub(super) method: &'a str,
    pub(super) header: &'a [(String, Vec<String>)],
    pub(super) body: &'a str,
    pub(super) trust: Trust<'a>,
    /// Redirects are followed. Otherwise their own status counts.
    pub(super) redirects: bool,
}

pub(super) async fn probe(request: &Request<'_>, timeout: Duration, output_max: usize) -> Outcome {
    let method = method(request.method);
    // Every member can read a check's output.
    let url = without_password(request.url);
    let failed = |what: &str| {
        // Go capitalises only the method's first letter here.
        let (first, rest) = method.split_at(method.chars().next().map_or(0, char::len_utf8));
        Outcome::critical(format!("{first}{} {url:?}: {what}", rest.to_lowercase()))
    };
    match fetch(request, &method, output_max, Instant::now() + timeout).await {
        Ok(Answer { status: code, body, .. }) => {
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

/// Masks the password of a URL.
pub(crate) fn without_password(text: &str) -> String {
    match parse(text) {
        Ok(mut url) if url.password().is_some() => match url.set_password(Some("***")) {
            Ok(()) => url.into(),
            Err(()) => String::new(),
        },
        // An invalid URL may still contain a password.
        Err(_) if text.contains('@') => format!("...@{}", text.rsplit('@').next().unwrap_or_default()),
        _ => text.to_owned(),
    }
}

/// Sends the request, follows redirects, and returns the final response.
async fn fetch(
    request: &Request<'_>,
    method: &str,
    output_max: usize,
    deadline: Instant,
) -> Result<Answer, String> {
    let mut url = parse(request.url)?;
    let mut headers = headers(request.header)?;
    if Method::from_bytes(method.as_bytes()).is_err() {
        return Err(format!("net/http: invalid method {method:?}"));
    }
    let (mut method, mut body) = (method, request.body);
    for _ in 0..=REDIRECTS_MAX {
        let stream = connect(&url, request.trust, deadline).await?;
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
            // Credentials must not leak to another host.
            headers.retain(|(name, _)| ![AUTHORIZATION, COOKIE].contains(name));
        }
        url = next;
    }
    Err(format!("stopped after {REDIRECTS_MAX} redirects"))
}

/// Parses an HTTP or HTTPS URL. The scheme is optional, as in `localhost:8000/health`.
pub(crate) fn parse(text: &str) -> Result<Url, String> {
    let text = &*unbracketed(text.trim());
    let scheme = text.split(':').next().unwrap_or_default();
    let has_scheme =
        text.contains("://") || ["http", "https"].iter().any(|it| scheme.eq_ignore_ascii_case(it));
    let url = if has_scheme { Url::parse(text) } else { Url::parse(&format!("http://{text}")) };
    require_http(url)
}

/// A URL without the brackets around an IPv4 address, which Go's clients write and read, though only IPv6 ones have them.
fn unbracketed(text: &str) -> Cow<'_, str> {
    match text.split_once('[').and_then(|(before, rest)| Some((before, rest.split_once(']')?))) {
        Some((before, (host, behind))) if host.parse::<Ipv4Addr>().is_ok() => {
            format!("{before}{host}{behind}").into()
        }
        _ => text.into(),
    }
}

fn require_http(url: Result<Url, ParseError>) -> Result<Url, String> {
    let url = url.map_err(|error| format!("invalid URL: {error}"))?;
    match url.scheme() {
        "http" | "https" => Ok(url),
        other => Err(format!("unsupported protocol scheme {other:?}")),
    }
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

async fn connect(url: &Url, trust: Trust<'_>, deadline: Instant) -> Result<Connection, String> {
    let host = url.host_str().ok_or("http: no Host in request URL")?;
    let port = url.port_or_known_default().ok_or("http: no port in request URL")?;
    let stream = dial::connect(&format!("{host}:{port}"), deadline).await?;
    if url.scheme() == "https" {
        let secured = timeout_at(deadline, tls::connect(stream, host, trust, b"http/1.1")).await;
        secured.map_err(|_| "tls: the server is silent (i/o timeout)".to_owned())?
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
mod tests {
    use std::net::SocketAddr;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    const LONG: Duration = Duration::from_secs(30);

    /// A server that responds by path; `/echo` returns the request.
    async fn server() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut bytes = vec![0; 4096];
                let mut len = 0;
                while !bytes[..len].windows(4).any(|four| four == b"\r\n\r\n") {
                    len += stream.read(&mut bytes[len..]).await.unwrap();
                }
                let text = String::from_utf8_lossy(&bytes[..len]).into_owned();
                let path = text.split(' ').nth(1).unwrap().to_owned();
                let answer = match path.split_once("/status/") {
                    Some((_, "301")) => "HTTP/1.1 301 X\r\nContent-Length: 0\r\n\r\n".to_owned(),
                    Some((_, code)) => {
                        format!("HTTP/1.1 {code} X\r\nContent-Length: 8\r\n\r\ncode {code}")
                    }
                    None if path == "/to" => "HTTP/1.1 302 X\r\nLocation: status/200\r\n\r\n".to_owned(),
                    None if path == "/login" => {
                        "HTTP/1.1 302 X\r\nLocation: /echo?back=http://x/\r\n\r\n".to_owned()
                    }
                    None if path == "/away" => {
                        let port = addr.port();
                        format!("HTTP/1.1 302 X\r\nLocation: http://localhost:{port}/echo\r\n\r\n")
                    }
                    None if path == "/loop" => "HTTP/1.1 307 X\r\nLocation: /loop\r\n\r\n".to_owned(),
                    None if path == "/silent" => {
                        // Leaves the connection open without responding.
                        std::mem::forget(stream);
                        continue;
                    }
                    None if path == "/nonsense" => "hello\r\n\r\n".to_owned(),
                    None if path == "/headers" => {
                        format!("HTTP/1.1 200 X\r\nA: {}\r\n\r\n", "x".repeat(1 << 20))
                    }
                    None if path == "/big" => format!("HTTP/1.1 200 X\r\n\r\n{}", "x".repeat(9000)),
                    None => format!("HTTP/1.1 200 X\r\nContent-Length: {len}\r\n\r\n{text}"),
                };
                // The check hangs up when it has read enough.
                let _ = stream.write_all(answer.as_bytes()).await;
            }
        });
        addr
    }

    async fn get(url: &str) -> Outcome {
        let request =
            Request { url, method: "", header: &[], body: "", trust: Trust::System, redirects: true };
        probe(&request, LONG, 4096).await
    }

    #[tokio::test]
    async fn the_status_code_determines_the_health() {
        let addr = server().await;
        for (code, status, words) in [
            (200, Health::Passing, "200 OK"),
            (299, Health::Passing, "299 "),
            (400, Health::Critical, "400 Bad Request"),
            (404, Health::Critical, "404 Not Found"),
            (429, Health::Warning, "429 Too Many Requests"),
            (503, Health::Critical, "503 Service Unavailable"),
        ] {
            let url = format!("http://{addr}/status/{code}");
            let expected = Outcome::new(status, format!("HTTP GET {url}: {words} Output: code {code}"));
            assert_eq!(get(&url).await, expected);
        }
    }

    #[tokio::test]
    async fn redirects_are_followed_but_not_for_ever() {
        let addr = server().await;
        let url = format!("http://{addr}/to");
        let expected = format!("HTTP GET {url}: 200 OK Output: code 200");
        assert_eq!(get(&url).await, Outcome::new(Health::Passing, expected));
        let url = format!("http://{addr}/loop");
        assert_eq!(get(&url).await, Outcome::critical(format!("Get {url:?}: stopped after 10 redirects")));
        let url = format!("http://{addr}/status/301");
        let expected = format!("Get {url:?}: 301 response missing Location header");
        assert_eq!(get(&url).await, Outcome::critical(expected));
    }

    #[tokio::test]
    async fn credentials_are_sent_only_to_the_host_of_the_url() {
        let addr = server().await;
        let credentials = "Authorization: Basic dTpwQHNz\r\n";
        for (path, is_sent) in [("echo", true), ("login", true), ("away", false)] {
            let output = get(&format!("http://u:p%40ss@{addr}/{path}")).await.output;
            assert!(output.contains(&format!("GET http://u:***@{addr}/{path}: 200 ")), "{output}");
            assert_eq!(output.contains(credentials), is_sent, "{path}: {output}");
            let header = [("Authorization".into(), vec!["Bearer x".into()])];
            let url = format!("http://u:p%40ss@{addr}/{path}");
            let request = Request {
                url: &url,
                method: "",
                header: &header,
                body: "",
                trust: Trust::System,
                redirects: true,
            };
            let output = probe(&request, LONG, 4096).await.output;
            assert!(!output.contains(credentials), "{path}: {output}");
            assert_eq!(output.contains("Authorization: Bearer x"), is_sent, "{path}: {output}");
        }
    }

    #[tokio::test]
    async fn a_request_is_sent_as_it_was_registered() {
        let addr = server().await;
        let url = format!("http://{addr}/echo?x=1");
        let header =
            [("X-A".into(), vec!["1".into(), "2".into()]), ("Host".into(), vec!["h.example".into()])];
        let request = Request {
            url: &url,
            method: "POST",
            header: &header,
            body: "hello",
            trust: Trust::System,
            redirects: true,
        };
        let output = probe(&request, LONG, 4096).await.output;
        for part in [
            "HTTP POST",
            "POST /echo?x=1 HTTP/1.1",
            "User-Agent: Consul Health Check",
            "Accept: text/plain, text/*, */*",
            "X-A: 1\r\nX-A: 2",
            "Host: h.example",
            "Content-Length: 5",
        ] {
            assert!(output.contains(part), "no {part:?} in {output}");
        }
    }

    /// The expectations follow the URL standard, as browsers and curl do.
    #[test]
    fn urls_are_read_as_people_write_them() {
        for (written, host, requested) in [
            ("HTTP://Example.COM", "example.com", "/"),
            (" http://h:8000/ ", "h:8000", "/"),
            ("http://h?x=1#part", "h", "/?x=1"),
            ("http://h/a b/\u{e4}?q=a b", "h", "/a%20b/%C3%A4?q=a%20b"),
            ("http://h/a/../b/./c", "h", "/b/c"),
            ("http://h/100%/{id}|", "h", "/100%/%7Bid%7D|"),
            ("http://b\u{fc}cher.example", "xn--bcher-kva.example", "/"),
            ("http://my_host:80/", "my_host", "/"),
            ("http://[::1]:8000", "[::1]:8000", "/"),
            ("http://127.1/", "127.0.0.1", "/"),
            ("http://[127.0.0.1]:9998/health", "127.0.0.1:9998", "/health"),
            ("localhost:8000/health", "localhost:8000", "/health"),
            ("10.0.0.1", "10.0.0.1", "/"),
        ] {
            let url = parse(written).unwrap();
            let message = String::from_utf8(message(&url, "GET", &[], "")).unwrap();
            assert!(
                message.starts_with(&format!("GET {requested} HTTP/1.1\r\nHost: {host}\r\n")),
                "{written}: {message}"
            );
        }
        for (written, expected) in [
            ("http://", "invalid URL: empty host"),
            ("http://h:99999/", "invalid URL: invalid port number"),
            ("ftp://h/", "unsupported protocol scheme \"ftp\""),
        ] {
            assert_eq!(parse(written).unwrap_err(), expected);
        }
    }

    /// Examples of RFC 3986, section 5.4, and what servers send besides.
    #[test]
    fn redirects_lead_where_browsers_go() {
        let from = parse("http://u:p@a:81/b/c/d;p?q").unwrap();
        for (location, expected) in [
            (&b"?ok"[..], "http://u:p@a:81/b/c/d;p?ok"),
            (b"g", "http://u:p@a:81/b/c/g"),
            (b"../x", "http://u:p@a:81/b/x"),
            (b"/../../x", "http://u:p@a:81/x"),
            (b"./", "http://u:p@a:81/b/c/"),
            (b"", "http://u:p@a:81/b/c/d;p?q"),
            (b"/a b", "http://u:p@a:81/a%20b"),
            ("/k\u{e4}se".as_bytes(), "http://u:p@a:81/k%C3%A4se"),
            (b"/k\xe4se", "http://u:p@a:81/k%E4se"),
            (b"//other/x", "http://other/x"),
            (b"HTTPS://other", "https://other/"),
            (b"http:g", "http://u:p@a:81/b/c/g"),
            (b"/login?back=http://x/", "http://u:p@a:81/login?back=http://x/"),
        ] {
            assert_eq!(
                redirected(&from, location).unwrap().as_str(),
                expected,
                "{}",
                location.escape_ascii()
            );
        }
        assert_eq!(redirected(&from, b"mailto:a@b").unwrap_err(), "unsupported protocol scheme \"mailto\"");
    }

    #[test]
    fn passwords_are_not_shown() {
        for (url, shown) in [
            ("http://u:p@h/?a=b", "http://u:***@h/?a=b"),
            ("http:\\\\u:p@h/", "http://u:***@h/"),
            ("u:p@h/x", "http://u:***@h/x"),
            ("http://u:p@h:99999/", "...@h:99999/"),
            ("http://h/a@b", "http://h/a@b"),
        ] {
            assert_eq!(without_password(url), shown);
        }
    }

    #[tokio::test]
    async fn a_redirect_that_is_not_followed_counts_itself() {
        let url = format!("http://{}/to", server().await);
        let request =
            Request { url: &url, method: "", header: &[], body: "", trust: Trust::System, redirects: false };
        let outcome = probe(&request, LONG, 100).await;
        assert!(outcome.status == Health::Critical && outcome.output.contains("302 Found"), "{outcome:?}");
    }

    #[tokio::test]
    async fn what_is_read_of_an_answer_is_bounded() {
        let addr = server().await;
        let url = format!("http://{addr}/big");
        let request =
            Request { url: &url, method: "", header: &[], body: "", trust: Trust::System, redirects: true };
        let outcome = probe(&request, LONG, 100).await;
        let expected = format!("HTTP GET {url}: 200 OK Output: {}", "x".repeat(100));
        assert_eq!(outcome, Outcome::new(Health::Passing, expected));
        assert_eq!(get(&format!("http://{addr}/headers")).await.status, Health::Critical);
    }

    #[tokio::test]
    async fn a_failed_request_is_critical_with_its_reason() {
        let addr = server().await;
        for (url, expected) in [
            ("ftp://h/".to_owned(), "unsupported protocol scheme \"ftp\""),
            ("http://127.0.0.1:1/".to_owned(), "dial tcp 127.0.0.1:1: connect: connection refused"),
        ] {
            assert_eq!(get(&url).await, Outcome::critical(format!("Get {url:?}: {expected}")));
        }
        let outcome = get(&format!("http://{addr}/nonsense")).await;
        assert!(outcome.output.contains("malformed HTTP response"), "{outcome:?}");
        let url = format!("http://{addr}/silent");
        let request = Request {
            url: &url,
            method: "HEAD",
            header: &[],
            body: "",
            trust: Trust::System,
            redirects: true,
        };
        let outcome = probe(&request, Duration::from_millis(100), 10).await;
        let words = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)";
        assert_eq!(outcome, Outcome::critical(format!("Head {url:?}: {words}")));
    }
}
