//! A reload applies a new protection or fails, and only valid CAs admit clients.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use serde_json::{Value, json};
use tidings_net::tls::{certificates, private_key, provider};

use super::{agent_with, reload, with_tls};
use crate::support::wait::TIMEOUT;
use crate::support::{Agent, Command, Http as _, assert_contains, needs, own_addr, tidings};
use crate::tls::certificates::{make, make_client, version_1_certificate};

fn mutual_tls(ca_file: &str) -> Value {
    with_tls(
        json!({ "https_addr": "127.0.0.1:0", "http_client_ca_file": ca_file, "http_require_client_cert": true }),
    )
}

/// One HTTPS connection.
struct Client(StreamOwned<ClientConnection, TcpStream>);

impl Client {
    /// Trusts `SERVER.crt`, and presents `IDENTITY.pem`.
    fn connect(agent: &Agent, server: &str, identity: Option<&str>) -> Client {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(&agent.path(&format!("{server}.crt"))).unwrap());
        let config =
            ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
        let config = config.with_root_certificates(roots);
        let config = match identity.map(|name| agent.path(&format!("{name}.pem"))) {
            Some(file) => config
                .with_client_auth_cert(certificates(&file).unwrap(), private_key(&file).unwrap())
                .unwrap(),
            None => config.with_no_client_auth(),
        };
        let stream = TcpStream::connect(agent.https()).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        let session = ClientConnection::new(Arc::new(config), "127.0.0.1".try_into().unwrap()).unwrap();
        Client(StreamOwned::new(session, stream))
    }

    /// The status of a response that fits into one TLS record, or `None` if the connection is closed.
    fn send(&mut self, request: &str) -> Option<u16> {
        self.0
            .write_all(format!("{request} HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n").as_bytes())
            .ok()?;
        let mut response = [0; 4096];
        let len = self.0.read(&mut response).ok()?;
        String::from_utf8_lossy(&response[..len]).split(' ').nth(1)?.parse().ok()
    }

    fn can_write(&mut self) -> bool {
        self.send("PUT /v1/kv/a") == Some(200)
    }
}

#[test]
fn tls_settings_apply_to_new_and_open_connections() {
    let agent = agent_with(&with_tls(json!({ "https_addr": "127.0.0.1:0" })));
    let dir = agent.dir();
    let mut anonymous = Client::connect(&agent, "server", None);
    assert!(anonymous.can_write());

    make_client(dir, "other");
    let both = ["client-ca.crt", "other-ca.crt"].map(|name| agent.read(name));
    agent.write("both.crt", both.concat());
    assert_eq!(reload(&agent, &mutual_tls("both.crt")).succeeds().stdout, "Configuration reloaded\n");
    assert!(!anonymous.can_write() && !Client::connect(&agent, "server", None).can_write());
    agent.wait_for("Rejected the HTTPS client 127.0.0.1: it presented no certificate", 1);

    let [mut kept, mut removed, mut streaming, mut reloading] =
        ["other", "client", "client", "client"].map(|name| Client::connect(&agent, "server", Some(name)));
    assert!(kept.can_write() && removed.can_write());
    assert_eq!(streaming.send("GET /v1/agent/monitor"), Some(200));
    make(dir, "renewed");
    let mut config = mutual_tls("other-ca.crt");
    (config["http_cert_file"], config["http_key_file"]) = ("renewed.crt".into(), "renewed.key".into());
    agent.write_config(&config);
    assert_eq!(reloading.send("PUT /v1/agent/reload"), Some(200));
    assert!(kept.can_write() && !removed.can_write() && !reloading.can_write());
    agent.wait_for("Disconnected the HTTPS client 127.0.0.1: its certificate is not signed", 3);
    assert!(Client::connect(&agent, "renewed", Some("other")).can_write());
    assert!(!Client::connect(&agent, "renewed", Some("client")).can_write());

    config["http_client_ca_file"] = "missing.crt".into();
    reload(&agent, &config).fails_with(1).stdout_has("missing.crt");
    assert!(kept.can_write());
}

#[test]
fn only_a_valid_ca_admits_the_clients_that_it_signed() {
    type Change = fn(&mut CertificateParams);
    let agent = agent_with(&mutual_tls("client-ca.crt"));
    let issue = |name: &str, change: Change, issuer: Option<&Issuer<'_, KeyPair>>| {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut params);
        let certificate =
            issuer.map_or_else(|| params.self_signed(&key), |issuer| params.signed_by(&key, issuer));
        (certificate.unwrap().pem(), key.serialize_pem(), Issuer::new(params, key))
    };
    let is_admitted = |pem: String| {
        agent.write("a.pem", pem);
        Client::connect(&agent, "server", Some("a")).can_write()
    };
    let no_ca: Change = |it| it.is_ca = IsCa::ExplicitNoCa;
    // Whether these are admitted: the listed certificate itself, its client, and the client of its intermediate CA.
    let cases: [(Change, [bool; 3]); 8] = [
        (|_| {}, [true; 3]),
        (|it| it.not_after = date_time_ymd(2020, 1, 1), [false; 3]),
        (|it| it.not_before = date_time_ymd(3000, 1, 1), [false; 3]),
        (no_ca, [true, false, false]),
        (|it| it.is_ca = IsCa::NoCa, [true, false, false]),
        (|it| it.key_usages = vec![KeyUsagePurpose::DigitalSignature], [true, false, false]),
        (|it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth], [false; 3]),
        (|it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)), [true, true, false]),
    ];
    for (index, (change, expected)) in cases.into_iter().enumerate() {
        let (listed, listed_key, root) = issue("root", change, None);
        let (direct, direct_key, _) = issue("direct", no_ca, Some(&root));
        let (middle, _, intermediate) = issue("middle", |_| {}, Some(&root));
        let (indirect, indirect_key, _) = issue("indirect", no_ca, Some(&intermediate));
        // An expired certificate with the same name must not hide a valid one.
        let (expired, ..) = issue("root", |it| it.not_after = date_time_ymd(2019, 1, 1), None);
        agent.write("listed.crt", expired + &listed);
        reload(&agent, &mutual_tls("listed.crt")).succeeds();
        let chains = [listed + &listed_key, direct + &direct_key, indirect + &middle + &indirect_key];
        assert_eq!(chains.map(is_admitted), expected, "case {index}");
    }
    agent.wait_for("its CA in 'http_client_ca_file' expired on 2020-01-01", 1);
}

