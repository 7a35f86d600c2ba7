//! Multi-datacenter federation without servers. The logic of agents and gateways is written as pure functions and one
//! state machine.
//!
//! ```text
//!  client --> agent ==LAN==> local gateway ==WAN==> remote gateway --> remote catalog
//!             Border          Border
//! ```
//!
//! A *gateway* is an agent that runs a second node in the WAN pool, which holds the gateways of all datacenters. Each
//! hop is a [request between members](crate::requests) that carries a [`Fetch`]. A [`Border`] sends the request, caches
//! the response, and keeps it fresh with a blocking query. This module treats the client's query (`question` in the
//! code) and its response (`answer`) as opaque bytes.
//!
//! Each cached response holds one request open. A program that runs a [`Border`] must therefore raise the request
//! limits of its LAN node, or the cache can use them up and cause other requests to be rejected.
//!
//! Gateways reuse their streams, because a new one costs two extra WAN round trips. A change in the remote datacenter
//! then reaches the local gateway after half a round trip instead of 2.5.
//!
//! `adapters/agent/docs/datacenters.md` describes the cache's behavior, latencies and limits.
//!
//! | file | purpose |
//! |---|---|
//! | `pool` | the WAN pool: its configuration, the names of its members, and which of them may be queried |
//! | `routes` | the gateways and the RTT of each datacenter, and how gateways announce them to the local cluster |
//! | `gateway` | the tag, seeds and routes that a gateway publishes |
//! | `message` | requests and responses on both hops |
//! | `border`, `reading` | the response cache, its readers and its refresh logic; its inputs and outputs |
//! | `attempt` | which gateway to try first, and when to try the next |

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
