//! Several datacenters without servers: the decisions of agents and gateways, as pure functions and one state machine.
//!
//! ```text
//!  client --> agent ==LAN==> gateway at home ==WAN==> gateway there --> its catalog
//!             Border          Border
//! ```
//!
//! A *gateway* is an agent with a second node, in the pool of the gateways of all datacenters. Both hops are
//! [requests between members](crate::requests) that carry a [`Fetch`], and both are made by a [`Border`], which keeps
//! a copy of each answer and renews it. Questions and answers are opaque bytes here. `adapters/agent/docs/datacenters.md`
//! is the manual, `core/docs/federation.md` has the wire format and the rules.
//!
//! | file | purpose |
//! |---|---|
//! | `pool` | the WAN pool: its configuration, the names of its members, and which of them may be asked |
//! | `routes` | the gateways and the distance of each datacenter, and how gateways announce them at home |
//! | `gateway` | the tag, seeds and routes that a gateway publishes |
//! | `message` | requests and responses on both hops |
//! | `border`, `reading` | the copies, their readers and their renewal; its inputs and outputs |
//! | `attempt` | the choice of a gateway, and when the next one is asked |

mod attempt;
mod border;
mod gateway;
mod message;
mod pool;
mod reading;
mod routes;
#[cfg(test)]
mod tests;

pub use self::border::Border;
pub use self::gateway::GatewayPolicy;
pub use self::message::{Fetch, Fetched, Mode, Outcome, digest};
pub use self::pool::{PEERS_TAG, datacenter_of, peers_tag, strangers, wan_config, wan_name};
pub use self::reading::{BorderError, BorderOutput, BorderStats, Limits, Read, ReaderId, Reading, SendId};
pub use self::routes::{DATACENTERS_MAX, GATEWAY_SERVICE, Route, Routes};
