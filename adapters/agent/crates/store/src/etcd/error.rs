//! Maps etcd's errors to the store's.

use tidings_net::etcd::EtcdError;

use crate::types::StoreError;

impl From<EtcdError> for StoreError {
    fn from(error: EtcdError) -> Self {
        let words = error.to_string();
        match error {
            // The cause is in the log.
            EtcdError::Away(_) => StoreError::NoLeader,
            EtcdError::Unknown(why) => StoreError::Unknown(why),
            EtcdError::TooLarge(_) => StoreError::TooLarge(words),
            _ if error.is_full() => StoreError::Etcd(format!("{words}: {}", EtcdError::FULL_ADVICE)),
            EtcdError::Refused(_) | EtcdError::Contended | EtcdError::Record(_) => StoreError::Etcd(words),
        }
    }
}
