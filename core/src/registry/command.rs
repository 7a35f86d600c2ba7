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
    /// Register or remove an instance of a service that is built into the agent, such as its gateway to other
    /// datacenters. Only this command may use the service IDs and names listed in
    /// [`registry.reserved`](crate::config::Registry::reserved).
    Announce {
        /// The instance's ID.
        id: Text,
        /// The service instance to register, or `None` to remove it.
        service: Option<Service>,
    },
    /// Set the status of a TTL check, and restart its timer. A TTL check becomes critical unless the application sends
    /// this command before the timer expires.
    Report {
        /// The check's ID.
        check: Text,
        /// The check's new status.
        status: Health,
        /// Human-readable output, truncated to the check's [`output_max`](CheckSpec::output_max).
        output: String,
    },
    /// Begin or end maintenance mode for this node or one of its service instances. Maintenance mode adds a critical
    /// health check, so lookups of healthy instances skip the affected ones.
    Maintain {
        /// The ID of the affected service instance, or `None` for the whole node.
        service: Option<Text>,
        /// `Some(reason)` begins maintenance, and `None` ends it.
        reason: Option<String>,
    },
    /// Set the ID, metadata and other details that the catalog shows for this node.
    DescribeNode(NodeInfo),
    /// Register a node, service instance or checks in the catalog. The target can be any node, not just this one.
    ///
    /// If the target runs an agent, the command is forwarded to that agent. A target without an agent is an *external
    /// node*, and the command goes to its owner, normally the agent that registered it. If an external node has no live
    /// owner, the local agent becomes the owner.
    Write(Write),
    /// Remove a node, service instance or check from the catalog. The command is forwarded to the target node's agent.
    /// If the target runs no agent, the command goes to its owner, normally the agent that registered it.
    Erase(Erase),
    /// Executes a registration on behalf of a configuration file, and records that no client made it.
    #[doc(hidden)]
    Configured(Box<RegistryCommand>),
    /// Sends the registrations that `registry.withholds` has kept from other members, and all later ones.
    #[doc(hidden)]
    Publish,
    /// Removes this node's instances and checks, except built-in ones, and the external nodes that it withholds.
    #[doc(hidden)]
    Withdraw,
}

/// A catalog registration for one node, optionally with a service instance and checks.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Write {
    /// The node's name.
    pub node: Text,
    /// The node's address and metadata, or `None` to leave them unchanged. Ignored if the node runs an agent.
    pub info: Option<NodeInfo>,
    /// A service instance to register on the node, as an (ID, service) pair.
    pub service: Option<(Text, Service)>,
    /// Health checks to register, as (ID, check) pairs. No agent runs these checks, so they keep the status given here.
    /// If an ID belongs to an existing TTL check, the write counts as a status report, and the TTL still applies.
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
    /// [`RegistryCommand::Maintain`] named a service instance that is not registered on this agent. Contains its ID.
    #[error("No service registered with ID \"{0}\"")]
    UnknownService(String),
    /// A status was reported for a check that is not registered on this agent. Contains the check's ID. The error
    /// message ends in "does not have associated TTL", because Consul clients look for that text.
    #[error(
        "Unknown check ID \"{0}\". Ensure that the check ID is passed, not the check name: CheckID \"{0}\" does not \
         have associated TTL"
    )]
    UnknownCheck(String),
    /// [`RegistryCommand::Report`] named a check that does not accept status reports; only [TTL
    /// checks](super::check::Probe::Ttl) do. Contains the check's ID.
    #[error("CheckID \"{0}\" does not have associated TTL")]
    NotTtl(String),
    /// The command targets catalog entries that only another agent may change, and that agent is not listed as alive.
    /// Contains that agent's name.
    #[error("the agent on node \"{0}\" is not alive, and only that agent can change its catalog entries")]
    NotAlive(String),
    /// The command tried to remove a node whose agent is still running. Such a node is removed from the catalog when it
    /// leaves the cluster. Contains the node's name.
    #[error("node \"{0}\" is a live agent: it is removed when it leaves the cluster")]
    IsAlive(String),
    /// The command targets a cluster member that does not run the service registry. Contains the member's name.
    #[error("node \"{0}\" does not run the service registry, so nothing can be registered on it")]
    NoRegistry(String),
    /// The command had to be forwarded to another agent, which was unreachable or did not respond in time. If only the
    /// response was lost, the command may have taken effect. Contains that agent's name and the reason.
    #[error("the agent on node \"{0}\" did not respond: {1}")]
    NotForwarded(String, String),
    /// The command was forwarded to the agent responsible for the target node, and that agent rejected it. Contains the
    /// error message.
    #[error("{0}")]
    Refused(String),
    /// [`RegistryCommand::Write`] tried to overwrite a check whose status an agent determines itself: a periodic check,
    /// a maintenance check or the built-in liveness check, `serfHealth`. Contains the check's ID.
    #[error("check \"{0}\" is run by its agent, so its status cannot be set")]
    Probed(String),
    /// The write would add a new external node (one that runs no agent), but gives no address for it.
    #[error("Must provide address if SkipNodeUpdate is not set")]
    NoAddress,
    /// The command uses an ID or name that is reserved for the agent's internal use, such as one listed in
    /// [`registry.reserved`](crate::config::Registry::reserved). Contains the ID or name.
    #[error("\"{0}\" is reserved for agents: clients cannot register, change or remove it")]
    Reserved(String),
    /// An ID, a name, a check definition or the registration as a whole exceeds its size limit. For example, a service
    /// name may have 1,024 bytes, and an encoded service instance registered on an agent may have 128 KiB. The fields
    /// say which limit was exceeded.
    #[error("the {what} has {size} bytes; at most {max} are allowed")]
    TooLarge {
        /// The name of the value that exceeds its size limit, such as `service name` or `check definition`.
        what: &'static str,
        /// The size of the rejected value, in bytes.
        size: usize,
        /// The size limit that was exceeded, in bytes.
        max: usize,
    },
    /// A value in the command is missing or malformed. For example, a service ID is empty, or metadata is not sorted by
    /// key.
    #[error("the {what} {why}")]
    Unusable {
        /// The name of the missing or malformed value, such as `service ID`.
        what: &'static str,
        /// Why the value was rejected, such as `is missing`.
        why: &'static str,
    },
    /// This agent has reached its [limit on registrations](crate::config::Registry::own_records_max). Contains the
    /// limit.
    #[error("this agent has reached its limit of {0} registrations")]
    TooMany(usize),
    /// The change is in effect, but could not be written to disk, or the disk has not responded for 10 seconds. A
    /// restart of the agent can undo it, unless a later write succeeds.
    #[error("the change is in effect, but could not be written to disk and will be lost on restart: {0}")]
    NotKept(String),
    /// The registration would take this agent past its share of the catalog, which is a quarter of
    /// [`registry.records_bytes_max`](crate::config::Registry::records_bytes_max).
    #[error(
        "this agent's registrations would take {size} bytes, but its share of the catalog is {max}, a quarter of \
         timings.registry.records_bytes_max. Deregister unused services, or raise that setting on all agents"
    )]
    #[non_exhaustive]
    OverShare {
        /// The memory that this agent's records would take, in bytes.
        size: usize,
        /// This agent's share, in bytes.
        max: usize,
    },
    /// [`RegistryCommand::Write`] contains an outdated copy of a check that the agent no longer runs. Nothing would
    /// update its status again. Contains the check's ID.
    #[error(
        "check \"{0}\" is no longer run by its agent. Read the entry again, or omit the check's Type to register it \
         with a fixed status"
    )]
    RemovedCheck(String),
}
