//! Gateway and WAN pool settings (`adapters/agent/docs/datacenters.md#gateway-configuration`).

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use tidings_core::Config;
use tidings_core::federation::wan_config;
use tidings_core::registry::service::Meta;

use super::error::ConfigError;
use super::seeds::SeedList;
use super::settings::values::Settings;
use super::template::{AddressOrigins, AddressTemplate};
use super::{keys, net};

/// The port of the WAN pool, as in Consul.
const PORT: u16 = 8302;

/// The validated WAN settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WanConfig {
    #[doc(hidden)]
    pub gateway: Option<GatewayConfig>,
    /// The `wan` address of this node in the catalog.
    #[doc(hidden)]
    pub address: Option<IpAddr>,
    #[doc(hidden)]
    pub translates: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayConfig {
    pub bind: SocketAddr,
    pub advertise: SocketAddr,
    pub bind_template: Option<AddressTemplate>,
    pub advertise_template: Option<AddressTemplate>,
    pub seeds: Vec<String>,
    keys: Vec<Bytes>,
}

impl WanConfig {
    /// # Errors
    /// The first invalid setting.
    pub(super) fn new(settings: &Settings, origins: &AddressOrigins) -> Result<WanConfig, ConfigError> {
        let wan = &settings.wan;
        let address = |key, text: &str, port| {
            let addr =
                Some(text).filter(|text| !text.is_empty()).map(|text| net::resolve_with_port(text, port));
            let invalid = |error| format!("Invalid address in '{key}': {error}");
            addr.transpose().map_err(invalid).map_err(ConfigError::setting(key))
        };
        let bind = address("wan_bind", &wan.bind, PORT)?;
        let advertise = address("wan_advertise", &wan.advertise, bind.map_or(PORT, |bind| bind.port()))?;
        let gateway = match bind {
            Some(bind) => Some(GatewayConfig::new(settings, origins, bind, advertise.unwrap_or(bind))?),
            None if wan.join.is_empty() && wan.keys.is_empty() => None,
            None => {
                let key = if wan.join.is_empty() { "wan_encrypt" } else { "wan_join" };
                let reason = format!(
                    "'{key}' applies only to gateways: set -wan-bind to make this agent a gateway, or remove \
                     '{key}'. Other agents find their gateways automatically"
                );
                return Err(ConfigError::Setting { key, reason });
            }
        };
        let address = advertise.map(|addr| addr.ip()).filter(|ip| !ip.is_unspecified());
        Ok(WanConfig { gateway, address, translates: wan.translate_addresses })
    }

    /// The tagged addresses of this agent's node.
    #[doc(hidden)]
    pub fn tagged_addresses(&self) -> Meta {
        let Some(address) = self.address else { return Meta::default() };
        let family = if address.is_ipv4() { "wan_ipv4" } else { "wan_ipv6" };
        ["wan", family].map(|name| (name.into(), address.to_string().into())).into()
    }
}

impl GatewayConfig {
    fn new(
        settings: &Settings,
        origins: &AddressOrigins,
        bind: SocketAddr,
        advertise: SocketAddr,
    ) -> Result<Self, ConfigError> {
        let wrong = |key, reason: String| ConfigError::Setting { key, reason };
        let key = |text: &String| match keys::decode_key(text) {
            Ok(key) if keys::has_key_size(&key) => Ok(key),
            Ok(key) => Err(format!("it is {} bytes long, but must be 16, 24 or 32 bytes", key.len())),
            Err(error) => Err(error),
        };
        let keys: Result<Vec<Bytes>, String> = settings.wan.keys.iter().map(key).collect();
        let keys = keys.map_err(|why| {
            wrong(
                "wan_encrypt",
                format!("Invalid key in 'wan_encrypt': {why}; generate a key with `tidings keygen`"),
            )
        })?;
        if keys.is_empty() && !bind.ip().is_loopback() {
            let reason = format!(
                "A gateway requires a WAN key; without one, any host that can reach {bind} could read this \
                 datacenter's catalog. Generate a key with `tidings keygen`, and pass that key to -wan-encrypt on \
                 every gateway"
            );
            return Err(wrong("wan_bind", reason));
        }
        if keys::decode_key(&settings.encrypt_key).is_ok_and(|gossip| keys.contains(&gossip)) {
            let reason = "'wan_encrypt' is the same key as 'encrypt_key', so the gateways of every datacenter could \
                          join this cluster. Create a separate key with `tidings keygen`";
            return Err(wrong("wan_encrypt", reason.to_owned()));
        }
        if settings.datacenter.is_empty() {
            let reason = "A gateway requires an explicit datacenter name: set -datacenter to a name that no other \
                          datacenter uses (agents without this setting are in \"dc1\")";
            return Err(wrong("wan_bind", reason.to_owned()));
        }
        let seeds = SeedList::of_setting("wan_join", &settings.wan.join).valid;
        let bind_template = origins.template("wan_bind", bind).cloned();
        let advertise_template = origins.template("wan_advertise", advertise).cloned();
        Ok(GatewayConfig { bind, advertise, bind_template, advertise_template, seeds, keys })
    }

    /// A warning if the WAN pool shares a key with the cluster's keyring. It is not an error, because `tidings keys`
    /// can add a key at any time, and that must not prevent the next start.
    pub(super) fn shared_key_warning(&self, keyring: &[Bytes]) -> Option<&'static str> {
        self.keys.iter().any(|key| keyring.contains(key)).then_some(
            "'wan_encrypt' has a key that is also in 'keyring_file', so the gateways of every datacenter could join \
             this cluster. Create a separate key with `tidings keygen`",
        )
    }

    /// Listens on both IP versions instead of only IPv4, if `wan_bind` is a wildcard address.
    pub fn listen_on_ipv6(&mut self) {
        self.bind = net::with_ipv6_wildcard(self.bind);
        self.advertise = net::with_ipv6_wildcard(self.advertise);
    }

    /// The configuration of the node in the WAN pool, beside this one at home. It has no label: `cluster_name` differs
    /// between datacenters, and `wan_encrypt` decides who may join the pool.
    pub fn core(&self, lan: &Config, datacenter: &str) -> Config {
        let mut core = wan_config(&lan.name, datacenter, self.advertise);
        core.security.keys.clone_from(&self.keys);
        core.members.reconnect_timeout = lan.members.reconnect_timeout;
        core.members.tombstone_timeout = lan.members.tombstone_timeout;
        core
    }
}
