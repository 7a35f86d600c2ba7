//! `migrate verify`: compares the data of the two systems, and what the two agents of this host do.

mod agent;
mod checklist;
mod cluster;
mod data;
mod dns;
mod hosts;
mod tokenless;
mod tokens;

use std::time::Duration;

use clap::Parser;
use tidings_agent_access::{Level, Resource};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Failure, Terminal, no_words};
use tidings_agent_runtime::util::duration;
use tokio::time::{Instant, sleep};

use self::agent::Description;
use self::checklist::{Checklist, Outcome, Subject};
use self::data::Names;
use self::tokenless::Clients;
use super::agents::{AgentFlags, Agents, Need};
use super::api::ApiError;
use super::key_state::{KeyState, RECORDS, Selection};
use super::report::Report;
use super::tenancy;
use crate::cli::kv;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The delay after a round that compared tokens. They change only when an operator acts.
const TOKEN_RETRY_DELAY: Duration = Duration::from_secs(15);
const ERROR_RETRY_DELAY: Duration = Duration::from_secs(2);

#[derive(Debug, Parser)]
#[command(
    about = "Compares the catalogs, tokens, KV keys, gossip keys and failure tolerance of Consul and Tidings,\n  \
             and the lookups and watches of this host's two agents. Run it on every host; each run records\n  \
             its result, and lists the hosts that are left. Exits with status 2 if there are problems.",
    override_usage = "tidings migrate verify [options]"
)]
pub(crate) struct Flags {
    /// Check that Consul can be stopped: unchecked hosts, copies, locks in Consul, and missing watches and
    /// node checks are problems too
    #[arg(long = "final", switch = false)]
    is_final: bool,
    /// Compare tokens and their permissions
    #[arg(long, switch = true)]
    acls: bool,
    /// Compare KV keys
    #[arg(long, switch = true)]
    keys: bool,
    /// Compare only the KV keys with this prefix
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<String>,
    /// Leave out a check: http, dns, watches, doctor, gossip-keys, failure-tolerance or namespaces; can be
    /// repeated
    #[arg(long, value_name = "CHECK", value_parser = Subject::skippable)]
    skip: Vec<Subject>,
    /// Accept that this host has not been checked; can be repeated
    #[arg(long, value_name = "NAME")]
    skip_host: Vec<String>,
    /// How long to keep comparing while there are problems
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = duration::parse)]
    wait: Duration,
    #[command(flatten)]
    agents: AgentFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(mut flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let format = flags.agents.web.format()?;
    if flags.prefix.is_some() && !flags.keys {
        return Err(Failure::Usage(Some("-prefix cannot be combined with -keys=false.")));
    }
    flags.skip_host = flags.skip_host.iter().map(|name| name.to_lowercase()).collect();
    let prefix = kv::key(flags.prefix.as_deref().unwrap_or_default());
    let mut needs = Need::CATALOG.to_vec();
    if flags.keys {
        needs.extend([prefix, RECORDS].map(|prefix| Need::All(Level::Read, Resource::Key, prefix)));
    }
    let agents = Agents::connect(&flags.agents, &needs, terminal).await?;
    let clients = Clients::new(&flags.agents, terminal)?;
    let mut skipped = flags.skip.clone();
    skipped.extend((!flags.keys).then_some(Subject::Keys));
    skipped.extend((!flags.acls || agents.setup.loses_acls()).then_some(Subject::Tokens));
    let verifier = Verifier { flags: &flags, skipped, prefix, agents, clients, started: Instant::now() };
    let mut shown = 0;
    loop {
        let Round { report, retry_delay } = match Box::pin(verifier.round(terminal)).await {
            // New replicas need some time to create the store.
            Err(error) if error.is_transient && !verifier.time_left().is_zero() => {
                terminal.warn(format_args!("{error}; retrying"));
                sleep(ERROR_RETRY_DELAY.min(verifier.time_left())).await;
                continue;
            }
            round => round?,
        };
        let count = report.problems.len();
        let Some(delay) = retry_delay.filter(|_| count > 0) else {
            return report.print("Problem", format, terminal);
        };
        if std::mem::replace(&mut shown, count) != count {
            let _ = writeln!(terminal.stderr, "Waiting; problems left: {count}");
        }
        sleep(delay.min(verifier.time_left())).await;
    }
}

struct Verifier<'a> {
    flags: &'a Flags,
    skipped: Vec<Subject>,
    prefix: &'a str,
    agents: Agents,
    clients: Clients,
    started: Instant,
}

struct Round {
    report: Report,
    /// `None` if the time for `-wait` is up.
    retry_delay: Option<Duration>,
}

