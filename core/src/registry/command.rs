//! Commands to the registry, and their errors.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use thiserror::Error;

use super::check::{Check, CheckSpec, Health};
use super::node::NodeInfo;
use super::record::{Body, Key};
use super::service::{Service, Text};

/// A command to the registry, sent as [`Command::Registry`](crate::Command::Registry). The answer is
/// [`Reply::Done`](crate::Reply::Done) as soon as the change is in force here and, if registrations are
/// [kept](crate::config::Registry::durable), on disk.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum RegistryCommand {
    /// Register an instance at this agent, replacing one with the same ID.
    Register {
        /// The instance's ID, unique at this agent.
        id: Text,
        /// The instance.
        service: Service,
        /// The instance's checks. Their IDs are unique at this agent.
        checks: Vec<CheckSpec>,
        /// Remove checks of the instance that are not among these.
        replace_checks: bool,
    },
    /// Register a check of this node, or of an instance registered here.
    RegisterCheck(CheckSpec),
    /// Remove an instance and its checks. It is no error if there is none with this ID.
    Deregister(Text),
    /// Remove a check. It is no error if there is none with this ID.
    DeregisterCheck(Text),
    /// Register or remove an instance that only this agent may write: its ID is among those
    /// [reserved](crate::config::Registry::reserved).
    Announce {
        /// The instance's ID.
        id: Text,
        /// The instance; `None` removes it.
        service: Option<Service>,
    },
    /// Report the status of a TTL check, which restarts its TTL.
    Report {
        /// The check's ID.
        check: Text,
        /// The check's new status.
        status: Health,
        /// A text for people, cut to the check's [`output_max`](CheckSpec::output_max).
        output: String,
    },
    /// Begin or end maintenance mode, in which the node or instance receives no traffic.
    Maintain {
        /// The ID of an instance; `None` for the node.
        service: Option<Text>,
        /// The reason to begin maintenance; `None` ends it.
        reason: Option<String>,
    },
    /// Set this agent's node record.
    DescribeNode(NodeInfo),
    /// Write to the catalog. A write about an agent is forwarded to that agent, which registers it as its own. A write
    /// about an external node is forwarded to its owner, if that is alive; otherwise this agent becomes the owner.
    Write(Write),
    /// Remove from the catalog. This is forwarded like a write, since only the owner of a record removes it.
    Erase(Erase),
    /// Executes a registration on behalf of a configuration file, and records that no client made it.
    #[doc(hidden)]
    Configured(Box<RegistryCommand>),
}

/// A write to the catalog about one node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Write {
    /// The node's name.
    pub node: Text,
    /// The node itself; `None` leaves it as it is.
    pub info: Option<NodeInfo>,
    /// The ID of an instance, and the instance.
    pub service: Option<(Text, Service)>,
    /// Checks by ID. They keep the status written here, since no agent probes them.
    pub checks: Vec<(Text, Check)>,
}

impl Write {
    /// The records that `owner` would hold for this write: the node, the instance, then the checks.
    pub(super) fn into_records(self, owner: &Text) -> impl Iterator<Item = (Key, Body)> {
        let Write { node, info, service, checks } = self;
        let info = info.map(|info| (Text::from(""), Body::Node(info.into())));
        let service = service.map(|(id, service)| (id, Body::Service(service)));
        let checks = checks.into_iter().map(|(id, check)| (id, Body::Check(check.into())));
        let bodies = info.into_iter().chain(service).chain(checks);
        bodies.map(move |(id, body)| (Key::new(owner, &node, body.kind(), &id), body))
    }
}

/// A removal from the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Erase {
    /// The node's name.
    pub node: Text,
    /// What of the node is removed.
    pub what: Erased,
}

/// What is removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Erased {
    /// The node and everything on it.
    Node,
    /// The instance with this ID, and its checks.
    Service(Text),
    /// The check with this ID.
    Check(Text),
}

/// Why the registry refused a command. Nothing has changed, unless the variant documents it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RegistryError {
    /// This node has no registry.
    #[error("the registry is disabled: `registry.enabled` is not set")]
    Off,
    /// A check belongs to an instance that is not registered here.
    #[error("ServiceID \"{0}\" does not exist")]
    NoService(String),
    /// Maintenance was requested for an instance that is not registered here.
    #[error("No service registered with ID \"{0}\"")]
    UnknownService(String),
    /// A report is for a check that is not registered here. The text ends as that of [`NotTtl`](Self::NotTtl),
    /// which clients look for.
    #[error(
        "Unknown check ID \"{0}\". Ensure that the check ID is passed, not the check name: CheckID \"{0}\" does not \
         have associated TTL"
    )]
    UnknownCheck(String),
    /// A report is for a check that is no TTL check.
    #[error("CheckID \"{0}\" does not have associated TTL")]
    NotTtl(String),
    /// The node is an agent that has failed. Only that agent could decide.
    #[error("the agent on node \"{0}\" is not alive, and only that agent can change its catalog entries")]
    NotAlive(String),
    /// The node is a live agent, which cannot be deregistered.
    #[error("node \"{0}\" is a live agent: it is removed when it leaves the cluster")]
    IsAlive(String),
    /// The node is a member that keeps no registry.
    #[error("node \"{0}\" does not run the service registry, so nothing can be registered on it")]
    NoRegistry(String),
    /// The agent that decides was not reached, or did not answer in time. In the second case the write may be
    /// in force.
    #[error("the agent on node \"{0}\" did not respond: {1}")]
    NotForwarded(String, String),
    /// The owner refused the write, with this message.
    #[error("{0}")]
    Refused(String),
    /// The check is probed by its agent, which alone writes its status.
    #[error("check \"{0}\" is run by its agent, so its status cannot be set")]
    Probed(String),
    /// The external node is unknown, and the write has no address.
    #[error("Must provide address if SkipNodeUpdate is not set")]
    NoAddress,
    /// The instance is reserved for the agent itself.
    #[error("\"{0}\" is reserved for agents: clients cannot register, change or remove it")]
    Reserved(String),
    /// A part of the registration is too large.
    #[error("the {what} has {size} bytes; at most {max} are allowed")]
    TooLarge {
        /// The part, such as `service name`.
        what: &'static str,
        /// Bytes that the part has.
        size: usize,
        /// Bytes that it may have.
        max: usize,
    },
    /// A part of the registration is missing or malformed.
    #[error("the {what} {why}")]
    Unusable {
        /// The part, such as `service ID`.
        what: &'static str,
        /// What is wrong with the part.
        why: &'static str,
    },
    /// This agent has as many registrations as it may have.
    #[error("this agent has reached its limit of {0} registrations")]
    TooMany(usize),
    /// The change is in force, but could not be written to disk. A restart of the agent undoes it.
    #[error("the change is in effect, but could not be written to disk and will be lost on restart: {0}")]
    NotKept(String),
}
