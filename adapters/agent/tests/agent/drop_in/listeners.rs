//! Several addresses, changing them by reload, and required client certificates.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};

use serde_json::json;

use super::{agent_with, reload, with_tls};
use crate::dns::client::Question;
use crate::support::wait::TIMEOUT;
use crate::support::{own_addr, tidings};
use crate::tls::certificates::make_client;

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
    let agent = agent_with(&with_tls(json!({
        "http_addr": [socket, kept, old], "https_addr": old_tls, "dns_addr": format!("{old_dns} {kept_dns}"),
    })));
    assert_eq!(agent.process().shown::<String>("HTTP addr"), format!("{socket} {kept} {old}"));
    assert_eq!(agent.process().shown::<String>("DNS addr"), format!("{old_dns} {kept_dns}"));
    agent.command(&format!("kv put -http-addr={socket} a first")).succeeds();
    assert_resolves(old_dns);
    let index =
        agent.command(&format!("kv get -format=json -http-addr={old} a")).succeeds().json()["ModifyIndex"]
            .take();
    let mut blocked = TcpStream::connect(kept).unwrap();
    write!(blocked, "GET /v1/kv/a?raw&index={index} HTTP/1.0\r\n\r\n").unwrap();

    agent.write_config(&with_tls(
        json!({ "http_addr": [new, kept], "https_addr": [new_tls], "dns_addr": [kept_dns, new_dns] }),
    ));
    // The response arrives although the reload closes this address.
    tidings(&format!("reload -http-addr={old}"))
        .dir(agent.dir())
        .succeeds()
        .stdout_has("Configuration reloaded");
    assert_eq!([is_open(old), is_open(old_tls), is_open(old_dns), path.exists()], [false; 4]);
    UdpSocket::bind(old_dns).unwrap();
    assert_resolves(kept_dns);
    assert_resolves(new_dns);
    agent.command(&format!("kv put -http-addr={new} a second")).succeeds();
    let mut response = String::new();
    blocked.read_to_string(&mut response).unwrap();
    assert!(response.ends_with("second"), "{response}");
    let get = format!("kv get -http-addr=https://{new_tls} -ca-file=server.crt -tls-server-name=127.0.0.1 a");
    assert_eq!(agent.command(&get).succeeds().without_stderr().stdout, "second\n");
}

#[test]
fn a_failed_reload_changes_no_address() {
    let [http, dns, new, busy] = [(); 4].map(|()| own_addr());
    let agent = agent_with(&json!({ "http_addr": http, "dns_addr": dns }));
    let _taken = TcpListener::bind(busy).unwrap();
    let orphan = json!({ "name": "c", "ttl": "9s", "service_id": "missing" });
    for (mut config, expected) in [
        (json!({ "http_addr": [new, busy], "dns_addr": dns }), "Cannot apply 'http_addr'"),
        (json!({ "http_addr": new, "dns_addr": busy }), "Cannot apply 'dns_addr'"),
        (json!({ "http_addr": [new, "0.0.0.0:0"], "dns_addr": dns }), "can be reached from other hosts"),
        (json!({ "http_addr": new, "dns_addr": dns, "check": orphan }), "missing"),
    ] {
        config["service"] = json!({ "name": "web" });
        reload(&agent, &config).fails_with(1).stdout_has(expected);
        assert!(!is_open(new), "{config}");
        assert!(!agent.command(&format!("services -http-addr={http}")).succeeds().text().contains("web"));
        assert_resolves(dns);
    }
}

#[test]
fn an_address_waits_for_the_restart_that_its_protection_needs() {
    let [http, new] = [(); 2].map(|()| own_addr());
    let agent = agent_with(&json!({ "http_addr": http }));
    for (config, status, key) in [
        (json!({ "http_addr": [http, new], "http_token": "s3cret" }), 1, "http_token"),
        (with_tls(json!({ "http_addr": new })), 1, "http_addr"),
        (with_tls(json!({ "http_addr": http, "https_addr": new })), 0, "https_addr"),
        (json!({ "http_addr": http, "dns_addr": new }), 0, "dns_addr"),
        (json!({}), 1, "http_addr"),
    ] {
        reload(&agent, &config).exits_with(status).stdout_has(key);
        assert!(is_open(http) && !is_open(new), "{config}");
    }
    assert_eq!(
        reload(&agent, &json!({ "http_addr": [http, new] })).succeeds().stdout,
        "Configuration reloaded\n"
    );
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
        fs::write(dir.path().join("config.json"), config.to_string()).unwrap();
        tidings("agent -check-config -bind=127.0.0.1 -config-file=config.json")
            .dir(&dir)
            .fails_with(1)
            .stdout_has(expected);
    }
}

#[test]
fn every_https_address_requires_a_trusted_client_certificate() {
    let [first, added] = [(); 2].map(|()| own_addr());
    let mut config = with_tls(json!({
        "https_addr": first, "http_client_ca_file": "client-ca.crt", "http_require_client_cert": true,
    }));
    let agent = agent_with(&config);
    make_client(agent.dir(), "other");
    config["https_addr"] = json!([first, added]);
    reload(&agent, &config).succeeds();
    for (name, addr) in [("nodes", first), ("members", added)] {
        let plain = tidings(&format!("{name} -http-addr=https://{addr} -ca-file=server.crt"))
            .dir(agent.dir())
            .merged();
        let anonymous = plain.clone().arg("-tls-server-name=127.0.0.1");
        let presenting =
            |name| anonymous.clone().line(&format!("-client-cert={name}.pem -client-key={name}.pem"));
        presenting("client").succeeds().stdout_has("alpha");
        anonymous.fails_with(1);
        presenting("other").fails_with(1);
        presenting("missing").fails_with(1).stdout_has("missing.pem");
        anonymous.clone().arg("-client-cert=client.pem").fails_with(1).stdout_has("needs both");
        presenting("client").arg("-tls-server-name=other.test").fails_with(1).stdout_has("other.test");
        for prefix in ["TIDINGS", "CONSUL"] {
            let variables = [
                ("CLIENT_CERT", "client.pem"),
                ("CLIENT_KEY", "client.pem"),
                ("TLS_SERVER_NAME", "127.0.0.1"),
            ];
            let variables = variables.map(|(name, value)| (format!("{prefix}_{name}"), value));
            plain.clone().envs(variables).succeeds().stdout_has("alpha");
        }
    }
}
