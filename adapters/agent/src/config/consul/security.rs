//! Translates TLS and ACLs. A protection is either kept, or stops the start.

use std::net::SocketAddr;
use std::path::Path;

use serde_json::{Value, json};

use super::translator::Translator;
use super::values::{Values, items};
use crate::access::{GLOBAL_MANAGEMENT, Proof, SECRET_MAX};
use crate::config::net;

/// Each of these asks for TLS between agents.
const AGENT_TLS: [&str; 12] = [
    "verify_incoming",
    "verify_incoming_rpc",
    "verify_outgoing",
    "verify_server_hostname",
    "tls.defaults.verify_incoming",
    "tls.defaults.verify_outgoing",
    "tls.defaults.verify_server_hostname",
    "tls.internal_rpc.verify_incoming",
    "tls.internal_rpc.verify_outgoing",
    "tls.internal_rpc.verify_server_hostname",
    "auto_encrypt.tls",
    "auto_encrypt.allow_tls",
];
const MANAGEMENT_TOKEN: [&str; 3] =
    ["acl.tokens.initial_management", "acl.tokens.master", "acl_master_token"];
const DEFAULT_TOKEN: [&str; 2] = ["acl.tokens.default", "acl_token"];
const DEFAULT_POLICY: [&str; 2] = ["acl.default_policy", "acl_default_policy"];

/// A TLS setting of HTTPS, in the newer or the older form.
fn https_setting<'a>(consul: &'a Values, name: &str) -> Option<&'a str> {
    consul.first_text(&[&format!("tls.https.{name}"), &format!("tls.defaults.{name}"), name])
}

