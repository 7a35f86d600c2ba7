//! Translates Consul's TLS between agents to `store_tls`.
//!
//! Only `verify_server_hostname` promises that servers have the name that `require` checks. With the other settings, a
//! client's certificate passes for a server's in Consul, so they translate to `prefer`, and servers need a `store_key`.

use serde_json::Value;
use tidings_agent_store::tls::{Mode, TlsConfig};

use super::translator::Translator;
use super::versions::first;
use crate::store_tls::server_name;

impl Translator<'_> {
    /// A switch for RPC. Where Consul versions combine the keys differently, this is the stricter result.
    fn rpc_switch(&self, name: &str) -> bool {
        let specific = format!("{name}_rpc");
        self.consul.is_on(&specific)
            || self.consul.switch(&format!("tls.internal_rpc.{name}")).unwrap_or_else(|| {
                self.consul.is_on(&format!("tls.defaults.{name}")) || self.consul.is_on(name)
            })
    }

    fn rpc_file(&self, name: &str) -> Option<String> {
        first(self.renamed, &[&format!("tls.internal_rpc.{name}"), &format!("tls.defaults.{name}"), name])
    }

    fn text(&self, key: &str) -> Option<&str> {
        self.effective(key).and_then(Value::as_str)
    }

    pub(super) fn requires_store_tls(&self) -> bool {
        self.text("store_tls") == Some("require")
    }

    /// Whether Consul would make clients prove who they are, and this agent does not.
    pub(super) fn skips_client_certs(&self) -> bool {
        self.is_server()
            && self.rpc_switch("verify_incoming")
            && self.effective("store_tls_require_client_cert") != Some(&Value::Bool(true))
    }

    pub(super) fn store_tls(&mut self) {
        let files = [
            ("store_tls_ca_file", self.rpc_file("ca_file").or_else(|| self.rpc_file("ca_path"))),
            ("store_tls_cert_file", self.rpc_file("cert_file")),
            ("store_tls_key_file", self.rpc_file("key_file")),
        ];
        if !self.overlay.has("store_tls") {
            let paths = files.clone().map(|(key, file)| self.text(key).map(str::to_owned).or(file));
            let Some(mode) = self.store_tls_mode(paths) else {
                return self.mark_unused(&[
                    "tls.internal_rpc.ca_file",
                    "tls.internal_rpc.ca_path",
                    "tls.internal_rpc.cert_file",
                    "tls.internal_rpc.key_file",
                ]);
            };
            self.ours.set("store_tls", mode);
        }
        for (key, file) in files {
            file.into_iter().for_each(|file| self.ours.set(key, file));
        }
        // With `auto_encrypt`, clients have no certificates, because no server issues any.
        if self.requires_store_tls()
            && self.skips_client_certs()
            && !self.consul.is_on("auto_encrypt.allow_tls")
        {
            self.ours.set("store_tls_require_client_cert", true);
        }
    }

    /// `None` leaves TLS off.
    fn store_tls_mode(&mut self, [ca, cert, key]: [Option<String>; 3]) -> Option<&'static str> {
        let uses_etcd = self.overlay.has("store.endpoints")
            || self
                .effective("store")
                .is_some_and(|it| it.is_object() || it.as_str().is_some_and(|it| it.contains("://")));
        if !self.asks_for_agent_tls() || self.is_dev || uses_etcd {
            return None;
        }
        if self.released.is_some() {
            self.suggest(
                "Consul's configuration asks for TLS between agents, but this agent keeps the transport that it had before \
                 the upgrade, so any member can pose as a server.",
                "Once all agents are upgraded, set `store_tls` in every overlay to \"accept\", then \"prefer\", then \
                 \"require\". Reload all agents after each step.",
            );
            return None;
        }
        if self.rpc_switch("verify_server_hostname") || self.consul.is_on("auto_encrypt.tls") {
            return Some("require");
        }
        self.suggest(
            "Without `verify_server_hostname`, this agent does not require TLS for the store, so any member can pose as a \
             server.",
            "Give the servers certificates from `tidings tls cert create -server`, and then set `verify_server_hostname`.",
        );
        let config = TlsConfig {
            mode: Some(Mode::Prefer),
            ca_file: ca.filter(|_| cert.is_some() == key.is_some())?.into(),
            own: cert.zip(key).map(|(cert, key)| (cert.into(), key.into())),
            requires_client_cert: false,
            server_name: server_name(self.text("datacenter")?, self.text("domain").unwrap_or("consul")),
            is_server: self.effective("store").is_some_and(|it| *it != false),
        };
        config.load().is_ok_and(|policy| policy.own_problem().is_none()).then_some("prefer")
    }
}
