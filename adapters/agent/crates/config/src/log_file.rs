//! The settings of log files (`adapters/agent/docs/process.md#log-files`).

use std::path::PathBuf;

use tidings_agent_runtime::log::LogFileConfig;

use super::error::ConfigError;
use super::settings::row;
use super::settings::values::Settings;

impl Settings {
    /// `None` if no log file is configured.
    ///
    /// # Errors
    /// A setting of the rotation is invalid.
    #[doc(hidden)]
    pub fn log_file_config(&self) -> Result<Option<LogFileConfig>, ConfigError> {
        // Consul accepts a negative size, and takes it as no limit.
        let bytes = if self.consul.is_on { self.log_rotate_bytes.max(0) } else { self.log_rotate_bytes };
        let bytes = u64::try_from(bytes).map_err(|_| ConfigError::Setting {
            key: "log_rotate_bytes",
            reason: format!(
                "'log_rotate_bytes' is {bytes}, but must be a number of bytes, or 0 for no limit"
            ),
        })?;
        if self.log_file.is_empty() {
            return Ok(None);
        }
        let mut path = PathBuf::from(&self.log_file);
        if matches!(self.log_file.rsplit('/').next(), Some("" | "." | "..")) {
            path.push(if self.consul.is_on { "consul.log" } else { "tidings.log" });
        }
        Ok(Some(LogFileConfig {
            path,
            bytes_max: Some(bytes).filter(|bytes| *bytes > 0),
            age_max: row::time("log_rotate_duration", self.log_rotate_duration),
            kept_max: match self.log_rotate_max_files {
                0 => None,
                ..0 => Some(0),
                count => usize::try_from(count).ok(),
            },
        }))
    }
}
