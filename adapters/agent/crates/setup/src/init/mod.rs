//! `init`: creates a cluster's secrets and bundles, and changes them later.

mod cluster;
mod outputs;
mod running;

use std::fs;
use std::path::{Path, PathBuf};

use clap::Parser;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_config::{DEFAULT_DATACENTER, read_intact_keyring};
use tidings_agent_runtime::files::create_dir;

use self::cluster::{CERTIFICATE_DAYS, Cluster, Stage, days_left};
use self::outputs::CLUSTER_FILE;
use self::running::Running;
use crate::address::Address;
use crate::bundle::is_datacenter;
use crate::document::Document as _;
use crate::files::{self, Access};
use crate::{error, shell_word};

#[derive(Debug, Parser)]
#[command(
    about = "Creates the secrets of a new cluster in DIR, with a bundle for each server and one for all other\n  \
             hosts. Install the bundles with `tidings setup`. Keep DIR secret, and keep a copy of it.\n\n  \
             Without -servers, changes the cluster in DIR and writes the next generation of its bundles. The\n  \
             command first asks the servers over HTTPS for the current gossip key.",
    override_usage = "tidings init [options] DIR"
)]
pub struct Flags {
    /// Create a cluster with these one, three or five servers: IP addresses or DNS names, separated by commas
    #[arg(long, value_name = "HOSTS")]
    servers: Vec<String>,
    /// With -servers, the name of the datacenter [default: dc1]
    #[arg(long, value_name = "NAME")]
    datacenter: Option<String>,
    /// Add servers, separated by commas; repeatable
    #[arg(long, value_name = "HOSTS")]
    add_server: Vec<String>,
    /// Remove servers from the bundles, separated by commas; repeatable
    #[arg(long, value_name = "HOSTS")]
    remove_server: Vec<String>,
    /// Issue new certificates, which are valid for one year
    #[arg(long, switch = false)]
    renew: bool,
    /// Replace the CA in three stages: install, use and remove
    #[arg(long, value_name = "STAGE", hide_possible_values = true)]
    replace_ca: Option<Stage>,
    /// Replace the tokens of the operator and Prometheus
    #[arg(long, switch = false)]
    replace_tokens: bool,
    /// Only update the gossip key, write any missing files again, and list the hosts with an older bundle
    #[arg(long, switch = false)]
    update: bool,
    /// Do not ask the servers for the gossip key, or check which bundles the hosts have
    #[arg(long, switch = false)]
    offline: bool,
    /// With -offline, take the gossip key from this copy of a host's keyring
    #[arg(long, value_name = "FILE")]
    keyring_file: Option<PathBuf>,
    #[arg(hide = true)]
    words: Vec<String>,
}

/// # Errors
/// The flags or the directory are invalid, or the change would be unsafe.
pub async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let usage = |message| Err(Failure::Usage(Some(message)));
    let [name] = &flags.words[..] else {
        return usage("Specify exactly one directory. Separate servers with commas, without spaces.");
    };
    let is_change = !(flags.add_server.is_empty() && flags.remove_server.is_empty())
        || flags.renew
        || flags.replace_ca.is_some()
        || flags.replace_tokens
        || flags.update
        || flags.keyring_file.is_some();
    match (!flags.servers.is_empty(), is_change) {
        (true, true) => {
            usage("-servers creates a cluster, so it cannot be combined with a flag that changes one.")
        }
        (false, false) => usage("Pass -servers to create a cluster, or a flag such as -renew to change one."),
        (true, _) => create(&flags, name, terminal).map(|()| 0),
        _ if flags.datacenter.is_some() => usage("-datacenter requires -servers."),
        _ if flags.keyring_file.is_some() && !flags.offline => usage("-keyring-file requires -offline."),
        _ => change(&flags, name, terminal).await.map(|()| 0),
    }
}

fn addresses(lists: &[String]) -> Result<Vec<Address>, Failure> {
    lists.iter().flat_map(|list| list.split(',')).map(|text| text.parse().map_err(error)).collect()
}

