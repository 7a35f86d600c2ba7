//! `init`: creates a cluster's secrets and bundles, and changes them later.

mod certificates;
mod cluster;
mod next_steps;
mod outputs;
mod recovery;
mod running;

use std::fs;
use std::path::PathBuf;

use clap::Parser;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_config::{DEFAULT_DATACENTER, read_intact_keyring};
use tidings_agent_runtime::files::create_dir;

use self::certificates::{DAYS_MAX, Lifetimes};
use self::cluster::{Cluster, Stage};
use self::outputs::CLUSTER_FILE;
use self::running::Running;
use crate::address::Address;
use crate::bundle::is_datacenter;
use crate::document::Document as _;
use crate::error;
use crate::files::{self, Access};
use crate::history::History;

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
    /// Issue new certificates for all hosts
    #[arg(long, switch = false)]
    renew: bool,
    /// Issue new HTTPS certificates, which only the servers need to install
    #[arg(long, switch = false)]
    renew_https: bool,
    /// With -servers or -renew, the longest lifetime of the hosts' certificates from now on [default: 3653]
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(1..=i64::from(DAYS_MAX)))]
    cert_days: Option<u32>,
    /// With -servers or -replace-ca=install, the lifetime of CAs from now on [default: 3653]
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(2..=i64::from(DAYS_MAX)))]
    ca_days: Option<u32>,
    /// Replace the CA in three stages: install, use and remove
    #[arg(long, value_name = "STAGE", hide_possible_values = true)]
    replace_ca: Option<Stage>,
    /// Replace the tokens of the operator and Prometheus
    #[arg(long, switch = false)]
    replace_tokens: bool,
    /// Only update the gossip key, write any missing files again, and list the hosts with an older bundle
    #[arg(long, switch = false)]
    update: bool,
    /// With -update, exit with status 1 while a host lacks its current bundle
    #[arg(long, switch = false)]
    require_installed: bool,
    /// Do not ask the servers for the gossip key, or check which bundles the hosts have
    #[arg(long, switch = false)]
    offline: bool,
    /// With -offline, take the gossip key from this copy of a host's keyring
    #[arg(long, value_name = "FILE")]
    keyring_file: Option<PathBuf>,
    /// With -offline and -keyring-file, continue an older copy of the directory from this copy of a server's installed.json.
    /// This replaces the tokens and all certificates
    #[arg(long, value_name = "FILE")]
    recover_from: Option<PathBuf>,
    #[arg(hide = true)]
    words: Vec<String>,
}

impl Flags {
    /// Whether a flag other than -update asks for a change to an existing cluster.
    fn has_change(&self) -> bool {
        !(self.add_server.is_empty() && self.remove_server.is_empty())
            || self.renew
            || self.renew_https
            || self.replace_ca.is_some()
            || self.replace_tokens
            || self.keyring_file.is_some()
            || self.recover_from.is_some()
    }

    fn usage_error(&self) -> Option<&'static str> {
        let (creates, changes) = (!self.servers.is_empty(), self.has_change() || self.update);
        let errors = [
            (
                creates && changes,
                "-servers creates a cluster, so it cannot be combined with a flag that changes one.",
            ),
            (self.cert_days.is_some() && !(creates || self.renew), "-cert-days requires -servers or -renew."),
            (
                self.ca_days.is_some() && !(creates || self.replace_ca == Some(Stage::Install)),
                "-ca-days requires -servers or -replace-ca=install.",
            ),
            (
                self.require_installed && (!self.update || self.offline || self.has_change()),
                "-require-installed requires -update, and cannot be combined with -offline or another change.",
            ),
            (
                !creates && !changes,
                "Pass -servers to create a cluster, or a flag such as -renew to change one.",
            ),
            (self.datacenter.is_some() && !creates, "-datacenter requires -servers."),
            (
                self.recover_from.is_some() && !(self.offline && self.keyring_file.is_some()),
                "-recover-from requires -offline and -keyring-file.",
            ),
            (self.keyring_file.is_some() && !self.offline, "-keyring-file requires -offline."),
        ];
        errors.into_iter().find_map(|(applies, message)| applies.then_some(message))
    }

    fn lifetimes(&self, current: Lifetimes) -> Lifetimes {
        Lifetimes {
            certificate_days: self.cert_days.unwrap_or(current.certificate_days),
            ca_days: self.ca_days.unwrap_or(current.ca_days),
        }
    }
}

