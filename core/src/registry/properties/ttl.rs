//! Expiry of properties.
//!
//! The owner deletes a property when its TTL is over. Since the owner may have failed, every other member also counts
//! the TTL, and tells the members that it syncs with how much is left. If a peer's clock runs ahead, a live owner writes
//! the property again with the time that it has left.

use alloc::string::ToString;
use alloc::sync::Arc;
use core::time::Duration;

use super::{record_key, value};
use crate::cluster::Cluster;
use crate::context::{Context, timers};
use crate::interface::trace::Decision;
use crate::members::member::State;
use crate::registry::command::RegistryError;
use crate::registry::gossip::messages;
use crate::registry::record::{Body, Key, Record, Update};
use crate::registry::service::{Service, Text};
use crate::registry::state::Registry;

/// The name of the metadata that holds the TTL in milliseconds. It sorts after the value, where earlier releases
/// ignore it.
const TTL: &str = "ttl";
const TTL_MIN: Duration = Duration::from_secs(1);
const TTL_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The body of a property's record.
pub(super) fn body(value: Text, ttl: Option<Duration>) -> Result<Body, RegistryError> {
    if ttl.is_some_and(|ttl| !(TTL_MIN..=TTL_MAX).contains(&ttl)) {
        let why = "must be between 1 second and 365 days";
        return Err(RegistryError::Unusable { what: "TTL of the property", why });
    }
    let ttl = ttl.map(|ttl| (TTL.into(), ttl.as_millis().to_string().into()));
    Ok(Body::Service(Service {
        meta: [("".into(), value)].into_iter().chain(ttl).collect(),
        ..Service::default()
    }))
}

fn timer(key: &Key) -> timers::Key {
    timers::Key::Property(Arc::new((key.owner.clone(), key.id.clone())))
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

    /// Whether so much of the TTL has passed that a member must not count all of it again.
    pub(in crate::registry) fn has_aged(&self, left: Duration) -> bool {
        self.ttl().is_some_and(|ttl| ttl.saturating_sub(left) >= TTL_MIN)
    }

    /// The body of this property with a shorter TTL, of at least the minimum.
    pub(in crate::registry) fn with_time_left(&self, left: Duration) -> Option<Body> {
        body(value(self)?.clone(), Some(left.max(TTL_MIN))).ok()
    }
}

impl Registry {
    /// Sets or cancels the timers of the properties that have changed.
    pub(super) fn schedule_expiries(&mut self, cx: &mut Context) {
        while let Some(key) = self.table.changed_ttls.pop() {
            let is_own = key.owner == self.own.me;
            // This node may have written the record before a restart.
            let left =
                self.table.get(&key).and_then(|it| if is_own { self.own.ttl_left(cx, it) } else { it.ttl() });
            match left {
                Some(left) => cx.timers.set(timer(&key), cx.now + left),
                None => cx.timers.cancel(&timer(&key)),
            }
            if is_own && left.is_some() {
                self.suspensions.get_or_insert_default().on_write(cx);
            }
        }
    }

    /// How long a property with a TTL has left here.
    pub(in crate::registry) fn time_left(&self, cx: &Context, record: &Record) -> Option<Duration> {
        record.ttl().filter(|_| !bug!(cx, RestartsTtls))?;
        match self.table.get(record.key()) {
            Some(current) if current == record => Some(cx.timers.get(&timer(record.key()))?.since(cx.now)),
            // A session sends a snapshot, and the property was renewed or deleted since.
            Some(_) => None,
            None => Some(Duration::ZERO),
        }
    }

    /// Shortens the timer of a property that a peer has just sent.
    pub(in crate::registry) fn expire_after(&mut self, cx: &mut Context, record: &Record, left: Duration) {
        self.schedule_expiries(cx);
        if record.ttl().is_some_and(|ttl| left < ttl) {
            cx.timers.set(timer(record.key()), cx.now + left);
        }
    }

    /// A peer has expired the current version of this node's property.
    pub(in crate::registry) fn on_expired_at_peer(&mut self, cx: &mut Context, key: &Text) {
        if !self.suspensions.as_mut().is_some_and(|it| it.dispute(cx, key)) {
            self.keep_if_time_is_left(cx, key);
        }
    }

    pub(crate) fn on_clock(&mut self, cx: &Context, wall: Duration) {
        self.own.on_clock(cx, wall);
        for key in self.suspensions.as_mut().map(|it| it.on_clock(cx.now, wall)).unwrap_or_default() {
            self.keep_if_time_is_left(cx, &key);
        }
    }

    fn keep_if_time_is_left(&mut self, cx: &Context, key: &str) {
        let Registry { own, table, suspensions, .. } = self;
        let Some(record) = table.find(record_key(&own.me, key)) else { return };
        let Some(left) = own.ttl_left(cx, record) else { return };
        let suspended = suspensions.as_ref().map(|it| it.since(cx.now, own.age_of(cx, record)));
        let (key, left) = (record.key().clone(), left.saturating_sub(suspended.unwrap_or_default()));
        match record.with_time_left(left).filter(|_| left >= TTL_MIN && !bug!(cx, TrustsPeerClocks)) {
            Some(body) => own.renew(cx, table, key, body),
            None => own.erase(cx, table, key),
        }
    }

    pub(crate) fn on_property_expired(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        member: &str,
        key: &str,
    ) {
        let Some(record) = self.table.find(record_key(member, key)) else { return };
        let (key, stamp) = (record.key().clone(), record.stamp());
        if key.owner == self.own.me {
            return self.own.erase(cx, &mut self.table, key);
        }
        cx.trace(|| Decision::RecordWritten { key: key.clone().into(), stamp, digest: None });
        // With the record's own stamp, the deletion cannot undo a later write.
        let deletion = Update::Delete(key, stamp);
        self.table.merge(deletion.clone(), cx.now + cx.config.registry.tombstone_for);
        let Some(owner) = cluster.members.get(member) else { return };
        if owner.state != State::Alive {
            // Members that run 0.4.0 count the whole TTL from their join. A live owner tells them itself.
            self.broadcast(cx, cluster, &deletion, false);
        } else if cluster.transport.stall.last_stalled(cx.now) == Some(cx.now) {
            // This node's clock may have jumped. The owner can object before anti-entropy spreads the deletion.
            let (addr, bytes) = (
                owner.addr(),
                cluster.transport.packets.encode(|out| messages::encode_update(&deletion, out)),
            );
            if bytes.len() <= cluster.transport.message_max(cx) {
                cluster.transport.packets.send_direct(cx, addr, &bytes);
            }
        }
    }
}
