//! Watches properties by comparing snapshots, so that a slow reader needs no queue and misses nothing.

use std::sync::Arc;

use tidings_core::CommandError;
use tidings_core::registry::RegistryView;
use tidings_core::registry::command::RegistryError;
use tokio::sync::watch;

use crate::error::Error;
use crate::task::Shared;

/// A change to a property (a key-value pair that a member publishes), as reported by a [`PropertyWatch`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PropertyChange {
    /// The name of the member that publishes the property.
    pub member: Arc<str>,
    /// The property's full key, including the watched prefix.
    pub key: Arc<str>,
    /// The new value, or `None` if the property no longer exists.
    pub value: Option<Arc<str>>,
}

/// A subscription to changes in properties, the key-value pairs that members publish. It covers the keys with a given
/// prefix, on all members. Create one with [`Handle::watch_properties`](crate::Handle::watch_properties).
///
/// To keep your own copy of these properties, start with an empty map and apply each change. A slow reader may skip
/// intermediate values, but always gets the latest ones. A watch does not keep its node running.
#[derive(Debug)]
pub struct PropertyWatch {
    pub(crate) prefix: String,
    pub(crate) shared: Arc<Shared>,
    pub(crate) changed: watch::Receiver<()>,
    /// The snapshot that the reader has caught up with.
    pub(crate) seen: Option<Arc<RegistryView>>,
}

impl PropertyWatch {
    /// Waits for the next changes, and returns them sorted by member and key. Returns `None` once the node has stopped,
    /// or if its registry is disabled. [`error`](Self::error) tells which.
    ///
    /// The first call returns all current properties without waiting, even if there are none. This method is cancel
    /// safe.
    pub async fn next(&mut self) -> Option<Vec<PropertyChange>> {
        if !self.shared.config.registry.enabled {
            #[cfg(feature = "tracing")]
            tracing::warn!("cannot watch properties: {}", RegistryError::Off);
            return None;
        }
        loop {
            let current = Arc::clone(&self.shared.views.load().1);
            let mut changes = Vec::new();
            current.diff_properties(self.seen.as_deref(), &self.prefix, |member, key, value| {
                changes.push(PropertyChange {
                    member: member.clone(),
                    key: key.clone(),
                    value: value.cloned(),
                });
            });
            let is_first = self.seen.replace(current).is_none();
            if is_first || !changes.is_empty() {
                changes.sort_unstable_by(|a, b| (&a.member, &a.key).cmp(&(&b.member, &b.key)));
                return Some(changes);
            }
            self.changed.changed().await.ok()?;
        }
    }

    /// Returns why no more changes will arrive, or `None` while the watch works.
    #[must_use]
    pub fn error(&self) -> Option<Error> {
        if !self.shared.config.registry.enabled {
            return Some(CommandError::Registry(RegistryError::Off).into());
        }
        self.changed.has_changed().is_err().then_some(Error::Stopped)
    }
}
