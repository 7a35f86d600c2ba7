//! `migrate verify`: compares the two systems.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Parser;
use tokio::time::{Instant, sleep};

use super::agents::{AgentFlags, Agents, Need};
use super::api::{ApiError, System};
use super::catalog::{CatalogNode, read_nodes, read_queries};
use super::instance::{Check, Instance, worst};
use super::key_state::{KeyState, RECORDS};
use super::report::Report;
use super::verify_tokens;
use crate::access::{Level, Resource};
use crate::catalog::SERF_HEALTH;
use crate::cli::flags::Switch as _;
use crate::cli::kv;
use crate::cli::terminal::{Failure, Terminal, no_words};
use crate::util::duration;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The delay after a round that compared tokens. They change only when an operator acts.
const TOKEN_RETRY_DELAY: Duration = Duration::from_secs(15);

#[derive(Debug, Parser)]
#[command(
    about = "Compares the nodes, instances, health, prepared queries, tokens and KV keys of Consul and Tidings,\n  \
             and lists the instances that Tidings has only as copies. Keys that have changed only in Tidings\n  \
             are not a problem. Exits with status 2 if there are problems.",
    override_usage = "tidings migrate verify [options]"
)]
pub(crate) struct Flags {
    /// Check that Consul can be stopped: copies, missing node checks and locks in Consul are problems too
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
    /// How long to keep comparing while there are problems
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = duration::parse)]
    wait: Duration,
    #[command(flatten)]
    agents: AgentFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let format = flags.agents.web.format()?;
    if flags.prefix.is_some() && !flags.keys {
        return Err(Failure::Usage(Some("-prefix cannot be combined with -keys=false.")));
    }
    let prefix = kv::key(flags.prefix.as_deref().unwrap_or_default());
    let mut needs = Need::CATALOG.to_vec();
    if flags.keys {
        needs.extend([prefix, RECORDS].map(|prefix| Need::All(Level::Read, Resource::Key, prefix)));
    }
    let agents = Agents::connect(&flags.agents, &needs, terminal).await?;
    let (started, mut shown) = (Instant::now(), 0);
    loop {
        let mut comparison = Comparison { is_final: flags.is_final, report: Report::default() };
        let instances = comparison.nodes(&agents, terminal).await?;
        let queries = comparison.queries(&agents).await?;
        let keys = match flags.keys {
            true => {
                comparison.keys(&agents.tidings.store.wait(terminal, KeyState::read(&agents, prefix)).await?)
            }
            false => 0,
        };
        let mut report = comparison.report;
        let is_last = started.elapsed() >= flags.wait;
        let mut delay = RETRY_DELAY;
        // Each token takes a request, so tokens are compared only in a round that could end the command.
        if flags.acls && agents.setup.both_have_acls && (is_last || report.problems.is_empty()) {
            report.problems.extend(verify_tokens::differences(&agents, terminal).await?);
            delay = TOKEN_RETRY_DELAY;
        }
        let count = report.problems.len();
        if count == 0 || is_last {
            let outcome =
                if count == 0 { "No problems found".to_owned() } else { format!("Problems found: {count}") };
            report.summary =
                format!("{outcome} (compared instances: {instances}, queries: {queries}, keys: {keys})");
            return report.print("Problem", format, terminal);
        }
        if std::mem::replace(&mut shown, count) != count {
            let _ = writeln!(terminal.stderr, "Waiting; problems left: {count}");
        }
        sleep(delay.min(flags.wait.saturating_sub(started.elapsed()))).await;
    }
}

struct Comparison {
    is_final: bool,
    report: Report,
}

impl Comparison {
    /// Returns the number of instances.
    async fn nodes(&mut self, agents: &Agents, terminal: &mut Terminal<'_>) -> Result<usize, ApiError> {
        let old = read_nodes(&agents.consul, |_, _| true, terminal).await?;
        let new = read_nodes(&agents.tidings, |_, _| true, terminal).await?;
        let mut count = 0;
        for name in BTreeSet::from_iter(old.keys().chain(new.keys())) {
            let nodes = [old.get(name), new.get(name)];
            match nodes.map(|it| it.map(|it| &it.node.address)) {
                [_, None] => self.report.problems.push(format!("node {name:?} is missing from Tidings")),
                [Some(old), Some(new)] if old != new => {
                    self.report
                        .problems
                        .push(format!("node {name:?} is at {old} in Consul, but at {new} in Tidings"));
                }
                _ => {}
            }
            if let [Some(old), Some(new)] = nodes {
                self.node_checks(old, new);
            }
            for id in
                BTreeSet::from_iter(nodes.iter().flatten().flat_map(|it| it.registered.instances.keys()))
            {
                let found = nodes.map(|node| Some((node?, node?.registered.instances.get(id)?)));
                self.instance(&format!("{id:?} on node {name:?}"), found);
                count += 1;
            }
        }
        Ok(count)
    }

