//! Templates on made-up hosts.

use super::*;

/// A host whose default route is on `eth1`, and whose `down0` is down.
fn host(addresses: &[(&str, &str)]) -> Vec<HostAddress> {
    let address = |&(interface, network): &(&str, &str)| {
        let (ip, prefix_len) = network.split_once('/').unwrap();
        HostAddress {
            interface: interface.to_owned(),
            ip: ip.parse().unwrap(),
            prefix_len: prefix_len.parse().unwrap(),
            is_up: interface != "down0",
            has_default_route: interface == "eth1",
        }
    };
    addresses.iter().map(address).collect()
}

fn evaluate(text: &str, addresses: &[(&str, &str)]) -> Result<String, TemplateError> {
    Template::parse(text)?.evaluate(&host(addresses))
}

const HOST: &[(&str, &str)] = &[
    ("lo", "127.0.0.1/8"),
    ("down0", "11.0.0.1/8"),
    ("eth0", "169.254.0.1/16"),
    ("eth0", "fd00::1/8"),
    ("eth0", "10.1.0.5/24"),
    ("eth0", "10.2.0.5/16"),
    ("eth0", "12.0.0.1/24"),
    ("eth1", "192.168.0.5/24"),
    ("tun0", "fe80::1/64"),
    ("tun0", "fd01::1/64"),
];

