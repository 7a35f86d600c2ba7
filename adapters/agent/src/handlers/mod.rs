//! Event handlers: what runs for which event, and how (`adapters/agent/docs/handlers.md`).
//!
//! An event goes from `set` into the `queue` of each handler that wants it. There it is taken by a script, a web server or
//! whoever listens at a socket.
//!
//! | module | purpose |
//! |---|---|
//! | `filter`, `plan` | which events, and what runs within which bounds, as they are written |
//! | `set` | all handlers, and how they change while the agent runs |
//! | `services` | changes of the catalog as events |
//! | `queue` | one handler: its order, its bounds, its repeats |
//! | `script`, `post`, `socket` | what takes an event |
//! | `input` | what it is given of the event |
//! | `outcome`, `counts` | what came of a run, and of all |
//! | `answers` | whose answer to a query counts |

mod answers;
mod counts;
mod filter;
mod input;
mod outcome;
mod plan;
mod queue;
mod script;
mod services;
mod set;
mod socket;
mod webhook;

pub use self::filter::{EventFilter, EventScript, InvalidFilter};
pub(crate) use self::plan::{HandlerSpec, read};
pub(crate) use self::set::Report;
pub use self::set::{Handlers, Job};
