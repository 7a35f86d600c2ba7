//! Tells the operator what `init` has done, and what to do next.

use std::path::Path;

use tidings_agent_command::terminal::{Failure, Terminal};

use super::certificates::{days_left, has_expired, is_due, validity};
use super::cluster::Cluster;
use crate::bundle::CLIENT_BUNDLE;
use crate::shell_word;

pub(super) fn after_creation(
    cluster: &Cluster,
    name: &str,
    terminal: &mut Terminal<'_>,
) -> Result<(), Failure> {
    terminal.line(format_args!(
        "Created a cluster in {name}. Keep this directory secret, and keep a copy of it."
    ))?;
    print_expiry(cluster, terminal)?;
    print_setup_commands(cluster, name, terminal)?;
    let environment = shell_word(Path::new(name).join("operator.env").display());
    terminal.line(format_args!(
        "Set up the servers within 24 hours. Then, on this machine:\n  source {environment}\n  tidings doctor"
    ))
}

pub(super) fn after_change(
    old: &Cluster,
    new: &Cluster,
    name: &str,
    terminal: &mut Terminal<'_>,
) -> Result<(), Failure> {
    if has_expired(&new.ca) {
        terminal.warn("the CA has expired, and all certificates with it. Use -replace-ca=install, which replaces it in one step");
    } else if is_due(&new.ca) {
        terminal.warn(format_args!(
            "the CA expires in {} days, and all certificates with it. Use -replace-ca",
            days_left(&new.ca)
        ));
    } else if new.servers.values().chain([&new.client]).any(is_due) {
        terminal.warn("the store's certificates have expired, or will soon. Use -renew");
    }
    if new.servers.len() < new.voters.into() {
        terminal.warn(format_args!(
            "the store keeps its {} voters, but the bundles list only {}. Add a server before you take another one down",
            new.voters, new.servers.len()
        ));
    }
    if new == old {
        return terminal
            .line(format_args!("Nothing has changed. The bundles are at generation {}.", new.generation));
    }
    let with_key = if new.gossip_key == old.gossip_key { "" } else { ", with the new gossip key" };
    terminal.line(format_args!("Wrote generation {} of the bundles{with_key}.", new.generation))?;
    if old.history.is_none() {
        terminal
            .line("All bundles now have format 2. Upgrade hosts that run 0.6.0 before you install them.")?;
        if new.client == old.client {
            terminal.line(
                "The store's certificates still last a year. With -renew, they last as long as the CA.",
            )?;
        }
    }
    if new.client != old.client || new.https.iter().any(|(server, it)| old.https.get(server) != Some(it)) {
        print_expiry(new, terminal)?;
    }
    if new.client != old.client
        && days_left(&new.ca) + 1 < new.lifetimes.certificate_days.min(new.lifetimes.ca_days).into()
    {
        terminal
            .line("No certificate can outlast the CA. To get a new CA, start with -replace-ca=install.")?;
    }
    print_next_steps(old, new, name, terminal)
}

fn print_expiry(cluster: &Cluster, terminal: &mut Terminal<'_>) -> Result<(), Failure> {
    let for_store = cluster.servers.values().chain([&cluster.client, &cluster.ca]);
    let for_https =
        cluster.servers.iter().map(|(server, shared)| cluster.https.get(server).unwrap_or(shared));
    let end = |it| Some(validity(it)?.not_after.date_naive());
    let (Some(store), Some(https)) = (for_store.filter_map(end).min(), for_https.filter_map(end).min())
    else {
        return Ok(());
    };
    terminal.line(format_args!(
        "The store's certificates are valid until {store}, and the servers' HTTPS certificates until {https}."
    ))
}

fn print_setup_commands(cluster: &Cluster, name: &str, terminal: &mut Terminal<'_>) -> Result<(), Failure> {
    let is_local = cluster.servers.keys().any(|it| it.loopback().is_some());
    terminal.line(if is_local {
        "Install each bundle in its own directory:"
    } else {
        "Copy each bundle to its host, and install it there:"
    })?;
    for bundle in cluster.bundles().filter(|it| it.generation == cluster.generation) {
        let file = bundle.file_name();
        terminal.line(match bundle.server {
            _ if is_local => {
                format!("  tidings setup -dir=DIR {}", shell_word(Path::new(name).join(file).display()))
            }
            Some(server) => format!("  sudo tidings setup {file:<20} # on {server}"),
            None => format!("  sudo tidings setup {file:<20} # on every other host"),
        })?;
    }
    if cluster.client_generation() < cluster.generation {
        terminal.line(format_args!("{CLIENT_BUNDLE} has not changed."))?;
    }
    Ok(())
}

fn print_next_steps(
    old: &Cluster,
    new: &Cluster,
    name: &str,
    terminal: &mut Terminal<'_>,
) -> Result<(), Failure> {
    if new.has_removed_ca(old) || old.has_removed_ca(new) {
        terminal.line("The trusted CAs have changed. Give the new ca.pem to all HTTPS clients.")?;
    }
    if new.ca_file() != old.ca_file()
        || new.prometheus_token != old.prometheus_token
        || !new.servers.keys().eq(old.servers.keys())
    {
        terminal
            .line(format_args!("Update Prometheus from {}.", Path::new(name).join("prometheus").display()))?;
    }
    print_setup_commands(new, name, terminal)?;
    if new.operator_token != old.operator_token {
        terminal.line(
            "Until a host has its new bundle, it rejects the new tokens, including the one in operator.env.",
        )?;
    }
    if old.generation == 1 && !new.servers.keys().eq(old.servers.keys()) {
        terminal.line("These bundles create no store. If the cluster has never had one, `tidings setup` on the new server says how to allow that.")?;
    }
    if new.voters != old.voters {
        terminal.line(format_args!(
            "The store changes to {} voters once all servers have their bundles.",
            new.voters
        ))?;
    }
    for server in old.servers.keys().filter(|it| !new.servers.contains_key(it)) {
        terminal.line(format_args!(
            "Then run `sudo tidings leave` on {server} and disable its service, or `tidings force-leave NODE_NAME` if it is gone. Wipe its disk, which has the cluster's secrets. Source operator.env again."
        ))?;
    }
    if new.replacement.is_some() {
        terminal.line(format_args!(
            "Then continue with: tidings init -replace-ca={} {}",
            new.next_stage(),
            shell_word(name)
        ))?;
    }
    Ok(())
}
