//! Which changed settings a reload cannot apply, and which of those changes would restrict access
//! (`adapters/agent/docs/process.md#reloading`).

use std::net::{IpAddr, SocketAddr};

use tidings_agent_runtime::util::listen::is_off;
use tidings_client::socket_path;

use super::row;
use super::values::Settings;
use crate::net;

/// Prefixes of the response headers with which browsers restrict web pages.
const SECURITY_HEADERS: [&str; 6] = [
    "access-control-",
    "content-security-policy",
    "cross-origin-",
    "strict-transport-security",
    "x-content-type-options",
    "x-frame-options",
];

/// Who can connect to a listener. Its port makes no difference to that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    Nobody,
    /// The users who may open a socket file.
    Socket,
    Ip(IpAddr),
}

impl Reach {
    /// Whether this listener admits every client that `other` does.
    pub fn covers(self, other: Reach) -> bool {
        match (self, other) {
            (_, Reach::Nobody) | (Reach::Socket | Reach::Ip(_), Reach::Socket) => true,
            (Reach::Ip(own), Reach::Ip(other)) => {
                own == other
                    || other.is_loopback()
                    || own.is_unspecified() && (own.is_ipv6() || other.is_ipv4())
            }
            _ => false,
        }
    }

    /// `None` if the address does not resolve.
    fn of(text: &str) -> Option<Reach> {
        if text.is_empty() || is_off(text) {
            Some(Reach::Nobody)
        } else if socket_path(text).is_some() {
            Some(Reach::Socket)
        } else {
            net::resolve_address(text).ok().map(Reach::from)
        }
    }
}

impl From<SocketAddr> for Reach {
    fn from(addr: SocketAddr) -> Reach {
        Reach::Ip(addr.ip())
    }
}

