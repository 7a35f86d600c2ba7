//! HTTPS next to HTTP.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;
use tidings_test_support::wait::poll;

use crate::support::tls::{install, make, make_client};
use crate::support::{Process, is_here, start_alpha};

const HTTPS: [&str; 3] =
    ["-https-addr=127.0.0.1:0", "-http-cert-file=server.crt", "-http-key-file=server.key"];

/// A directory whose server certificate is `first.crt`; `None`: curl is missing.
fn prepare() -> Option<TempDir> {
    let dir = tempfile::tempdir().unwrap();
    make(dir.path(), "first");
    install(dir.path(), "first");
    is_here("curl", "--version", "curl").then_some(dir)
}

fn start(dir: &Path, flags: &[&str]) -> Process {
    start_alpha(dir, &[&HTTPS[..], flags].concat())
}

/// The response body, followed by the status. The status is `000` if there was no HTTP response.
fn curl(dir: &Path, url: &str, more: &[&str]) -> String {
    let words = ["-s", "--noproxy", "*", "--cacert", "first.crt", "-w", "%{http_code}", url];
    let output = Command::new("curl").args(words).args(more).current_dir(dir).output().unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn addrs(agent: &Process) -> (SocketAddr, SocketAddr) {
    (agent.shown("HTTP addr"), agent.shown("HTTPS addr"))
}

#[test]
fn both_listeners_serve_one_api_and_a_reload_replaces_the_certificate() {
    let Some(dir) = prepare() else { return };
    let dir = dir.path();
    let agent = start(dir, &["-http-addr=127.0.0.1:0", "-ui", "-store", "-data-dir=data"]);
    let (http, https) = addrs(&agent);
    assert!(agent.printed().contains(&format!("Web UI: http://{http}/ui/")), "{}", agent.printed());
    assert_eq!(curl(dir, &format!("http://{http}/v1/kv/a"), &["-XPUT", "-dvalue"]), "true200");
    let key = format!("https://{https}/v1/kv/a?raw");
    assert_eq!(curl(dir, &key, &[]), "value200");
    assert!(curl(dir, &format!("https://{https}/ui/"), &[]).ends_with("200"));
    assert!(!curl(dir, &format!("http://{https}/v1/kv/a?raw"), &[]).contains("value"));
    assert_eq!(curl(dir, &format!("https://{http}/v1/kv/a?raw"), &["--max-time", "1"]), "000");

    make(dir, "second");
    install(dir, "second");
    agent.signal("HUP");
    poll(|| match curl(dir, &key, &["--cacert", "second.crt"]) {
        response if response == "value200" => Ok(()),
        response => Err(response),
    });
    assert_eq!(curl(dir, &key, &[]), "000", "the first certificate is no longer served");
}

#[test]
fn https_works_alone_and_next_to_a_unix_socket() {
    let Some(dir) = prepare() else { return };
    let dir = dir.path();
    let socket = dir.join("http.sock").display().to_string();
    for http in ["-http-addr=".to_owned(), format!("-http-addr=unix://{socket}")] {
        let agent = start(dir, &[&http, "-ui"]);
        let https: SocketAddr = agent.shown("HTTPS addr");
        assert_eq!(curl(dir, &format!("https://{https}/v1/catalog/datacenters"), &[]), r#"["dc1"]200"#);
        let printed = agent.printed();
        assert!(printed.contains(&format!("Web UI: https://{https}/ui/")), "{printed}");
        let has_socket = http.contains("unix:");
        assert_eq!(printed.contains("HTTP addr"), has_socket, "{printed}");
        let response = curl(dir, "http://localhost/v1/status/peers", &["--unix-socket", &socket]);
        assert_eq!(response.ends_with("200"), has_socket);
    }
}

#[test]
fn both_listeners_require_the_token_unless_the_client_has_a_certificate() {
    let Some(dir) = prepare() else { return };
    let dir = dir.path();
    make_client(dir, "known");
    let agent =
        start(dir, &["-http-addr=127.0.0.1:0", "-http-token=s3cret", "-http-client-ca-file=known-ca.crt"]);
    let (http, https) = addrs(&agent);
    let status = |origin: &str, more: &[&str]| {
        curl(dir, &format!("{origin}/v1/agent/services"), &[&["-o", "body"], more].concat())
    };
    let (http, https) = (format!("http://{http}"), format!("https://{https}"));
    for origin in [&http, &https] {
        assert_eq!([status(origin, &[]), status(origin, &["-HX-Consul-Token: s3cret"])], ["403", "200"]);
    }
    assert_eq!(status(&https, &["--cert", "known.pem"]), "200");
}

#[test]
fn blocking_queries_on_both_listeners_share_one_limit() {
    let Some(dir) = prepare() else { return };
    let dir = dir.path();
    fs::write(dir.join("a.hcl"), "limits { http_max_conns_per_client = 1 }").unwrap();
    let agent = start(dir, &["-http-addr=127.0.0.1:0", "-config-file=a.hcl"]);
    let (http, https) = addrs(&agent);
    let mut monitor = TcpStream::connect(http).unwrap();
    monitor.write_all(b"GET /v1/agent/monitor HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
    let mut status = [0; 12];
    monitor.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
    let response = curl(dir, &format!("https://{https}/v1/agent/monitor"), &["--max-time", "30"]);
    assert!(response.ends_with("429"), "{response}");
}

#[test]
fn errors_name_the_https_setting() {
    let Some(dir) = prepare() else { return };
    let dir = dir.path();
    fs::write(dir.join("consul.hcl"), "ports { https = 8501 }\naddresses { https = \"0.0.0.0\" }").unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let busy = format!("-https-addr={}", taken.local_addr().unwrap());
    let check = "-check-config";
    let cases: [(&[&str], &str); 7] = [
        (&[&busy], "choose another port with -https-addr"),
        (&[check, "-http-cert-file=", "-http-key-file="], "-https-addr requires a certificate"),
        (&[check, "-http-cert-file=missing.crt"], "missing.crt"),
        (
            &[check, "-https-addr=127.0.0.1", "-http-addr=127.0.0.1:8501"],
            "and 'https_addr' (127.0.0.1:8501) use the same",
        ),
        (&[check, "-https-addr=0.0.0.0", "-http-addr=0.0.0.0"], "HTTP on 0.0.0.0:8500 can be reached"),
        (&[check, "-config-file=consul.hcl"], "`addresses`: use `http_addr`, `https_addr`"),
        (&["-https-port=8501"], "use -https-addr=HOST:PORT"),
    ];
    for (flags, expected) in cases {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
        command.args(["agent", "-bind=127.0.0.1:0", "-rpc-addr=off"]).args(HTTPS).args(flags);
        let (status, printed) = Process::spawn_with_stderr(command.current_dir(dir)).end();
        assert!(status == Some(1) && printed.contains(expected), "{flags:?}: {printed}");
    }
}
