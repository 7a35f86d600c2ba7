//! IP networks in CIDR notation.

use std::net::IpAddr;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network {
    ip: IpAddr,
    pub prefix_len: u8,
}

impl Network {
    /// The network that contains only this address.
    pub fn single(ip: IpAddr) -> Network {
        Network { ip, prefix_len: if ip.is_ipv4() { 32 } else { 128 } }
    }

    /// Parses `IP/LENGTH`.
    pub fn parse(text: &str) -> Option<Network> {
        let (ip, length) = text.split_once('/')?;
        let (ip, prefix_len) = (ip.parse().ok()?, length.parse().ok()?);
        (prefix_len <= Network::single(ip).prefix_len).then_some(Network { ip, prefix_len })
    }

    pub fn contains(self, ip: IpAddr) -> bool {
        let common_bits = match (self.ip, ip) {
            (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
            (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
            _ => return false,
        };
        common_bits >= u32::from(self.prefix_len)
    }
}
