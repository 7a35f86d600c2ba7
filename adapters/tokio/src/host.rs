//! Follows the addresses of the host, which may change while a node runs, as with DHCP.

use std::net::{IpAddr, SocketAddr};

use tidings_core::Time;
use tidings_core::diagnosis::HostNetwork;

use crate::bind::{best_address, best_address_among, is_link_local};
use crate::error::SpawnError;
use crate::follow::{AddressFollower, AddressSelector};
use crate::options::Options;

/// What the node does when the host loses its address.
#[derive(Debug)]
enum Follow {
    /// It waits: the configuration names the address.
    Nothing,
    /// It listens on all addresses, and advertises another one.
    Host,
    /// It moves its sockets to the new address of this interface.
    Interface(String),
    /// It uses the next address that the application's rule selects.
    Selected(AddressFollower),
}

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
    follow: Follow,
    /// Follows an advertised address that differs from the one specific address that the node listens on.
    separate_advertised: Option<AddressFollower>,
    listening: SocketAddr,
    advertised: SocketAddr,
    /// The interface that had the address at the start; `None`: loopback, or an address of a NAT.
    home: Option<String>,
    /// The address that the host had to have at the start.
    first: IpAddr,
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
        let follower = |addr: SocketAddr, selector: &Option<AddressSelector>| {
            selector.clone().map(|selector| AddressFollower::new(addr.ip(), selector))
        };
        let mut of_advertised = follower(advertised, &options.advertise_selector);
        let follow = match (listening.ip().is_unspecified(), &options.interface) {
            (true, _) if is_detected => Follow::Host,
            (true, _) => of_advertised.take().map_or(Follow::Nothing, Follow::Selected),
            (false, Some(name)) => Follow::Interface(name.clone()),
            (false, None) => {
                follower(listening, &options.bind_selector).map_or(Follow::Nothing, Follow::Selected)
            }
        };
        let mut host = Host {
            follow,
            separate_advertised: of_advertised.filter(|_| advertised.ip() != listening.ip()),
            listening,
            advertised,
            home: None,
            first: advertised.ip(),
            is_lost: false,
            next_check: Time::ZERO + AddressFollower::INTERVAL,
        };
        host.first = host.ip();
        if !host.ip().is_loopback() {
            let all = if_addrs::get_if_addrs().unwrap_or_default();
            host.home = all.into_iter().find(|it| it.ip() == host.ip()).map(|it| it.name);
        }
        host
    }

    /// The address that the host must have.
    fn ip(&self) -> IpAddr {
        if self.listening.ip().is_unspecified() { self.advertised.ip() } else { self.listening.ip() }
    }

    /// Checks the address, if that is due. `listen` moves the sockets; if it fails, the next check tries again.
    pub(crate) fn check(
        &mut self,
        now: Time,
        listen: impl FnOnce(SocketAddr) -> Result<(), SpawnError>,
    ) -> Option<Change> {
        if now < self.next_check {
            return None;
        }
        self.next_check = now + AddressFollower::INTERVAL;
        if let Some(follower) = &mut self.separate_advertised
            && let Some(next) = follower.successor(now, self.advertised.ip(), &[])
        {
            self.advertised.set_ip(next);
            // The sockets may have to move too.
            self.next_check = now;
            return Some(Change::Moved(self.advertised));
        }
        let home = self.home.as_ref()?;
        let (ip, all) = (self.ip(), if_addrs::get_if_addrs().ok()?);
        let interface = all.iter().find(|it| it.ip() == ip).map(|it| &it.name);
        // Between two DHCP leases the node may have moved to whatever was left, such as a bridge of containers, or an
        // address of the other IP version.
        let is_like_first = |ip: IpAddr| ip.is_ipv4() == self.first.is_ipv4();
        let like_first =
            |name: &str| best_address_among(self.first, |it| it.name == name && is_like_first(it.ip()));
        let is_first_back = all.iter().any(|it| it.ip() == self.first && it.name == *home);
        let next = match &mut self.follow {
            Follow::Selected(follower) => follower.successor(now, ip, &[]),
            // It may also have moved to a floating address, which can leave for another host.
            Follow::Host | Follow::Interface(_) if ip != self.first && is_first_back => Some(self.first),
            _ if interface == Some(home) && is_like_first(ip) => None,
            Follow::Nothing => None,
            Follow::Interface(name) => {
                like_first(name).or_else(|| best_address(self.listening.ip(), Some(name)))
            }
            Follow::Host => like_first(home)
                .or_else(|| best_address(self.listening.ip(), Some(home)))
                .or_else(|| best_address(self.listening.ip(), None)),
        };
        if let Some(next) = next.filter(|next| *next != ip)
            && self.move_to(next, listen).is_ok()
        {
            self.is_lost = false;
            return Some(Change::Moved(self.advertised));
        }
        match (std::mem::replace(&mut self.is_lost, interface.is_none()), self.is_lost) {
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
        network.lost = Some(self.ip()).filter(|ip| is_used && self.home.is_some() && !has(*ip));
        network.advertises_foreign = !has(advertised);
        network.lacks_ipv4 = !sources.iter().any(IpAddr::is_ipv4);
        network.lacks_ipv6 = !sources.iter().any(IpAddr::is_ipv6);
        network
    }
}
