//! Follows the addresses of the host, which may change while a node runs, as with DHCP.

use std::net::{IpAddr, SocketAddr};

use tidings_core::Time;
use tidings_core::diagnosis::HostNetwork;

use crate::bind::is_link_local;
use crate::error::SpawnError;
use crate::follow::{AddressFollower, AddressSelector};
use crate::options::Options;

/// What has happened to the address that the node uses.
#[derive(Debug)]
pub(crate) enum Change {
    Lost(IpAddr),
    Restored(IpAddr),
    /// This one is to be advertised from now on.
    Moved(SocketAddr),
}

/// The addresses that a node uses, compared with those of its host.
#[derive(Debug)]
pub(crate) struct Host {
    /// `None`: the configuration names the address, so the node waits for it to return.
    follower: Option<AddressFollower>,
    /// Follows an advertised address that differs from the one specific address that the node listens on.
    separate_advertised: Option<AddressFollower>,
    listening: SocketAddr,
    advertised: SocketAddr,
    /// The host had the address at the start. It is not a loopback address, or that of a NAT.
    is_own: bool,
    is_lost: bool,
    next_check: Time,
}

impl Host {
    /// `is_detected`: the configuration names no address to advertise.
    pub(crate) fn new(
        options: &Options,
        listening: SocketAddr,
        advertised: SocketAddr,
        is_detected: bool,
    ) -> Host {
        let is_wildcard = listening.ip().is_unspecified();
        let ip = if is_wildcard { advertised.ip() } else { listening.ip() };
        let selector = match (is_wildcard, &options.interface) {
            (true, _) if is_detected => Some(AddressSelector::best(listening.ip(), ip, None)),
            (true, _) => options.advertise_selector.clone(),
            (false, Some(name)) => Some(AddressSelector::best(ip, ip, Some(name.clone()))),
            (false, None) => options.bind_selector.clone(),
        };
        let separate = options.advertise_selector.clone().filter(|_| advertised.ip() != ip);
        let all = if_addrs::get_if_addrs().unwrap_or_default();
        Host {
            follower: selector.map(|selector| AddressFollower::new(ip, selector)),
            separate_advertised: separate.map(|selector| AddressFollower::new(advertised.ip(), selector)),
            listening,
            advertised,
            is_own: !ip.is_loopback() && all.iter().any(|it| it.ip() == ip),
            is_lost: false,
            next_check: Time::ZERO + AddressFollower::INTERVAL,
        }
    }

    /// The address that the host must have.
    fn ip(&self) -> IpAddr {
        if self.listening.ip().is_unspecified() { self.advertised.ip() } else { self.listening.ip() }
    }

    /// Checks the address, if that is due. `listen` moves the sockets; if it fails, the next check tries again.
    pub(crate) fn check(
        &mut self,
        now: Time,
        is_wrong: bool,
        listen: impl FnOnce(SocketAddr) -> Result<(), SpawnError>,
    ) -> Option<Change> {
        if now < self.next_check {
            return None;
        }
        self.next_check = now + AddressFollower::INTERVAL;
        if !self.is_own && self.separate_advertised.is_none() {
            return None;
        }
        let all = if_addrs::get_if_addrs().ok()?;
        if let Some(follower) = &mut self.separate_advertised
            && let Some(next) = follower.successor_among(&all, now, self.advertised.ip(), &[])
        {
            self.advertised.set_ip(next);
            // The sockets may have to move too.
            self.next_check = now;
            return Some(Change::Moved(self.advertised));
        }
        if !self.is_own {
            return None;
        }
        let ip = self.ip();
        let is_lost = all.iter().all(|it| it.ip() != ip);
        let successor = self.follower.as_mut().and_then(|it| it.successor_among(&all, now, ip, &[]));
        // If the address is lost or about to move anyway, its trial has not begun.
        let is_on_trial = is_wrong && !is_lost && successor.is_none();
        let alternative = self.follower.as_mut().and_then(|it| it.alternative(&all, now, ip, is_on_trial));
        if let Some(next) = successor.or(alternative)
            && self.move_to(next, listen).is_ok()
        {
            if let Some(follower) = self.follower.as_mut().filter(|_| alternative.is_some()) {
                follower.settle_at(&all, next);
            }
            self.is_lost = false;
            return Some(Change::Moved(self.advertised));
        }
        match (std::mem::replace(&mut self.is_lost, is_lost), is_lost) {
            (false, true) => Some(Change::Lost(ip)),
            (true, false) => Some(Change::Restored(ip)),
            _ => None,
        }
    }

    fn move_to(
        &mut self,
        next: IpAddr,
        listen: impl FnOnce(SocketAddr) -> Result<(), SpawnError>,
    ) -> Result<(), SpawnError> {
        let before = self.ip();
        if !self.listening.ip().is_unspecified() {
            let addr = SocketAddr::new(next, self.listening.port());
            listen(addr)?;
            self.listening = addr;
        }
        if self.advertised.ip() == before {
            self.advertised.set_ip(next);
        }
        Ok(())
    }

    /// What the host knows about the addresses of a node that advertises this one.
    pub(crate) fn network(&self, advertised: IpAddr) -> HostNetwork {
        let mut network = HostNetwork::default();
        let Ok(all) = if_addrs::get_if_addrs() else { return network };
        let has = |ip: IpAddr| ip.is_loopback() || all.iter().any(|it| it.ip() == ip);
        let listening = self.listening.ip().to_canonical();
        let is_source = |ip: &IpAddr| {
            (ip.is_ipv4() || listening.is_ipv6())
                && ip.is_loopback() == advertised.is_loopback()
                && !is_link_local(ip)
        };
        let sources = if listening.is_unspecified() {
            all.iter().map(|it| it.ip()).filter(is_source).collect()
        } else {
            vec![listening]
        };
        // The application may have advertised another address by itself.
        let is_used = advertised == self.advertised.ip() || !listening.is_unspecified();
        network.lost = Some(self.ip()).filter(|ip| is_used && self.is_own && !has(*ip));
        network.advertises_foreign = !has(advertised);
        network.lacks_ipv4 = !sources.iter().any(IpAddr::is_ipv4);
        network.lacks_ipv6 = !sources.iter().any(IpAddr::is_ipv6);
        network
    }
}
