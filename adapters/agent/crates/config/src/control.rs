//! Settings for access control and gossip encryption (`adapters/agent/docs/encryption.md`).

use tidings_agent_runtime::util::listen::is_off;
use tidings_core::Encryption;

use super::error::ConfigError;
use super::keys::{decode_key, has_key_size};
use super::settings::row;
use super::settings::sections::ControlSettings;
use super::settings::values::Settings;

impl ControlSettings {
    /// The permissions of RPC's socket file.
    ///
    /// # Errors
    /// The text is not an octal file mode.
    pub(super) fn rpc_socket_mode(&self) -> Result<u32, ConfigError> {
        let text = row::text("rpc_socket_mode", &self.rpc_socket_mode);
        u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777).ok_or_else(|| ConfigError::Setting {
            key: "rpc_socket_mode",
            reason: format!(
                "'rpc_socket_mode' is '{text}', but must be an octal file mode, such as 0660 to allow group access"
            ),
        })
    }
}

/// The reloadable settings of gossip encryption.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EncryptionConfig {
    /// The key in base64; empty: none.
    pub key: String,
    /// Rejects unencrypted gossip.
    pub verify_incoming: bool,
    /// Encrypts all outgoing gossip.
    pub verify_outgoing: bool,
}

impl EncryptionConfig {
    pub(super) fn new(settings: &Settings) -> Self {
        EncryptionConfig {
            key: settings.encrypt_key.clone(),
            verify_incoming: settings.control.encrypt_verify_incoming != Some(false),
            verify_outgoing: settings.control.encrypt_verify_outgoing != Some(false),
        }
    }

    /// Converts to the core's type.
    ///
    /// # Errors
    /// The key is invalid.
    #[doc(hidden)]
    pub fn checked(&self) -> Result<Encryption, ConfigError> {
        let EncryptionConfig { ref key, verify_incoming, verify_outgoing } = *self;
        let wrong = |reason: String| ConfigError::Setting {
            key: "encrypt_key",
            reason: format!("Invalid encryption key: {reason}"),
        };
        let key = match key.as_str() {
            "" => None,
            text => Some(decode_key(text).map_err(wrong)?),
        };
        match &key {
            Some(key) if !has_key_size(key) => Err(wrong("key size must be 16, 24 or 32 bytes".to_owned())),
            _ => Ok(Encryption { key, verify_incoming, verify_outgoing }),
        }
    }
}

/// Warns if both RPC and the HTTP control API are off.
pub(super) fn warn_if_uncontrollable(settings: &Settings, has_http: bool, notice: &mut dyn FnMut(&str)) {
    if is_off(&settings.rpc_addr) && !(has_http && settings.control.http_control != Some(false)) {
        notice(
            "Warning: RPC and the HTTP control API are both disabled, so only signals can control this agent",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::file;

    #[test]
    fn permissions_are_octal() {
        let mode = |text: &str| {
            let settings = ControlSettings { rpc_socket_mode: text.into(), ..ControlSettings::default() };
            settings.rpc_socket_mode()
        };
        assert_eq!((mode(""), mode("0660"), mode("770")), (Ok(0o600), Ok(0o660), Ok(0o770)));
        for wrong in ["rw", "0888", "7777", "-1"] {
            assert!(mode(wrong).unwrap_err().to_string().contains("such as 0660"), "{wrong}");
        }
    }

    #[test]
    fn a_cluster_is_moved_to_encryption_by_two_switches() {
        let of = |json: &str| EncryptionConfig::new(&file::decode(json).unwrap()).checked();
        let plain = of("{}").unwrap();
        assert_eq!((plain.key, plain.verify_incoming, plain.verify_outgoing), (None, true, true));
        let first = of(r#"{"encrypt_key": "QkJCQkJCQkJCQkJCQkJCQg==", "encrypt_verify_incoming": false,
            "encrypt_verify_outgoing": false}"#)
        .unwrap();
        assert_eq!(first.key.unwrap(), [0x42; 16][..]);
        assert!(!first.verify_incoming && !first.verify_outgoing);
        assert!(of(r#"{"encrypt_key": "zzz"}"#).unwrap_err().to_string().contains("illegal base64"));
        assert!(of(r#"{"encrypt_key": "c2hvcnQ="}"#).unwrap_err().to_string().contains("16, 24 or 32"));
    }

    #[test]
    fn an_agent_without_a_control_interface_warns() {
        let warns = |json: &str, has_http| {
            let mut warns = 0;
            warn_if_uncontrollable(&file::decode(json).unwrap(), has_http, &mut |_| warns += 1);
            warns == 1
        };
        assert!(warns(r#"{"rpc_addr": "off"}"#, false));
        assert!(warns(r#"{"rpc_addr": "none", "http_control": false}"#, true));
        assert!(!warns(r#"{"rpc_addr": "off"}"#, true));
        assert!(!warns(r#"{"http_control": false}"#, true));
        assert!(!warns("{}", false));
    }
}
