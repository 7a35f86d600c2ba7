//! HTTP over TLS: the server's certificate, its reload, and its clients.

pub(crate) mod certificates;

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::json;

use self::certificates::{install, make};
use crate::support::{Process, start_alpha};

fn start(dir: &Path) -> Process {
    let files = ["-http-cert-file=server.crt", "-http-key-file=server.key", "-config-dir=conf"];
    start_alpha(dir, &[&["-http-addr=127.0.0.1:0"], &files[..]].concat())
}

/// Runs a command against the agent; whether it succeeded, and its output.
fn tidings(dir: &Path, words: &[&str]) -> (bool, String) {
    let program = env!("CARGO_BIN_EXE_tidings");
    let done =
        Command::new(program).args(words).current_dir(dir).env_remove("SSL_CERT_FILE").output().unwrap();
    let printed = [done.stdout, done.stderr].concat();
    (done.status.success(), String::from_utf8_lossy(&printed).into_owned())
}

/// Repeats a command until its output is as expected.
fn until(dir: &Path, words: &[&str], condition: impl Fn(bool, &str) -> bool) {
    let start = Instant::now();
    loop {
        let (ok, printed) = tidings(dir, words);
        if condition(ok, &printed) {
            return;
        }
        assert!(start.elapsed() < Duration::from_secs(60), "{words:?}: {printed}");
    }
}

#[test]
fn http_is_served_with_a_certificate_that_can_be_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::create_dir(dir.join("conf")).unwrap();
    make(dir, "first");
    make(dir, "second");
    install(dir, "first");
    let agent = start(dir);
    let addr: SocketAddr = agent.shown("HTTP addr");
    let at = format!("-http-addr=https://{addr}");
    let trusting = |name: &str| format!("-http-ca-file={name}.crt");

    let (ok, printed) = tidings(dir, &["nodes", &at, &trusting("first")]);
    assert!(ok && printed.contains("alpha"), "{printed}");
    let (ok, printed) = tidings(dir, &["nodes", &at, &trusting("second")]);
    assert!(!ok && printed.contains("tls: invalid peer certificate"), "{printed}");
    let (ok, printed) = tidings(dir, &["nodes", &at, "-http-ca-file=none.crt"]);
    assert!(!ok && printed.contains("tls: open none.crt: no such file or directory"), "{printed}");
    let (ok, printed) = tidings(dir, &["nodes", &format!("-http-addr={addr}")]);
    assert!(!ok && printed.contains(&format!("use https://{addr}")), "{printed}");

    install(dir, "second");
    let check = json!({"http": format!("https://{addr}/v1/status/leader"), "tls_skip_verify": true, "interval": "1s"});
    let mut strict = check.clone();
    strict["tls_skip_verify"] = json!(false);
    // So that its result is reported at once.
    strict["status"] = json!("passing");
    let list = json!([{"name": "lax", "check": check}, {"name": "strict", "check": strict}]);
    fs::write(dir.join("conf/a.json"), json!({ "services": list }).to_string()).unwrap();
    agent.signal("HUP");
    until(dir, &["nodes", &at, &trusting("second")], |ok, _| ok);
    assert!(!tidings(dir, &["nodes", &at, &trusting("first")]).0);
    let checks = |name| ["health".to_owned(), "-format=json".into(), at.clone(), trusting("second"), name];
    for (name, expected) in [("lax", "200 OK"), ("strict", "tls: invalid peer certificate")] {
        let words = checks(name.to_owned());
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        until(dir, &words, |_, printed| printed.contains(expected));
    }

    fs::write(dir.join("server.crt"), "nonsense").unwrap();
    fs::write(dir.join("conf/a.json"), r#"{"service": {"name": "other"}}"#).unwrap();
    agent.signal("HUP");
    agent.wait_for("Failed to reload configs", 1);
    let (_, printed) = tidings(dir, &["services", &at, &trusting("second")]);
    assert!(printed.contains("lax") && !printed.contains("other"), "nothing has changed: {printed}");
    assert!(agent.printed().contains("Invalid certificate file: server.crt: no certificate found"));
    assert!(tidings(dir, &["nodes", &at, &trusting("second")]).0, "what was good is still served");
    let (status, printed) = start(dir).end();
    assert_eq!(status, Some(1));
    assert!(printed.contains("Invalid certificate file: server.crt: no certificate found"), "{printed}");
}

#[test]
fn a_check_may_require_a_certificate_of_another_name() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let names = vec!["localhost".to_owned(), "inner.test".to_owned()];
    let made = rcgen::generate_simple_self_signed(names).unwrap();
    fs::write(dir.join("server.crt"), made.cert.pem()).unwrap();
    fs::write(dir.join("server.key"), made.signing_key.serialize_pem()).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
    command.args([
        "agent",
        "-node=a",
        "-bind=127.0.0.1:0",
        "-rpc-addr=127.0.0.1:0",
        "-http-addr=127.0.0.1:0",
    ]);
    command.args(["-http-cert-file=server.crt", "-http-key-file=server.key"]);
    let agent = Process::spawn(command.current_dir(dir).env("SSL_CERT_FILE", "server.crt"));
    let addr: SocketAddr = agent.shown("HTTP addr");
    let at = format!("-http-addr=https://localhost:{}", addr.port());
    for (name, server_name) in [("named", "inner.test"), ("unnamed", "")] {
        let url = format!("https://{addr}/v1/status/leader");
        let check = json!({"http": url, "TLSServerName": server_name, "interval": "1s"});
        fs::write(dir.join("service.json"), json!({"name": name, "check": check}).to_string()).unwrap();
        let (ok, printed) = tidings(dir, &["register", &at, "-http-ca-file=server.crt", "service.json"]);
        assert!(ok, "{printed}");
    }
    for (name, expected) in [("named", "200 OK"), ("unnamed", "not valid for name")] {
        let words = ["health", "-format=json", &at, "-http-ca-file=server.crt", name];
        until(dir, &words, |_, printed| printed.contains(expected));
    }
}
