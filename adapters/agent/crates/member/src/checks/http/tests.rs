//! HTTP checks against servers on loopback.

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
                None if path == "/octal" => {
                    format!("HTTP/1.1 302 X\r\nLocation: http://0177.0.0.1:{}/echo\r\n\r\n", addr.port())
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
    let request = plain_get(url);
    probe(&request, LONG, 4096).await
}

const fn plain_get(url: &str) -> Request<'_> {
    Request { url, method: "", header: &[], body: "", trust: Trust::System, server_name: "", redirects: true }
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
        let request = Request { header: &header, ..plain_get(&url) };
        let output = probe(&request, LONG, 4096).await.output;
        assert!(!output.contains(credentials), "{path}: {output}");
        assert_eq!(output.contains("Authorization: Bearer x"), is_sent, "{path}: {output}");
    }
}

#[tokio::test]
async fn a_request_is_sent_as_it_was_registered() {
    let addr = server().await;
    let url = format!("http://{addr}/echo?x=1");
    let header = [("X-A".into(), vec!["1".into(), "2".into()]), ("Host".into(), vec!["h.example".into()])];
    let request = Request { method: "POST", header: &header, body: "hello", ..plain_get(&url) };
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
        assert_eq!(redirected(&from, location).unwrap().as_str(), expected, "{}", location.escape_ascii());
    }
    assert_eq!(redirected(&from, b"mailto:a@b").unwrap_err(), "unsupported protocol scheme \"mailto\"");
}

#[tokio::test]
async fn a_redirect_that_is_not_followed_counts_itself() {
    let url = format!("http://{}/to", server().await);
    let request = Request { redirects: false, ..plain_get(&url) };
    let outcome = probe(&request, LONG, 100).await;
    assert!(outcome.status == Health::Critical && outcome.output.contains("302 Found"), "{outcome:?}");
}

#[tokio::test]
async fn what_is_read_of_an_answer_is_bounded() {
    let addr = server().await;
    let url = format!("http://{addr}/big");
    let request = plain_get(&url);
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
    let request = Request { method: "HEAD", ..plain_get(&url) };
    let outcome = probe(&request, Duration::from_millis(100), 10).await;
    let words = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)";
    assert_eq!(outcome, Outcome::critical(format!("Head {url:?}: {words}")));
}

#[tokio::test]
async fn an_ambiguous_ipv4_address_is_never_contacted() {
    // In octal, 0177 is 127, so a URL parser would reach the server.
    let port = server().await.port();
    for (url, expected) in [
        (format!("http://0177.0.0.1:{port}/echo"), Health::Critical),
        (format!("http://localhost:{port}/octal"), Health::Critical),
        (format!("http://127.0.0.001:{port}/echo"), Health::Passing),
    ] {
        let request = plain_get(&url);
        let Outcome { status, output } = probe(&request, LONG, 100).await;
        assert_eq!(status, expected, "{output}");
        assert_eq!(output.contains("not a standard IPv4 address"), expected == Health::Critical, "{output}");
    }
}
