//! Validates the `store_tls` settings.

use tidings_agent_store::tls::{Mode, TlsConfig, TlsError};

use crate::error::ConfigError;
use crate::settings::sections::StoreTlsSettings;

/// What an agent has to do with the cluster's store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Client,
    Server,
    /// It uses etcd, or a store in its memory.
    None,
}

pub(crate) fn server_name(datacenter: &str, domain: &str) -> String {
    format!("server.{datacenter}.{}", domain.trim_end_matches('.')).to_lowercase()
}

pub(crate) fn config(
    settings: &StoreTlsSettings,
    part: Part,
    server_name: String,
) -> Result<TlsConfig, ConfigError> {
    let StoreTlsSettings { mode, ca_file, cert_file, key_file, requires_client_cert } = settings;
    let invalid = |reason: &str| Err(ConfigError::Setting { key: "store_tls", reason: reason.to_owned() });
    let requires_client_cert = *requires_client_cert == Some(true);
    let mode = match mode.as_str() {
        "" if requires_client_cert || [ca_file, cert_file, key_file].iter().any(|file| !file.is_empty()) => {
            return invalid(
                "The 'store_tls_' settings need 'store_tls': set it to off, accept, prefer or require",
            );
        }
        "" => None,
        "off" => Some(Mode::Off),
        "accept" => Some(Mode::Accept),
        "prefer" => Some(Mode::Prefer),
        "require" => Some(Mode::Require),
        other => {
            return invalid(&format!("'store_tls' is {other:?}, but must be off, accept, prefer or require"));
        }
    };
    let is_on = mode > Some(Mode::Off);
    let problems = [
        (
            is_on && part == Part::None,
            "'store_tls' applies neither to etcd nor to -dev. For etcd, set 'store.ca_file'",
        ),
        (
            is_on && ca_file.is_empty(),
            "'store_tls' needs 'store_tls_ca_file'. Create a CA with `tidings tls ca create`",
        ),
        (
            is_on && cert_file.is_empty() != key_file.is_empty(),
            "Set both 'store_tls_cert_file' and 'store_tls_key_file'",
        ),
        (
            is_on && part == Part::Server && cert_file.is_empty(),
            "With 'store_tls', an agent with -store needs 'store_tls_cert_file' and 'store_tls_key_file'. Create them with \
             `tidings tls cert create -server`",
        ),
        (
            requires_client_cert && mode != Some(Mode::Require),
            "'store_tls_require_client_cert' needs store_tls = \"require\", because agents could otherwise connect without TLS",
        ),
    ];
    if let Some((_, reason)) = problems.iter().find(|(applies, _)| *applies) {
        return invalid(reason);
    }
    let own = (!cert_file.is_empty()).then(|| (cert_file.into(), key_file.into()));
    Ok(TlsConfig {
        mode,
        ca_file: ca_file.into(),
        own,
        requires_client_cert,
        server_name,
        is_server: part == Part::Server,
    })
}

#[doc(hidden)]
impl From<TlsError> for ConfigError {
    fn from(error: TlsError) -> ConfigError {
        ConfigError::Setting { key: "store_tls", reason: error.to_string() }
    }
}
