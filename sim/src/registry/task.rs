//! Registry tasks in scripts.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_core::Config;
use tidings_core::registry::check::Health;
use tidings_core::registry::command::{Erase, Erased, RegistryCommand, Write};
use tidings_core::registry::node::NodeInfo;
use tidings_core::registry::service::Service;

use super::registration::{Registration, report};
use crate::faults::{Pick, draw_members};
use crate::net::HostId;
use crate::rng::SeededRng;
use crate::selector::Selector;
use crate::util::defaults::yes;
use crate::workload::one;

/// Services in random workloads.
const SERVICES: [&str; 4] = ["web", "db", "cache", "mail"];
/// External nodes in random workloads.
const EXTERNAL: [&str; 3] = ["printer", "router", "badge-reader"];

const fn passing() -> Fares {
    Fares::Passing
}

/// The health status that a script reports for a service instance in [`RegistryTask::Refresh`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "the names are the core's")]
pub enum Fares {
    Passing,
    Warning,
    Critical,
}

impl From<Fares> for Health {
    fn from(fares: Fares) -> Self {
        match fares {
            Fares::Passing => Health::Passing,
            Fares::Warning => Health::Warning,
            Fares::Critical => Health::Critical,
        }
    }
}

impl From<Health> for Fares {
    fn from(health: Health) -> Self {
        match health {
            Health::Passing => Fares::Passing,
            Health::Warning => Fares::Warning,
            Health::Critical => Fares::Critical,
        }
    }
}

/// A service registry operation that a script can schedule, such as registering a service.
///
/// In every variant, the `members` field selects the members that perform the operation (default: one at random).
/// Members without a registry reject the operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[allow(missing_docs, reason = "the fields are explained with their variant")]
pub enum RegistryTask {
    /// Each selected member registers an instance of `service`, with a different port each time the task repeats.
    ///
    /// `ttl` adds a health check that turns critical unless it is refreshed within that time. `probed` adds a health
    /// check that probes the instance at that interval, and is ignored if `ttl` is set. `deregister_after` is how long
    /// the check may stay critical before the instance is removed.
    Register {
        #[serde(default = "one")]
        members: Pick,
        service: String,
        #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
        ttl: Option<Duration>,
        #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
        probed: Option<Duration>,
        #[serde(default, with = "crate::span::option", skip_serializing_if = "Option::is_none")]
        deregister_after: Option<Duration>,
        /// Size of the instance's metadata in bytes. Above about 1,200, the registration is too large to gossip in a
        /// single datagram.
        #[serde(default)]
        bytes: usize,
    },
    /// Each selected member deregisters its instance of `service`.
    Deregister {
        #[serde(default = "one")]
        members: Pick,
        service: String,
    },
    /// Each selected member sends a heartbeat for its instance of `service`, which restarts the timer of the instance's
    /// TTL health check. `status` is the health to report (default: passing).
    Refresh {
        #[serde(default = "one")]
        members: Pick,
        service: String,
        #[serde(default = "passing")]
        status: Fares,
    },
    /// Each selected member puts its instance of `service` into maintenance, or its whole node if no service is given.
    /// If `on` is `false`, maintenance ends instead.
    Maintain {
        #[serde(default = "one")]
        members: Pick,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        service: Option<String>,
        #[serde(default = "yes")]
        on: bool,
    },
    /// Each selected member adds an external node to the service catalog: a machine, such as a printer, that is not a
    /// cluster member. `node` is its name. If `erase` is `true`, the node is removed instead.
    External {
        #[serde(default = "one")]
        members: Pick,
        node: String,
        #[serde(default)]
        erase: bool,
    },
    /// Each selected member asks another member to register an instance of `service`, as a write to the catalog API
    /// does. `about` selects the receiving member, which may reject the request. If `erase` is `true`, the request is
    /// to deregister the instance instead.
    Catalog {
        #[serde(default = "one")]
        members: Pick,
        /// The member on which the instance is registered or deregistered. It need not be running. If this selects
        /// several members, the first one that is not making the request is used.
        #[serde(default = "one")]
        about: Pick,
        service: String,
        #[serde(default)]
        erase: bool,
    },
    /// Each selected member changes its node's metadata in the catalog.
    Describe {
        #[serde(default = "one")]
        members: Pick,
    },
}

impl RegistryTask {
    const fn members(&self) -> &Pick {
        match self {
            Self::Register { members, .. }
            | Self::Deregister { members, .. }
            | Self::Refresh { members, .. }
            | Self::Maintain { members, .. }
            | Self::External { members, .. }
            | Self::Catalog { members, .. }
            | Self::Describe { members } => members,
        }
    }

    pub(crate) const fn members_mut(&mut self) -> &mut Pick {
        match self {
            Self::Register { members, .. }
            | Self::Deregister { members, .. }
            | Self::Refresh { members, .. }
            | Self::Maintain { members, .. }
            | Self::External { members, .. }
            | Self::Catalog { members, .. }
            | Self::Describe { members } => members,
        }
    }

