//! Event handlers: what runs for which event, and how (`adapters/agent/docs/handlers.md`).
//!
//! `set` puts an event into the `queue` of each matching handler, which delivers it to a script, a webhook or a Unix
//! socket.
//!
//! | module | purpose |
//! |---|---|
//! | `set` | all handlers, and how they change while the agent runs |
//! | `services` | changes of the catalog as events |
//! | `watch` | Consul's watches, which invoke a script or a webhook with the result of a blocking query |
//! | `queue` | one handler: ordering, limits, retries |
//! | `script`, `webhook`, `socket` | the targets |
//! | `input` | the input of a target |
//! | `outcome`, `counts` | the result of a run; statistics |
//! | `answers` | which response to a query is sent |

mod answers;
mod counts;
mod input;
mod outcome;
mod queue;
mod script;
mod services;
mod set;
mod socket;
pub mod watch;
mod webhook;

pub use tidings_agent_config::handlers::filter::{EventFilter, EventScript, InvalidFilter};

pub use self::set::Report;
pub use self::set::{Handlers, Job};
