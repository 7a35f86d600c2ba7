//! UDP checks, TCP checks with TLS, and warning thresholds, against servers on loopback.

use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::{Arc, mpsc};

use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection};
use serde_json::json;

use super::{CHECK, dev_agent, merged, wait_for_check};
use crate::support::access::{config, secret};
use crate::support::wait::TIMEOUT;
use crate::support::{Http as _, own_addr};

/// A TLS server with a self-signed certificate, which reports the server name of each completed handshake.
fn tls_server() -> (SocketAddr, mpsc::Receiver<Option<String>>) {
    let made = rcgen::generate_simple_self_signed(vec!["db.example".to_owned()]).unwrap();
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let builder = ServerConfig::builder_with_provider(tidings_net::tls::provider());
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = Arc::new(builder.with_single_cert(vec![made.cert.der().clone()], key.into()).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (addr, (sender, names)) = (listener.local_addr().unwrap(), mpsc::channel());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut connection = ServerConnection::new(config.clone()).unwrap();
            if connection.complete_io(&mut stream).is_ok() {
                let _ = sender.send(connection.server_name().map(str::to_owned));
            }
        }
    });
    (addr, names)
}

#[test]
fn a_udp_check_passes_until_the_port_is_closed() {
    let agent = dev_agent().start();
    let socket = UdpSocket::bind(own_addr()).unwrap();
    let addr = socket.local_addr().unwrap();
    agent
        .put(CHECK, json!({"Name": "c", "UDP": addr.to_string(), "Interval": "1s", "Timeout": "400ms"}))
        .send()
        .ok();
    let check = wait_for_check(&agent, "c", "passing", &format!("UDP connect {addr}: Success"));
    assert_eq!(check["Type"], "udp");
    drop(socket);
    wait_for_check(&agent, "c", "critical", "connection refused");
}

#[test]
fn a_tcp_check_with_tls_needs_a_handshake_and_a_trusted_certificate() {
    let agent = dev_agent().start();
    let (tls, _names) = tls_server();
    let checks = [
        ("skipped", tls, true, "passing", "Success"),
        ("verified", tls, false, "critical", "tls:"),
        ("plain", agent.http(), true, "critical", "tls:"),
    ];
    for (name, addr, skip, ..) in checks {
        let check = json!({"Name": name, "TCP": addr.to_string(), "TCPUseTLS": true, "TLSSkipVerify": skip});
        agent.put(CHECK, merged(check, &json!({"Interval": "1s", "Timeout": "1s"}))).send().ok();
    }
    for (name, .., status, output) in checks {
        assert_eq!(wait_for_check(&agent, name, status, output)["Type"], "tcp");
    }
}

#[test]
fn the_tls_server_name_is_sent_even_without_verification() {
    let agent = dev_agent().start();
    let servers = ["TCP", "HTTP", "GRPC"].map(|kind| {
        let (addr, names) = tls_server();
        let target = if kind == "HTTP" { format!("https://{addr}/") } else { addr.to_string() };
        let tls = json!({"TCPUseTLS": true, "GRPCUseTLS": true, "TLSSkipVerify": true, "TLSServerName": "db.example"});
        agent.put(CHECK, merged(json!({"Name": kind, kind: target, "Interval": "1s"}), &tls)).send().ok();
        (kind, names)
    });
    for (kind, names) in servers {
        assert_eq!(names.recv_timeout(TIMEOUT).unwrap().as_deref(), Some("db.example"), "{kind}");
    }
}

#[test]
fn a_failing_check_is_a_warning_before_it_is_critical() {
    let agent = dev_agent().start();
    let listener = TcpListener::bind(own_addr()).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    for (name, critical) in [("patient", 1000), ("strict", 2)] {
        let check = json!({"Name": name, "TCP": address, "Interval": "1s", "FailuresBeforeWarning": 1});
        agent.put(CHECK, merged(check, &json!({"FailuresBeforeCritical": critical}))).send().ok();
    }
    // The first result of a check counts regardless of the thresholds.
    wait_for_check(&agent, "patient", "passing", "Success");
    wait_for_check(&agent, "strict", "passing", "Success");
    drop(listener);
    wait_for_check(&agent, "patient", "warning", "connection refused");
    wait_for_check(&agent, "strict", "critical", "connection refused");
}

#[test]
fn a_script_check_with_a_warning_threshold_still_needs_agent_write() {
    let tokens = config(&[("node", r#"node "alpha" { policy = "write" }"#)]);
    let agent = dev_agent().config(&merged(tokens, &json!({"enable_script_checks": true}))).start();
    let check = json!({
        "Name": "c", "Args": ["true"], "Interval": "1h", "FailuresBeforeWarning": 1, "FailuresBeforeCritical": 2,
    });
    for (token, status) in [("node", 403), ("operator", 200)] {
        agent.put(CHECK, &check).token(&secret(token)).send().has_status(status);
    }
}
