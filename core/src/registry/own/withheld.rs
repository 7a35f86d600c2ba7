//! Publishes or removes the registrations that an agent accepted before it knew whether its cluster allows them.

use alloc::vec::Vec;

use super::LocalRecords;
use crate::collections::shared_code::sort_by_key;
use crate::context::Context;
use crate::registry::record::{Kind, Update};
use crate::registry::table::Table;

impl LocalRecords {
    pub(crate) fn publish_withheld(&mut self, table: &mut Table) {
        let updates = table.of_owner(&self.me).cloned().map(Update::Put);
        self.outbox.extend(updates.filter(|it| table.withholds(it)));
        sort_by_key(&mut self.outbox, Update::stamp);
        table.is_withholding = false;
    }

    pub(crate) fn withdraw(&mut self, cx: &mut Context, table: &mut Table) {
        let keys = table.of_owner(&self.me).map(|it| it.key().clone());
        let mut keys = Vec::from_iter(keys.filter(|it| !it.is_property()));
        // An instance would look healthy without its checks.
        sort_by_key(&mut keys, |it| it.kind);
        for key in keys {
            match (key.node == self.me, key.kind) {
                (true, Kind::Service) if !cx.config.registry.reserved.contains(&key.id) => {
                    self.deregister(cx, table, &key.id)
                }
                (true, Kind::Check) => self.deregister_check(cx, table, &key.id),
                // Once this node publishes, it may have adopted the external nodes of others.
                (false, _) if table.is_withholding => self.erase(cx, table, key),
                _ => {}
            }
        }
    }
}