/// # Errors
/// The flags or the directory are invalid, the change would be unsafe, or a host lacks a bundle that is required.
pub async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let usage = |message| Err(Failure::Usage(Some(message)));
    let [name] = &flags.words[..] else {
        return usage("Specify exactly one directory. Separate servers with commas, without spaces.");
    };
    if let Some(message) = flags.usage_error() {
        return usage(message);
    }
    // In the commands that are printed, the name must not look like a flag.
    let name = if name.starts_with('-') { format!("./{name}") } else { name.clone() };
    match flags.servers.is_empty() {
        false => create(&flags, &name, terminal).map(|()| 0),
        true => change(&flags, &name, terminal).await.map(|()| 0),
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
    let cluster =
        Cluster::new(datacenter, &addresses(&flags.servers)?, flags.lifetimes(Lifetimes::default()))?;
    let dir = files::absolute(name)?;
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
    next_steps::after_creation(&cluster, name, terminal)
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
    let mut new = changed(old.clone(), flags, terminal)?;
    let running = if flags.offline { None } else { Some(Running::read(&old).await?) };
    if let Some(running) = &running {
        running.check(&old, &new, terminal)?;
        let key = running.gossip_key()?;
        if new.has_retired(&key) {
            terminal.warn("the cluster has gone back to a gossip key that it had retired. If that key may have leaked, run `tidings keys -rotate` and `tidings init -update`");
        }
        new.set_gossip_key(key);
    }
    if new != old {
        new.advance(&old)?;
    }
    new.validate().context("Error in the new cluster file")?;
    outputs::write(&dir, &new, terminal)?;
    if flags.offline && flags.keyring_file.is_none() {
        terminal.warn("the gossip key was not checked. If you have rotated it, new hosts cannot join until you run `tidings init -update`");
    }
    next_steps::after_change(&old, &new, name, terminal)?;
    match running {
        Some(running) if flags.require_installed => require_installed(&running, &new, terminal),
        Some(running) if new == old => {
            running.lag(&new).iter().for_each(|line| terminal.warn(line));
            Ok(())
        }
        _ => Ok(()),
    }
}

fn require_installed(
    running: &Running,
    cluster: &Cluster,
    terminal: &mut Terminal<'_>,
) -> Result<(), Failure> {
    running.warn_of_unchecked_hosts("the generation", terminal);
    let has_retired_secret = cluster.history.as_ref().is_some_and(History::has_just_retired_secret);
    match (&running.lag(cluster)[..], running.left_hosts()) {
        // Hosts leave all the time, so they count only when it matters.
        ([], Some(hosts)) if has_retired_secret => Err(error(format_args!(
            "generation {} replaces the tokens or the CA, and hosts that have left may still have the old ones: {hosts}. Run \
             `tidings setup` there, or remove those that will not return with `tidings force-leave -prune`",
            cluster.generation
        ))),
        ([], _) => terminal.line("Every member with a bundle has the current one."),
        (lag, _) => Err(error(format_args!(
            "{}. Run `tidings setup` with the current bundles, or remove hosts that are gone with `tidings force-leave`",
            lag.join(", and ")
        ))),
    }
}

fn changed(mut cluster: Cluster, flags: &Flags, terminal: &mut Terminal<'_>) -> Result<Cluster, Failure> {
    if flags.ca_days.is_some()
        && cluster.replacement.is_some()
        && flags.lifetimes(cluster.lifetimes) != cluster.lifetimes
    {
        return Err(error(
            "the new CA exists already, so -ca-days cannot apply to it. Finish this replacement first",
        ));
    }
    cluster.lifetimes = flags.lifetimes(cluster.lifetimes);
    let keyring = flags.keyring_file.as_deref().map(read_intact_keyring).transpose();
    let primary = keyring.context("Error reading -keyring-file")?.map(|mut keys| keys.swap_remove(0));
    if let (Some(path), Some(key)) = (&flags.recover_from, &primary) {
        recovery::continue_from(&mut cluster, path, key, terminal)?;
    }
    flags.replace_ca.map(|stage| cluster.replace_ca(stage)).transpose()?;
    cluster.change_servers(&addresses(&flags.add_server)?, &addresses(&flags.remove_server)?)?;
    if flags.renew {
        cluster.renew()?;
    }
    if flags.renew_https {
        cluster.renew_https()?;
    }
    if flags.replace_tokens {
        cluster.replace_tokens()?;
    }
    if let Some(primary) = primary {
        if cluster.has_retired(&primary) {
            return Err(error(
                "-keyring-file has a key that this cluster has retired. Use the keyring of a host that has the latest key, or \
                 leave out -offline. If all hosts have gone back to that key, run `tidings keys -rotate` on one of them first",
            ));
        }
        cluster.set_gossip_key(primary);
    }
    Ok(cluster)
}
