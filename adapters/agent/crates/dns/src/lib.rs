//! The DNS interface (`adapters/agent/docs/dns.md`): nodes and services by name, on UDP and TCP.
//!
//! An answer is a pure function of the catalog and the question. Catalog look-ups never wait for the network; only
//! questions for recursors and the first one about a name of another datacenter do.
//!
//! | file | purpose |
//! |---|---|
//! | `name` | domain names in wire format |
//! | `record` | records and replies |
//! | `decode` | parses questions and records |
//! | `request` | from bytes to a question |
//! | `zone`, `question` | which names are ours, and what they refer to |
//! | `answer` | looks up the records for a question |
//! | `listed` | names of other datacenters and prepared queries, through `lookup` |
//! | `locality` | prefers the agent's availability zone |
//! | `host` | nodes and instances of either source |
//! | `authorize` | which names the ACLs show |
//! | `reach` | addresses of nodes and instances, and their names |
//! | `truncate`, `encode` | fits a reply into the size limit, and encodes it |
//! | `recursor` | upstream servers for names outside the domain |
//! | `loops` | detects recursors that forward back to this agent |
//! | `respond` | from query bytes to response bytes |
//! | `server` | sockets |
//! | `multicast` | mDNS messages for discovery on the local network |
//! | `srv` | looks up SRV records at the system's name servers, to find seeds |
//! | `fuzz` | the fuzz target |
//!
//! This crate is internal to the `tidings` agent, and has no stable API.
#![forbid(unsafe_code)]
#![allow(rustdoc::private_intra_doc_links)]

mod answer;
mod authorize;
mod datagrams;
mod decode;
mod encode;
pub mod fuzz;
mod host;
mod listed;
mod locality;
mod loops;
mod maps;
pub mod multicast;
mod name;
mod node_name;
mod question;
mod reach;
mod record;
mod recursor;
mod request;
mod respond;
mod self_test;
mod server;
pub mod srv;
mod truncate;
mod zone;

pub use self::recursor::probe;
pub use self::server::{Bound, BoundAddr};
pub use self::server::{Limits, NamesTooLong, Server, Setup, Sockets};
/// Its former path.
#[doc(hidden)]
pub use tidings_agent_config::Truncation;
pub use tidings_agent_member::dns_status::counts::Counts;
