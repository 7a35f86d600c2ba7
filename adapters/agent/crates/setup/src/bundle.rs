//! A bundle: everything that a host needs to be a member of a cluster. This is a stored format.
//!
//! It has values rather than configuration text, so it cannot make an agent run a command, or `setup` write elsewhere.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidings_agent_access::Hash;
use tidings_agent_api::control_api::examine::bundles::Stamp;
use tidings_agent_command::certificates::check_name;
use tidings_agent_config::{decode_key, has_key_size};

use crate::address::Address;
use crate::document::{Document, DocumentError};
use crate::history::{History, id_of};

pub(crate) const CLIENT_BUNDLE: &str = "client.bundle";
/// The CAs that the host trusts.
pub(crate) const CA: &str = "ca.pem";
/// One file holds both, so that an interruption cannot leave a certificate with the wrong key.
pub(crate) const IDENTITY: &str = "cert-and-key.pem";
/// A server's certificate for HTTPS, which cannot last as long. Without it, [`IDENTITY`] serves HTTPS too.
pub(crate) const HTTPS_IDENTITY: &str = "https-cert-and-key.pem";
pub(crate) const SERVERS_MAX: usize = 16;
/// Maximum number of retired gossip keys, and of retired CAs, that are remembered.
pub(crate) const RETIRED_MAX: usize = 256;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Bundle {
    /// A random ID.
    pub(crate) cluster: String,
    /// Starts at 1, and grows with every change.
    pub(crate) generation: u32,
    pub(crate) datacenter: String,
    pub(crate) servers: Vec<Address>,
    pub(crate) voters: u8,
    /// `None` in the client bundle.
    pub(crate) server: Option<Address>,
    /// The Unix time until which a new host with this bundle may create the store.
    pub(crate) creates_store_until: Option<u64>,
    pub(crate) gossip_key: String,
    /// Digests of the keys in earlier generations.
    pub(crate) retired_gossip_keys: Vec<String>,
    pub(crate) operator_token_hash: String,
    pub(crate) prometheus_token_hash: String,
    /// [`CA`] and [`IDENTITY`], and since format 2 [`HTTPS_IDENTITY`].
    pub(crate) files: BTreeMap<String, String>,
    /// `None` in format 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) history: Option<History>,
}

/// The name becomes a label of the certificates' DNS names.
pub(crate) fn is_datacenter(name: &str) -> bool {
    !name.contains('.') && check_name(&format!("server.{name}.consul")).is_ok()
}

impl Document for Bundle {
    const KIND: &'static str = "Tidings bundle";

    fn validate(&self) -> Result<(), DocumentError> {
        let is_expected = |path: &str| match path {
            HTTPS_IDENTITY => self.server.is_some() && self.has_history(),
            _ => [CA, IDENTITY].contains(&path),
        };
        if let Some(path) = self.files.keys().find(|path| !is_expected(path)) {
            return Err(DocumentError::Path(path.clone()));
        }
        let fields = [
            (
                "cluster",
                self.cluster.len() == 36 && self.cluster.chars().all(|c| c.is_ascii_hexdigit() || c == '-'),
            ),
            ("datacenter", is_datacenter(&self.datacenter)),
            ("servers", (1..=SERVERS_MAX).contains(&self.servers.len())),
            ("voters", [1, 3, 5].contains(&self.voters)),
            ("server", self.server.iter().all(|it| self.servers.contains(it))),
            ("gossip_key", decode_key(&self.gossip_key).is_ok_and(|key| has_key_size(&key))),
            ("operator_token_hash", Hash::parse(&self.operator_token_hash).is_some()),
            ("prometheus_token_hash", Hash::parse(&self.prometheus_token_hash).is_some()),
            ("files", self.files.contains_key(CA) && self.files.contains_key(IDENTITY)),
            ("history", self.history.iter().all(History::is_valid)),
        ];
        DocumentError::check_fields(&fields)
    }

    fn has_history(&self) -> bool {
        self.history.is_some()
    }
}

impl Bundle {
    pub(crate) fn file_name(&self) -> String {
        self.server.as_ref().map_or(CLIENT_BUNDLE.to_owned(), Address::bundle_name)
    }

    /// The history, which for format 1 consists of this bundle alone.
    pub(crate) fn known_history(&self) -> History {
        let alone = || History::starting_at(self.generation, vec![id_of(&self.checksum())]);
        self.history.clone().unwrap_or_else(alone)
    }

    pub(crate) fn stamp(&self) -> Stamp {
        match &self.history {
            Some(history) => history.stamp(self.generation, self.server.is_some()),
            None => Stamp { generation: self.generation, ..Stamp::default() },
        }
    }
}

/// Fuzzes a bundle, with and without its envelope. Mutations would not get past the envelope's checksum.
pub fn fuzz(bytes: &[u8]) {
    let bare = || serde_json::from_slice(bytes).ok().filter(|it: &Bundle| it.validate().is_ok());
    let Some(bundle) = Bundle::read(&mut &*bytes).ok().or_else(bare) else { return };
    assert!(!bundle.file_name().contains('/'));
    match Bundle::read(&mut bundle.render().as_bytes()) {
        Ok(again) => assert_eq!(again.checksum(), bundle.checksum()),
        Err(error) => assert!(matches!(error, DocumentError::TooLarge { .. }), "{error}"),
    }
}
