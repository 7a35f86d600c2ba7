//! Several addresses, changing them by reload, and required client certificates.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};

use serde_json::{Value, json};

use crate::dns::client::{Question, TIMEOUT};
use crate::support::drop_in::listeners::{Site, command, outcome, with_tls};
use crate::support::own_addr;
use crate::support::tls::make_client;

#[track_caller]
pub(super) fn assert_has(text: &str, expected: &str) {
    assert!(text.contains(expected), "no {expected:?} in: {text}");
}

fn is_open(addr: SocketAddr) -> bool {
    TcpStream::connect(addr).is_ok()
}

fn assert_resolves(server: SocketAddr) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.send_to(&Question::of(&["alpha.node.consul"]).bytes(), server).unwrap();
    let mut response = [0; 1232];
    socket.recv(&mut response).unwrap();
    assert_eq!(response[6..8], [0, 1], "one answer");
    assert!(is_open(server));
}

#[test]
fn a_reload_adds_and_removes_addresses_without_disturbing_the_others() {
    let [kept, old, new, old_tls, new_tls, kept_dns, old_dns, new_dns] = [(); 8].map(|()| own_addr());
    let sockets = tempfile::tempdir().unwrap();
    let path = sockets.path().join("http.sock");
    let socket = format!("unix://{}", path.display());
    let site = Site::start(&with_tls(json!({
        "http_addr": [socket, kept, old], "https_addr": old_tls, "dns_addr": format!("{old_dns} {kept_dns}"),
    })));
    assert_eq!(site.agent.shown::<String>("HTTP addr"), format!("{socket} {kept} {old}"));
    assert_eq!(site.agent.shown::<String>("DNS addr"), format!("{old_dns} {kept_dns}"));
    site.run(&format!("kv put -http-addr={socket} a first")).unwrap();
    assert_resolves(old_dns);
    let entry = site.run(&format!("kv get -format=json -http-addr={old} a")).unwrap();
    let index = serde_json::from_str::<Value>(&entry).unwrap()["ModifyIndex"].take();
    let mut blocked = TcpStream::connect(kept).unwrap();
    write!(blocked, "GET /v1/kv/a?raw&index={index} HTTP/1.0\r\n\r\n").unwrap();

    site.write(&with_tls(
        json!({ "http_addr": [new, kept], "https_addr": [new_tls], "dns_addr": [kept_dns, new_dns] }),
    ));
    // The response arrives although the reload closes this address.
    assert_has(&site.run(&format!("reload -http-addr={old}")).unwrap(), "Configuration reloaded");
    assert_eq!([is_open(old), is_open(old_tls), is_open(old_dns), path.exists()], [false; 4]);
    UdpSocket::bind(old_dns).unwrap();
    assert_resolves(kept_dns);
    assert_resolves(new_dns);
    site.run(&format!("kv put -http-addr={new} a second")).unwrap();
    let mut response = String::new();
    blocked.read_to_string(&mut response).unwrap();
    assert!(response.ends_with("second"), "{response}");
    let get = format!("kv get -http-addr=https://{new_tls} -ca-file=server.crt -tls-server-name=127.0.0.1 a");
    assert_eq!(site.run(&get).unwrap(), "second\n");
}

#[test]
fn a_failed_reload_changes_no_address() {
    let [http, dns, new, busy] = [(); 4].map(|()| own_addr());
    let site = Site::start(&json!({ "http_addr": http, "dns_addr": dns }));
    let _taken = TcpListener::bind(busy).unwrap();
    let orphan = json!({ "name": "c", "ttl": "9s", "service_id": "missing" });
    for (mut config, expected) in [
        (json!({ "http_addr": [new, busy], "dns_addr": dns }), "Cannot apply 'http_addr'"),
        (json!({ "http_addr": new, "dns_addr": busy }), "Cannot apply 'dns_addr'"),
        (json!({ "http_addr": [new, "0.0.0.0:0"], "dns_addr": dns }), "can be reached from other hosts"),
        (json!({ "http_addr": new, "dns_addr": dns, "check": orphan }), "missing"),
    ] {
        config["service"] = json!({ "name": "web" });
        assert_has(&site.reload(&config).unwrap_err(), expected);
        assert!(!is_open(new), "{config}");
        assert!(!site.run(&format!("services -http-addr={http}")).unwrap().contains("web"));
        assert_resolves(dns);
    }
}

