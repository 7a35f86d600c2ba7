//! In Consul mode, `-check-config` predicts whether the agent starts.

use std::any::Any;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::os::unix::net::UnixListener;

use super::site::{KEY, Site};
use crate::support::{Command, needs, own_ip};

/// A subcommand with the data directory and the addresses of the agent at `ip`. Stdout includes stderr.
fn consul_at(site: &Site, ip: Ipv4Addr, line: &str) -> Command {
    site.shell(&format!("consul {line} -data-dir={ip} -bind={ip} -client={ip}")).merged()
}

#[test]
fn what_prevents_a_start_fails_the_check_but_not_consul_validate() {
    needs!(MANY_IPS);
    let (site, ip) = (Site::new(), own_ip());
    let socket = site.path("http.sock");
    site.write("socket.hcl", &format!(r#"addresses {{ http = "unix://{}" }}"#, socket.display()));
    type Obstacle<'a> = &'a dyn Fn() -> Box<dyn Any>;
    let cases: [(&str, Obstacle<'_>, &str); 6] = [
        ("-pid-file=missing/pid", &|| Box::new(()), "missing/pid"),
        ("", &|| Box::new(TcpListener::bind((ip, 8500)).unwrap()), ":8500"),
        ("", &|| Box::new(TcpListener::bind((ip, 8301)).unwrap()), ":8301"),
        ("", &|| Box::new(UdpSocket::bind((ip, 8301)).unwrap()), ":8301"),
        ("", &|| Box::new(UdpSocket::bind((ip, 8600)).unwrap()), ":8600"),
        ("-config-file=socket.hcl", &|| Box::new(UnixListener::bind(&socket).unwrap()), "http.sock"),
    ];
    for (flags, obstacle, expected) in cases {
        let _obstacle = obstacle();
        for command in ["agent -check-config", "agent"] {
            consul_at(&site, ip, &format!("{command} {flags}")).fails_with(1).stdout_has(expected);
        }
        consul_at(&site, ip, &format!("validate {flags}"))
            .succeeds()
            .stdout_has("Not checked: whether the ports");
    }
}

#[test]
fn a_check_passes_before_and_after_a_start_and_names_what_it_has_skipped() {
    needs!(MANY_IPS);
    let (site, ip) = (Site::new(), own_ip());
    let printed = consul_at(&site, ip, "agent -check-config").succeeds().stdout;
    assert!(printed.contains("no configuration file was read"), "{printed}");
    assert!(printed.contains("Not checked: whether the addresses"), "{printed}");

    site.write("members", "clock: 1\nclock: x\nevent-clock: 1\n");
    site.write("overlay.hcl", r#"snapshot_path = "members""#);
    let check = || consul_at(&site, ip, "agent -check-config -consul-overlay=overlay.hcl").succeeds().stdout;
    assert!(check().contains("Warning: members: the file is damaged"));
    let _agent = site.start(ip, "-consul-overlay=overlay.hcl");
    assert!(check().contains("Not checked: whether the ports"));
}

#[test]
fn consul_validate_reads_only_the_named_files() {
    let site = Site::new();
    site.write("good.hcl", r#"bind_addr = "127.0.0.1""#);
    site.write("image/bad.json", "{");
    for variable in ["CONSUL_CONFIG_DIR=image", "CONSUL_LOCAL_CONFIG={", "CONSUL_BIND_INTERFACE=missing0"] {
        let consul =
            |words: &str| site.shell(&format!("CONSUL_DATA_DIR=data {variable} consul {words}")).merged();
        consul("validate good.hcl").succeeds();
        consul("validate good.hcl image").fails_with(1).stdout_has("bad.json");
        consul("agent -check-config -config-file=good.hcl").fails_with(1);
    }
}

#[test]
fn consul_validate_names_what_this_host_lacks_and_checks_the_rest() {
    let site = Site::new();
    site.write(
        "server.hcl",
        &format!(
            r#"data_dir = "data" bind_addr = "192.0.2.77" server = true bootstrap_expect = 3 encrypt = "{KEY}"
               ports {{ https = 8501 }} ca_file = "ca.pem" cert_file = "own.pem" key_file = "own-key.pem"
               verify_incoming = true verify_outgoing = true verify_server_hostname = true"#
        ),
    );
    site.write("overlay.hcl", "accept_gossip_encryption = true");
    let consul =
        |words: &str| site.shell(&format!("TIDINGS_CONSUL_OVERLAY=overlay.hcl consul {words}")).merged();
    let printed = consul("validate server.hcl").succeeds().stdout;
    let error = consul("agent -check-config -config-file=server.hcl").fails_with(1).stdout;
    for missing in ["192.0.2.77", "ca.pem", "own.pem"] {
        assert!(printed.lines().any(|it| it.starts_with("Not checked") && it.contains(missing)), "{printed}");
        assert!(error.contains(missing) && !error.contains("Not checked"), "{error}");
    }
    consul("validate -http-port=8501 server.hcl").fails_with(1).stdout_has("8501");
    site.write("own.pem", "not a certificate");
    consul("validate server.hcl").fails_with(1).stdout_has("own.pem");
}
