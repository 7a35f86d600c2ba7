//! Compares the catalogs, prepared queries and KV keys of the two systems.

use std::collections::BTreeSet;

use tidings_agent_catalog::SERF_HEALTH;
use tidings_agent_command::terminal::Terminal;

use super::checklist::{Checklist, Outcome, Subject};
use crate::cli::migrate::agents::Agents;
use crate::cli::migrate::api::{ApiError, System};
use crate::cli::migrate::catalog::{CatalogNode, SEVERAL_PORTS, read_nodes, read_queries};
use crate::cli::migrate::instance::{Check, Instance, worst};
use crate::cli::migrate::key_state::KeyState;
use crate::cli::migrate::report::Report;

/// The lowercase names on which the catalogs agree. Looking up the others would only repeat a known problem.
#[derive(Default)]
pub(super) struct Names {
    pub(super) nodes: BTreeSet<String>,
    pub(super) services: BTreeSet<String>,
}

pub(super) struct Catalog {
    pub(super) instances: usize,
    pub(super) queries: usize,
    pub(super) names: Names,
}

pub(super) async fn compare_catalogs(
    agents: &Agents,
    list: &mut Checklist<'_>,
    terminal: &mut Terminal<'_>,
) -> Result<Catalog, ApiError> {
    let mut comparison = Comparison { is_final: list.is_final, report: Report::default() };
    let (instances, names) = comparison.nodes(agents, terminal).await?;
    let queries = comparison.queries(agents).await?;
    comparison.finish(Subject::Catalog, format!("instances: {instances}, prepared queries: {queries}"), list);
    Ok(Catalog { instances, queries, names })
}

pub(super) fn compare_keys(state: &KeyState, list: &mut Checklist<'_>) {
    let mut comparison = Comparison { is_final: list.is_final, report: Report::default() };
    comparison.keys(state);
    comparison.finish(Subject::Keys, format!("Consul has {}", state.consul.len()), list);
}

struct Comparison {
    is_final: bool,
    report: Report,
}

impl Comparison {
    fn finish(self, subject: Subject, scope: String, list: &mut Checklist<'_>) {
        list.report.notes.extend(self.report.notes);
        list.add(subject, Outcome::compared(scope, self.report.problems));
    }

    /// Returns the number of instances, and the names that have no problems.
    async fn nodes(
        &mut self,
        agents: &Agents,
        terminal: &mut Terminal<'_>,
    ) -> Result<(usize, Names), ApiError> {
        let old = read_nodes(&agents.consul, |_, _| true, terminal).await?;
        let new = read_nodes(&agents.tidings, |_, _| true, terminal).await?;
        let (mut count, mut names, mut disputed) = (0, Names::default(), BTreeSet::new());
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
                names.nodes.insert(name.clone());
            }
            for id in
                BTreeSet::from_iter(nodes.iter().flatten().flat_map(|it| it.registered.instances.keys()))
            {
                let found = nodes.map(|node| Some((node?, node?.registered.instances.get(id)?)));
                let (label, before) = (format!("{id:?} on node {name:?}"), self.report.problems.len());
                if nodes[0].is_some_and(|node| node.with_several_ports.contains(id)) {
                    self.report.problems.push(format!("{label}: {SEVERAL_PORTS}"));
                }
                self.instance(&label, found);
                let set =
                    if self.report.problems.len() == before { &mut names.services } else { &mut disputed };
                set.extend(found.iter().flatten().map(|(_, instance)| instance.name.to_lowercase()));
                count += 1;
            }
        }
        names.services.retain(|name| !disputed.contains(name));
        Ok((count, names))
    }

    /// The mirror does not copy node checks, so those that were registered through the API would end with Consul.
    fn node_checks(&mut self, old: &CatalogNode, new: &CatalogNode) {
        let list = if self.is_final { &mut self.report.problems } else { &mut self.report.notes };
        let known = BTreeSet::from_iter(new.registered.checks("").map(|check| &check.id));
        for check in old.registered.checks("") {
            if check.id != SERF_HEALTH && !check.is_maintenance() && !known.contains(&check.id) {
                let (id, node) = (&check.id, &old.node.name);
                list.push(format!(
                    "check {id:?} on node {node:?} exists only in Consul; register it in Tidings, or run `tidings \
                     migrate services` on that node"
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
                    list.push(format!(
                        "{label} (service {:?}) exists in Tidings only as a copy; move its application, or run \
                         `tidings migrate services` on that node",
                        it.name
                    ));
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

    fn keys(&mut self, state: &KeyState) {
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
    }
}
