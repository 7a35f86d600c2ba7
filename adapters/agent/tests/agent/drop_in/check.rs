//! In Consul mode, `-check-config` predicts whether the agent starts.

use std::any::Any;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::os::unix::net::UnixListener;

use crate::support::drop_in::site::Site;
use crate::support::{many_ips_or_skip, own_ip};

fn run(site: &Site, ip: Ipv4Addr, command: &str) -> Result<String, String> {
    site.run(&format!("consul {command} -data-dir={ip} -bind={ip} -client={ip} 2>&1"))
}

#[test]
fn what_prevents_a_start_fails_the_check_but_not_consul_validate() {
    if !many_ips_or_skip() {
        return;
    }
    let (site, ip) = (Site::new(), own_ip());
    let socket = site.0.path().join("http.sock");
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
            let error = run(&site, ip, &format!("{command} {flags}")).unwrap_err();
            assert!(error.contains(expected), "{command}: {error}");
        }
        let printed = run(&site, ip, &format!("validate {flags}")).unwrap();
        assert!(printed.contains("Not checked: whether the ports"), "{printed}");
    }
}

#[test]
fn a_check_passes_before_and_after_a_start_and_names_what_it_has_skipped() {
    if !many_ips_or_skip() {
        return;
    }
    let (site, ip) = (Site::new(), own_ip());
    let printed = run(&site, ip, "agent -check-config").unwrap();
    assert!(printed.contains("no configuration file was read"), "{printed}");
    assert!(printed.contains("Not checked: whether the addresses"), "{printed}");

    site.write("members", "clock: 1\nclock: x\nevent-clock: 1\n");
    site.write("overlay.hcl", r#"snapshot_path = "members""#);
    let check = || run(&site, ip, "agent -check-config -consul-overlay=overlay.hcl").unwrap();
    assert!(check().contains("Warning: members: the file is damaged"));
    let _agent = site.start(ip, "-consul-overlay=overlay.hcl");
    assert!(check().contains("Not checked: whether the ports"));
}
