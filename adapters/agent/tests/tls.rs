//! HTTP over TLS: the server's certificate, its reload, and its clients.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use serde_json::json;

use crate::support::{Process, is_here, start_alpha};

/// Writes a new self-signed certificate for the loopback, and its key.
pub(crate) fn make(dir: &Path, name: &str) {
    let made = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
    fs::write(dir.join(format!("{name}.crt")), made.cert.pem()).unwrap();
    fs::write(dir.join(format!("{name}.key")), made.signing_key.serialize_pem()).unwrap();
}

/// Takes a certificate into use.
pub(crate) fn install(dir: &Path, name: &str) {
    for kind in ["crt", "key"] {
        fs::copy(dir.join(format!("{name}.{kind}")), dir.join(format!("server.{kind}"))).unwrap();
    }
}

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

/// Writes an authority of this name, and a certificate that it vouches for.
pub(crate) fn make_client(dir: &Path, name: &str) {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().unwrap();
    fs::write(dir.join(format!("{name}-ca.crt")), params.self_signed(&key).unwrap().pem()).unwrap();
    let authority = Issuer::new(params, key);
    let key = KeyPair::generate().unwrap();
    let client = CertificateParams::new([name.to_owned()]).unwrap().signed_by(&key, &authority).unwrap();
    fs::write(dir.join(format!("{name}.pem")), client.pem() + &key.serialize_pem()).unwrap();
}

#[test]
fn a_client_certificate_stands_for_the_token() {
    if !is_here("curl", "--version", "curl") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    make(dir, "server");
    make_client(dir, "known");
    make_client(dir, "unknown");
    // One that vouches for itself, as `openssl req -x509` makes them.
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let own = params.self_signed(&key).unwrap().pem();
    fs::write(dir.join("own.pem"), own.clone() + &key.serialize_pem()).unwrap();
    let authorities = fs::read_to_string(dir.join("known-ca.crt")).unwrap() + &own;
    fs::write(dir.join("clients.pem"), authorities).unwrap();
    let flags =
        ["-http-cert-file=server.crt", "-http-key-file=server.key", "-http-client-ca-file=clients.pem"];
    let agent = start_alpha(dir, &[&["-http-addr=127.0.0.1:0", "-http-token=s3cret"], &flags[..]].concat());
    let url = format!("https://{}/v1/agent/services", agent.shown::<SocketAddr>("HTTP addr"));
    let status = |more: &[&str]| {
        let words = ["-s", "--cacert", "server.crt", "-o", "answer", "-w", "%{http_code}", &url];
        let done = Command::new("curl").args(words).args(more).current_dir(dir).output().unwrap();
        String::from_utf8_lossy(&done.stdout).into_owned()
    };
    assert_eq!(status(&[]), "403");
    assert_eq!(status(&["-H", "X-Consul-Token: s3cret"]), "200");
    assert_eq!(status(&["--cert", "known.pem"]), "200");
    assert_eq!(status(&["--cert", "own.pem"]), "200");
    assert_eq!(status(&["--cert", "unknown.pem"]), "000", "no trusted CA signed it");
}

#[test]
fn with_rules_a_client_certificate_has_the_rights_of_its_token() {
    if !is_here("curl", "--version", "curl") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    make(dir, "server");
    make_client(dir, "known");
    let config = crate::access::config(&[("certificate", r#"agent "alpha" { policy = "read" }"#)]);
    fs::write(dir.join("access.json"), config.to_string()).unwrap();
    let flags =
        ["-http-cert-file=server.crt", "-http-key-file=server.key", "-http-client-ca-file=known-ca.crt"];
    let agent =
        start_alpha(dir, &[&["-http-addr=127.0.0.1:0", "-config-file=access.json"], &flags[..]].concat());
    let statuses = |more: &[&str]| {
        ["self", "host"].map(|path| {
            let url = format!("https://{}/v1/agent/{path}", agent.shown::<SocketAddr>("HTTP addr"));
            let words = ["-s", "--cacert", "server.crt", "-o", "answer", "-w", "%{http_code}", &url];
            String::from_utf8(
                Command::new("curl").args(words).args(more).current_dir(dir).output().unwrap().stdout,
            )
            .unwrap()
        })
    };
    let operator = format!("X-Consul-Token: {}", crate::access::secret("operator"));
    assert_eq!(statuses(&[]), ["403", "403"]);
    assert_eq!(statuses(&["--cert", "known.pem"]), ["200", "403"]);
    assert_eq!(statuses(&["--cert", "known.pem", "-H", &operator]), ["200", "200"]);
}
