//! Settings for auto-discovery by multicast DNS (mDNS).

use super::error::ConfigError;
use super::settings::sections::MdnsSettings;
use super::settings::values::Settings;

/// Configuration of auto-discovery on the local network.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MdnsConfig {
    /// The cluster name that all members share.
    pub cluster: String,
    /// The network interface; `None`: that of the advertised address.
    pub interface: Option<String>,
    /// Uses IPv4.
    pub ipv4: bool,
    /// Uses IPv6.
    pub ipv6: bool,
}

/// Whether the cluster's mDNS service name is within the limits of DNS (RFC 1035, 2.3.4).
fn is_valid_name(cluster: &str) -> bool {
    let service = format!("_serf_{cluster}._tcp.local");
    service.len() <= 253 && service.split('.').all(|label| (1..=63).contains(&label.len()))
}

/// Validates the settings; `None`: discovery is off.
///
/// # Errors
/// The first invalid setting.
pub(super) fn config(settings: &Settings) -> Result<Option<MdnsConfig>, ConfigError> {
    let wrong = |key, reason: String| Err(ConfigError::Setting { key, reason });
    let MdnsSettings { discover, interface, disable_ipv4, disable_ipv6 } = &settings.mdns;
    if discover.is_empty() {
        return match interface.as_str() {
            "" => Ok(None),
            _ => wrong("mdns", "mDNS interface specified without enabling mDNS discovery".to_owned()),
        };
    }
    if *disable_ipv4 && *disable_ipv6 {
        return wrong("mdns", "Invalid mDNS configuration: both IPv4 and IPv6 are disabled".to_owned());
    }
    if !is_valid_name(discover) {
        let reason = format!(
            "Invalid mDNS cluster name: '{discover}': it must be at most 57 bytes long, with no empty labels \
             between dots"
        );
        return wrong("discover", reason);
    }
    let interface = [interface, &settings.interface].into_iter().find(|name| !name.is_empty()).cloned();
    Ok(Some(MdnsConfig { cluster: discover.clone(), interface, ipv4: !disable_ipv4, ipv6: !disable_ipv6 }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(discover: &str, interface: &str, disabled: [bool; 2]) -> Result<Option<MdnsConfig>, String> {
        let [disable_ipv4, disable_ipv6] = disabled;
        let mdns = MdnsSettings {
            discover: discover.into(),
            interface: interface.into(),
            disable_ipv4,
            disable_ipv6,
        };
        let settings = Settings { mdns, interface: "eth0".into(), ..Settings::default() };
        config(&settings).map_err(|error| error.to_string())
    }

    #[test]
    fn settings_without_effect_get_the_error_texts_of_serf() {
        assert_eq!(checked("", "", [false; 2]), Ok(None));
        let both = "Invalid mDNS configuration: both IPv4 and IPv6 are disabled";
        let alone = "mDNS interface specified without enabling mDNS discovery";
        assert_eq!(checked("", "lo", [false; 2]).unwrap_err(), alone);
        assert_eq!(checked("demo", "", [true; 2]).unwrap_err(), both);
        assert!(checked("a..b", "", [false; 2]).unwrap_err().contains("'a..b'"));
    }

    #[test]
    fn members_are_looked_for_where_gossip_is_bound() {
        let interface = |given| checked("demo", given, [true, false]).unwrap().unwrap().interface;
        assert_eq!((interface(""), interface("lo")), (Some("eth0".into()), Some("lo".into())));
    }
}