fn create(flags: &Flags, name: &str, terminal: &mut Terminal<'_>) -> Result<(), Failure> {
    let datacenter = flags.datacenter.as_deref().unwrap_or(DEFAULT_DATACENTER).to_ascii_lowercase();
    if !is_datacenter(&datacenter) {
        return Err(error("-datacenter must be a DNS label: up to 63 letters, digits, '-' and '_'"));
    }
    let (cluster, dir) = (Cluster::new(datacenter, &addresses(&flags.servers)?)?, files::absolute(name)?);
    create_dir(&dir).map_err(files::failed("mkdir", &dir))?;
    let (_lock, file) = (files::lock(&dir)?, dir.join(CLUSTER_FILE));
    if file.exists() {
        return Err(error(format_args!(
            "{name} already has a cluster, which was left unchanged. To change it, use a flag such as -add-server or \
             -update in place of -servers"
        )));
    }
    if fs::read_dir(&dir)
        .map_err(files::failed("open", &dir))?
        .flatten()
        .any(|it| it.path() != files::temporary(&file))
    {
        return Err(error(format_args!("{name} is not empty. Choose a new directory")));
    }
    Access::PRIVATE.make_dir(&dir)?;
    outputs::write(&dir, &cluster, terminal)?;
    terminal.line(format_args!(
        "Created a cluster in {name}. Keep this directory secret, and keep a copy of it."
    ))?;
    print_setup_commands(&cluster, name, terminal)?;
    let environment = shell_word(Path::new(name).join("operator.env").display());
    terminal.line(format_args!(
        "Set up the servers within 24 hours. Then, on this machine:\n  source {environment}\n  tidings doctor"
    ))
}

fn print_setup_commands(cluster: &Cluster, name: &str, terminal: &mut Terminal<'_>) -> Result<(), Failure> {
    let is_local = cluster.servers.keys().any(|it| it.loopback().is_some());
    terminal.line(if is_local {
        "Install each bundle in its own directory:"
    } else {
        "Copy each bundle to its host, and install it there:"
    })?;
    for bundle in cluster.bundles() {
        let file = bundle.file_name();
        terminal.line(match bundle.server {
            _ if is_local => {
                format!("  tidings setup -dir=DIR {}", shell_word(Path::new(name).join(file).display()))
            }
            Some(server) => format!("  sudo tidings setup {file:<20} # on {server}"),
            None => format!("  sudo tidings setup {file:<20} # on every other host"),
        })?;
    }
    Ok(())
}

async fn change(flags: &Flags, name: &str, terminal: &mut Terminal<'_>) -> Result<(), Failure> {
    let dir = files::absolute(name)?;
    let (_lock, file) = (files::lock(&dir)?, dir.join(CLUSTER_FILE));
    let old = Cluster::load(&file).context(&format!("Error reading {}", file.display()))?;
    let old = old.ok_or_else(|| {
        error(format_args!(
            "{name} has no {CLUSTER_FILE}. Pass the directory that `tidings init -servers` created"
        ))
    })?;
    let mut new = changed(old.clone(), flags)?;
    if !flags.offline {
        let running = Running::read(&old).await?;
        running.check(&old, &new, terminal)?;
        new.set_gossip_key(running.gossip_key()?);
    }
    if new != old {
        new.generation = old.next_generation()?;
    }
    new.validate().context("Error in the new cluster file")?;
    outputs::write(&dir, &new, terminal)?;
    if flags.offline && flags.keyring_file.is_none() {
        terminal.warn("the gossip key was not checked. If you have rotated it, new hosts cannot join until you run `tidings init -update`");
    }
    if days_left(&new.ca) < CERTIFICATE_DAYS.into() {
        terminal.warn(format_args!(
            "the CA expires in {} days, and all certificates with it. Use -replace-ca",
            days_left(&new.ca).max(0)
        ));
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
    print_next_steps(&old, &new, name, terminal)
}

fn changed(mut cluster: Cluster, flags: &Flags) -> Result<Cluster, Failure> {
    flags.replace_ca.map(|stage| cluster.replace_ca(stage)).transpose()?;
    cluster.change_servers(&addresses(&flags.add_server)?, &addresses(&flags.remove_server)?)?;
    if flags.renew {
        cluster.renew()?;
    }
    if flags.replace_tokens {
        cluster.replace_tokens()?;
    }
    if let Some(path) = &flags.keyring_file {
        let primary = read_intact_keyring(path).context("Error reading -keyring-file")?.swap_remove(0);
        if cluster.has_retired(&primary) {
            return Err(error(
                "-keyring-file has a key that this cluster has retired. Use the keyring of a host that has the latest key, or leave out -offline",
            ));
        }
        cluster.set_gossip_key(primary);
    }
    Ok(cluster)
}

fn print_next_steps(
    old: &Cluster,
    new: &Cluster,
    name: &str,
    terminal: &mut Terminal<'_>,
) -> Result<(), Failure> {
    if !new.trusted_cas().all(|ca| old.trusted_cas().any(|it| it == ca))
        || new.trusted_cas().count() < old.trusted_cas().count()
    {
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
            "Then run `sudo tidings leave` on {server} and disable its service, or `tidings force-leave NODE_NAME` if it is gone. Source operator.env again."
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
