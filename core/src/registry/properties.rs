//! Properties: values that each member replicates to all (`core/docs/actor-reference.md#properties`).
//!
//! A property is an instance on the node [`NODE`], with its key as the ID and its value as the first metadata. That node
//! has no node record, so no catalog shows it, not even that of a release without properties.

mod index;
mod suspensions;
mod ttl;

use core::time::Duration;

pub(crate) use self::index::PropertyIndex;
pub(super) use self::suspensions::Suspensions;
use super::command::RegistryError;
use super::encoding::{ID_MAX, RECORD_MAX};
use super::journal::Waiter;
use super::limits::at_most;
use super::record::{Body, Key, Kind, LentKey, Record};
use super::service::Text;
use super::state::Registry;
use crate::context::Context;
use crate::interface::command::Token;
use crate::interface::event::Event;

/// The name of the node that properties are about.
pub(super) const NODE: &str = "tidings-properties";

/// The key under which a member can publish its software version as a [property](crate::Command::SetProperty) (a
/// key-value pair replicated to other members). This property is not saved to disk, because the version may change with
/// a restart. It does not count toward the member's [registration limit](crate::config::Registry::own_records_max).
pub const VERSION_PROPERTY: &str = "tidings-version";

/// The key of the property in which an agent announces a hash of its access rules.
#[doc(hidden)]
pub const ACCESS_PROPERTY: &str = "tidings-access";

/// The key of the property in which an agent announces its part in the replicated store.
#[doc(hidden)]
pub const REPLICA_PROPERTY: &str = "tidings.replica";

/// The key of the property in which an agent announces that its store is in etcd.
#[doc(hidden)]
pub const ETCD_PROPERTY: &str = "tidings.etcd";

/// The properties that describe the running process. They are never stored, and do not count toward `own_records_max`.
pub(super) const TRANSIENT: [&str; 4] = [VERSION_PROPERTY, ACCESS_PROPERTY, REPLICA_PROPERTY, ETCD_PROPERTY];

/// Bytes of a value at most.
const VALUE_MAX: usize = 128 << 10;
const _: () = assert!(VALUE_MAX <= RECORD_MAX / 2);

impl Key {
    /// Whether the record is a property, which catalogs leave out.
    #[doc(hidden)]
    #[must_use]
    pub fn is_property(&self) -> bool {
        // A member of that name keeps its ordinary instances.
        self.kind == Kind::Service && *self.node == *NODE && self.owner != self.node
    }

    /// Whether the cluster itself needs this record: a member's node record, or a property of the agent. A leaking client
    /// must not keep these out.
    pub(super) fn is_essential(&self) -> bool {
        self.kind == Kind::Node && self.node == self.owner
            || self.is_property() && self.id.starts_with("tidings")
    }

    /// Whether the record is a member's [`VERSION_PROPERTY`].
    #[doc(hidden)]
    #[must_use]
    pub fn is_version(&self) -> bool {
        self.is_property() && *self.id == *VERSION_PROPERTY
    }

    /// Whether the record describes the running process, and so is never stored.
    #[doc(hidden)]
    #[must_use]
    pub fn is_transient(&self) -> bool {
        self.is_property() && TRANSIENT.contains(&&*self.id) || self.is_reachability_check()
    }
}

pub(super) fn value(record: &Record) -> Option<&Text> {
    value_of(record.body()).filter(|_| record.key().is_property())
}

fn value_of(body: &Body) -> Option<&Text> {
    let Body::Service(service) = body else { return None };
    service.meta.first().map(|(_, value)| value)
}

/// The key of the record that holds a member's property.
pub(super) const fn record_key<'a>(member: &'a str, key: &'a str) -> LentKey<'a> {
    LentKey { owner: member, node: NODE, kind: Kind::Service, id: key }
}

impl Registry {
    pub(crate) fn property(&self, member: &str, key: &str) -> Option<&str> {
        value(self.table.find(record_key(member, key))?).map(|value| &**value)
    }

    /// Sets a property of this member, or deletes it.
    pub(crate) fn set_property(
        &mut self,
        cx: &mut Context,
        token: Token,
        key: &str,
        value: Option<&str>,
        ttl: Option<Duration>,
    ) {
        let result = self.write_property(cx, key, value, ttl);
        self.answer_when_saved(cx, Waiter::Client(token), result);
    }

    fn write_property(
        &mut self,
        cx: &Context,
        id: &str,
        value: Option<&str>,
        ttl: Option<Duration>,
    ) -> Result<(), RegistryError> {
        let Registry { own, table, .. } = self;
        if id.is_empty() {
            return Err(RegistryError::Unusable { what: "key of the property", why: "is missing" });
        }
        at_most("key of the property", id.len(), ID_MAX)?;
        let key = Key { node: NODE.into(), ..own.key(Kind::Service, id) };
        if !key.is_property() {
            return Err(RegistryError::Unusable {
                what: "name of this member",
                why: "is reserved: choose another",
            });
        }
        let Some(value) = value else {
            own.erase(cx, table, key);
            return Ok(());
        };
        at_most("value of the property", value.len(), VALUE_MAX)?;
        own.has_room(cx, table, [key.clone()])?;
        let body = ttl::body(value.into(), ttl)?;
        own.check_share_for(cx, table, &key, &body)?;
        match ttl {
            Some(_) => own.renew(cx, table, key, body),
            None => own.write(cx, table, key, body),
        }
        Ok(())
    }

    /// Delivers the changes of properties to the application, and updates their timers.
    pub(crate) fn report_properties(&mut self, cx: &mut Context) {
        self.schedule_expiries(cx);
        if self.table.changed_properties.is_empty() {
            return;
        }
        for (key, value) in core::mem::take(&mut self.table.changed_properties) {
            cx.event(Event::Property { member: key.owner, key: key.id, value });
        }
    }
}
