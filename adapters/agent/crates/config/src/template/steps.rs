//! The steps of a pipeline. They keep go-sockaddr's quirks, so that a file selects the same addresses as under Consul.

use std::cmp::Ordering;

use regex::Regex;
use tidings_agent_web::network::Network;

use super::host::{HostAddress, is_forwardable, is_link_local, is_special};

#[derive(Debug)]
pub(super) enum Step {
    /// Lists the matches of each selector in turn, so that earlier selectors are preferred.
    Include(Vec<Selector>),
    Exclude(Selector),
    Sort(Vec<Order>),
    Limit(usize),
}

#[derive(Debug)]
pub(super) enum Selector {
    /// The pattern may match any part of the interface's name.
    Name(Regex),
    Address(Regex),
    Network(Network),
    PrefixLen(u8),
    Ipv4,
    Ipv6,
    Up,
    Loopback,
    LinkLocal,
    GlobalUnicast,
    Forwardable,
    /// Listed in RFC 6890.
    Special,
    DefaultRoute,
    Any(Vec<Selector>),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Order {
    pub(super) key: SortKey,
    pub(super) is_descending: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum SortKey {
    Address,
    Default,
    Name,
    Private,
    Size,
    Type,
}

impl Step {
    pub(super) fn apply(&self, list: &mut Vec<&HostAddress>) {
        match self {
            Step::Include(selectors) => {
                let rank = |address: &HostAddress| selectors.iter().position(|it| it.matches(address));
                list.retain(|it| rank(it).is_some());
                list.sort_by_cached_key(|it| rank(it));
            }
            Step::Exclude(selector) => list.retain(|it| !selector.matches(it)),
            Step::Sort(orders) => sort(list, orders),
            Step::Limit(count) => list.truncate(*count),
        }
    }
}

impl Selector {
    fn matches(&self, address: &HostAddress) -> bool {
        let ip = address.ip;
        match self {
            Selector::Name(pattern) => pattern.is_match(&address.interface),
            Selector::Address(pattern) => pattern.is_match(&address.cidr()),
            // As in go-sockaddr, the network must contain the address's whole subnet.
            Selector::Network(network) => {
                network.contains(address.ip) && address.prefix_len >= network.prefix_len
            }
            Selector::PrefixLen(length) => address.prefix_len == *length,
            Selector::Ipv4 => ip.is_ipv4(),
            Selector::Ipv6 => ip.is_ipv6(),
            Selector::Up => address.is_up,
            Selector::Loopback => ip.is_loopback() || matches!(&*address.interface, "lo" | "lo0"),
            Selector::LinkLocal => is_link_local(ip),
            Selector::GlobalUnicast => !(ip.is_loopback() || ip.is_multicast() || is_link_local(ip)),
            Selector::Forwardable => is_forwardable(ip),
            Selector::Special => is_special(ip),
            Selector::DefaultRoute => address.has_default_route,
            Selector::Any(selectors) => selectors.iter().any(|it| it.matches(address)),
        }
    }
}

impl Order {
    fn compare(self, a: &HostAddress, b: &HostAddress) -> Ordering {
        let is_mixed = a.ip.is_ipv4() != b.ip.is_ipv4();
        let ordering = match self.key {
            SortKey::Private if is_mixed && is_special(a.ip) => Ordering::Less,
            SortKey::Address | SortKey::Private | SortKey::Size if is_mixed => Ordering::Equal,
            SortKey::Address => a.ip.cmp(&b.ip),
            SortKey::Default => b.has_default_route.cmp(&a.has_default_route),
            SortKey::Name => a.interface.cmp(&b.interface),
            SortKey::Private => is_special(b.ip).cmp(&is_special(a.ip)),
            SortKey::Size => a.prefix_len.cmp(&b.prefix_len),
            SortKey::Type => a.ip.is_ipv6().cmp(&b.ip.is_ipv6()),
        };
        if self.is_descending { ordering.reverse() } else { ordering }
    }
}

/// An insertion sort, as Go uses for short lists. The order is not total across IP versions, so `sort_by` could panic.
fn sort(list: &mut [&HostAddress], orders: &[Order]) {
    let precedes = |a: &HostAddress, b: &HostAddress| {
        orders.iter().map(|order| order.compare(a, b)).find(|it| it.is_ne()) == Some(Ordering::Less)
    };
    for next in 1..list.len() {
        let passed = list[..next].iter().rev().take_while(|it| precedes(list[next], it)).count();
        list[next - passed..=next].rotate_right(1);
    }
}
