//! Small utilities that have no knowledge of the agent.

pub(crate) mod append_file;
pub(crate) mod child_process;
pub(crate) mod clients;
pub mod duration;
pub(crate) mod env;
pub mod errors;
pub(crate) mod files;
pub(crate) mod flag_syntax;
pub(crate) mod go;
pub(crate) mod help_text;
pub(crate) mod hostname;
pub(crate) mod listen;
pub(crate) mod masked_url;
pub(crate) mod mutex;
pub(crate) mod output;
pub mod quote;
#[cfg(feature = "simulation")]
pub(crate) mod simulation;
pub(crate) mod socket;
pub(crate) mod spelling;
pub(crate) mod task;
pub(crate) mod text;
pub(crate) mod threads;
pub(crate) mod unix_time;
pub(crate) mod uuid;
pub(crate) mod version;

pub(crate) use self::threads::bulk;