#[test]
fn an_address_waits_for_the_restart_that_its_protection_needs() {
    let [http, new] = [(); 2].map(|()| own_addr());
    let site = Site::start(&json!({ "http_addr": http }));
    for (config, key) in [
        (json!({ "http_addr": [http, new], "http_token": "s3cret" }), Err("http_token")),
        (with_tls(json!({ "http_addr": new })), Err("http_addr")),
        (with_tls(json!({ "http_addr": http, "https_addr": new })), Ok("https_addr")),
        (json!({ "http_addr": http, "dns_addr": new }), Ok("dns_addr")),
        (json!({}), Err("http_addr")),
    ] {
        match key {
            Ok(key) => assert_has(&site.reload(&config).unwrap(), key),
            Err(key) => assert_has(&site.reload(&config).unwrap_err(), key),
        }
        assert!(is_open(http) && !is_open(new), "{config}");
    }
    assert_eq!(site.reload(&json!({ "http_addr": [http, new] })).unwrap(), "Configuration reloaded\n");
    assert!(is_open(new));
}

#[test]
fn check_config_examines_every_address() {
    let dir = tempfile::tempdir().unwrap();
    let many: Vec<String> = (1..=65).map(|port| format!("127.0.0.1:{port}")).collect();
    for (config, expected) in [
        (json!({ "http_addr": "127.0.0.1 0.0.0.0:1" }), "HTTP on 0.0.0.0:1 can be reached"),
        (json!({ "http_addr": "127.0.0.1 127.0.0.1:9", "dns_addr": "127.0.0.1 :9" }), "use the same port"),
        (json!({ "http_addr": ["127.0.0.1", "unix:///no/such dir/a"] }), "/no/such dir/a"),
        (json!({ "http_addr": ["unix:///a", "myhost"] }), "needs a port"),
        (json!({ "http_addr": [8500] }), "'http_addr[0]' expected type 'string'"),
        (json!({ "dns_addr": many }), "the limit is 64"),
        (json!({ "dns_addr": "127.0.0.1 127.0.0.1:53", "recursors": ["127.0.0.1"] }), "own DNS address"),
        (json!({ "http_addr": "127.0.0.1", "http_require_client_cert": true }), "set -http-client-ca-file"),
    ] {
        fs::write(dir.path().join("a.json"), config.to_string()).unwrap();
        let mut check = command(dir.path(), "agent -check-config -bind=127.0.0.1 -config-file=a.json");
        assert_has(&outcome(&mut check).unwrap_err(), expected);
    }
}

#[test]
fn every_https_address_requires_a_trusted_client_certificate() {
    let [first, added] = [(); 2].map(|()| own_addr());
    let mut config = with_tls(json!({
        "https_addr": first, "http_client_ca_file": "client-ca.crt", "http_require_client_cert": true,
    }));
    let site = Site::start(&config);
    make_client(site.dir.path(), "other");
    config["https_addr"] = json!([first, added]);
    site.reload(&config).unwrap();
    for (name, addr) in [("nodes", first), ("members", added)] {
        let plain = format!("{name} -http-addr=https://{addr} -ca-file=server.crt");
        let line = format!("{plain} -tls-server-name=127.0.0.1");
        let presenting = |name| format!("{line} -client-cert={name}.pem -client-key={name}.pem");
        assert_has(&site.run(&presenting("client")).unwrap(), "alpha");
        site.run(&line).unwrap_err();
        site.run(&presenting("other")).unwrap_err();
        assert_has(&site.run(&presenting("missing")).unwrap_err(), "missing.pem");
        assert_has(&site.run(&format!("{line} -client-cert=client.pem")).unwrap_err(), "needs both");
        let wrong_name = format!("{} -tls-server-name=other.test", presenting("client"));
        assert_has(&site.run(&wrong_name).unwrap_err(), "other.test");
        for prefix in ["TIDINGS", "CONSUL"] {
            let variables = [
                ("CLIENT_CERT", "client.pem"),
                ("CLIENT_KEY", "client.pem"),
                ("TLS_SERVER_NAME", "127.0.0.1"),
            ];
            let variables = variables.map(|(name, value)| (format!("{prefix}_{name}"), value));
            assert_has(&outcome(command(site.dir.path(), &plain).envs(variables)).unwrap(), "alpha");
        }
    }
}