#[test]
fn the_log_names_an_unsupported_client_certificate() {
    needs!(CURL, OPENSSL);
    let agent = agent_with(&mutual_tls("client-ca.crt"));
    let issue =
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-521 -nodes -subj /CN=a -keyout a.key -out a.crt";
    Command::new("openssl").line(issue).dir(agent.dir()).succeeds();
    reload(&agent, &mutual_tls("a.crt")).succeeds();
    let url = format!("https://{}/v1/agent/self", agent.https());
    let curl = Command::new("curl").line("--noproxy * --cacert server.crt").arg(url).dir(agent.dir());
    for _ in 0..2 {
        assert!(!curl.clone().line("--cert a.crt --key a.key").run().is_success());
    }
    agent.wait_for("has a P-521 key", 2);

    let (version_1, key) = version_1_certificate();
    agent.write("a.pem", version_1 + &key);
    curl.line("--cert a.pem").run();
    agent.wait_for("has X.509 version 1", 1);
}

#[test]
fn http_restrictions_apply_at_once_but_only_a_restart_lifts_them() {
    let http = own_addr();
    let config = |rules: Value| json!({ "http_addr": http, "http_config": rules });
    let agent = agent_with(&config(json!({ "block_endpoints": ["/v1/session"] })));
    let mut monitor = agent.get("/v1/agent/monitor").header("Connection", "keep-alive").open();
    monitor.read_exact(&mut [0; 12]).unwrap();
    let requests =
        [("GET", "session/list"), ("GET", "agent/self"), ("PUT", "kv/a"), ("GET", "control/members")];
    let statuses =
        || requests.map(|(method, path)| agent.request(method, &format!("/v1/{path}")).send().status);
    assert_eq!(statuses(), [403, 200, 200, 200]);

    let mut stricter = config(
        json!({ "block_endpoints": ["/v1/session", "/v1/agent"], "allow_write_http_from": ["192.0.2.0/24"] }),
    );
    stricter["http_control"] = false.into();
    assert_eq!(reload(&agent, &stricter).succeeds().stdout, "Configuration reloaded\n");
    assert_eq!(statuses(), [403; 4]);
    monitor.read_to_end(&mut Vec::new()).unwrap();

    reload(&agent, &config(json!({})))
        .succeeds()
        .stdout_has("Restart required for changed settings: http_config.block");
    assert_eq!(statuses(), [403, 200, 200, 200]);
}

#[test]
fn a_protection_that_needs_a_restart_fails_every_kind_of_reload() {
    let [http, dns, rest] = [(); 3].map(|()| own_addr());
    let base = json!({ "http_addr": http, "dns_addr": dns, "rest_addr": rest, "enable_script_checks": true });
    let agent = agent_with(&base);
    let changes = [
        ("http_token", json!({ "http_token": "secret" })),
        ("enable_script_checks", json!({ "enable_script_checks": false })),
        ("http_addr", json!({ "http_addr": "" })),
        ("http_addr", with_tls(json!({}))),
        ("dns_addr", json!({ "dns_addr": "" })),
        ("rest_addr", json!({ "rest_addr": "" })),
        ("keyring_file", json!({ "keyring_file": "keys" })),
        ("encrypt_key", json!({ "encrypt_key": "QkJCQkJCQkJCQkJCQkJCQg==" })),
    ];
    for (index, (key, change)) in changes.into_iter().enumerate() {
        let mut config = base.clone();
        config["service"] = json!({ "name": "web" });
        config.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        reload(&agent, &config).fails_with(1).stdout_has(key);
        let response = agent.put("/v1/agent/reload", "").send();
        assert!(response.status == 500 && response.text().contains(key), "{}", response.text());
        agent.signal("HUP");
        agent.wait_for("Failed to reload configs", 3 * (index + 1));
        assert_contains(&agent.get("/v1/agent/problems").send().text(), &[key]);
        assert_eq!(agent.get("/v1/agent/services").send().json(), json!({}));
    }
    assert_eq!(reload(&agent, &base).succeeds().stdout, "Configuration reloaded\n");
    assert!(!agent.get("/v1/agent/problems").send().text().contains("reload-failed"));
}

#[test]
fn a_changed_gossip_key_must_be_in_use_already() {
    let (old, new) = ("QkJCQkJCQkJCQkJCQkJCQg==", "Q0NDQ0NDQ0NDQ0NDQ0NDQw==");
    let agent = agent_with(&json!({ "encrypt_key": old }));
    reload(&agent, &json!({ "encrypt_key": new })).fails_with(1).stdout_has("cannot change gossip keys");
    for step in ["install", "use"] {
        tidings(&format!("keys -{step}={new} -rpc-addr={}", agent.rpc())).succeeds();
    }
    reload(&agent, &json!({ "encrypt_key": new })).succeeds();
}
