//! `init -recover-from`: continues an older copy of the cluster's directory after the latest one is lost.
//!
//! The copy cannot know which of its secrets have been replaced since, so it keeps only those that a host still uses.

use std::fs::File;
use std::path::Path;

use tidings_agent_command::terminal::{Context as _, Failure, Terminal};

use super::certificates::{days_left, new_ca};
use super::cluster::Cluster;
use crate::bundle::RETIRED_MAX;
use crate::document::{Document as _, DocumentError};
use crate::error;
use crate::files::digest;
use crate::setup::record::{Record, ca_digests};

/// Makes the next generation a successor of the bundle in a host's record. The caller sets the gossip key.
pub(super) fn continue_from(
    cluster: &mut Cluster,
    path: &Path,
    gossip_key: &str,
    terminal: &mut Terminal<'_>,
) -> Result<(), Failure> {
    let record = File::open(path).map_err(DocumentError::from).and_then(|mut file| Record::read(&mut file));
    let record = record.context("Error reading -recover-from")?;
    if record.cluster != cluster.id {
        return Err(error("-recover-from has the record of another cluster's host"));
    }
    let (mut history, host) = (cluster.known_history(), record.known_history());
    // What a host says must not replace what this directory knows better.
    if history.contains(host.id()) || record.source.is_none() && history.is_untracked(record.generation) {
        return Err(error(format_args!(
            "there is nothing to recover, because this directory already has that host's generation {}. If another host \
             rejects the bundles, use the record of that host",
            record.generation
        )));
    }
    cluster.generation = cluster.generation.max(record.generation);
    history.merge(&host);
    history.servers_since = cluster.next_generation()?;
    cluster.history = Some(history);
    retire_gossip_keys(cluster, &record, gossip_key);
    keep_or_replace_ca(cluster, &record, terminal)?;
    cluster.replace_tokens()?;
    match &record.source {
        Some(source) => {
            (cluster.servers, cluster.https) = Default::default();
            source.servers.iter().try_for_each(|server| cluster.issue_for(server))?;
            cluster.voters = source.voters;
        }
        None => terminal.warn(
            "a record from 0.6.0 does not list the servers. If they have changed since this copy, correct them with \
             -add-server and -remove-server before you install the bundles",
        ),
    }
    if cluster.lifetimes.is_default() {
        terminal.warn("this copy has the default lifetimes. If you chose shorter ones after it was made, run `tidings init -offline -renew -cert-days=DAYS` before you install the bundles");
    }
    cluster.renew()
}

/// Adds the keys that the host knows to be retired, and the key of its bundle if that has been replaced by `current`.
fn retire_gossip_keys(cluster: &mut Cluster, record: &Record, current: &str) {
    let of_bundle = record.source.as_ref().map(|it| &it.gossip_key);
    let mut retired = Vec::from_iter(of_bundle.filter(|it| **it != digest(current)).cloned());
    // The cluster may have gone back to a key that this copy has retired.
    for key in record.retired_gossip_keys.iter().chain(&cluster.retired_gossip_keys) {
        if !retired.contains(key) && of_bundle != Some(key) {
            retired.push(key.clone());
        }
    }
    retired.truncate(RETIRED_MAX);
    cluster.retired_gossip_keys = retired;
}

fn keep_or_replace_ca(
    cluster: &mut Cluster,
    record: &Record,
    terminal: &mut Terminal<'_>,
) -> Result<(), Failure> {
    let own = ca_digests(&cluster.ca_file())?;
    let signer = cluster.trusted_cas().zip(&own).find(|(ca, it)| **it == record.cas[0] && days_left(ca) > 0);
    match signer.map(|(ca, _)| ca.clone()) {
        Some(_) if own == record.cas => {
            let generation = cluster.next_generation()?;
            cluster.replacement.iter_mut().for_each(|it| it.generation = generation);
        }
        Some(ca) => {
            (cluster.ca, cluster.replacement) = (ca, None);
            terminal.warn("the bundles trust only the CA that signs the hosts' certificates. If a replacement of that CA was under way, start it again");
        }
        None => {
            (cluster.ca, cluster.replacement) = (new_ca(cluster.lifetimes)?, None);
            terminal.warn(
                "this copy cannot sign with the hosts' CA, so the bundles have a new one. Install them on all servers at \
                 once, and then on the clients. Lookups go on, but a host cannot use the store until then, and warns that it cannot verify the servers",
            );
        }
    }
    Ok(())
}
