//! The `tls` tests that need other programs, root or long timers.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

use crate::support::tls::{make, make_client};
use crate::support::{is_here, start_alpha};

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
    let config = crate::support::access::config(&[("certificate", r#"agent "alpha" { policy = "read" }"#)]);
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
    let operator = format!("X-Consul-Token: {}", crate::support::access::secret("operator"));
    assert_eq!(statuses(&[]), ["403", "403"]);
    assert_eq!(statuses(&["--cert", "known.pem"]), ["200", "403"]);
    assert_eq!(statuses(&["--cert", "known.pem", "-H", &operator]), ["200", "200"]);
}
