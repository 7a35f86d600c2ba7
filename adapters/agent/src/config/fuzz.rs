//! The fuzz target for configuration files.

use std::collections::BTreeMap;

use super::definitions::Defined;
use super::keys::decode_key;
use super::resolve::ReloadableConfig;
use super::{file, hcl};
use crate::catalog::Allowed;
use crate::duration;
use crate::text;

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
    let _ = ReloadableConfig::new(&settings);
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
