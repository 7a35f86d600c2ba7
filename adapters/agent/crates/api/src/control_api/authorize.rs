//! The permissions for events and queries, which RPC and HTTP share (`adapters/agent/docs/access.md#permissions`).

use std::sync::Arc;

use tidings_agent_access::{Caller, Denied, Level, Need, Resource};
use tidings_agent_member::event_hub::Hub;
use tidings_core::{Event, QueryId};

use crate::blued;

/// The prefix in gossip of the events of Consul's API.
pub(crate) const CONSUL_EVENT: &str = "consul:event:";
/// The query of `tidings reachability`, which all members acknowledge.
const PING: &str = "_serf_ping";

/// # Errors
/// The client may not read this node.
pub(crate) fn require_coordinate(caller: &Caller, node: &str) -> Result<(), Denied> {
    caller.require(Level::Read, Resource::Node, node)
}

/// # Errors
/// The client may not send this event.
pub(crate) fn require_event(caller: &Caller, name: &str) -> Result<(), Denied> {
    // Agents take the name of such an event from its payload.
    if name.starts_with(CONSUL_EVENT) {
        return caller.require_all(Level::Write, Resource::Event, "");
    }
    caller.require(Level::Write, Resource::Event, name)?;
    // These announce and withdraw addresses of any service.
    if blued::EVENTS.contains(&name) {
        caller.require_all(Level::Write, Resource::Service, "")
    } else {
        Ok(())
    }
}

/// # Errors
/// The client may not send this query.
pub(crate) fn require_query(caller: &Caller, name: &str) -> Result<(), Denied> {
    match name {
        PING => caller.require_all(Level::Read, Resource::Node, ""),
        _ => caller.require(Level::Write, Resource::Event, name),
    }
}

/// # Errors
/// The client may not respond to this query.
pub(crate) fn require_response(caller: &Caller, hub: &Hub, id: QueryId) -> Result<(), Denied> {
    match hub.query_name(id) {
        Some(name) => {
            caller.require_by_id(Level::Write, Resource::Event, Some(&name), &super::serf::query_id(id))
        }
        None => caller.require_all(Level::Write, Resource::Event, ""),
    }
}

/// # Errors
/// A stream of events would never have one for this client.
pub(crate) fn require_stream(caller: &Caller) -> Result<(), Denied> {
    let sees_members = caller.may_any(Level::Read, Resource::Node, "");
    caller.check_command(Need::Sees(if sees_members { &[Resource::Node] } else { &[Resource::Event] }), "")
}

/// Whether a client is shown the user events with this name in gossip.
pub(crate) fn sees_event(caller: &Caller, name: &str) -> bool {
    let sees_all = |resource| caller.may_all(Level::Read, resource, "") || !caller.hide();
    caller.sees(Resource::Event, name.strip_prefix(CONSUL_EVENT).unwrap_or(name))
        && (!blued::EVENTS.contains(&name) || sees_all(Resource::Service) && sees_all(Resource::Node))
}

/// The part of an event that a client is shown.
pub(crate) fn visible(caller: &Caller, event: Arc<Event>) -> Option<Arc<Event>> {
    match &*event {
        Event::Members(all) if !caller.may_all(Level::Read, Resource::Node, "") => {
            let mut part = all.clone();
            part.members.retain(|member| caller.sees(Resource::Node, member.name()));
            (!part.members.is_empty()).then(|| Arc::new(Event::Members(part)))
        }
        Event::User(user) if !sees_event(caller, &user.name) => None,
        Event::Query(query) if !caller.sees(Resource::Event, &*query.name) => None,
        _ => Some(event),
    }
}
