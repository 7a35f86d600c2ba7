//! Expiry of properties.
//!
//! The owner deletes a property when its TTL is over. Since the owner may have failed, every other member also counts
//! the TTL, from the moment at which it received that version. No member needs to trust another one's clock.

use alloc::string::ToString;
use alloc::sync::Arc;
use core::time::Duration;

use super::record_key;
use crate::context::Context;
use crate::registry::command::RegistryError;
use crate::registry::record::{Key, Record, Update};
use crate::registry::service::Text;
use crate::registry::state::Registry;
use crate::swim::Swim;
use crate::swim::table::member::State;
use crate::timers;
use crate::trace::Decision;

/// The name of the metadata that holds the TTL in milliseconds. It sorts after the value, where earlier releases
/// ignore it.
const TTL: &str = "ttl";
const TTL_MIN: Duration = Duration::from_secs(1);
const TTL_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);

pub(super) fn metadata(ttl: Duration) -> Result<(Text, Text), RegistryError> {
    if !(TTL_MIN..=TTL_MAX).contains(&ttl) {
        let why = "must be between 1 second and 365 days";
        return Err(RegistryError::Unusable { what: "TTL of the property", why });
    }
    Ok((TTL.into(), ttl.as_millis().to_string().into()))
}

impl Record {
    /// The TTL, if the record is a property that has one.
    #[doc(hidden)]
    #[must_use]
    pub fn ttl(&self) -> Option<Duration> {
        let (name, millis) = self.service()?.meta.get(1).filter(|_| self.key().is_property())?;
        let millis = millis.parse().ok().filter(|_| **name == *TTL)?;
        Some(Duration::from_millis(millis).clamp(TTL_MIN, TTL_MAX))
    }
}

impl Registry {
    /// Sets or cancels the timer of a property that has changed.
    pub(super) fn schedule_expiry(&self, cx: &mut Context, key: Key) {
        let remaining = self.table.get(&key).and_then(|record| {
            // This node may have written the record before a restart.
            let elapsed = if key.owner == self.own.me { self.own.age_of(cx, record) } else { Duration::ZERO };
            Some(record.ttl()?.saturating_sub(elapsed))
        });
        let timer = timers::Key::Property(Arc::new((key.owner, key.id)));
        match remaining {
            Some(remaining) => cx.timers.set(timer, cx.now + remaining),
            None => cx.timers.cancel(&timer),
        }
    }

    pub(crate) fn on_property_expired(&mut self, cx: &mut Context, swim: &mut Swim, member: &str, key: &str) {
        let Some(record) = self.table.find(record_key(member, key)) else { return };
        let (key, stamp) = (record.key().clone(), record.stamp());
        if key.owner == self.own.me {
            return self.own.erase(cx, &mut self.table, key);
        }
        cx.trace(|| Decision::RecordWritten { key: key.clone().into(), stamp, digest: None });
        // With the record's own stamp, the deletion cannot undo a later write.
        let deletion = Update::Delete(key, stamp);
        self.table.merge(deletion.clone(), cx.now + cx.config.registry.tombstone_for);
        // Members that joined later have not counted the whole TTL yet. A live owner tells them itself.
        if swim.members.get(member).is_some_and(|owner| owner.state != State::Alive) {
            self.broadcast(cx, swim, &deletion, false);
        }
    }
}
