//! Reads the gossip key and the hosts' generations from the running cluster, over its HTTPS API.

use std::collections::BTreeMap;
use std::time::Duration;

use http::header::AUTHORIZATION;
use http::{HeaderValue, Method, StatusCode};
use rustls::RootCertStore;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use thiserror::Error;
use tidings_agent_api::control_api::KeyReport;
use tidings_agent_api::control_api::examine::bundles::Stamp;
use tidings_agent_api::control_api::store_status::StoreStatus;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_net::http::{Client, HttpError};
use tidings_net::tls::Security;

use super::cluster::Cluster;
use crate::error;

const NODES: &str = "/v1/catalog/nodes";
const RESPONSE_MAX: usize = 64 << 20;
const CATALOG_TIMEOUT: Duration = Duration::from_secs(5);
/// The server waits for all members.
const KEYS_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of hosts that a message names.
const LISTED_MAX: usize = 10;

#[derive(Debug, Error)]
enum ServerError {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(
        "it rejects this directory's operator token. Either it lacks the latest bundle, or this is an older copy of the directory"
    )]
    Token,
    #[error("it responds with status {0}")]
    Status(StatusCode),
    #[error("its response is invalid")]
    Invalid,
    #[error("it reaches only {0} of the {1} members")]
    CutOff(usize, usize),
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Node {
    node: String,
    meta: Option<BTreeMap<String, String>>,
}

impl Node {
    fn stamp(&self) -> Option<Stamp> {
        Stamp::read(|key| self.meta.as_ref()?.get(key).map(String::as_str))
    }
}

/// The names of the hosts whose bundle matches, if there are any.
fn hosts(nodes: &[Node], matches: impl Fn(Option<Stamp>) -> bool) -> Option<String> {
    listed(&Vec::from_iter(nodes.iter().filter(|it| matches(it.stamp())).map(|it| &*it.node)))
}

/// Whether a host has a bundle that this directory did not write.
fn is_from_other_copy(stamp: &Stamp, cluster: &Cluster) -> bool {
    let is_known = |id: &String| cluster.history.as_ref().is_some_and(|it| it.contains(id));
    stamp.generation > cluster.generation || !stamp.id.as_ref().is_none_or(is_known)
}

/// Fails if the cluster follows another copy of the directory. A stray client must not block this copy forever.
fn check_copy(nodes: &[Node], cluster: &Cluster) -> Result<(), Failure> {
    let (generation, way_out) = (
        cluster.generation,
        "Use the latest copy of the directory. If that is lost, continue from a server's record with -offline -recover-from",
    );
    if let Some(hosts) = hosts(nodes, |it| it.is_some_and(|it| it.generation > generation)) {
        return Err(error(format_args!(
            "this directory is at generation {generation}, but a later one is installed on {hosts}. {way_out}"
        )));
    }
    let is_foreign_server = |it: Stamp| it.servers_since.is_some() && is_from_other_copy(&it, cluster);
    match hosts(nodes, |it| it.is_some_and(is_foreign_server)) {
        Some(hosts) => {
            Err(error(format_args!("another copy of this directory wrote the bundle on {hosts}. {way_out}")))
        }
        None => Ok(()),
    }
}

#[derive(Deserialize)]
struct Members {
    members: Vec<Member>,
}

#[derive(Deserialize)]
struct Member {
    name: String,
}

fn listed(names: &[&str]) -> Option<String> {
    match names.len() {
        0 => None,
        1..=LISTED_MAX => Some(names.join(", ")),
        count => Some(format!("{} and {} more", names[..LISTED_MAX].join(", "), count - LISTED_MAX)),
    }
}

/// What one server knows.
pub(super) struct Running {
    /// Includes those that have failed.
    nodes: Vec<Node>,
    left: Members,
    keys: KeyReport,
    store: StoreStatus,
}

async fn call<T: DeserializeOwned>(
    client: &Client,
    method: Method,
    path: &str,
    limit: Duration,
) -> Result<T, ServerError> {
    let reply = client.send(method, path, "", limit).await?;
    match reply.status {
        StatusCode::OK => serde_json::from_slice(&reply.body).map_err(|_| ServerError::Invalid),
        StatusCode::FORBIDDEN => Err(ServerError::Token),
        status => Err(ServerError::Status(status)),
    }
}

