//! Remembers which addresses came from templates, so that the agent can evaluate those again when the host loses one.

use std::net::{IpAddr, SocketAddr};

use tidings_tokio::AddressSelector;

use super::{Template, Up, host_addresses, split_addresses};
use crate::dns::DNS_PORT;
use crate::listeners::{HTTP_PORT, HTTPS_PORT};
use crate::net;
use crate::settings::values::Settings;

/// One template of a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressTemplate {
    text: String,
    /// The `interface` setting, which also restricts a template in `bind`.
    interface: Option<String>,
}

impl AddressTemplate {
    pub fn selector(&self) -> AddressSelector {
        let template = self.clone();
        AddressSelector::new(move |current, interface| template.select(current, interface))
    }

    /// What the template selects now, among the addresses of one interface or of all. The IP version of `current` is
    /// kept, because peers and firewall rules may cover only that one.
    fn select(&self, current: IpAddr, interface: Option<&str>) -> Vec<IpAddr> {
        let interface = self.interface.as_deref().or(interface);
        let up = if interface.is_some() { Up::ByFlag } else { Up::WithCarrier };
        let (Ok(template), Ok(mut all)) = (Template::parse(&self.text), host_addresses(up)) else {
            return Vec::new();
        };
        all.retain(|it| {
            it.ip.is_ipv4() == current.is_ipv4() && interface.is_none_or(|name| name == it.interface)
        });
        template.select_ips(&all)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Origin {
    key: &'static str,
    ips: Vec<IpAddr>,
    /// Tells the entries of a list apart. `None` matches every port.
    port: Option<u16>,
    template: AddressTemplate,
}

/// The origins of the addresses that may change while the agent runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddressOrigins {
    templates: Vec<Origin>,
    /// The `interface` setting, unless `bind` names one of its addresses.
    pub interface: Option<String>,
}

impl AddressOrigins {
    pub(crate) fn new(settings: &Settings) -> AddressOrigins {
        let interface = Some(&settings.interface).filter(|name| !name.is_empty());
        let mut templates = Vec::new();
        for (key, text, list_port) in [
            ("bind", &settings.bind, None),
            ("advertise", &settings.advertise, None),
            ("wan_bind", &settings.wan.bind, None),
            ("wan_advertise", &settings.wan.advertise, None),
            ("rpc_addr", &settings.rpc_addr, None),
            ("rest_addr", &settings.rest_addr, None),
            ("http_addr", &settings.http_addr, Some(HTTP_PORT)),
            ("https_addr", &settings.https_addr, Some(HTTPS_PORT)),
            ("dns_addr", &settings.dns.addr, Some(DNS_PORT)),
        ] {
            for text in split_addresses(text).into_iter().chain(settings.consul.templates_of(key)) {
                let Ok(parsed) = Template::parse(text) else { continue };
                let select = |up| parsed.select_ips(&host_addresses(up).unwrap_or_default());
                let interface = interface.filter(|_| key == "bind").cloned();
                templates.push(Origin {
                    key,
                    ips: [Up::WithCarrier, Up::ByFlag].map(select).concat(),
                    port: list_port.map(|default| parsed.port.unwrap_or(default)),
                    template: AddressTemplate { text: text.to_owned(), interface },
                });
            }
        }
        let binds_all = || net::resolve_address(&settings.bind).is_ok_and(|addr| addr.ip().is_unspecified());
        AddressOrigins { templates, interface: interface.filter(|_| binds_all()).cloned() }
    }

    /// The template that selected this address of the configuration key, if one did.
    pub fn template(&self, key: &str, addr: SocketAddr) -> Option<&AddressTemplate> {
        let is_origin = |it: &&Origin| {
            it.key == key && it.ips.contains(&addr.ip()) && it.port.is_none_or(|port| port == addr.port())
        };
        self.templates.iter().find(is_origin).map(|it| &it.template)
    }
}
