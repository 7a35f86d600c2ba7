//! Follows up on records that a notice has announced, but that no fetch has delivered.
//!
//! A blocked connection takes a whole stream timeout to fail, so the fetch itself would tell too late.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::fetches::TO_FETCH_MAX;
use super::messages::Notice;
use crate::cluster::Cluster;
use crate::context::Context;
use crate::context::timers::Key as Timer;
use crate::interface::time::Time;
use crate::registry::anti_entropy::fallback::{PEERS_MAX, gap};
use crate::registry::check::Health;
use crate::registry::record::{Key, Kind, Record, Stamp, Update};
use crate::registry::service::Text;
use crate::registry::state::Registry;
use crate::registry::table::MergeResult;

/// The wait before each attempt, in [gaps](gap). After the last one, the record is left to the periodic comparisons.
const WAITS: [u32; 4] = [2, 3, 6, 12];
/// How often such a record is reviewed, in gaps.
const REVIEW_INTERVAL: u32 = 20;
/// How long an instance that is known to have become unhealthy may stay in the catalog with its old health, in gaps.
const OUTDATED_MAX: u32 = WAITS[0] + WAITS[1];

#[derive(Clone, Debug)]
struct AwaitedRecord {
    stamp: Stamp,
    holder: Text,
    /// Since when no version of the record has arrived.
    since: Time,
    attempts: usize,
    next: Time,
}

#[derive(Clone, Debug, Default)]
pub(in crate::registry) struct Awaited(BTreeMap<Key, AwaitedRecord>);

impl Awaited {
    pub(super) fn add(&mut self, cx: &mut Context, notice: Notice) {
        let Notice { holder, key, stamp } = notice;
        if self.0.len() >= TO_FETCH_MAX && !self.0.contains_key(&key) {
            self.0.pop_last();
        }
        let next = cx.now + gap(cx) * WAITS[0];
        let new = AwaitedRecord { stamp, holder: holder.clone(), since: cx.now, attempts: 0, next };
        let record = self.0.entry(key).or_insert(new);
        if stamp > record.stamp {
            // A stream of new versions must not postpone the attempt.
            (record.stamp, record.attempts, record.next) = (stamp, 0, record.next.min(next));
        }
        if stamp == record.stamp {
            record.holder = holder;
        }
        cx.timers.set_unless_earlier(Timer::OverdueRecords, next);
    }

    /// A new version of a record has been applied.
    pub(super) fn on_applied(&mut self, now: Time, update: &Update) {
        match self.0.get_mut(update.key()) {
            Some(record) if record.stamp > update.stamp() => record.since = now,
            Some(_) => _ = self.0.remove(update.key()),
            None => {}
        }
    }

    /// The start of the longest wait.
    pub(in crate::registry) fn since(&self) -> Option<Time> {
        self.0.values().map(|it| it.since).min()
    }
}

impl Registry {
    pub(crate) fn on_records_overdue(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        let Registry { awaited: Awaited(awaited), table, .. } = self;
        awaited.retain(|key, it| {
            // The record may have been lost with its owner's process.
            let run = table.claim(&key.owner, &key.owner).map_or(0, |head| head.stamp().generation);
            let is_running = cluster.members.with_registry(&key.owner).is_some();
            is_running && run <= it.stamp.generation && table.lacks(key, it.stamp)
        });
        let (mut holders, mut outdated) = (BTreeSet::new(), Vec::new());
        for (key, record) in awaited.iter_mut().filter(|(_, it)| it.next <= cx.now) {
            if record.attempts < WAITS.len() {
                record.attempts += 1;
                holders.insert(record.holder.clone());
            }
            record.next = cx.now + gap(cx) * *WAITS.get(record.attempts).unwrap_or(&REVIEW_INTERVAL);
            let is_outdated =
                |held: &Record| held.stamp().health().is_some_and(|it| Some(it) < record.stamp.health());
            if key.kind == Kind::Service
                && !key.is_property()
                && cx.now.since(record.since) >= gap(cx) * OUTDATED_MAX
                && table.get(key).is_some_and(is_outdated)
            {
                outdated.push((key.clone(), record.stamp));
            }
        }
        if let Some(next) = awaited.values().map(|it| it.next).min() {
            cx.timers.set(Timer::OverdueRecords, next.max(cx.now + gap(cx)));
        }
        for holder in holders.into_iter().take(PEERS_MAX) {
            self.request_callback(cx, &cluster.members, &mut cluster.transport, &holder);
            self.catch_up_with(cx, holder);
        }
        outdated.into_iter().for_each(|(key, stamp)| self.withdraw_outdated(cx, cluster, key, stamp));
    }

    /// Handles the deletion of a critical check. If this node has missed the version of the instance that went with the
    /// failure, its copy would pass again, although the instance may have been deregistered with the check.
    pub(super) fn drop_instance_older_than_failure(&mut self, cx: &mut Context, deleted: &Record) {
        let is_outdated = |held: &Record| {
            held.stamp() < deleted.stamp() && held.stamp().health().is_some_and(|it| it != Health::Critical)
        };
        if deleted.check().is_some_and(|it| it.status == Health::Critical)
            && let Some(key) = deleted.subject().filter(|it| it.kind == Kind::Service)
            && self.table.get(&key).is_some_and(is_outdated)
        {
            self.merge(cx, Update::Delete(key, deleted.stamp()));
        }
    }

    /// Deletes the versions of an instance before `stamp`, on all members. This node cannot pass on the notice of that
    /// unhealthy version, because it does not have the record.
    pub(super) fn withdraw_outdated(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        key: Key,
        stamp: Stamp,
    ) {
        let deletion = Update::Delete(key, stamp.just_before());
        if let MergeResult::Applied(_) = self.merge(cx, deletion.clone()) {
            self.broadcast(cx, cluster, &deletion, true);
        }
    }
}
