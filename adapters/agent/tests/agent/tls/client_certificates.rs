//! Clients that authenticate with a certificate instead of a token.

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

use super::certificates::{make, make_client};
use super::with_certificate;
use crate::support::{Agent, Command, access, needs};

/// The status that curl gets with these additional arguments. It is `000` if there was no HTTP response.
fn status(agent: &Agent, path: &str, more: &[&str]) -> String {
    let curl = Command::new("curl").line("-s --cacert server.crt -o answer -w %{http_code}");
    curl.arg(format!("https://{}{path}", agent.http())).args(more).dir(agent.dir()).run().stdout
}

#[test]
fn a_client_certificate_stands_for_the_token() {
    needs!(CURL);
    let mut agent = with_certificate().flags("-http-client-ca-file=clients.pem -http-token=s3cret").build();
    make(agent.dir(), "server");
    make_client(agent.dir(), "known");
    make_client(agent.dir(), "unknown");
    // One that vouches for itself, as `openssl req -x509` makes them.
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let own = params.self_signed(&key).unwrap().pem();
    agent.write("own.pem", own.clone() + &key.serialize_pem());
    agent.write("clients.pem", agent.read("known-ca.crt") + &own);
    agent.start();
    let path = "/v1/agent/services";
    assert_eq!(status(&agent, path, &[]), "403");
    assert_eq!(status(&agent, path, &["-H", "X-Consul-Token: s3cret"]), "200");
    assert_eq!(status(&agent, path, &["--cert", "known.pem"]), "200");
    assert_eq!(status(&agent, path, &["--cert", "own.pem"]), "200");
    assert_eq!(status(&agent, path, &["--cert", "unknown.pem"]), "000", "no trusted CA signed it");
}

#[test]
fn with_rules_a_client_certificate_has_the_rights_of_its_token() {
    needs!(CURL);
    let config = access::config(&[("certificate", r#"agent "alpha" { policy = "read" }"#)]);
    let mut agent = with_certificate().config(&config).arg("-http-client-ca-file=known-ca.crt").build();
    make(agent.dir(), "server");
    make_client(agent.dir(), "known");
    agent.start();
    let statuses =
        |more: &[&str]| ["/v1/agent/self", "/v1/agent/host"].map(|path| status(&agent, path, more));
    let operator = format!("X-Consul-Token: {}", access::secret("operator"));
    assert_eq!(statuses(&[]), ["403", "403"]);
    assert_eq!(statuses(&["--cert", "known.pem"]), ["200", "403"]);
    assert_eq!(statuses(&["--cert", "known.pem", "-H", &operator]), ["200", "200"]);
}