impl Translator<'_> {
    pub(super) fn https(&mut self) {
        let consul = self.consul;
        // Without `https_addr`, a certificate would turn the HTTP port into an HTTPS port.
        if self.ours.text("https_addr").is_none() {
            return self.mark_unused(&[
                "cert_file",
                "key_file",
                "ca_file",
                "ca_path",
                "verify_incoming_https",
            ]);
        }
        for name in ["cert_file", "key_file"] {
            https_setting(consul, name).iter().for_each(|file| self.ours.set(&format!("http_{name}"), *file));
        }
        let verifies = consul.switch("tls.https.verify_incoming").unwrap_or_else(|| {
            ["verify_incoming_https", "tls.defaults.verify_incoming", "verify_incoming"]
                .iter()
                .any(|key| consul.is_on(key))
        });
        if verifies {
            self.ours.set("http_require_client_cert", true);
            https_setting(consul, "ca_file")
                .iter()
                .for_each(|file| self.ours.set("http_client_ca_file", *file));
            if self.effective("http_client_ca_file").is_none() {
                let reason = "it needs the CAs in one PEM file. Set 'ca_file', or 'http_client_ca_file' in the overlay";
                self.cannot_honor("verify_incoming", reason);
            }
        }
        if self.effective("http_cert_file").or(self.effective("http_key_file")).is_none() {
            if consul.is_on("auto_encrypt.tls") {
                let reason = "no server issues the HTTPS certificate. Set 'http_cert_file' and 'http_key_file' in the overlay";
                self.cannot_honor("auto_encrypt.tls", reason);
            } else if !verifies && consul.number("ports.https").is_some_and(|port| port > 0) {
                // Consul starts like this, and fails every handshake.
                self.ours.0.remove("https_addr");
                return self.mark_unused(&["ports.https"]);
            }
        }
        let is_met = |version| {
            ["tls10", "tls11", "tls12", "TLSv1_0", "TLSv1_1", "TLSv1_2", "TLS_AUTO"].contains(&version)
        };
        if !https_setting(consul, "tls_min_version").is_none_or(is_met) {
            self.cannot_honor(
                "tls_min_version",
                "HTTPS always accepts TLS 1.2. If you can accept that, remove the setting",
            );
        }
        if https_setting(consul, "tls_cipher_suites").is_some() {
            let reason = "HTTPS always offers the ECDHE suites with AES-GCM and ChaCha20-Poly1305. If you can accept that, \
                          remove the setting";
            self.cannot_honor("tls_cipher_suites", reason);
        }
    }

    pub(super) fn traffic_between_agents(&mut self) {
        if self.overlay.has("keyring_file") {
            self.ours.0.remove("encrypt_key");
        }
        let has_key = self.effective("encrypt_key").or(self.effective("keyring_file")).is_some();
        // Consul needs `encrypt` only at its first start.
        if !has_key
            && self
                .consul
                .text("data_dir")
                .is_some_and(|dir| Path::new(dir).join("serf/local.keyring").exists())
        {
            self.cannot_honor(
                "encrypt",
                "Consul's gossip key is only in its data directory. Set 'encrypt_key' in the overlay",
            );
        }
        let Some(key) = AGENT_TLS.into_iter().find(|key| self.consul.is_on(key)) else { return };
        let is_off = |key| self.effective(key) == Some(&Value::Bool(false));
        let is_replica =
            self.effective("store").is_some_and(|it| matches!(it.to_string().trim_matches('"'), "3" | "5"));
        let advice = if !self.overlay.settings.consul.accepts_gossip_encryption {
            "To accept that, set accept_gossip_encryption = true in a file that you pass to -consul-overlay"
        } else if !has_key || is_off("encrypt_verify_incoming") || is_off("encrypt_verify_outgoing") {
            "Set a gossip key, and keep 'encrypt_verify_incoming' and 'encrypt_verify_outgoing' enabled"
        } else if is_replica && !self.overlay.has("store_key") {
            "So that no client can pose as a server, set 'store_key' in the servers' overlay to a new key from \
             `tidings keygen`"
        } else {
            return;
        };
        self.cannot_honor(
            key,
            &format!("traffic between agents is encrypted with the gossip key instead of TLS. {advice}"),
        );
    }

    pub(super) fn acls(&mut self) {
        let consul = self.consul;
        if !consul.switch("acl.enabled").unwrap_or_else(|| consul.text("acl_datacenter").is_some()) {
            // Consul's servers enforce ACLs even for a client that has not enabled them. Here each agent has the catalog.
            let mentions_acls = consul.0.iter().any(|(key, value)| {
                key.starts_with("acl")
                    && key.contains("token")
                    && value.as_str().is_some_and(|it| !it.is_empty())
            });
            if self.is_server() || !mentions_acls || consul.switch("acl.enabled") == Some(false) {
                return self.mark_unused(&[&MANAGEMENT_TOKEN[..], &DEFAULT_TOKEN, &DEFAULT_POLICY].concat());
            }
        }
        consul.first_text(&DEFAULT_TOKEN).iter().for_each(|token| self.ours.set("default_token", *token));
        let denies = match consul.first_text(&DEFAULT_POLICY) {
            Some("deny") => true,
            None | Some("allow") => false,
            Some(_) => {
                return self.problems.push("'acl.default_policy' must be \"allow\" or \"deny\"".to_owned());
            }
        };
        match consul.first_text(&MANAGEMENT_TOKEN).filter(|secret| denies && secret.len() <= SECRET_MAX) {
            _ if self.overlay.has("access") => {
                // The token may have been revoked long ago. If not, it was imported with the others.
                self.mark_unused(&MANAGEMENT_TOKEN);
                if !denies {
                    let text = "Consul's default ACL policy is \"allow\", but Tidings denies whatever no rule allows";
                    self.warnings.push(text.to_owned());
                }
            }
            Some(secret) => {
                let token = json!({"hash": Proof::of(secret).hash().render(), "policies": [GLOBAL_MANAGEMENT]});
                self.ours.set("access", json!({"token": {"initial-management": token}}));
            }
            None => self.cannot_honor(
                "acl",
                "Consul keeps its policies and tokens on its servers. Export them with `tidings migrate acls`, and pass \
                 the file to -consul-overlay",
            ),
        }
        let blocks = self.overlay.values.0.get("access").into_iter().flat_map(items);
        let has_dns_token =
            blocks.flat_map(|block| items(&block["token"])).any(|tokens| tokens.get("dns").is_some());
        if consul.text("acl.tokens.dns").is_some() && !has_dns_token {
            self.cannot_honor("acl.tokens.dns", "give its policies to a token named \"dns\" in the overlay");
        }
    }

    /// Gives clients the access that they had in Consul, and no way around its restrictions.
    pub(super) fn http_access(&mut self) {
        if !self.consul.texts("http_config.block_endpoints").is_empty() {
            // It has other paths for the same operations.
            self.ours.set("http_control", false);
        }
        let addresses = |key| net::split_addresses(self.ours.text(key).unwrap_or_default());
        let is_exposed = |key| {
            addresses(key).iter().any(|it| it.parse().is_ok_and(|it: SocketAddr| !it.ip().is_loopback()))
        };
        let has_socket = addresses("http_addr").iter().any(|it| it.starts_with("unix:"));
        let is_open = is_exposed("http_addr")
            || is_exposed("https_addr") && !self.ours.is_on("http_require_client_cert");
        if is_open
            && ["access", "http_token", "http_open", "http_client_ca_file"]
                .iter()
                .all(|key| !self.overlay.has(key))
            && self.effective("access").is_none()
        {
            self.ours.set("http_open", true);
            let text =
                "as in Consul without ACLs, other hosts can read and change everything through the HTTP API";
            self.warnings.push(text.to_owned());
        }
        for key in ["unix_sockets.user", "unix_sockets.group"] {
            if has_socket && self.consul.text(key).is_some() {
                self.cannot_honor(key, "the socket belongs to the agent's user and group. Run the agent as its owner, and remove the setting");
            }
        }
    }
}
