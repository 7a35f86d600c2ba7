//! The fuzz target for configuration files.

use std::collections::BTreeMap;
use std::net::IpAddr;

use tidings_agent_access::{Rights, rules};
use tidings_agent_catalog::Allowed;
use tidings_agent_runtime::util::{duration, text};

use super::definitions::Defined;
use super::input::{file, hcl};
use super::keys::decode_key;
use super::net::resolve_with_port;
use super::resolve::ReloadableConfig;
use super::template::{HostAddress, Template};
use super::{AccessConfig, access};

/// Decodes a configuration file, and round-trips its stanzas. Resolves no names and opens no files.
pub fn configuration(bytes: &[u8]) {
    let Ok(text) = text::decode(bytes) else { return };
    let text = &*text;
    if let Ok(nanos) = duration::parse(text) {
        let again = duration::parse(&duration::format(nanos));
        assert_eq!(again, Ok(nanos), "a duration is not read as it is written");
    }
    drop(decode_key(text));
    drop(hcl::parse(text));
    super::consul::fuzz(text);
    address_template(text);
    let Ok(settings) = file::decode(text) else { return };
    for address in [&settings.bind, &settings.advertise, &settings.http_addr] {
        address_template(address);
    }
    let mut merged = settings.clone();
    merged.merge(settings.clone());
    let _ = (ReloadableConfig::new(&settings), AccessConfig::new(&settings));
    let Ok(defined) = Defined::read(&settings.definitions, Allowed::ALL) else { return };
    let (mut services, mut checks) = (BTreeMap::new(), BTreeMap::new());
    for each in Defined::parse_each(&Defined::render([&defined])) {
        services.extend(each.services);
        checks.extend(each.checks);
    }
    assert_eq!(
        (services, checks),
        (defined.services, defined.checks),
        "stanzas are not read as they are written"
    );
}

/// Evaluates an address template on a made-up host. The result must be one of the host's addresses.
fn address_template(text: &str) {
    // The second form reaches the argument's parser without the fuzzer having to guess the function's name.
    for text in [text, &format!("{{{{ GetInterfaceIP {text} }}}}")] {
        let Ok(template) = Template::parse(text) else { continue };
        let host = [IpAddr::from([10, 0, 0, 1]), IpAddr::from([0x2600, 0, 0, 0, 0, 0, 0, 1_u16])].map(|ip| {
            HostAddress {
                interface: "eth0".to_owned(),
                ip,
                prefix_len: 24,
                is_up: true,
                has_default_route: true,
            }
        });
        if let Ok(address) = template.evaluate(&host) {
            let ip = resolve_with_port(&address, 1).map(|addr| addr.ip());
            assert!(host.iter().any(|it| Ok(it.ip) == ip), "a template expands to {address}");
        }
    }
}

/// Parses rules, and round-trips them. The text is also read as an `access` block, whose faults are looked up in it.
pub fn access_rules(bytes: &[u8]) {
    let Ok(text) = str::from_utf8(bytes) else { return };
    if let Ok(value) = hcl::parse(text) {
        let mut settings = super::Settings::default();
        settings.access.blocks.push(super::settings::sections::Block::new(value));
        settings.access.set_source("fuzzed.hcl".as_ref(), text);
        drop(AccessConfig::new(&settings));
    }
    let Ok(all) = access::parse_rules(text) else { return };
    let again = access::parse_rules(&rules::render(&all)).map(Rights::new);
    assert_eq!(again, Ok(Rights::new(all)), "rules are not read as they are written");
}
