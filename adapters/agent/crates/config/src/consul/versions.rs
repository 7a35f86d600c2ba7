//! The security settings that Consul has renamed.
//!
//! Consul 1.8 merges all sources by the keys as they were written, and then prefers the new name. Current versions rename
//! the keys of each source first. The same files can therefore protect one version and not the other.

use super::values::Values;

/// Within one source, the new key wins over the old ones, and an earlier row over a later one.
const RENAMED: [(&str, &str); 11] = [
    ("acl_token", "acl.tokens.default"),
    ("acl.tokens.master", "acl.tokens.initial_management"),
    ("acl_master_token", "acl.tokens.initial_management"),
    ("acl_default_policy", "acl.default_policy"),
    ("ca_file", "tls.defaults.ca_file"),
    ("cert_file", "tls.defaults.cert_file"),
    ("key_file", "tls.defaults.key_file"),
    ("tls_cipher_suites", "tls.defaults.tls_cipher_suites"),
    ("tls_min_version", "tls.defaults.tls_min_version"),
    ("verify_incoming", "tls.defaults.verify_incoming"),
    ("verify_incoming_https", "tls.https.verify_incoming"),
];

pub(super) const MANAGEMENT_TOKEN: [&str; 3] =
    ["acl.tokens.initial_management", "acl.tokens.master", "acl_master_token"];
pub(super) const DEFAULT_TOKEN: [&str; 2] = ["acl.tokens.default", "acl_token"];
pub(super) const DEFAULT_POLICY: [&str; 2] = ["acl.default_policy", "acl_default_policy"];

/// One source, as current versions of Consul see it.
pub(super) fn renamed(mut source: Values) -> Values {
    for (old, new) in RENAMED {
        if let Some(value) = source.0.remove(old) {
            source.set_default(new, value);
        }
    }
    if source.0.remove("acl_datacenter").is_some() {
        source.set("acl.enabled", true);
    }
    source
}

/// The value of the first key that is present. An empty value hides the later keys too.
pub(super) fn first(values: &Values, keys: &[&str]) -> Option<String> {
    keys.iter().find(|key| values.0.contains_key(**key)).and_then(|key| values.text(key)).map(str::to_owned)
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Acls {
    /// `None` if no key says so.
    pub(super) is_enabled: Option<bool>,
    pub(super) default_policy: Option<String>,
    pub(super) default_token: Option<String>,
    pub(super) management_token: Option<String>,
}

impl Acls {
    pub(super) fn of(values: &Values) -> Acls {
        Acls {
            is_enabled: values
                .switch("acl.enabled")
                .or(values.0.contains_key("acl_datacenter").then_some(true)),
            default_policy: first(values, &DEFAULT_POLICY),
            default_token: first(values, &DEFAULT_TOKEN),
            management_token: first(values, &MANAGEMENT_TOKEN),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Https {
    pub(super) verifies_clients: bool,
    pub(super) ca_file: Option<String>,
    pub(super) cert_file: Option<String>,
    pub(super) key_file: Option<String>,
    pub(super) min_version: Option<String>,
    pub(super) cipher_suites: Option<String>,
}

impl Https {
    pub(super) fn of(values: &Values) -> Https {
        let text =
            |name| first(values, &[&format!("tls.https.{name}"), &format!("tls.defaults.{name}"), name]);
        let others = ["verify_incoming_https", "tls.defaults.verify_incoming", "verify_incoming"];
        Https {
            verifies_clients: values
                .switch("tls.https.verify_incoming")
                .unwrap_or_else(|| others.iter().any(|key| values.is_on(key))),
            ca_file: text("ca_file"),
            cert_file: text("cert_file"),
            key_file: text("key_file"),
            min_version: text("tls_min_version"),
            cipher_suites: text("tls_cipher_suites"),
        }
    }
}

/// Whether only versions with the `tls` block accept these values. All of those rename the keys first.
pub(super) fn has_tls_block(values: &Values) -> bool {
    values.0.keys().any(|key| key.starts_with("tls."))
}

/// Whether only versions that rename the ACL keys first accept these values.
pub(super) fn has_current_acls(values: &Values) -> bool {
    has_tls_block(values) || values.0.contains_key("acl.tokens.initial_management")
}