#[test]
fn templates_select_addresses_as_go_sockaddr_does() {
    for (text, expected) in [
        ("{{ GetPrivateIP }}", "192.168.0.5"),
        ("{{GetPrivateIP}}:8301", "192.168.0.5:8301"),
        ("{{- GetPublicIP -}}", "12.0.0.1"),
        (r#"{{ GetInterfaceIP "eth0" }}"#, "10.2.0.5"),
        ("{{ GetInterfaceIP `^eth\\d$` }}:0", "10.2.0.5:0"),
        (r#"{{ GetInterfaceIP  "^(ens|eth)1\\b" }}"#, "192.168.0.5"),
        (r#"{{ GetInterfaceIP "tun" }}:1"#, "[fd01::1]:1"),
        (r#"[{{ GetInterfaceIP "tun0" }}]:1"#, "[fd01::1]:1"),
    ] {
        assert_eq!(evaluate(text, HOST).as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn addresses_are_classified_by_rfc_6890() {
    for (network, is_private, is_public) in [
        ("100.64.0.1/10", true, false),
        ("100.128.0.1/24", false, true),
        ("172.31.0.1/16", true, false),
        ("172.32.0.1/16", false, true),
        ("198.19.0.1/15", true, false),
        ("192.0.2.1/24", false, false),
        ("240.0.0.1/24", false, false),
        ("2001:db8::1/64", false, false),
        ("2600::1/64", false, true),
        ("fc00::1/64", true, false),
    ] {
        let found = |text| evaluate(text, &[("eth0", network)]).is_ok();
        assert_eq!(
            (found("{{GetPrivateIP}}"), found("{{GetPublicIP}}")),
            (is_private, is_public),
            "{network}"
        );
    }
}

#[test]
fn other_templates_are_rejected() {
    use TemplateError::{Pattern, Port, Several, Unsupported};
    for (text, expected) in [
        ("{{ GetPrivateInterfaces }}", Unsupported),
        (r#"{{ GetInterfaceIP "eth0" | printf "%s" }}"#, Unsupported),
        ("{{ GetPrivateIPs }}", Several(5)),
        ("{{ GetPrivateIP }} 127.0.0.1", Unsupported),
        ("127.0.0.1 {{ GetPrivateIP }}", Unsupported),
        ("{{ GetPrivateIP }} {{ GetPublicIP }}", Unsupported),
        ("{{ GetPrivateIP", Unsupported),
        ("{{ GetInterfaceIP eth0 }}", Unsupported),
        ("{{ GetInterfaceIP }}", Unsupported),
        (r#"{{ GetInterfaceIP "" }}"#, Pattern),
        (r#"{{ GetInterfaceIP "(" }}"#, Pattern),
        ("{{ GetPrivateIP }}:65536", Port),
    ] {
        assert_eq!(evaluate(text, HOST), Err(expected), "{text}");
    }
}

#[test]
fn a_template_without_a_match_lists_the_alternatives() {
    let error = |text, addresses| evaluate(text, addresses).unwrap_err().to_string();
    assert_eq!(
        error(r#"{{ GetInterfaceIP "lo" }}"#, &HOST[..2]),
        "GetInterfaceIP \"lo\" found no address; this host's usable addresses include 11.0.0.1 (down0, down)"
    );
    assert!(error("{{ GetPublicIP }}", &HOST[..1]).contains("behind NAT"));
}

#[test]
fn pipelines_filter_and_sort() {
    for (source, steps, expected) in [
        ("Default", "limit 9", "192.168.0.5"),
        ("Public", "limit 9", "12.0.0.1"),
        ("Private", r#"exclude "type" "IPv6""#, "192.168.0.5 10.2.0.5 10.1.0.5"),
        ("Private", r#"include "network" "10.0.0.0/8" | sort "-size, address""#, "10.1.0.5 10.2.0.5"),
        ("Private", r#"sort "-type,-name"|limit 1"#, "[fd01::1]"),
        ("All", r#"include "network" "192.168.0.0/16|10.1.0.0/24|10.2.0.0/24""#, "192.168.0.5 10.1.0.5"),
        ("All", r#"include "flags" "loopback|up""#, "127.0.0.1"),
        ("All", r#"include "flags" "forwardable|up" | limit 2"#, "127.0.0.1 11.0.0.1"),
        ("All", r#"exclude "rfc" "6890" | exclude "flags" "up""#, "11.0.0.1"),
        ("All", r#"include "RFC" "1918" | include "size" "24" | sort "default""#, "192.168.0.5 10.1.0.5"),
        ("All", r#"include "address" `^10\..*/16$`"#, "10.2.0.5"),
        ("All", r#"include "name" "}} |eth1""#, "192.168.0.5"),
    ] {
        let text = |ending| format!("{{{{ Get{source}Interfaces | {steps} | {ending} }}}}");
        assert_eq!(
            evaluate_list(&text("join `address` ` `"), &host(HOST)).unwrap().join(" "),
            expected,
            "{steps}"
        );
        assert_eq!(evaluate(&text("attr `address`"), HOST).ok().as_deref(), expected.split(' ').next());
    }
}

#[test]
fn unsupported_steps_say_what_is_supported() {
    for (steps, expected) in [
        ("limit 1", "must end with"),
        ("attr `name`", "must end with"),
        ("join `address` `,`", "must end with"),
        ("math `address` `+1` | attr `address`", "the steps of a pipeline"),
        ("| attr `address`", "the steps of a pipeline"),
        ("include `S3CRET` `1` | attr `address`", "select by"),
        ("include `flags` `multicast` | attr `address`", "the flags are"),
        ("include `rfc` `1` | attr `address`", "the RFCs are"),
        ("include `network` `10.0.0.0/33` | attr `address`", "CIDR"),
        ("exclude `rfc` `1918|6598` | attr `address`", "separate exclude"),
        ("sort `S3CRET` | attr `address`", "the sort keys"),
        ("include `name` `S3CRET` | attr `address`", "found no address"),
        (&"limit 1 |".repeat(40), "too many steps"),
    ] {
        let error = evaluate(&format!("{{{{ GetAllInterfaces | {steps} }}}}"), HOST).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("S3CRET"), "{steps}: {error}");
    }
}

#[test]
fn lists_mix_addresses_and_templates() {
    for (text, expected) in [
        (" 127.0.0.1  {{ GetPublicIPs }} unix:///a ", Some("127.0.0.1 11.0.0.1 12.0.0.1 unix:///a")),
        ("{{ GetPrivateIPs }} {{ GetPrivateIP }}", Some("10.2.0.5 10.1.0.5 192.168.0.5 [fd00::1] [fd01::1]")),
        ("{{ GetInterfaceIPs `lo|eth1` }}:53 ::1", Some("127.0.0.1:53 192.168.0.5:53 ::1")),
        ("127.0.0.1 {{ GetInterfaceIP `docker0` }}", Some("127.0.0.1")),
        ("{{ GetInterfaceIP `docker0` }}", None),
        ("127.0.0.1,{{ GetPrivateIP }}", None),
        ("{{ GetPrivateIP }}{{ GetPublicIP }}", None),
        ("127.0.0.1 {{ GetPrivateIP", None),
    ] {
        assert_eq!(
            evaluate_list(text, &host(HOST)).map(|it| it.join(" ")).ok().as_deref(),
            expected,
            "{text}"
        );
    }
}
