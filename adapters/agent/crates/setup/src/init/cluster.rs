//! A cluster's secrets and servers, and the changes to them. This is a stored format.

use std::collections::BTreeMap;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use tidings_agent_access::Proof;
use tidings_agent_command::certificates::Issued;
use tidings_agent_command::terminal::{Context as _, Failure};
use tidings_agent_config::generate_key;
use tidings_agent_runtime::util::{unix_time, uuid};

use super::certificates::{HTTPS_DAYS_MAX, Lifetimes, days_left, has_expired, issue, new_ca};
use crate::address::Address;
use crate::bundle::{Bundle, CA, HTTPS_IDENTITY, IDENTITY, RETIRED_MAX, SERVERS_MAX};
use crate::document::{Document, DocumentError};
use crate::error;
use crate::files::digest;
use crate::history::{History, IDS_MAX, id_of};

/// Seconds for which the first bundles can create a store. Automation may install them again on blank hosts, long after
/// the cluster has stored data.
const CREATION_TIME: u64 = 24 * 3600;

/// The stages of a CA's replacement, named like those of `tidings keys`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Stage {
    Install,
    Use,
    Remove,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Replacement {
    /// The last stage that was written to the bundles.
    pub(super) stage: Stage,
    /// The generation that all hosts need before the next stage.
    pub(super) generation: u32,
    /// Trusted, but signs nothing: first the new CA, and then the old one.
    pub(super) other_ca: Issued,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Cluster {
    pub(super) id: String,
    pub(super) generation: u32,
    /// In Unix seconds.
    created: u64,
    datacenter: String,
    pub(super) voters: u8,
    pub(super) gossip_key: String,
    pub(super) retired_gossip_keys: Vec<String>,
    pub(super) operator_token: String,
    pub(super) prometheus_token: String,
    pub(super) ca: Issued,
    pub(super) replacement: Option<Replacement>,
    /// Their certificates are kept, so that the same generation always has the same bundles.
    pub(super) servers: BTreeMap<Address, Issued>,
    pub(super) client: Issued,
    /// The remaining fields are absent in format 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) history: Option<History>,
    /// The servers' certificates for HTTPS.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) https: BTreeMap<Address, Issued>,
    /// How many of the latest generations have changed nothing else. The client bundle stays at the one before them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    https_generations: Option<u32>,
    #[serde(default, skip_serializing_if = "Lifetimes::is_default")]
    pub(super) lifetimes: Lifetimes,
}

impl Document for Cluster {
    const KIND: &'static str = "Tidings cluster file";

    fn validate(&self) -> Result<(), DocumentError> {
        let fits =
            |count| count < self.generation && self.history.iter().any(|it| it.before(count).is_some());
        DocumentError::check_fields(&[
            ("history", self.history.iter().all(History::is_valid)),
            ("https", self.https.is_empty() || self.has_history()),
            ("https_generations", self.https_generations.is_none_or(fits)),
            ("lifetimes", self.lifetimes.is_valid()),
        ])?;
        self.bundle(None, &self.client).validate()
    }

    fn has_history(&self) -> bool {
        self.history.is_some()
    }
}

fn random_id() -> Result<String, Failure> {
    uuid::random().context("Error reading random data")
}

fn generation_id() -> Result<String, Failure> {
    Ok(id_of(&digest(&random_id()?)))
}

impl Cluster {
    pub(super) fn new(
        datacenter: String,
        servers: &[Address],
        lifetimes: Lifetimes,
    ) -> Result<Cluster, Failure> {
        if ![1, 3, 5].contains(&servers.len()) {
            return Err(error(format_args!(
                "-servers lists {} servers, but a cluster starts with one, three or five. Three tolerate one failure, and five tolerate two",
                servers.len()
            )));
        }
        let ca = new_ca(lifetimes)?;
        let mut cluster = Cluster {
            id: random_id()?,
            generation: 1,
            created: unix_time::now().as_secs(),
            client: issue(&ca, &datacenter, None, lifetimes.certificate_days)?,
            datacenter,
            voters: 1,
            gossip_key: generate_key().map_err(Failure::Line)?,
            retired_gossip_keys: Vec::new(),
            operator_token: random_id()?,
            prometheus_token: random_id()?,
            ca,
            replacement: None,
            servers: BTreeMap::new(),
            history: Some(History::starting_at(1, vec![generation_id()?])),
            https: BTreeMap::new(),
            https_generations: None,
            lifetimes,
        };
        cluster.change_servers(servers, &[])?;
        Ok(cluster)
    }

    pub(super) fn change_servers(&mut self, added: &[Address], removed: &[Address]) -> Result<(), Failure> {
        if let Some(unknown) = removed.iter().find(|it| self.servers.remove(it).is_none()) {
            let others = Vec::from_iter(self.servers.keys().map(Address::to_string)).join(", ");
            return Err(error(format_args!("{unknown} is not one of the cluster's servers ({others})")));
        }
        if !(1..=SERVERS_MAX).contains(&(self.servers.len() + added.len())) {
            return Err(error(format_args!("a cluster must have from 1 to {SERVERS_MAX} servers")));
        }
        for server in added {
            let is_same = |it: &Address| {
                it.bundle_name() == server.bundle_name()
                    || it.loopback().is_some_and(|ip| server.loopback() == Some(ip))
            };
            if self.servers.keys().any(is_same) {
                return Err(error(format_args!("{server} is already listed as a server")));
            }
            if self.servers.keys().any(|it| it.loopback().is_some() != server.loopback().is_some()) {
                return Err(error(
                    "either all servers or none must have loopback addresses, because other hosts cannot reach those",
                ));
            }
            self.issue_for(server)?;
        }
        self.https.retain(|server, _| self.servers.contains_key(server));
        // An even number is a step in a replacement. Removals never take a replicated store down to one copy.
        self.voters = match self.servers.len() {
            ..3 => self.voters.min(3),
            3 => 3,
            4 => self.voters.max(3),
            _ => 5,
        };
        Ok(())
    }

    /// Lists a server, with new certificates.
    pub(super) fn issue_for(&mut self, server: &Address) -> Result<(), Failure> {
        let days = self.lifetimes.certificate_days;
        self.servers.insert(server.clone(), issue(&self.ca, &self.datacenter, Some(server), days)?);
        self.issue_for_https(server)
    }

    fn issue_for_https(&mut self, server: &Address) -> Result<(), Failure> {
        let days = self.lifetimes.certificate_days.min(HTTPS_DAYS_MAX);
        self.https.insert(server.clone(), issue(&self.ca, &self.datacenter, Some(server), days)?);
        Ok(())
    }

    pub(super) fn addresses(&self) -> Vec<Address> {
        self.servers.keys().cloned().collect()
    }

    pub(super) fn renew(&mut self) -> Result<(), Failure> {
        self.client = issue(&self.ca, &self.datacenter, None, self.lifetimes.certificate_days)?;
        self.addresses().iter().try_for_each(|server| self.issue_for(server))
    }

    pub(super) fn renew_https(&mut self) -> Result<(), Failure> {
        self.addresses().iter().try_for_each(|server| self.issue_for_https(server))
    }

    pub(super) fn replace_tokens(&mut self) -> Result<(), Failure> {
        (self.operator_token, self.prometheus_token) = (random_id()?, random_id()?);
        Ok(())
    }

    pub(super) fn next_generation(&self) -> Result<u32, Failure> {
        self.generation.checked_add(1).ok_or_else(|| error("the cluster has reached its last generation"))
    }

    /// The history, which for format 1 consists of the current bundles alone.
    pub(super) fn known_history(&self) -> History {
        let ids = || self.bundles().map(|it| id_of(&it.checksum())).collect();
        self.history.clone().unwrap_or_else(|| History::starting_at(self.generation, ids()))
    }

    /// Makes this changed copy of `old` the next generation.
    pub(super) fn advance(&mut self, old: &Cluster) -> Result<(), Failure> {
        let count = old.https_generations.unwrap_or(0) + 1;
        // The client bundle needs enough of the history for clients that lag.
        let spares_clients = old.has_history()
            && (count as usize) < IDS_MAX / 2
            && Cluster { https: old.https.clone(), ..self.clone() } == *old;
        self.https_generations = spares_clients.then_some(count);
        self.generation = self.next_generation()?;
        let mut history = self.history.take().unwrap_or_else(|| old.known_history());
        history.push(generation_id()?, self.operator_token != old.operator_token || self.has_removed_ca(old));
        if old.servers.keys().any(|it| !self.servers.contains_key(it)) {
            history.servers_since = self.generation;
        }
        self.history = Some(history);
        Ok(())
    }

    pub(super) fn client_generation(&self) -> u32 {
        self.generation - self.https_generations.unwrap_or(0)
    }

    pub(super) fn has_removed_ca(&self, old: &Cluster) -> bool {
        !old.trusted_cas().all(|ca| self.trusted_cas().any(|it| it == ca))
    }

    /// Repeating the current stage changes nothing.
    pub(super) fn replace_ca(&mut self, stage: Stage) -> Result<(), Failure> {
        let generation = self.next_generation()?;
        match (stage, &mut self.replacement) {
            // The stages keep the old certificates working. Those no longer do, and no host would install them.
            (Stage::Install | Stage::Use, replacement) if has_expired(&self.ca) => {
                let installed = replacement.take().map(|it| it.other_ca).filter(|ca| days_left(ca) > 0);
                self.ca = installed.map_or_else(|| new_ca(self.lifetimes), Ok)?;
                self.renew()?;
            }
            (_, Some(current)) if current.stage == stage => {}
            (Stage::Install, None) => {
                self.replacement = Some(Replacement { stage, generation, other_ca: new_ca(self.lifetimes)? })
            }
            (Stage::Use, Some(current)) => {
                std::mem::swap(&mut self.ca, &mut current.other_ca);
                (current.stage, current.generation) = (stage, generation);
                self.renew()?;
            }
            (Stage::Remove, Some(Replacement { stage: Stage::Use, .. })) => self.replacement = None,
            _ => {
                return Err(error(format_args!(
                    "that stage is out of order. The next one is -replace-ca={}",
                    self.next_stage()
                )));
            }
        }
        Ok(())
    }

    pub(super) fn next_stage(&self) -> &'static str {
        self.replacement
            .as_ref()
            .map_or("install", |it| if it.stage == Stage::Install { "use" } else { "remove" })
    }

    pub(super) fn has_retired(&self, gossip_key: &str) -> bool {
        self.retired_gossip_keys.contains(&digest(gossip_key))
    }

    pub(super) fn set_gossip_key(&mut self, key: String) {
        let retired = &mut self.retired_gossip_keys;
        retired.insert(0, digest(&self.gossip_key));
        retired.retain(|it| *it != digest(&key));
        retired.truncate(RETIRED_MAX);
        self.gossip_key = key;
    }

    pub(super) fn trusted_cas(&self) -> impl Iterator<Item = &Issued> {
        [&self.ca].into_iter().chain(self.replacement.as_ref().map(|it| &it.other_ca))
    }

    pub(super) fn ca_file(&self) -> String {
        self.trusted_cas().map(|ca| ca.certificate.as_str()).collect()
    }

    pub(super) fn bundles(&self) -> impl Iterator<Item = Bundle> {
        let servers = self.servers.iter().map(|(server, certificate)| self.bundle(Some(server), certificate));
        servers.chain([self.bundle(None, &self.client)])
    }

    fn bundle(&self, server: Option<&Address>, identity: &Issued) -> Bundle {
        let pem = |Issued { certificate, key }: &Issued| format!("{certificate}{key}");
        let https = server.and_then(|it| self.https.get(it)).map(|it| (HTTPS_IDENTITY, pem(it)));
        let files = [(CA, self.ca_file()), (IDENTITY, pem(identity))].into_iter().chain(https);
        let generation = if server.is_some() { self.generation } else { self.client_generation() };
        Bundle {
            cluster: self.id.clone(),
            generation,
            datacenter: self.datacenter.clone(),
            servers: self.addresses(),
            voters: self.voters,
            server: server.cloned(),
            creates_store_until: (server.is_some() && self.generation == 1)
                .then(|| self.created.saturating_add(CREATION_TIME)),
            gossip_key: self.gossip_key.clone(),
            retired_gossip_keys: self.retired_gossip_keys.clone(),
            operator_token_hash: Proof::of(&self.operator_token).hash().render(),
            prometheus_token_hash: Proof::of(&self.prometheus_token).hash().render(),
            files: files.map(|(name, text)| (name.to_owned(), text)).collect(),
            history: self.history.as_ref().and_then(|it| it.before(self.generation - generation)),
        }
    }
}
