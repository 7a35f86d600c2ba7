//! Merges updates from other members.

use core::time::Duration;

use super::messages::encode_update;
use crate::cluster::Cluster;
use crate::context::Context;
use crate::gossip::rings::id_of_message;
use crate::interface::event::Event;
use crate::interface::lamport::LamportTime;
use crate::registry::record::{Kind, Record, Update};
use crate::registry::service::Text;
use crate::registry::state::Registry;
use crate::registry::table::MergeResult;

impl Registry {
    /// Merges an update that another member sent.
    pub(crate) fn merge(&mut self, cx: &mut Context, update: Update) -> MergeResult {
        let retention = cx.config.registry.tombstone_for;
        // Only a table that is complete can tell deleted records from missed ones without their tombstones.
        if self.fallback.caught_up_at.is_some_and(|at| cx.now.since(at) < retention) {
            self.table.expire(cx.now, !bug!(cx, ForgetsDeletions));
        }
        // A forged generation at the end of the range would make all later writes of that owner look old.
        if !cx.witness(&mut self.generations, LamportTime(update.stamp().generation)) {
            return MergeResult::Known;
        }
        if update.key().owner == self.own.me || bug!(cx, SpeaksForOthers) {
            let key = update.key();
            let is_current = |record: &Record| record.stamp() == update.stamp();
            match self.table.get(key).filter(|it| matches!(update, Update::Delete(..)) && is_current(it)) {
                // Another agent has deregistered the external node while this one was away.
                Some(_) if key.kind == Kind::Node => {
                    _ = self.own.release_node(cx, &mut self.table, &key.node)
                }
                Some(record) if record.ttl().is_some() => {
                    self.on_expired_at_peer(cx, &key.id);
                    return self.table.newer_than(&update).map_or(MergeResult::Known, MergeResult::Stale);
                }
                _ => {}
            }
            self.keep_earlier_reachability_check(cx, &update);
            self.own.reassert(cx, &mut self.table, &update);
            return self.table.newer_than(&update).map_or(MergeResult::Known, MergeResult::Stale);
        }
        // A deletion with version 0 reports that the owner has lost its log. For an external node, wait until the owner's
        // node record reports that too, because it orphans all records together.
        if matches!(&update, Update::Delete(key, stamp) if key.is_external() && stamp.version == 0) {
            return MergeResult::Known;
        }
        if let Update::Put(record) = &update
            && let Some(info) = record.node()
        {
            if record.key().is_external() && info.claimed.is_credible() {
                self.clock.witness(info.claimed);
            } else if let Some((owner, floor)) = self.table.floor_raised_by(record) {
                // The owner has restarted without its log.
                self.orphan_nodes_of(cx, &owner, floor);
            }
        }
        let retention = if bug!(cx, ForgetsDeletions) { Duration::ZERO } else { retention };
        if bug!(cx, TakesOlderRecords) && matches!(update, Update::Put(_)) {
            self.table.take_out(update.key());
        }
        self.table.merge(update, cx.now + retention)
    }

    /// Gossips a deletion again if a record that this node deleted a while ago is spreading. Members that had reaped this
    /// node have dropped its tombstones.
    pub(super) fn repeat_missed_deletion(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        received: &Update,
        merged: &MergeResult,
    ) {
        if let (Update::Put(_), MergeResult::Stale(deletion @ Update::Delete(key, _))) = (received, merged)
            && key.owner == self.own.me
        {
            // Copies of a recent record are merely late.
            let message = cluster.transport.packets.encode(|out| encode_update(received, out));
            let (id, rings) = (id_of_message(&message), &mut cluster.gossip.rings);
            if cx.config.gossip.rings && !rings.knows(id) {
                rings.mark_seen(cx, id);
                self.broadcast(cx, cluster, deletion, true);
            }
        }
    }

    /// Releases an external node that has become a member.
    pub(crate) fn on_agent(&mut self, cx: &mut Context, name: &Text) {
        if self.own.release_node(cx, &mut self.table, name) {
            cx.event(Event::NodeClaimLost { node: name.clone(), to: name.clone() });
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;
    use core::net::SocketAddr;

    use super::*;
    use crate::config::Config;
    use crate::interface::time::Time;
    use crate::registry::command::RegistryCommand;
    use crate::registry::record::Body;
    use crate::registry::service::Service;

    #[test]
    fn the_owner_restores_what_a_duplicate_has_voided_at_a_peer() {
        let start = |name: &str, generation| {
            let mut config = Config::lan(name, SocketAddr::from(([10, 0, 0, 1], 7946)));
            config.registry.generation = generation;
            let mut cx = Context::new(config.into(), [1; 32], Time::ZERO);
            (Registry::new(&mut cx, name.into(), 3, &[]), cx)
        };
        let ((mut owner, mut cx), (mut duplicate, _), (mut peer, _)) =
            (start("a", 1), start("a", 2), start("b", 1));
        owner.set_property(&mut cx, crate::Token(1), "key", Some("value"), None);
        let head = duplicate.take_outbox().remove(0);
        for update in owner.take_outbox().into_iter().chain([head.clone()]) {
            peer.merge(&mut cx, update);
        }
        assert_eq!(peer.property("a", "key"), None);
        owner.merge(&mut cx, head);
        for update in owner.take_outbox() {
            peer.merge(&mut cx, update);
        }
        assert_eq!(peer.property("a", "key"), Some("value"));
    }

    #[test]
    fn the_owner_resolves_two_versions_with_one_stamp() {
        let mut config = Config::lan("a", SocketAddr::from(([10, 0, 0, 1], 7946)));
        config.registry.enabled = true;
        let mut cx = Context::new(config.into(), [1; 32], Time::ZERO);
        let mut registry = Registry::new(&mut cx, "a".into(), 3, &[]);
        let service = Service { name: "web".into(), port: 80, ..Service::default() };
        let (id, checks, body) = ("web".into(), Vec::new(), service.clone());
        let command = RegistryCommand::Register { id, service: body, checks, replace_checks: false };
        registry.execute(&mut cx, command).unwrap();
        let key = registry.own.key(Kind::Service, "web");
        let written = registry.table.get(&key).cloned().unwrap();
        registry.take_outbox();

        // Received unchanged: nothing to correct.
        registry.merge(&mut cx, Update::Put(written.clone()));
        assert!(registry.take_outbox().is_empty());
        // A bit was flipped in transit.
        let damaged = Body::Service(Service { port: 81, ..service.clone() });
        let damaged = Record::of(3, key.clone(), written.stamp(), damaged);
        registry.merge(&mut cx, Update::Put(damaged));
        let corrected = registry.table.get(&key).unwrap();
        assert!(corrected.stamp() > written.stamp());
        assert_eq!(corrected.service(), Some(&service));
        assert_eq!(registry.take_outbox().len(), 1);
    }
}