impl Verifier<'_> {
    fn time_left(&self) -> Duration {
        self.flags.wait.saturating_sub(self.started.elapsed())
    }

    async fn round(&self, terminal: &mut Terminal<'_>) -> Result<Round, ApiError> {
        let Verifier { flags, agents, .. } = self;
        // First, so that a restart during the checks makes their record outdated.
        let hosts = hosts::read_hosts(agents).await?;
        if let Some(name) = flags.skip_host.iter().find(|name| !hosts.contains_key(*name)) {
            return Err(agents
                .tidings
                .error(format!("-skip-host: neither cluster has a member named {name:?}")));
        }
        let both = [agents.consul.get("agent/self").await?, agents.tidings.get("agent/self").await?];
        let mut list = Checklist::new(flags.is_final, &self.skipped);
        let catalog = data::compare_catalogs(agents, &mut list, terminal).await?;
        let keys = self.keys(&mut list, terminal).await?;
        let own = self.local_host(&both, &catalog.names, &mut list).await;
        list.run(Subject::Doctor, agent::doctor(agents)).await;
        list.run(Subject::GossipKeys, cluster::gossip_keys(agents, &both)).await;
        list.run(Subject::FailureTolerance, cluster::failure_tolerance(agents)).await;
        let namespaces = async {
            let others = tenancy::left_behind(&agents.consul).await?;
            Ok(Outcome::compared(
                format!("namespaces and partitions besides the default: {}", others.len()),
                others,
            ))
        };
        list.run(Subject::Namespaces, namespaces).await;
        let is_last = self.time_left().is_zero();
        let mut delay = RETRY_DELAY;
        // Each token takes a request, so tokens are compared only in a round that could end the command.
        if (is_last || list.report.problems.is_empty()) && self.tokens(&mut list, terminal).await? {
            delay = TOKEN_RETRY_DELAY;
        }
        if let Some((name, host)) = own.as_ref().and_then(|name| hosts.get_key_value(name)) {
            hosts::record(&agents.tidings, name, host, &mut list).await;
        }
        hosts::review(&agents.tidings, &hosts, own.as_deref(), &flags.skip_host, &mut list).await;
        let counts =
            format!("compared instances: {}, queries: {}, keys: {keys}", catalog.instances, catalog.queries);
        Ok(Round { report: list.finish(&counts), retry_delay: (!is_last).then_some(delay) })
    }

    /// Returns the number of keys that were compared.
    async fn keys(&self, list: &mut Checklist<'_>, terminal: &mut Terminal<'_>) -> Result<usize, ApiError> {
        if !list.wants(Subject::Keys) {
            return Ok(0);
        }
        let keys = Selection::all(self.prefix);
        let state = self.agents.tidings.store.wait(terminal, KeyState::read(&self.agents, &keys)).await?;
        data::compare_keys(&state, list);
        if !self.prefix.is_empty() {
            list.not_checked(Subject::Keys, &format!("those outside -prefix={}", self.prefix));
        }
        Ok(state.consul.len())
    }

    /// Returns whether tokens were read.
    async fn tokens(&self, list: &mut Checklist<'_>, terminal: &mut Terminal<'_>) -> Result<bool, ApiError> {
        let setup = &self.agents.setup;
        if setup.loses_acls() {
            list.not_checked(
                Subject::Tokens,
                "-allow-no-acls, which also lets lookups show more than in Consul",
            );
        } else if !list.wants(Subject::Tokens) {
            return Ok(false);
        } else if setup.both_have_acls() {
            list.add(Subject::Tokens, tokens::compare(&self.agents, terminal).await?);
        } else {
            list.add(Subject::Tokens, Outcome::Absent("Consul has no ACLs"));
        }
        Ok(setup.both_have_acls())
    }

    /// Runs the checks that need both agents on this host. Returns the host's lowercase name, if they are.
    async fn local_host(
        &self,
        both: &[Description; 2],
        names: &Names,
        list: &mut Checklist<'_>,
    ) -> Option<String> {
        let (agents, [consul, tidings]) = (&self.agents, both);
        let [name, other] = [consul, tidings].map(|it| it.config.node_name.to_lowercase());
        let obstacle = if name != other {
            Some("the two agents have different node names")
        } else if !consul.is_here(&agents.consul).await || !tidings.is_here(&agents.tidings).await {
            Some("the agents are not on this host")
        } else {
            None
        };
        if let Some(obstacle) = obstacle {
            for subject in [Subject::Http, Subject::Dns, Subject::Watches] {
                list.not_checked(subject, obstacle);
            }
            return None;
        }
        let accepts_more = agents.setup.loses_acls();
        list.run(Subject::Http, self.clients.compare(agents, names, accepts_more)).await;
        list.run(Subject::Dns, async { Ok(dns::compare(both, names, accepts_more).await) }).await;
        list.run(Subject::Watches, async { Ok(agent::watches(both)) }).await;
        Some(name)
    }
}