impl Settings {
    /// The keys that differ in `later` and take effect only after a restart.
    #[doc(hidden)]
    pub fn keys_needing_restart(&self, later: &Settings) -> Vec<&'static str> {
        let (mut before, mut after) = (self.clone(), later.clone());
        let without_row = [
            ("timings", self.timings != later.timings),
            ("node_id", self.consul.node_id != later.consul.node_id),
            ("server", self.consul.is_server != later.consul.is_server),
        ];
        row::all()
            .filter(|row| !row.is_reloadable && row.effective(&mut before) != row.effective(&mut after))
            .map(|row| row.key)
            .filter(|key| !self.is_change_applied(later, key))
            .chain(without_row.into_iter().filter_map(|(key, differs)| differs.then_some(key)))
            .collect()
    }

    /// Some settings can change in one direction without a restart. A reload adds restrictions, but a file that was lost
    /// by accident must not lift them.
    fn is_change_applied(&self, later: &Settings, key: &str) -> bool {
        let (before, after) = (&self.http, &later.http);
        match key {
            // The agent follows these templates by itself.
            "bind" | "advertise" | "wan_bind" | "rpc_addr" | "rest_addr" => {
                self.consul.templates_of(key).next().is_some()
                    && self.consul.templates_of(key).eq(later.consul.templates_of(key))
            }
            // With rules these are tokens like the others.
            "http_token" | "rpc_auth" if !later.access.blocks.is_empty() => true,
            "rpc_auth" => !later.rpc_auth.is_empty(),
            "http_open" => !later.http_open,
            "http_control" => later.control.http_control == Some(false),
            "http_config.block_endpoints" => before
                .block_endpoints
                .iter()
                .all(|old| after.block_endpoints.iter().any(|new| old.starts_with(new))),
            "http_config.allow_write_http_from" => {
                let (old, new) = (&before.allow_write_from, &after.allow_write_from);
                old.is_empty() || !new.is_empty() && new.iter().all(|network| old.contains(network))
            }
            _ => false,
        }
    }

    /// Whether the change of `key` in `later` is meant to keep out someone whom these settings admit. This may block,
    /// because it resolves hostnames.
    #[doc(hidden)]
    pub fn is_restricted_by(&self, later: &Settings, key: &str) -> bool {
        let narrows = |address: fn(&Settings) -> &str| {
            !Reach::of(address(later)).zip(Reach::of(address(self))).is_some_and(|(new, old)| new.covers(old))
        };
        let serves_http = self.dev || !(self.http_addr.is_empty() && self.https_addr.is_empty());
        match key {
            "bind" | "dev" => {
                narrows(
                    |it| if it.dev && it.bind.is_empty() { "127.0.0.1" } else { row::text("bind", &it.bind) },
                )
            }
            "rpc_addr" => narrows(|it| row::text("rpc_addr", &it.rpc_addr)),
            "rest_addr" => narrows(|it| &it.rest_addr),
            "wan_bind" => narrows(|it| &it.wan.bind),
            "interface" => !later.interface.is_empty(),
            "rpc_socket_mode" => {
                let mode = |it: &Settings| it.control.rpc_socket_mode().unwrap_or(0);
                let has_socket =
                    |it: &Settings| it.rpc_addr.contains("unix:") || it.http_addr.contains("unix:");
                mode(self) & !mode(later) != 0 && (has_socket(self) || has_socket(later))
            }
            "discover" => !self.mdns.discover.is_empty(),
            "mdns.interface" => !self.mdns.discover.is_empty() && !later.mdns.interface.is_empty(),
            "keyring_file" => !later.keyring_file.is_empty(),
            "store_key" => !later.store_key.is_empty(),
            "wan_encrypt" => self.wan.keys.iter().any(|key| !later.wan.keys.contains(key)),
            "store.ca_file" => !later.etcd.ca_file.is_empty(),
            "http_token" => !later.http_token.is_empty() && (serves_http || !self.rest_addr.is_empty()),
            "http_config.response_headers" => {
                serves_http && !self.security_headers().eq(later.security_headers())
            }
            "enable_script_checks" => !later.enable_script_checks,
            _ => false,
        }
    }

    fn security_headers(&self) -> impl Iterator<Item = (&String, &String)> {
        let is_listed =
            |name: &str| SECURITY_HEADERS.iter().any(|it| name.to_ascii_lowercase().starts_with(it));
        self.http.response_headers.iter().filter(move |(name, _)| is_listed(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str) -> Settings {
        crate::input::file::decode(&format!("{{{json}}}")).unwrap()
    }

    #[test]
    fn changed_keys_that_need_a_restart_are_listed() {
        let before =
            read(r#""http_addr": "127.0.0.1", "ui": true, "http_config": {"block_endpoints": ["/v1/acl"]}"#);
        let after = read(
            r#""http_addr": "127.0.0.1:1", "ui": true, "datacenter": "dc2", "log_level": "debug",
                "rpc_socket_mode": "0660", "http_control": false"#,
        );
        assert_eq!(
            before.keys_needing_restart(&after),
            ["datacenter", "rpc_socket_mode", "http_config.block_endpoints"]
        );
        assert_eq!(after.keys_needing_restart(&before), ["datacenter", "rpc_socket_mode", "http_control"]);
    }

    #[test]
    fn a_restriction_is_told_from_its_removal() {
        let is_restricted = |before: &str, after: &str| {
            let (before, after) = (read(before), read(after));
            before.keys_needing_restart(&after).iter().any(|key| before.is_restricted_by(&after, key))
        };
        for (looser, stricter) in [
            ("", r#""bind": "10.0.0.1""#),
            (r#""bind": "[::]""#, ""),
            ("", r#""dev": true"#),
            ("", r#""interface": "eth1""#),
            (r#""rpc_addr": ":7373""#, ""),
            ("", r#""rpc_addr": "unix:///run/a""#),
            (r#""rpc_addr": "unix:///run/a""#, r#""rpc_addr": "off""#),
            (r#""rpc_addr": "unix:///a", "rpc_socket_mode": "0660""#, r#""rpc_addr": "unix:///a""#),
            (r#""rest_addr": "127.0.0.1""#, ""),
            (r#""wan_bind": "0.0.0.0""#, r#""wan_bind": "10.0.0.1""#),
            (r#""wan_encrypt": ["a", "b"]"#, r#""wan_encrypt": ["b"]"#),
            (r#""discover": "a""#, ""),
            ("", r#""keyring_file": "keys""#),
            ("", r#""store_key": "a""#),
            ("", r#""store": {"ca_file": "ca"}"#),
            (r#""dev": true"#, r#""dev": true, "http_token": "a""#),
            (r#""enable_script_checks": true"#, r#""enable_local_script_checks": true"#),
        ] {
            assert!(
                is_restricted(looser, stricter) && !is_restricted(stricter, looser),
                "{looser} to {stricter}"
            );
        }
        let header =
            |name| format!(r#""dev": true, "http_config": {{"response_headers": {{"{name}": "*"}}}}"#);
        assert!(is_restricted(&header("Access-Control-Allow-Origin"), r#""dev": true"#));
        assert!(!is_restricted(&header("X-Team"), r#""dev": true"#));
        assert!(!is_restricted("", r#""bind": "0.0.0.0:1", "rpc_addr": "[::1]:1", "datacenter": "dc2""#));
    }
}
