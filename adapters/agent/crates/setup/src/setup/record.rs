//! What a host remembers of its bundles, and which bundle may follow. This is a stored format.

use std::path::Path;

use serde::{Deserialize, Serialize};
use tidings_agent_access::sha256;
use tidings_agent_command::terminal::{Context as _, Failure};
use tidings_agent_runtime::util::text::hex;
use tidings_net::tls::certificates_in;

use super::layout::Layout;
use crate::address::Address;
use crate::bundle::{Bundle, CA, RETIRED_MAX, SERVERS_MAX};
use crate::document::{Document, DocumentError};
use crate::error;
use crate::files::digest;
use crate::history::{History, id_of};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Record {
    pub(crate) cluster: String,
    pub(crate) generation: u32,
    pub(super) is_server: bool,
    /// The name and checksum of the bundle.
    bundle: (String, String),
    /// Digests of the CAs that the host trusts, starting with the one that signs, and of those that it has stopped trusting.
    pub(crate) cas: Vec<String>,
    retired_cas: Vec<String>,
    pub(crate) retired_gossip_keys: Vec<String>,
    /// `None` in format 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) source: Option<Source>,
}

/// What `init -recover-from` needs to know about the directory that wrote the bundle. None of it is secret.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Source {
    pub(crate) servers: Vec<Address>,
    pub(crate) voters: u8,
    /// A digest.
    pub(crate) gossip_key: String,
    history: History,
}

impl Document for Record {
    const KIND: &'static str = "Tidings setup record";

    fn validate(&self) -> Result<(), DocumentError> {
        DocumentError::check_fields(&[
            ("cas", !self.cas.is_empty()),
            ("history", self.known_history().is_valid()),
            ("servers", self.source.iter().all(|it| (1..=SERVERS_MAX).contains(&it.servers.len()))),
        ])
    }

    fn has_history(&self) -> bool {
        self.source.is_some()
    }
}

/// The digests of the certificates in a PEM text.
pub(crate) fn ca_digests(pem: &str) -> Result<Vec<String>, Failure> {
    let cas = certificates_in(Path::new(CA), pem.to_owned().into()).context("Error in the bundle")?;
    Ok(cas.iter().map(|ca| hex(sha256(&[ca]))).collect())
}

/// The way out for a host that has another identity.
pub(super) fn how_to_reset(layout: &Layout) -> String {
    format!(
        "To start over on this host, stop its agent, move {} away, and delete {} if it exists",
        layout.data.display(),
        layout.certificates().display()
    )
}

impl Record {
    /// The host's records, oldest first.
    pub(super) fn load_all(layout: &Layout) -> Result<Vec<Record>, Failure> {
        let (mut records, mut damage) = (Vec::new(), None);
        for path in layout.records() {
            let failure = |why: DocumentError| format!("Error reading {}: {why}", path.display());
            match Record::load(&path) {
                Ok(record) => records.extend(record),
                Err(why @ (DocumentError::Io(_) | DocumentError::Format(_))) => {
                    return Err(Failure::Line(failure(why)));
                }
                Err(why) => damage = Some(failure(why)),
            }
        }
        records.sort_by_key(|it| (it.generation, it.is_server));
        match damage {
            Some(damage) if records.is_empty() => {
                Err(Failure::Line(format!("{damage}. {}", how_to_reset(layout))))
            }
            _ => Ok(records),
        }
    }

    /// The record after this bundle has been installed, unless one of the `earlier` ones forbids that.
    pub(super) fn next(earlier: &[Record], bundle: &Bundle, layout: &Layout) -> Result<Record, Failure> {
        let cas = ca_digests(&bundle.files[CA])?;
        let former = earlier.last().into_iter().flat_map(|it| it.cas.iter().chain(&it.retired_cas));
        let next = Record {
            cluster: bundle.cluster.clone(),
            generation: bundle.generation,
            is_server: bundle.server.is_some(),
            bundle: (bundle.file_name(), bundle.checksum()),
            retired_cas: former.filter(|ca| !cas.contains(ca)).take(RETIRED_MAX).cloned().collect(),
            cas,
            retired_gossip_keys: bundle.retired_gossip_keys.clone(),
            source: bundle.history.clone().map(|history| Source {
                servers: bundle.servers.clone(),
                voters: bundle.voters,
                gossip_key: digest(&bundle.gossip_key),
                history,
            }),
        };
        earlier.iter().rev().try_for_each(|it| it.admit(&next, bundle, layout))?;
        Ok(next)
    }

    /// The history, which for format 1 consists of the installed bundle alone.
    pub(crate) fn known_history(&self) -> History {
        match &self.source {
            Some(source) => source.history.clone(),
            None => History::starting_at(self.generation, vec![id_of(&self.bundle.1)]),
        }
    }

    fn admit(&self, next: &Record, bundle: &Bundle, layout: &Layout) -> Result<(), Failure> {
        const OTHER_COPY: &str = "It comes from another copy of the cluster's directory. Use the copy that wrote the installed bundle. \
            If that copy is lost, continue from this host's record with `tidings init -recover-from`";
        let (installed, offered) = (self.generation, next.generation);
        let is_successor = bundle.history.as_ref().is_some_and(|it| it.contains(self.known_history().id()));
        // Format 1 leaves only the generation's number and the retired secrets to go by.
        let is_unknown =
            !self.has_history() && bundle.history.as_ref().is_none_or(|it| it.is_untracked(installed));
        Err(error(if self.cluster != next.cluster {
            format!(
                "this host belongs to another cluster. Check that this is the right bundle. {}",
                how_to_reset(layout)
            )
        } else if offered < installed {
            format!(
                "the bundle is from generation {offered}, but this host already has generation {installed}. Use the latest bundle"
            )
        } else if self.is_server && !next.is_server {
            format!(
                "this host is a server, so it needs {}, and not the client bundle. {}",
                self.bundle.0,
                how_to_reset(layout)
            )
        } else if self.bundle.0 != next.bundle.0
            && bundle.servers.iter().any(|it| it.bundle_name() == self.bundle.0)
        {
            format!(
                "this bundle is for another server. This host needs {}. {}",
                self.bundle.0,
                how_to_reset(layout)
            )
        } else if offered == installed
            && self.bundle.0 == next.bundle.0
            && self.bundle != next.bundle
            && !is_successor
        {
            format!(
                "the bundle differs from the installed one, although both are generation {offered}. {OTHER_COPY}"
            )
        } else if next.cas.iter().any(|ca| self.retired_cas.contains(ca))
            // A successor has an earlier key only if the running cluster has gone back to it.
            || !is_successor && self.retired_gossip_keys.contains(&digest(&bundle.gossip_key))
        {
            format!("the bundle has a CA or gossip key that this host has retired. {OTHER_COPY}")
        } else if !is_successor && !is_unknown {
            format!(
                "the bundle does not follow from the installed generation {installed}, so it could bring back a replaced token. \
                 {OTHER_COPY}. If only this host has the wrong bundle, reset it. {}",
                how_to_reset(layout)
            )
        } else {
            return Ok(());
        }))
    }
}
