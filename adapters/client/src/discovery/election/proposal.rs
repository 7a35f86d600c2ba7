//! What a candidate publishes while it leads: bytes of its choice, or an instance.
//!
//! An instance is published as a JSON [`record`] with the election's name in `service`. Stores and other clients treat
//! it like any other proposal.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::discovery::error::Error;
use crate::discovery::instance::Instance;
use crate::discovery::store::{Leader, record};

#[derive(Clone, Debug, Default)]
pub(super) struct Proposal {
    pub(super) bytes: Vec<u8>,
    /// Host and port.
    pub(super) address: Option<(String, u16)>,
    pub(super) attributes: BTreeMap<String, String>,
}

impl Proposal {
    /// The value that the store keeps for a candidate in this election.
    pub(super) fn encode(&self, election: &str) -> Result<Vec<u8>, Error> {
        let invalid = |text: &str| Err(Error::Invalid(text.to_owned()));
        let Some((host, port)) = &self.address else {
            if self.attributes.is_empty() {
                return Ok(self.bytes.clone());
            }
            return invalid("the candidate has attributes but no address: set one with `address`");
        };
        if !self.bytes.is_empty() {
            return invalid(
                "a candidate cannot publish both a proposal and an address: put the proposal in an attribute",
            );
        }
        if host.is_empty() {
            return invalid("the candidate's host is missing: use an IP address or a host name");
        }
        let mut instance = Instance::new(election, "", host, *port);
        instance.id = instance.addr();
        instance.attributes.clone_from(&self.attributes);
        instance.check_contents()?;
        let mut json = record::to_json(&instance);
        json["service"] = election.into();
        Ok(json.to_string().into_bytes())
    }
}

impl Leader {
    /// Returns the [address](super::Election::address) and [attributes](super::Election::attribute) that the leader
    /// published, as an [`Instance`]. Returns `None` if the leader published no address. In that case, read the raw
    /// value from [`proposal`](Self::proposal).
    ///
    /// In the returned instance, the `service` field holds the election's name, `id` holds `host:port`, and `created`
    /// holds the leader's fencing [`token`](Self::token).
    #[must_use]
    pub fn instance(&self) -> Option<Instance> {
        let json: Value = serde_json::from_slice(&self.proposal).ok()?;
        let mut instance = record::read(json["service"].as_str()?, "", &self.proposal)?;
        (instance.id, instance.created) = (instance.addr(), self.token);
        Some(instance)
    }
}
