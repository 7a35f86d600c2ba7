//! Decides when and where an address moves that a rule has selected: detection, or one of the agent's address templates.
//!
//! An address moves after the host has lost it, and moves back when the host has the first one again. Between two DHCP
//! leases, a rule such as "the first private address" selects whatever is left, so a new address on the same interface is
//! preferred to all others. An address that the host already had, such as a floating one, is only a fallback.
//!
//! The address may also be wrong from the start, if the agent started before its network. If no member has ever
//! reached it, the node tries the addresses that have appeared since.

use std::fmt;
use std::net::IpAddr;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use if_addrs::Interface;
use tidings_core::Time;

use crate::bind::{default_route_source, is_link_local, ranked_addresses};
use crate::os;

/// Time for an interface to get its next address, before another interface is used.
const LEASE_GAP: Duration = Duration::from_secs(5);
/// Time for members to reach an address, before another one is tried. It doubles with each further attempt.
const TRIAL: Duration = Duration::from_secs(8);
const TRIAL_MAX: Duration = Duration::from_secs(60);

type Select = dyn Fn(IpAddr, Option<&str>) -> Vec<IpAddr> + Send + Sync + RefUnwindSafe;

/// A rule that selects among the host's addresses. It is only for the agent.
#[doc(hidden)]
#[derive(Clone)]
pub struct AddressSelector(Arc<Select>);

impl AddressSelector {
    /// `select` gets the address to replace, and the only interface to consider, if any. It returns the best address first.
    pub fn new(
        select: impl Fn(IpAddr, Option<&str>) -> Vec<IpAddr> + Send + Sync + RefUnwindSafe + 'static,
    ) -> AddressSelector {
        AddressSelector(Arc::new(select))
    }

    /// The rule that detects an address, on the interface `only` or on any. It prefers the IP version of `first`.
    pub(crate) fn best(listening: IpAddr, first: IpAddr, only: Option<String>) -> AddressSelector {
        AddressSelector::new(move |_, interface| {
            let mut found = ranked_addresses(listening, |it| {
                only.as_ref().is_none_or(|name| it.name == *name)
                    && interface.is_none_or(|name| device(it) == name)
            });
            found.sort_by_key(|ip| ip.is_ipv4() != first.is_ipv4());
            found
        })
    }
}

impl fmt::Debug for AddressSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AddressSelector")
    }
}

/// Finds the successors of one address. It is only for the agent.
#[doc(hidden)]
#[derive(Debug)]
pub struct AddressFollower {
    selector: AddressSelector,
    /// The preferred interface. It is unknown until the host has had the address.
    home: Option<String>,
    /// The address at the start.
    first: IpAddr,
    /// The last address that was in use on the preferred interface.
    home_address: IpAddr,
    /// The host's other addresses when it last had `home_address`.
    others: Vec<IpAddr>,
    lost_at: Option<Time>,
    /// The host's other addresses at the start. The rule has decided against them.
    passed_over: Vec<IpAddr>,
    /// The addresses that were given up because no member reached them, oldest first.
    tried: Vec<IpAddr>,
    /// While no member can reach the address: when to try another one, and the length of this trial.
    trial: Option<(Time, Duration)>,
}

impl AddressFollower {
    /// Time between two checks of the host's addresses.
    pub const INTERVAL: Duration = Duration::from_secs(3);

    #[must_use]
    pub fn new(ip: IpAddr, selector: AddressSelector) -> AddressFollower {
        let all = if_addrs::get_if_addrs().unwrap_or_default();
        let (home, others) = (interface_of(&all, ip), addresses_except(&all, ip));
        let passed_over = others.clone();
        AddressFollower {
            selector,
            home,
            first: ip,
            home_address: ip,
            others,
            lost_at: None,
            passed_over,
            tried: Vec::new(),
            trial: None,
        }
    }

    /// The address to use instead of `current`, if it should change. It is none of those that are `taken`.
    pub fn successor(&mut self, now: Time, current: IpAddr, taken: &[IpAddr]) -> Option<IpAddr> {
        self.successor_among(&if_addrs::get_if_addrs().ok()?, now, current, taken)
    }

