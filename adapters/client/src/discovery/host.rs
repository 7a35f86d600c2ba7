//! Finds the address of this machine.

use std::net::{IpAddr, SocketAddr, UdpSocket};

use tidings_net::resolve::lookup_host;

use super::error::Error;
use super::instance::check_host;

/// The host that the environment specifies, or an empty string.
///
/// Some shells set `HOST` by themselves, so it does not override the node address that an agent supplies.
pub(super) fn from_env(is_agent: bool, env: impl Fn(&str) -> Option<String>) -> Result<String, Error> {
    let names: &[&str] = if is_agent { &["EXTERNAL_IP"] } else { &["EXTERNAL_IP", "HOST"] };
    for name in names {
        let value = env(name).unwrap_or_default();
        let host = value.trim();
        if !host.is_empty() {
            check_host(host).map_err(|error| Error::Invalid(format!("{name}: {error}")))?;
            return Ok(host.to_owned());
        }
    }
    Ok(String::new())
}

/// The local address on the route to a store. With `outwards`, an external address replaces a loopback one. `None`: there
/// is no network.
pub(super) async fn towards(store: Option<String>, outwards: bool) -> Option<IpAddr> {
    let mut found = None;
    if let Some(store) = store
        && let Ok(addrs) = lookup_host(&store).await
    {
        found = addrs.into_iter().find_map(local);
    }
    if outwards && found.is_none_or(|ip| ip.is_loopback()) {
        found = outward().or(found);
    }
    found
}

/// The address that packets to `to` would come from. None is sent.
fn local(to: SocketAddr) -> Option<IpAddr> {
    let any: SocketAddr = if to.is_ipv4() { ([0; 4], 0).into() } else { ([0; 16], 0).into() };
    let socket = UdpSocket::bind(any).ok()?;
    socket.connect(to).ok()?;
    socket.local_addr().ok().map(|addr| addr.ip()).filter(|ip| !ip.is_unspecified())
}

/// The first address that others may reach.
fn outward() -> Option<IpAddr> {
    let interfaces = if_addrs::get_if_addrs().ok()?;
    let usable = interfaces.iter().filter(|it| !it.is_loopback() && !it.is_link_local()).map(|it| it.ip());
    // IPv4 first: more clients can reach it.
    usable.min_by_key(IpAddr::is_ipv6)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_names_the_host() {
        let only_host = |name: &str| (name == "HOST").then(|| "web-1.example\n".to_owned());
        assert_eq!(from_env(false, only_host).unwrap(), "web-1.example");
        assert_eq!(from_env(true, only_host).unwrap(), "");
        let both = |name: &str| Some(if name == "HOST" { "other" } else { "10.0.0.7" }.to_owned());
        for is_agent in [false, true] {
            assert_eq!(from_env(is_agent, both).unwrap(), "10.0.0.7");
            assert_eq!(from_env(is_agent, |_| Some(" ".into())).unwrap(), "");
            let error = from_env(is_agent, |_| Some("10.0.0.7:80".into())).unwrap_err().to_string();
            assert!(error.starts_with(r#"EXTERNAL_IP: "10.0.0.7:80" is not a valid host"#), "{error}");
        }
    }

    #[tokio::test]
    async fn a_local_store_does_not_determine_the_external_address() {
        let store = || Some("127.0.0.1:9".to_owned());
        assert_eq!(towards(store(), false).await, Some([127, 0, 0, 1].into()));
        let outwards = towards(store(), true).await.unwrap();
        assert!(!outwards.is_loopback() || outward().is_none(), "{outwards}");
    }
}