    /// The commands, each with its host, for one repetition of the task.
    pub(crate) fn commands<R>(
        &self,
        repetition: u32,
        selector: &Selector<'_, R>,
        draw: &mut SeededRng,
    ) -> Vec<(HostId, RegistryCommand)> {
        let hosts = selector.running(self.members(), draw).into_iter();
        hosts.filter_map(|host| Some((host, self.command(repetition, selector, host, draw)?))).collect()
    }

    /// The command for one host, if any.
    fn command<R>(
        &self,
        repetition: u32,
        selector: &Selector<'_, R>,
        host: HostId,
        draw: &mut SeededRng,
    ) -> Option<RegistryCommand> {
        let (port, config) = (i64::from(repetition), selector.hosts[host].config());
        Some(match self {
            Self::Register { service, ttl, probed, deregister_after, bytes, .. } => {
                let mut it = Registration::of(service).port(port).filled(*bytes);
                it = match (ttl, probed) {
                    (Some(ttl), _) => it.ttl(*ttl),
                    (None, Some(interval)) => it.probed(*interval),
                    (None, None) => it,
                };
                it.deregister_after(deregister_after.unwrap_or_default()).command()
            }
            Self::Deregister { service, .. } => RegistryCommand::Deregister(service.as_str().into()),
            Self::Refresh { service, status, .. } => report(service, (*status).into()),
            Self::Maintain { service, on, .. } => RegistryCommand::Maintain {
                service: service.as_deref().map(Into::into),
                reason: on.then(|| format!("turn {repetition}")),
            },
            Self::Catalog { about, service, erase, .. } => {
                let about = selector.picked(about, draw).into_iter().find(|about| *about != host)?;
                catalog_write(selector.hosts[about].name(), service, *erase, repetition)
            }
            Self::External { node, erase: true, .. } => {
                RegistryCommand::Erase(Erase { node: node.as_str().into(), what: Erased::Node })
            }
            Self::External { node, .. } => RegistryCommand::Write(external(node, port, config)),
            Self::Describe { .. } => {
                let meta = [("turn".into(), repetition.to_string().as_str().into())].into();
                RegistryCommand::DescribeNode(NodeInfo { meta, ..NodeInfo::default() })
            }
        })
    }
}

/// A catalog write that registers or deregisters a service on another agent's node.
fn catalog_write(node: &str, service: &str, erase: bool, repetition: u32) -> RegistryCommand {
    let (node, id) = (node.into(), service.into());
    if erase {
        return RegistryCommand::Erase(Erase { node, what: Erased::Service(id) });
    }
    let service = Service { name: service.into(), port: i64::from(repetition), ..Service::default() };
    RegistryCommand::Write(Write { node, info: None, service: Some((id, service)), checks: Vec::new() })
}

fn external(node: &str, port: i64, config: &Config) -> Write {
    let address = format!("192.0.2.{}", port % 250);
    let info = NodeInfo { address: address.as_str().into(), ..NodeInfo::default() };
    let meta = [("by".into(), config.name.as_str().into())].into();
    let service = Service { name: "thing".into(), port, meta, ..Service::default() };
    Write {
        node: node.into(),
        info: Some(info),
        service: Some(("thing".into(), service)),
        checks: Vec::new(),
    }
}

/// Generates a random registry task.
pub(crate) fn draw(rng: &mut SeededRng) -> RegistryTask {
    let secs = Duration::from_secs;
    let members = draw_members(rng);
    let service = SERVICES[rng.index(SERVICES.len())].to_owned();
    match rng.below(12) {
        0..=3 => {
            let (ttl, probed) = match rng.below(3) {
                0 => (Some(secs(2 + rng.below(30))), None),
                1 => (None, Some(secs(1 + rng.below(15)))),
                _ => (None, None),
            };
            let deregister_after = rng.chance(0.3).then(|| secs(5 + rng.below(40)));
            let bytes = if rng.chance(0.2) { 500 + rng.index(6000) } else { rng.index(100) };
            RegistryTask::Register { members, service, ttl, probed, deregister_after, bytes }
        }
        4 | 5 => {
            let statuses = [Fares::Passing, Fares::Passing, Fares::Warning, Fares::Critical];
            RegistryTask::Refresh { members, service, status: statuses[rng.index(statuses.len())] }
        }
        6 => RegistryTask::Deregister { members, service },
        7 => RegistryTask::Maintain {
            members,
            service: rng.chance(0.7).then_some(service),
            on: rng.chance(0.6),
        },
        8 | 9 => RegistryTask::External {
            members: Pick::Random(1 + rng.index(3)),
            node: EXTERNAL[rng.index(EXTERNAL.len())].to_owned(),
            erase: rng.chance(0.3),
        },
        10 => {
            let (about, erase) = (draw_members(rng), rng.chance(0.3));
            RegistryTask::Catalog { members: Pick::Random(1), about, service, erase }
        }
        _ => RegistryTask::Describe { members },
    }
}
