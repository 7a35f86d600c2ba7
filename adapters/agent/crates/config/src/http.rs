//! Rules and limits of the HTTP server (`adapters/agent/docs/configuration.md#http`).

use tidings_agent_web::{Limits, Rules};

use super::error::ConfigError;
use super::settings::row;
use super::settings::sections::HttpSettings;

impl HttpSettings {
    /// The checked rules.
    ///
    /// # Errors
    /// The first invalid setting.
    pub(super) fn rules(&self) -> Result<Rules, ConfigError> {
        let rules = Rules::new(&self.response_headers, &self.block_endpoints, &self.allow_write_from);
        let rules = rules.map_err(ConfigError::setting("http_config"))?;
        match self.unknown_check_status {
            0 | 404 => Ok(rules),
            500 => Ok(rules.with_old_status()),
            other => Err(ConfigError::Setting {
                key: "http_config",
                reason: format!("'http_config.unknown_check_status' is {other}, but must be 404 or 500"),
            }),
        }
    }

    /// The validated client limits.
    ///
    /// # Errors
    /// The first invalid setting.
    pub(super) fn limits(&self) -> Result<Limits, ConfigError> {
        let connections_per_client =
            row::number("limits.http_max_conns_per_client", self.connections_per_client)?;
        Ok(Limits { connections_per_client, ..Limits::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_that_report_about_an_unknown_check_get_a_status_they_understand() {
        let status = |unknown_check_status| {
            let rules = HttpSettings { unknown_check_status, ..HttpSettings::default() }.rules();
            rules.map(|rules| rules.unknown_check_status().as_u16())
        };
        assert_eq!((status(0), status(404), status(500)), (Ok(404), Ok(404), Ok(500)));
        assert!(status(200).unwrap_err().to_string().contains("must be 404 or 500"));
    }

    #[test]
    fn the_connection_limit_is_configurable() {
        let limits = |connections_per_client| {
            HttpSettings { connections_per_client, ..HttpSettings::default() }.limits()
        };
        assert_eq!(limits(0), Ok(Limits::default()), "what stands nowhere is as usual");
        assert_eq!(limits(5), Ok(Limits { connections_per_client: 5, ..Limits::default() }));
        for wrong in [-1, 65_537, i64::MIN] {
            assert!(
                limits(wrong).unwrap_err().to_string().contains("'limits.http_max_conns_per_client'"),
                "{wrong}"
            );
        }
    }
}