    pub(crate) fn successor_among(
        &mut self,
        all: &[Interface],
        now: Time,
        current: IpAddr,
        taken: &[IpAddr],
    ) -> Option<IpAddr> {
        let interface = interface_of(all, current);
        let is_lost = interface.is_none();
        let lost_at = self.lost_at.take().unwrap_or(now);
        self.lost_at = is_lost.then_some(lost_at);
        // A floating address that arrived just before the loss looks like a new lease.
        if current != self.first && interface_of(all, self.first).is_some() && !taken.contains(&self.first) {
            return Some(self.first);
        }
        // An address can be handed to another interface, such as a new bridge or bond.
        let is_new_lease = interface == self.home
            && !self.others.contains(&current)
            && current.is_ipv4() == self.first.is_ipv4();
        if !is_lost && (is_new_lease || current == self.home_address) {
            (self.home, self.home_address, self.others) =
                (interface, current, addresses_except(all, current));
            return None;
        }
        // A rule that takes the first address of an interface may now select the fallback instead.
        if interface_of(all, self.home_address).is_some() && !taken.contains(&self.home_address) {
            return Some(self.home_address);
        }
        let select = |interface| self.select(current, interface).filter(|ip| !taken.contains(ip));
        let home = Some(self.home.as_deref()?);
        // While the current address works on this interface, a further one may be a floating address that has just arrived.
        let considered = if interface == self.home { 1 } else { usize::MAX };
        if let Some(ip) = select(home).take(considered).find(|ip| !self.others.contains(ip)) {
            return Some(ip).filter(|ip| *ip != current);
        }
        if !is_lost || now.since(lost_at) < LEASE_GAP {
            return None;
        }
        select(home).next().or_else(|| select(None).find(|ip| leads_to_other_hosts(all, *ip)))
    }

    /// The address to try instead of `current`, once no member has reached that one for a while. The candidates take turns,
    /// because a firewall may have blocked the right one from the start.
    pub(crate) fn alternative(
        &mut self,
        all: &[Interface],
        now: Time,
        current: IpAddr,
        is_wrong: bool,
    ) -> Option<IpAddr> {
        self.trial = is_wrong.then(|| self.trial.unwrap_or((now + TRIAL, TRIAL)));
        let (_, length) = self.trial.filter(|(end, _)| *end <= now)?;
        let mut candidates: Vec<IpAddr> =
            all.iter().flat_map(|it| self.select(current, Some(device(it))).next()).collect();
        let is_new = |ip: &IpAddr| !self.passed_over.contains(ip) && leads_to_other_hosts(all, *ip);
        candidates.retain(|ip| *ip != current && (self.tried.contains(ip) || is_new(ip)));
        // Addresses that were never tried come first, and then the one that was tried longest ago.
        let next = candidates.into_iter().min_by_key(|ip| self.tried.iter().position(|it| it == ip))?;
        self.tried.retain(|ip| *ip != current && interface_of(all, *ip).is_some());
        self.tried.push(current);
        let length = TRIAL_MAX.min(2 * length);
        self.trial = Some((now + length, length));
        Some(next)
    }

    /// Takes the [alternative](Self::alternative) as the first address, so that the node does not return to the old one.
    pub(crate) fn settle_at(&mut self, all: &[Interface], ip: IpAddr) {
        (self.home, self.others) = (interface_of(all, ip), addresses_except(all, ip));
        (self.first, self.home_address) = (ip, ip);
    }

    fn select(&self, current: IpAddr, interface: Option<&str>) -> impl Iterator<Item = IpAddr> + use<> {
        // A host assigns itself a link-local address when DHCP fails.
        let is_usable = move |ip: &IpAddr| ip.is_loopback() == current.is_loopback() && !is_link_local(ip);
        (self.selector.0)(current, interface).into_iter().filter(is_usable)
    }
}

fn leads_to_other_hosts(all: &[Interface], ip: IpAddr) -> bool {
    Some(ip) == default_route_source() || all.iter().any(|it| it.ip() == ip && !os::is_bridge_or_down(it))
}

fn addresses_except(all: &[Interface], ip: IpAddr) -> Vec<IpAddr> {
    all.iter().map(Interface::ip).filter(|it| *it != ip).collect()
}

fn interface_of(all: &[Interface], ip: IpAddr) -> Option<String> {
    all.iter().find(|it| it.ip() == ip).map(|it| device(it).to_owned())
}

/// The interface's name without a label, which Linux appends as in `eth0:1`.
fn device(interface: &Interface) -> &str {
    interface.name.split_once(':').map_or(&interface.name, |(name, _)| name)
}
