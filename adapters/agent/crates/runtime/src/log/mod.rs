//! The agent's log: lines in Serf's format or in JSON, a level that can change at run time, the last lines for monitors,
//! bounded subscribers (`adapters/agent/docs/control.md#streams`).

mod clock;
mod conditions;
mod console;
mod file;
mod json;
mod logger;
mod rate_limited;
mod render;
mod syslog;

pub use self::conditions::ConditionLog;
pub use self::console::Console;
pub use self::file::{LogFileConfig, LogFileProblem};
pub use self::logger::Format;
pub use self::logger::{Level, Line, Log, Subscription};
pub use self::rate_limited::RateLimitedLog;
pub use self::render::Renderer;
pub use self::syslog::Facility;
pub use self::syslog::Syslog;
