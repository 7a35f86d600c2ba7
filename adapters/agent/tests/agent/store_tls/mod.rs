//! TLS between agents and the store, with real processes.

mod certificates;
mod impostors;
mod renewal;
mod rollout;

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::cluster::member;
use crate::replicated::{REPLICAS, Replicas};
use crate::support::access::{OPERATOR, secret};
use crate::support::{Agent, Http as _, Request, tidings};

const GOSSIP_KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
pub(crate) const CA: &str = "consul-agent-ca.pem";
pub(crate) const SERVER: &str = "dc1-server-consul-0";
const CLIENT: &str = "dc1-client-consul-0";

/// Creates [`CA`], [`SERVER`] and [`CLIENT`].
pub(crate) fn create_certificates(dir: &Path) {
    fs::create_dir_all(dir).unwrap();
    for line in ["tls ca create", "tls cert create -server", "tls cert create -client"] {
        tidings(line).dir(dir).succeeds();
    }
}

/// Creates `expiring`, a server certificate that has one of its 72 hours left.
fn create_expiring_certificate(dir: &Path) {
    let read = |name: &str| fs::read_to_string(dir.join(name)).unwrap();
    let ca_key = certificates::read_ca_key(dir);
    let issuer = rcgen::Issuer::from_ca_cert_pem(&read(CA), ca_key).unwrap();
    let (now, hour) = (std::time::SystemTime::now(), std::time::Duration::from_secs(3600));
    let mut params = rcgen::CertificateParams::new(["server.dc1.consul".to_owned()]).unwrap();
    (params.not_before, params.not_after) = ((now - 71 * hour).into(), (now + hour).into());
    let key = rcgen::KeyPair::generate().unwrap();
    fs::write(dir.join("expiring.pem"), params.signed_by(&key, &issuer).unwrap().pem()).unwrap();
    fs::write(dir.join("expiring-key.pem"), key.serialize_pem()).unwrap();
}

/// An empty `certificate` stands for none.
pub(crate) fn settings(mode: &str, ca: &str, certificate: &str) -> Value {
    let mut settings = json!({"encrypt_key": GOSSIP_KEY, "store_tls": mode, "store_tls_ca_file": ca});
    if !certificate.is_empty() {
        settings["store_tls_cert_file"] = format!("{certificate}.pem").into();
        settings["store_tls_key_file"] = format!("{certificate}-key.pem").into();
    }
    settings
}

/// Writes an agent's configuration, and returns the flag for it.
fn configure(dir: &Path, name: &str, settings: &Value) -> String {
    fs::write(dir.join(format!("{name}.json")), settings.to_string()).unwrap();
    format!("-config-file={name}.json")
}

/// Starts a client and three replicas, or else the store host `a`. `settings_for` gets the agent's certificate.
fn start(is_replicated: bool, settings_for: impl Fn(&str) -> Value) -> Replicas {
    let dir = tempfile::tempdir().unwrap();
    create_certificates(dir.path());
    let flag = configure(dir.path(), "client", &settings_for(CLIENT));
    let mut cluster = Replicas::new(dir, member("client").arg(flag).token(&secret(OPERATOR)));
    let (names, store) = if is_replicated { (&REPLICAS[..], "-store=3") } else { (&REPLICAS[..1], "-store") };
    for name in names {
        let flag = configure(cluster.dir(), name, &settings_for(SERVER));
        cluster.start(name, &format!("{flag} {store}"));
    }
    cluster.status_is(0, if is_replicated { "can lose 1" } else { "" });
    cluster
}

/// Replaces an agent's configuration, and returns the request that reloads it.
fn reconfigure(agent: &Agent, settings: &Value) -> Request {
    configure(agent.dir(), &agent.name, settings);
    agent.put("/v1/agent/reload", "")
}