    /// The mirror does not copy node checks, so those that were registered through the API would end with Consul.
    fn node_checks(&mut self, old: &CatalogNode, new: &CatalogNode) {
        let list = if self.is_final { &mut self.report.problems } else { &mut self.report.notes };
        let known = BTreeSet::from_iter(new.registered.checks("").map(|check| &check.id));
        for check in old.registered.checks("") {
            if check.id != SERF_HEALTH && !check.is_maintenance() && !known.contains(&check.id) {
                let (id, node) = (&check.id, &old.node.name);
                list.push(format!(
                    "check {id:?} on node {node:?} exists only in Consul; register it in Tidings"
                ));
            }
        }
    }

    /// Compares one instance. `found` is indexed by [`System`].
    fn instance(&mut self, label: &str, found: [Option<(&CatalogNode, &Instance)>; 2]) {
        let Report { notes, problems, .. } = &mut self.report;
        for (system, found) in System::BOTH.into_iter().zip(found) {
            match found {
                None => problems.push(format!("{label} is missing from {system}")),
                Some((_, it)) if it.is_copy() && system == System::Tidings => {
                    let list = if self.is_final { &mut *problems } else { &mut *notes };
                    list.push(format!("{label} (service {:?}) exists in Tidings only as a copy", it.name));
                }
                Some((node, it))
                    if !it.is_copy() && node.registered.checks(&it.id).any(Check::is_mirrored_health) =>
                {
                    problems.push(format!(
                        "{label} still has the mirror's check in {system}; run the mirror on that node"
                    ));
                }
                Some(_) => {}
            }
        }
        let [Some(old), Some(new)] = found else { return };
        let fields = old.1.differences(new.1);
        if !fields.is_empty() {
            problems.push(format!("{label} differs in its {}", fields.join(", ")));
        }
        let advice =
            if old.1.is_copy() || new.1.is_copy() { "; is the mirror running on that node?" } else { "" };
        let [old, new] = [old, new].map(|(node, instance)| {
            let checks = node.registered.checks(&instance.id).chain(node.registered.checks(""));
            if checks.clone().any(Check::is_maintenance) { "in maintenance" } else { worst(checks).as_str() }
        });
        if old != new {
            problems.push(format!("{label} is {old} in Consul, but {new} in Tidings{advice}"));
        }
    }

    /// Returns the number of queries in Consul.
    async fn queries(&mut self, agents: &Agents) -> Result<usize, ApiError> {
        let (old, new) = (read_queries(&agents.consul).await?, read_queries(&agents.tidings).await?);
        for (id, query) in &old {
            let problem = match new.get(id) {
                None => "is missing from Tidings",
                Some(known) if known.definition != query.definition => "is different in Tidings",
                Some(_) if query.had_token => {
                    "has a token only in Consul; let its callers read the service, and then remove the token"
                }
                Some(_) => continue,
            };
            self.report.problems.push(format!("{} {problem}", query.label));
        }
        Ok(old.len())
    }

    /// Returns the number of keys in Consul.
    fn keys(&mut self, state: &KeyState) -> usize {
        let mut newer = 0;
        for difference in state.differences() {
            if difference.changed_in_tidings && !difference.changed_in_consul {
                newer += 1;
                continue;
            }
            let problem = match (difference.was_imported, difference.changed_in_tidings) {
                (false, false) => "has not been imported",
                (false, true) => "is different in Tidings",
                (true, _) if difference.consul.is_none() => "was deleted in Consul after its import",
                (true, false) => "has changed in Consul since its import",
                (true, true) => "has changed in both systems since its import",
            };
            self.report.problems.push(format!("key {:?} {problem}", difference.key));
        }
        if newer > 0 {
            self.report.notes.push(format!("Keys that have changed only in Tidings: {newer}"));
        }
        for entry in state.consul.values().filter(|entry| entry.holder().is_some()) {
            if state.tidings.get(&entry.key).is_some_and(|it| it.holder().is_some()) {
                self.report.problems.push(format!("key {:?} is locked in both systems", entry.key));
            } else if self.is_final {
                self.report.problems.push(format!("key {:?} is locked in Consul", entry.key));
            }
        }
        state.consul.len()
    }
}
