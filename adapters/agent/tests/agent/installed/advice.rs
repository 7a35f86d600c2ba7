//! Advice that fits a host whose settings come from a bundle.

use std::net::Ipv4Addr;

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::json;

use crate::drop_in::site::Site;
use crate::support::wait::{poll, until};
use crate::support::{Agent, Command, PROGRAM, Process, needs, own_ip};

const AGENT: &str = "tidings agent -config-dir=h/config -data-dir=h/data";

/// A server from `setup -dir=h`.
struct Server(Site, Ipv4Addr);

impl Server {
    fn install() -> Server {
        let server = Server(Site::new(), own_ip());
        server.0.link("tidings", PROGRAM);
        server.0.shell(&format!("tidings init -servers={} c", server.1)).succeeds();
        server.setup().succeeds();
        server
    }

    fn setup(&self) -> Command {
        self.0.shell(&format!("tidings setup -dir=h c/{}.bundle", self.1)).merged()
    }

    fn start(&self) -> Process {
        let agent = self.0.shell(&format!("exec {AGENT}")).spawn();
        agent.wait_for("Log data will now stream", 1);
        agent
    }

    /// Waits until `doctor` has a finding of this kind, and returns its advice.
    fn advice(&self, trouble: &str) -> String {
        poll(|| {
            let report =
                self.0.shell("tidings doctor -format=json -rpc-addr=$PWD/h/data/rpc.sock").run().json();
            let finding = report["findings"].as_array().unwrap().iter().find(|it| it["trouble"] == trouble);
            finding.map(|it| it["advice"].to_string()).ok_or_else(|| report.to_string())
        })
    }
}

#[test]
fn an_expired_https_certificate_stops_only_https() {
    needs!(MANY_IPS);
    let server = Server::install();
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    (params.not_before, params.not_after) = (date_time_ymd(2019, 1, 1), date_time_ymd(2020, 1, 1));
    server.0.write("old.pem", &(params.self_signed(&key).unwrap().pem() + &key.serialize_pem()));
    let pem = server.0.path("old.pem");
    server.0.write("h/config/own.json", &json!({"http_cert_file": pem, "http_key_file": pem}).to_string());
    server.setup().succeeds().stdout_has("expired on 2020-01-01");

    let _agent = server.start();
    server.0.shell("tidings reload -config-dir=h/config").succeeds().stderr_has("expired on 2020-01-01");
    let over_http = |line: &str| {
        let command =
            server.0.shell(&format!("tidings {line}")).env("TIDINGS_HTTP_ADDR", server.1.to_string());
        command.env("TIDINGS_HTTP_TOKEN_FILE", "c/operator.token")
    };
    until("the store works", || over_http("kv put a b").run().is_success());
    over_http("nodes").succeeds().stdout_has("host-127-");
    assert!(server.advice("certificate").contains("tidings init -renew-https"));
}

#[test]
fn an_emptied_data_directory_leads_to_setup() {
    needs!(MANY_IPS);
    let server = Server::install();
    std::fs::remove_dir_all(server.0.path("h/data")).unwrap();
    std::fs::create_dir(server.0.path("h/data")).unwrap();
    for flag in ["", "-check-config"] {
        let output = server.0.shell(&format!("{AGENT} {flag}")).merged().fails_with(1);
        assert!(!output.stdout_has("Run `tidings setup` again").stdout.contains("keygen"));
    }
    server.setup().succeeds();
    drop(server.start());
}

#[test]
fn doctor_advises_bundles_instead_of_their_settings() {
    needs!(MANY_IPS);
    let server = Server::install();
    let _agent = server.start();
    let flags = format!("-encrypt=MDEyMzQ1Njc4OWFiY2RlZg== -retry-join={}:7946 -retry-interval=1s", server.1);
    let stranger = Agent::named("stranger").fixed_addresses().flags(&flags).start();
    let advice = server.advice("keys");
    assert!(advice.contains("tidings setup") && !advice.contains("-encrypt"), "{advice}");
    // A host that was set up by hand keeps the usual advice.
    assert!(!stranger.command("doctor").fails_with(1).stdout.contains("tidings setup"));
}
