//! Groups of settings as they were given, before validation. The modules that validate them are named after each group.

use std::collections::BTreeMap;
use std::path::PathBuf;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Access control settings as given; empty and `None` mean unset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ControlSettings {
    /// Permissions of the socket files of RPC and HTTP, in octal; `0600` by default.
    pub rpc_socket_mode: String,
    /// `false` disables the control API at `/v1/control/`.
    pub http_control: Option<bool>,
    /// `false` accepts unencrypted gossip although there is a key.
    pub encrypt_verify_incoming: Option<bool>,
    /// `false` sends unencrypted gossip although there is a key.
    pub encrypt_verify_outgoing: Option<bool>,
}

/// The settings in `http_config` and `limits`, as given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpSettings {
    /// Headers added to every response.
    pub response_headers: BTreeMap<String, String>,
    /// Path prefixes to block.
    pub block_endpoints: Vec<String>,
    /// Networks from which writes are accepted.
    pub allow_write_from: Vec<String>,
    /// Status for an update of an unknown check: 404 as in newer Consul versions, or 500.
    pub unknown_check_status: i64,
    /// Connections that one address may have.
    pub connections_per_client: i64,
}

/// mDNS settings as given; empty and `false` mean unset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MdnsSettings {
    /// Cluster name for discovery; empty: off.
    pub discover: String,
    /// Network interface for mDNS.
    pub interface: String,
    /// Does not use IPv4.
    pub disable_ipv4: bool,
    /// Does not use IPv6.
    pub disable_ipv6: bool,
}

/// WAN settings as given; empty and `false` mean unset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WanSettings {
    /// Address to listen on for the gateways of all datacenters; empty: this agent is no gateway.
    pub bind: String,
    /// The address at which other datacenters reach this host.
    pub advertise: String,
    /// Gateways to join.
    pub join: Vec<String>,
    /// The keys of the WAN pool in base64. The first encrypts.
    pub keys: Vec<String>,
    /// Answers from other datacenters show the `wan` addresses of nodes and services.
    pub translate_addresses: bool,
}

/// The settings of access control, as given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessSettings {
    pub(crate) blocks: Vec<Block>,
    #[doc(hidden)]
    pub default_token: String,
    pub(crate) dns_token: String,
    pub(crate) recovery_token: String,
    pub(crate) initial_management_token: String,
    pub(crate) persists_tokens: bool,
    /// `http_hosts`
    #[doc(hidden)]
    pub hosts: Vec<String>,
}

/// The value of `access` in one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Block {
    pub(crate) value: Value,
    pub(crate) file: PathBuf,
    /// The text of that file, in which an error's line is looked up.
    pub(crate) text: String,
}

/// What a translation of Consul's configuration needs beyond ordinary settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsulMode {
    #[doc(hidden)]
    pub is_on: bool,
    #[doc(hidden)]
    pub is_server: bool,
    /// The gossip key only seeds a keyring file in the data directory.
    pub(crate) saves_keyring: bool,
    pub(crate) accepts_gossip_encryption: bool,
    #[doc(hidden)]
    pub node_id: Option<String>,
    #[doc(hidden)]
    pub server: ConsulServer,
    /// The agent cannot be a cluster by itself, so it serves no lookups until it has joined one.
    #[doc(hidden)]
    pub expects_members: bool,
    /// Consul's `serf/local.keyring`, whether or not it exists.
    pub(crate) consul_keyring: Option<PathBuf>,
    /// The keys of that file, as long as the agent has no keyring of its own.
    pub(crate) seed_keys: Vec<Bytes>,
    /// Consul's `encrypt`.
    #[doc(hidden)]
    pub configured_key: Option<Bytes>,
    pub(crate) saved_tokens: Option<SavedTokens>,
    /// What the upgrade from 0.4.0 has left unchanged.
    #[doc(hidden)]
    pub suggestions: Vec<Suggestion>,
    /// Consul's address templates with their ports, by our configuration key. The settings may have only their results.
    pub(crate) templates: Vec<(&'static str, String)>,
}

/// The tokens in Consul's `acl-tokens.json` that affect clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SavedTokens {
    pub(crate) default: String,
    pub(crate) dns: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) agent_recovery: String,
    /// The earlier name of `agent_recovery`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) agent_master: String,
}

/// The `store_tls` settings. An empty text is not set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreTlsSettings {
    pub(crate) mode: String,
    pub(crate) ca_file: String,
    pub(crate) cert_file: String,
    pub(crate) key_file: String,
    pub(crate) requires_client_cert: Option<bool>,
}

/// A change that needs the operator's consent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suggestion {
    pub seen: String,
    pub advice: String,
}

/// What a server in Consul mode does for the store, beyond what `store` can express.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConsulServer {
    /// See [`tidings_replica::Advert::bootstrap_expect`]. If it is set, `opposes_bootstrap` replaces `store_bootstrap`.
    pub bootstrap_expect: Option<u8>,
    pub(crate) opposes_bootstrap: bool,
    /// See [`tidings_replica::Advert::is_elastic`].
    pub(crate) is_elastic: bool,
    /// The server lacks a required `store_key`, so its store admits no other replica.
    pub is_keyless: bool,
    /// `ports.server`, if it is set.
    pub port: Option<u16>,
}

impl ConsulMode {
    pub(crate) fn templates_of<'a>(&'a self, key: &'a str) -> impl Iterator<Item = &'a str> {
        self.templates.iter().filter(move |(own, _)| *own == key).map(|(_, text)| text.as_str())
    }

    /// A file in the data directory of an agent that has run Consul's configuration.
    pub(crate) const MARKER: &str = "consul-mode";
}
