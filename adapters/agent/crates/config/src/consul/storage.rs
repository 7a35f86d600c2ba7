//! Turns servers into the store.

use serde_json::Value;
use tidings_agent_store::replicated::files::{KEYLESS_MARKER, is_replica_dir};
use tidings_replica::{File, VOTERS_MAX};

use super::translator::Translator;
use crate::settings::sections::ConsulServer;

impl Translator<'_> {
    /// How many servers this one needs to create a store. With 0, it creates none.
    fn expected_servers(&self) -> u8 {
        let expected =
            self.consul.number("bootstrap_expect").unwrap_or(0).max(self.consul.is_on("bootstrap").into());
        u8::try_from(expected).unwrap_or(u8::MAX)
    }

    fn is_voter(&self) -> bool {
        self.is_server() && !self.consul.is_on("non_voting_server") && !self.consul.is_on("read_replica")
    }

    pub(super) fn has_store_in_overlay(&self) -> bool {
        self.overlay.has("store") || self.overlay.has("store.endpoints")
    }

    fn has_replica(&self) -> bool {
        self.data_dir().is_some_and(|dir| is_replica_dir(&dir))
    }

    fn has_single_store(&self) -> bool {
        let file = self.data_dir().and_then(|dir| dir.join(File::Store.name()).metadata().ok());
        file.is_some_and(|file| file.len() > 0) && !self.has_replica()
    }

    /// Whether this server could serve a store without any other member.
    pub(super) fn may_lead_alone(&self) -> bool {
        self.is_server() && (self.expected_servers() == 1 || self.has_single_store() || self.has_replica())
    }

    /// Sets `store`. A number is the closest fixed size, for `migrate config`. [`server`](Self::server) makes it elastic.
    pub(super) fn store(&mut self) {
        let expected = self.expected_servers();
        if self.is_server() && expected == 0 && !self.is_dev {
            self.ours.set("store_bootstrap", false);
        }
        let store: Result<Value, _> = match expected {
            _ if self.consul.number("bootstrap_expect").is_some_and(|it| it < 0) => {
                Err("'bootstrap_expect' must not be negative")
            }
            1.. if !self.is_server() => Err("'bootstrap' and 'bootstrap_expect' require 'server'"),
            _ if self.has_store_in_overlay() => return,
            _ if !self.is_voter() => Ok(false.into()),
            2.. if self.consul.is_on("bootstrap") || self.is_dev => {
                Err("'bootstrap_expect' cannot be combined with 'bootstrap' or -dev")
            }
            // Operators remove `bootstrap` after the first start.
            0 | 1 if self.is_dev || self.has_single_store() => Ok(true.into()),
            1 => Ok(1.into()),
            0 | 2..5 => Ok(3.into()),
            5.. => Ok(5.into()),
        };
        match store {
            Ok(store) => self.ours.set("store", store),
            Err(problem) => self.problems.push(problem.to_owned()),
        }
        if expected > VOTERS_MAX + 1 {
            let tolerance = VOTERS_MAX / 2;
            self.warnings.push(format!(
                "at most {VOTERS_MAX} servers vote, so the store tolerates {tolerance} failures. The others are spares"
            ));
        }
    }

    /// Runs after the ACLs have been translated, because they decide whether replicas need a key.
    pub(super) fn server(&mut self) -> ConsulServer {
        let port =
            self.consul.number("ports.server").filter(|_| self.is_server()).and_then(|it| it.try_into().ok());
        let mut server = ConsulServer { port, ..ConsulServer::default() };
        if !self.is_server() || self.is_dev {
            return server;
        }
        let (expected, may_bootstrap) = (self.expected_servers(), self.overlay.settings.store_bootstrap);
        server.is_elastic = self.ours.number("store").is_some();
        server.opposes_bootstrap = may_bootstrap == Some(false);
        server.bootstrap_expect = match (expected, may_bootstrap) {
            // As an agent with -store=3 does.
            (0, Some(true)) => server.is_elastic.then_some(3),
            (0, _) => Some(0),
            _ => server.is_elastic.then_some(expected),
        };

        let needs_key = self.effective("access").is_some() || self.asks_for_agent_tls();
        if server.is_elastic && needs_key && !self.requires_store_tls() && !self.overlay.has("store_key") {
            let was_keyless = self.data_dir().is_some_and(|dir| dir.join(KEYLESS_MARKER).exists());
            // Any other replica may need to reach other voters.
            if expected <= 1 && was_keyless || expected == 1 && !self.has_replica() {
                server.is_keyless = true;
            } else {
                self.problems.push(
                    "With ACLs or TLS between agents, servers need a key of their own, because any client could otherwise \
                     pose as a server and receive all KV keys. Generate one with `tidings keygen`, and set 'store_key' \
                     in the overlay of every server"
                        .to_owned(),
                );
            }
        }
        server
    }
}
