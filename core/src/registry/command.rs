//! Commands to the registry, and their errors.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use thiserror::Error;

use super::check::{Check, CheckSpec, Health};
use super::node::NodeInfo;
use super::record::{Body, Key};
use super::service::{Service, Text};

/// A command to the registry, sent as [`Command::Registry`](crate::Command::Registry). The node replies with
/// [`Reply::Done`](crate::Reply::Done) once the change has been applied and, if the registry is
/// [durable](crate::config::Registry::durable), written to disk.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum RegistryCommand {
    /// Register a service instance on this agent, replacing one with the same ID.
    Register {
        /// The instance's ID, unique at this agent.
        id: Text,
        /// The service name, address, port and other details to register.
        service: Service,
        /// The instance's checks. Their IDs are unique at this agent.
        checks: Vec<CheckSpec>,
        /// Whether to remove the instance's existing checks that are not in `checks`.
        replace_checks: bool,
    },
    /// Register a health check for this node or for one of its service instances.
    RegisterCheck(CheckSpec),
    /// Remove an instance and its checks. It is not an error if there is none with this ID.
    Deregister(Text),
    /// Remove a check. It is not an error if there is none with this ID.
    DeregisterCheck(Text),
    /// Register or remove a service instance that the agent itself provides, such as a gateway. Only this command may
    /// use the [reserved](crate::config::Registry::reserved) service IDs and names.
    Announce {
        /// The instance's ID.
        id: Text,
        /// The service instance to register, or `None` to remove it.
        service: Option<Service>,
    },
    /// Report the status of a TTL check, which restarts its TTL.
    Report {
        /// The check's ID.
        check: Text,
        /// The check's new status.
        status: Health,
        /// Human-readable output, truncated to the check's [`output_max`](CheckSpec::output_max).
        output: String,
    },
    /// Begin or end maintenance mode, in which the node or instance receives no traffic.
    Maintain {
        /// The ID of the affected service instance, or `None` for the whole node.
        service: Option<Text>,
        /// `Some(reason)` begins maintenance, and `None` ends it.
        reason: Option<String>,
    },
    /// Set the ID, metadata and other details that the catalog shows for this node.
    DescribeNode(NodeInfo),
    /// Register a node, service instance or checks directly in the catalog. If the node runs an agent, the write is
    /// forwarded to that agent. Otherwise, it is forwarded to the agent that owns the node's records; if there is no
    /// live owner, this agent becomes the owner.
    Write(Write),
    /// Remove a node, service instance or check from the catalog. The command is forwarded to the agent that owns the
    /// node's records, since only that agent may remove them.
    Erase(Erase),
    /// Executes a registration on behalf of a configuration file, and records that no client made it.
    #[doc(hidden)]
    Configured(Box<RegistryCommand>),
}

/// A catalog registration for one node, optionally with a service instance and checks.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Write {
    /// The node's name.
    pub node: Text,
    /// The node's address and metadata, or `None` to leave them unchanged.
    pub info: Option<NodeInfo>,
    /// A service instance to register on the node, as an (ID, service) pair.
    pub service: Option<(Text, Service)>,
    /// Checks to register, as (ID, check) pairs. They keep the status written here, since no agent probes them.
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

/// A request to remove a node, service instance or check from the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Erase {
    /// The node's name.
    pub node: Text,
    /// Whether to remove the whole node, one service instance or one check.
    pub what: Erased,
}

/// What an [`Erase`] removes from the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Erased {
    /// The node and everything on it.
    Node,
    /// The instance with this ID, and its checks.
    Service(Text),
    /// The check with this ID.
    Check(Text),
}

/// Why a registry command failed. Nothing has changed unless the variant says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RegistryError {
    /// The registry is disabled on this node.
    #[error("the registry is disabled: `registry.enabled` is not set")]
    Off,
    /// The check being registered refers to a service instance that is not registered. Contains the instance's ID.
    #[error("ServiceID \"{0}\" does not exist")]
    NoService(String),
    /// Maintenance was requested for an instance that is not registered here.
    #[error("No service registered with ID \"{0}\"")]
    UnknownService(String),
    /// A status was reported for a check that is not registered on this agent. Contains the check's ID. The error
    /// message ends in "does not have associated TTL", because Consul clients look for that text.
    #[error(
        "Unknown check ID \"{0}\". Ensure that the check ID is passed, not the check name: CheckID \"{0}\" does not \
         have associated TTL"
    )]
    UnknownCheck(String),
    /// A status was reported for a check that is not a TTL check.
    #[error("CheckID \"{0}\" does not have associated TTL")]
    NotTtl(String),
    /// The target node's agent is not alive, and only that agent can change the node's catalog entries.
    #[error("the agent on node \"{0}\" is not alive, and only that agent can change its catalog entries")]
    NotAlive(String),
    /// The node is a live agent, which cannot be deregistered.
    #[error("node \"{0}\" is a live agent: it is removed when it leaves the cluster")]
    IsAlive(String),
    /// The target node is a member that does not run the registry.
    #[error("node \"{0}\" does not run the service registry, so nothing can be registered on it")]
    NoRegistry(String),
    /// The agent that owns the target node was unreachable or did not respond in time. If only the response was lost,
    /// the write may have taken effect. Contains the agent's name and the reason.
    #[error("the agent on node \"{0}\" did not respond: {1}")]
    NotForwarded(String, String),
    /// The agent that owns the target node rejected the write with this message.
    #[error("{0}")]
    Refused(String),
    /// The check's status cannot be set, because its agent determines the status by running the check.
    #[error("check \"{0}\" is run by its agent, so its status cannot be set")]
    Probed(String),
    /// The write would add a new external node (one that runs no agent), but gives no address for it.
    #[error("Must provide address if SkipNodeUpdate is not set")]
    NoAddress,
    /// The service ID or name is reserved for the agent itself.
    #[error("\"{0}\" is reserved for agents: clients cannot register, change or remove it")]
    Reserved(String),
    /// A part of the registration is too large.
    #[error("the {what} has {size} bytes; at most {max} are allowed")]
    TooLarge {
        /// The part that is too large, such as `service name`.
        what: &'static str,
        /// The actual size in bytes.
        size: usize,
        /// The maximum size in bytes.
        max: usize,
    },
    /// A part of the registration is missing or malformed.
    #[error("the {what} {why}")]
    Unusable {
        /// The invalid part, such as `service ID`.
        what: &'static str,
        /// What is wrong with the part.
        why: &'static str,
    },
    /// This agent has reached its [limit on registrations](crate::config::Registry::own_records_max). Contains the
    /// limit.
    #[error("this agent has reached its limit of {0} registrations")]
    TooMany(usize),
    /// The change is in effect, but could not be written to disk. A restart of the agent undoes it.
    #[error("the change is in effect, but could not be written to disk and will be lost on restart: {0}")]
    NotKept(String),
}
