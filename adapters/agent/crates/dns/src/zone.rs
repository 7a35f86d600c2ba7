//! The zone's domains and well-known names.

use std::net::IpAddr;

use super::name::Name;

/// The zone that the agent serves.
#[derive(Clone, Debug)]
pub(super) struct Zone {
    main: Domain,
    /// An alternative domain with the same content.
    alt: Option<Domain>,
    /// The name of the datacenter, in lower case.
    pub(super) datacenter: String,
    /// The name of this agent's node.
    pub(super) agent: String,
}

/// A domain and its names. An answer uses the domain of its question: the client's resolver may have no route to the
/// other one, and would reject records from it.
#[derive(Clone, Debug)]
pub(super) struct Domain {
    pub(super) name: Name,
    /// `node.DATACENTER.ZONE` and the like: with the datacenter, as in answers.
    nodes: Name,
    services: Name,
    addresses: Name,
    /// `ns.ZONE`
    pub(super) server: Name,
    /// `hostmaster.ZONE`
    pub(super) mail: Name,
}

impl Zone {
    /// The zone of a domain, as the agent of this name serves it; `None`: some name is too long.
    pub(super) fn new(domain: &str, alt: Option<&str>, datacenter: &str, agent: &str) -> Option<Zone> {
        let alt = match alt {
            Some(alt) => Some(Domain::new(alt, datacenter)?),
            None => None,
        };
        Some(Zone {
            main: Domain::new(domain, datacenter)?,
            alt,
            datacenter: datacenter.to_owned(),
            agent: agent.to_owned(),
        })
    }

    /// The domain that contains a name, and the number of labels before it. The two domains may be nested.
    fn find(&self, name: &Name) -> Option<(&Domain, usize)> {
        let domains = [Some(&self.main), self.alt.as_ref()];
        let found = domains.into_iter().flatten().filter_map(|it| Some((it, name.labels_before(&it.name)?)));
        found.min_by_key(|(_, before)| *before)
    }

    /// The domain to use in an answer about this name.
    pub(super) fn domain_of(&self, name: &Name) -> &Domain {
        self.find(name).map_or(&self.main, |(domain, _)| domain)
    }

    /// The number of labels before either domain.
    pub(super) fn labels_before(&self, name: &Name) -> Option<usize> {
        self.find(name).map(|(_, before)| before)
    }
}

impl Domain {
    fn new(domain: &str, datacenter: &str) -> Option<Domain> {
        Domain::below(Name::parse(domain)?, datacenter)
    }

    /// The same domain, for answers about another datacenter; `None`: some name is too long.
    pub(super) fn of_datacenter(&self, datacenter: &str) -> Option<Domain> {
        Domain::below(self.name.clone(), datacenter)
    }

    fn below(name: Name, datacenter: &str) -> Option<Domain> {
        Some(Domain {
            nodes: name.with(&format!("node.{datacenter}"))?,
            services: name.with(&format!("service.{datacenter}"))?,
            addresses: name.with(&format!("addr.{datacenter}"))?,
            server: name.with("ns")?,
            mail: name.with("hostmaster")?,
            name,
        })
    }

    /// The name of a node; `None`: it is not a valid DNS name.
    pub(super) fn node(&self, name: &str) -> Option<Name> {
        self.nodes.with(name)
    }

    pub(super) fn service(&self, name: &str) -> Option<Name> {
        self.services.with(name)
    }

    /// The `HEX.addr` name of an address.
    pub(super) fn address(&self, addr: IpAddr) -> Option<Name> {
        self.addresses.with(&match addr {
            IpAddr::V4(addr) => format!("{:08x}", addr.to_bits()),
            IpAddr::V6(addr) => format!("{:032x}", addr.to_bits()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_use_the_queried_domain_and_the_datacenter() {
        let zone = Zone::new("consul", Some("alt"), "dc1", "a").unwrap();
        let text = |name: Option<Name>| format!("{:?}", name.unwrap());
        for (queried, domain) in
            [("x.consul", "consul."), ("x.ALT", "alt."), ("1.1.1.10.in-addr.arpa", "consul.")]
        {
            let answered = zone.domain_of(&Name::parse(queried).unwrap());
            assert_eq!(text(answered.node("my_node.x")), format!("my_node.x.node.dc1.{domain}"));
            assert_eq!(text(answered.service("web")), format!("web.service.dc1.{domain}"));
            assert_eq!(text(answered.address([10, 1, 1, 1].into())), format!("0a010101.addr.dc1.{domain}"));
            let v6 = "2001:db8::1".parse().unwrap();
            let expected = format!("20010db8000000000000000000000001.addr.dc1.{domain}");
            assert_eq!(text(answered.address(v6)), expected);
            assert!(answered.node("two words").is_some() && answered.node("a..b").is_none());
        }
    }

    #[test]
    fn one_domain_may_lie_in_the_other() {
        for (main, alt) in [("consul", "lab.consul"), ("lab.consul", "consul")] {
            let zone = Zone::new(main, Some(alt), "dc1", "a").unwrap();
            let before = |name: &str| zone.labels_before(&Name::parse(name).unwrap());
            assert_eq!(before("web.service.lab.consul"), Some(2), "{main}");
            assert_eq!(before("web.service.consul"), Some(2), "{main}");
            assert_eq!(before("web.service.lab"), None, "{main}");
        }
    }
}
