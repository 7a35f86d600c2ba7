//! Small utilities that have no knowledge of the agent.

pub mod child_process;
pub mod clients;
pub mod errors;
pub mod flag_syntax;
pub mod go;
pub mod help_text;
pub mod hostname;
pub mod listen;
pub mod masked_url;
pub mod moment;
pub mod mutex;
pub mod output;
pub mod socket;
pub mod text;
pub mod unix_time;
pub mod uuid;

pub use tidings_agent_timings::{duration, quote, spelling};
