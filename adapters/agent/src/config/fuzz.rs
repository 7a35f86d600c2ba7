//! The fuzz target for configuration files.

use std::collections::BTreeMap;

use super::definitions::Defined;
use super::input::{file, hcl};
use super::keys::decode_key;
use super::resolve::ReloadableConfig;
use super::{AccessConfig, access};
use crate::access::{Rights, rules};
use crate::catalog::Allowed;
use crate::util::{duration, text};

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
    let Ok(settings) = file::decode(text) else { return };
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