impl Running {
    /// Asks each server in turn.
    pub(super) async fn read(cluster: &Cluster) -> Result<Running, Failure> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(cluster.trusted_cas().flat_map(|ca| ca.chain()).flatten());
        let token =
            HeaderValue::try_from(format!("Bearer {}", cluster.operator_token)).context("Invalid token")?;
        let mut failures = String::new();
        for server in cluster.servers.keys() {
            let anonymous = || {
                Client::new(server.https(), Some(Security { ca: None, identity: None }), RESPONSE_MAX)
                    .with_roots(roots.clone())
            };
            let client = anonymous().with_header(AUTHORIZATION, token.clone());
            let failure = match Running::ask(&client, cluster.voters.into()).await {
                Ok(running) => return Ok(running),
                Err(failure) => failure,
            };
            // By default, anyone may read which bundles the hosts have, and that tells which side has the old token.
            if matches!(failure, ServerError::Token)
                && let Ok(nodes) = call::<Vec<Node>>(&anonymous(), Method::GET, NODES, CATALOG_TIMEOUT).await
            {
                check_copy(&nodes, cluster)?;
            }
            failures += &format!("\n  {server}: {failure}");
        }
        Err(Failure::Hinted(
            format!(
                "Error: nothing was changed, because no server can confirm the cluster's gossip key and bundles:{failures}"
            ),
            "make sure that this is the latest copy of the directory. To continue without these checks, for example after \
             the HTTPS certificates have expired, pass -offline. If you have rotated the gossip key since the last change, \
             also pass -keyring-file with a copy of a host's /var/lib/tidings/keyring",
        ))
    }

    async fn ask(client: &Client, voters: usize) -> Result<Running, ServerError> {
        let nodes: Vec<Node> = call(client, Method::GET, NODES, CATALOG_TIMEOUT).await?;
        let keys: KeyReport = call(client, Method::POST, "/v1/control/list-keys", KEYS_TIMEOUT).await?;
        // A server that has missed a rotation is alone, and would report the retired key.
        if keys.num_resp <= voters / 2 {
            return Err(ServerError::CutOff(keys.num_resp, nodes.len().max(voters)));
        }
        let left = call(client, Method::GET, "/v1/control/members?status=left", CATALOG_TIMEOUT).await?;
        let store = call(client, Method::GET, "/v1/control/store-status", KEYS_TIMEOUT).await?;
        Ok(Running { nodes, left, keys, store })
    }

    pub(super) fn gossip_key(&self) -> Result<String, Failure> {
        match Vec::from_iter(self.keys.primary_keys.keys())[..] {
            [key] => Ok(key.clone()),
            _ => Err(error(
                "the members use different gossip keys. Finish the rotation with `tidings keys -rotate`, and try again",
            )),
        }
    }

    /// Checks that the change from `old` to `new` would cut off no host.
    pub(super) fn check(
        &self,
        old: &Cluster,
        new: &Cluster,
        terminal: &mut Terminal<'_>,
    ) -> Result<(), Failure> {
        check_copy(&self.nodes, old)?;
        let Some(needed) =
            old.replacement.as_ref().filter(|_| old.replacement != new.replacement).map(|it| it.generation)
        else {
            return Ok(());
        };
        let lacks_stage = |it: Stamp| it.generation < needed || is_from_other_copy(&it, old);
        if let Some(hosts) = hosts(&self.nodes, |it| it.is_some_and(lacks_stage)) {
            return Err(error(format_args!(
                "the previous stage (generation {needed}) is not in effect on {hosts}. Run `tidings setup` with the current \
                 bundle there, or remove hosts that are gone with `tidings force-leave`"
            )));
        }
        self.warn_of_unchecked_hosts("the previous stage", terminal);
        Ok(())
    }

    /// Nobody knows which bundle these have.
    pub(super) fn left_hosts(&self) -> Option<String> {
        listed(&Vec::from_iter(self.left.members.iter().map(|it| &*it.name)))
    }

    pub(super) fn warn_of_unchecked_hosts(&self, what: &str, terminal: &mut Terminal<'_>) {
        if let Some(hosts) = self.left_hosts() {
            terminal.warn(format_args!(
                "these hosts have left. If they return without the latest bundle, they may be unable to use the store, and may \
                 accept replaced tokens: {hosts}"
            ));
        }
        if let Some(hosts) = hosts(&self.nodes, |it| it.is_none()) {
            terminal.warn(format_args!("cannot check {what} on hosts without a bundle: {hosts}"));
        }
    }

    /// What keeps the cluster from running its current bundles everywhere.
    pub(super) fn lag(&self, cluster: &Cluster) -> Vec<String> {
        let is_foreign = |it: &Stamp| is_from_other_copy(it, cluster);
        let is_behind = |it: &Stamp| {
            // A server in format 1 looks like a client, but then the clients' generation is later than its own too.
            let current =
                if it.servers_since.is_some() { cluster.generation } else { cluster.client_generation() };
            it.generation < current && !is_foreign(it)
        };
        let behind = hosts(&self.nodes, |it| it.as_ref().is_some_and(is_behind));
        let foreign = hosts(&self.nodes, |it| it.as_ref().is_some_and(is_foreign));
        let (running, listed) = (self.store.responding_servers(), cluster.servers.len());
        let lines = [
            behind.map(|hosts| format!("generation {} is not installed on {hosts}", cluster.generation)),
            foreign.map(|hosts| format!("another copy of this directory wrote the bundle on {hosts}")),
            (running < listed)
                .then(|| format!("only {running} of the {listed} servers in the bundles respond")),
        ];
        lines.into_iter().flatten().collect()
    }
}
