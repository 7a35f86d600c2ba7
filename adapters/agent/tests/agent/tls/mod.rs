//! HTTP over TLS: the server's certificate, its reload, and its clients.

pub(crate) mod certificates;
mod client_certificates;
mod https;

use serde_json::json;

use self::certificates::{install, make};
use crate::support::wait::until;
use crate::support::{Agent, AgentBuilder};

/// An agent that serves the certificate that [`install`] has put in its directory.
fn with_certificate() -> AgentBuilder {
    Agent::named("alpha").flags("-http-cert-file=server.crt -http-key-file=server.key")
}

#[test]
fn http_is_served_with_a_certificate_that_can_be_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    std::fs::create_dir(dir.join("conf")).unwrap();
    make(dir, "first");
    make(dir, "second");
    install(dir, "first");
    let builder = with_certificate().dir(dir).arg("-config-dir=conf").separate_stderr();
    let agent = builder.clone().start();
    let addr = agent.http();
    let trusting = |name: &str, subcommand: &str| {
        agent.command(&format!("{subcommand} -http-addr=https://{addr} -http-ca-file={name}.crt"))
    };

    trusting("first", "nodes").succeeds().stdout_has("alpha");
    trusting("second", "nodes").fails_with(1).stderr_has("tls: invalid peer certificate");
    trusting("none", "nodes").fails_with(1).stderr_has("tls: open none.crt: no such file or directory");
    agent
        .command(&format!("nodes -http-addr={addr}"))
        .fails_with(1)
        .stderr_has(&format!("use https://{addr}"));

    install(dir, "second");
    let check = json!({"http": format!("https://{addr}/v1/status/leader"), "tls_skip_verify": true, "interval": "1s"});
    let mut strict = check.clone();
    strict["tls_skip_verify"] = json!(false);
    // So that its result is reported at once.
    strict["status"] = json!("passing");
    let list = json!([{"name": "lax", "check": check}, {"name": "strict", "check": strict}]);
    agent.write("conf/a.json", json!({ "services": list }).to_string());
    agent.signal("HUP");
    until("the second certificate is served", || trusting("second", "nodes").run().is_success());
    trusting("first", "nodes").fails_with(1);
    for (name, expected) in [("lax", "200 OK"), ("strict", "tls: invalid peer certificate")] {
        let health = trusting("second", "health -format=json").arg(name);
        until(expected, || health.run().text().contains(expected));
    }

    agent.write("server.crt", "nonsense");
    agent.write("conf/a.json", r#"{"service": {"name": "other"}}"#);
    agent.signal("HUP");
    agent.wait_for("Failed to reload configs", 1);
    let printed = trusting("second", "services").run().text();
    assert!(printed.contains("lax") && !printed.contains("other"), "nothing has changed: {printed}");
    let error = "Invalid certificate file: server.crt: no certificate found";
    assert!(agent.printed().contains(error));
    // The last valid certificate is still served.
    trusting("second", "nodes").succeeds();
    builder.spawn().end().fails_with(1).stdout_has(error);
}

#[test]
fn a_check_may_require_a_certificate_of_another_name() {
    let names = vec!["localhost".to_owned(), "inner.test".to_owned()];
    let made = rcgen::generate_simple_self_signed(names).unwrap();
    let agent = with_certificate()
        .without("-profile")
        .file("server.crt", made.cert.pem())
        .file("server.key", made.signing_key.serialize_pem())
        .env("SSL_CERT_FILE", "server.crt")
        .start();
    let addr = agent.http();
    let flags = format!("-http-addr=https://localhost:{} -http-ca-file=server.crt", addr.port());
    for (name, server_name) in [("named", "inner.test"), ("unnamed", "")] {
        let url = format!("https://{addr}/v1/status/leader");
        let check = json!({"http": url, "TLSServerName": server_name, "interval": "1s"});
        agent.write("service.json", json!({"name": name, "check": check}).to_string());
        agent.command(&format!("register {flags} service.json")).succeeds();
    }
    for (name, expected) in [("named", "200 OK"), ("unnamed", "not valid for name")] {
        let health = agent.command(&format!("health -format=json {flags} {name}"));
        until(expected, || health.run().text().contains(expected));
    }
}
