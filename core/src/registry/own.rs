//! The owner's side: this agent's own records. Only here are they written.
//!
//! Each write has a later stamp than the one before, and waits in [`LocalRecords::outbox`] to be gossiped and in
//! [`LocalRecords::unsaved`] to be written to disk.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;

use self::checks::Checks;
use self::downtime::ClockSteps;
use self::health::HealthIndex;
use self::lost_writes::Restored;
use self::restarts::Run;
use super::check::{CheckSpec, Health, Probe};
use super::command::RegistryError;
use super::node::NodeInfo;
use super::properties;
use super::record::{Body, Key, Kind, Record, Stamp, Update};
use super::service::Text;
use super::table::{MergeResult, Table};
use crate::context::Context;
use crate::interface::event::Event;
use crate::interface::time::Time;

mod check_scheduler;
mod checks;
mod downtime;
mod external;
mod health;
mod lost_writes;
mod register;
mod restarts;
mod saved_results;
mod self_writes;
mod share;
mod validate;
mod withheld;

pub use self::checks::OwnCheck;
pub use self::register::{NODE_MAINTENANCE, SERVICE_MAINTENANCE};
pub(crate) use self::share::share;

/// The records that this agent owns: its own and those of its external nodes.
#[derive(Clone, Debug)]
pub(crate) struct LocalRecords {
    pub(crate) me: Text,
    /// Stamp of the last write: the run of this agent, and the version within that run.
    generation: u64,
    version: u64,
    run: Run,
    /// This run has changed a record other than its node record.
    has_written: bool,
    checks: Checks,
    /// When this run began.
    started: Time,
    clock_steps: ClockSteps,
    /// Set while peers may have changes that the log lacks.
    restored: Option<Box<Restored>>,
    /// The last wall-clock time at which the log records, or will record, the agent as running.
    pub(crate) last_running: u64,
    /// It is not on disk yet.
    pub(crate) awake_unsaved: bool,
    /// The last wall-clock time at which the results of probes were known to be current.
    pub(crate) heartbeat: u64,
    pub(crate) heartbeat_unsaved: bool,
    /// Checks whose saved results were discarded at startup, when there was no member to tell.
    pub(crate) unannounced: Vec<Key>,
    /// How many records this agent owns. The table could count them, in a pass over all of them.
    records: usize,
    /// Memory of those records.
    bytes: usize,
    health: HealthIndex,
    /// The last instance in the outbox that did not exist before.
    pub(crate) new_instance: Option<Stamp>,
    /// A check in the outbox has started to fail.
    pub(crate) has_new_failure: bool,
    /// Updates that are not gossiped yet.
    pub(crate) outbox: Vec<Update>,
    /// Keys whose latest state is not on disk yet.
    pub(crate) unsaved: BTreeSet<Key>,
    /// The instances and checks that a configuration file has registered. It includes all those from 0.3.0 and earlier,
    /// which did not record their origin.
    pub(crate) configured: BTreeSet<Key>,
    /// Status changes that are not reported yet.
    pub(crate) check_events: Vec<Event>,
}

/// What an earlier run left on disk.
#[derive(Debug, Default)]
pub(crate) struct Recovered {
    /// The generation of that run.
    pub(crate) generation: u64,
    /// When it was last known to run, by the time of day in milliseconds.
    pub(crate) last_running: Option<u64>,
    /// When the results of its probes were last known to be current, in the same unit.
    pub(crate) heartbeat: Option<u64>,
    /// If that run met no peer, the last change that was saved before it.
    pub(crate) unconfirmed_after: Option<Stamp>,
    pub(crate) records: Vec<SavedRecord>,
}

#[derive(Debug)]
pub(crate) struct SavedRecord {
    pub(crate) update: Update,
    /// The definition, if the record is a check that this agent runs.
    pub(crate) spec: Option<CheckSpec>,
    pub(crate) is_by_client: bool,
    /// No client has changed the record since [`Recovered::unconfirmed_after`].
    pub(crate) is_unconfirmed: bool,
}

impl LocalRecords {
    pub(crate) fn new(me: Text, generation: u64, now: Time) -> Self {
        LocalRecords {
            me,
            generation,
            version: 0,
            run: Run::new(generation),
            has_written: false,
            checks: Checks::default(),
            started: now,
            clock_steps: ClockSteps::default(),
            restored: None,
            last_running: 0,
            awake_unsaved: false,
            heartbeat: 0,
            heartbeat_unsaved: false,
            unannounced: Vec::new(),
            records: 0,
            bytes: 0,
            health: HealthIndex::default(),
            new_instance: None,
            has_new_failure: false,
            outbox: Vec::new(),
            unsaved: BTreeSet::new(),
            configured: BTreeSet::new(),
            check_events: Vec::new(),
        }
    }

    /// The key of a record about this agent itself.
    pub(crate) fn key(&self, kind: Kind, id: &str) -> Key {
        Key { owner: self.me.clone(), node: self.me.clone(), kind, id: id.into() }
    }

    /// How many records this agent owns.
    pub(crate) const fn len(&self) -> usize {
        self.records
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number of this run.
    pub(crate) const fn generation(&self) -> u64 {
        self.generation
    }

    pub(crate) const fn last_stamp(&self) -> Stamp {
        Stamp { generation: self.generation, version: self.version }
    }

    /// Whether peers could lack anything but the node record.
    pub(crate) const fn has_writes(&self) -> bool {
        self.has_written || self.records > 1
    }

    /// The checks registered at this agent, by ID.
    pub(crate) fn checks(&self) -> impl Iterator<Item = OwnCheck<'_>> {
        self.checks.show_all()
    }

    pub(crate) fn check(&self, id: &str) -> Option<OwnCheck<'_>> {
        self.checks.show(id)
    }

    /// Continues where an earlier run ended. What that run wrote keeps its stamps, so that nothing needs to
    /// be gossiped; what it did not keep is voided by the floor. Records that it wrote under another name
    /// are written again under this one.
    pub(crate) fn restore(&mut self, cx: &mut Context, table: &mut Table, recovered: Recovered) {
        self.generation = self.generation.max(recovered.generation.saturating_add(1));
        self.run = Run::new(self.generation);
        let until = cx.now + cx.config.registry.tombstone_for;
        let freshness = self.freshness(cx, &recovered);
        self.restored = Restored::of(&recovered, &self.me);
        self.heartbeat = recovered.heartbeat.unwrap_or_else(|| self.time_of_day(cx));
        let (mut checks, mut renamed) = (Vec::new(), None);
        for SavedRecord { update, spec, is_by_client, .. } in recovered.records {
            let key = update.key();
            if !is_by_client && key.node == key.owner && key.kind != Kind::Node {
                self.configured.insert(self.key(key.kind, &key.id));
            }
            if let (Update::Put(record), Some(spec)) = (&update, spec)
                && let Some(check) = record.check()
            {
                checks.push((CheckSpec { status: Some(check.status), ..spec }, check.output.clone()));
            }
            if update.key().owner != self.me {
                renamed = Some(update.key().owner.clone());
                self.rename(cx, table, update);
            } else if let MergeResult::Applied(before) = table.write(update.clone(), until) {
                self.count(before.as_ref(), &update);
            }
        }
        for (spec, output) in checks {
            if matches!(spec.probe, Probe::Run { .. }) {
                self.restore_probed_check(cx, table, spec, output, freshness);
                continue;
            }
            let (id, left) = (spec.id.clone(), self.time_left(cx, &spec, recovered.last_running));
            self.start_check(cx, spec, None, output);
            if let Some(left) = left {
                self.wait_for_report(cx, &id, left);
            }
        }
        self.last_running = recovered.last_running.unwrap_or(0);
        if let Some(before) = renamed {
            cx.event(Event::Renamed { before, registrations: self.records });
        }
    }

    /// Writes a record under this agent's name that it wrote under another one. What the cluster holds under
    /// the former name stays until that member is forgotten, as with any that does not come back.
    fn rename(&mut self, cx: &Context, table: &mut Table, update: Update) {
        let Update::Put(record) = update else { return };
        let Key { owner, node, kind, id } = record.key().clone();
        let of_agent = node == owner;
        if node == self.me || of_agent && kind == Kind::Node {
            // The node record is rewritten at each start.
            return;
        }
        let node = if of_agent { self.me.clone() } else { node };
        let body = match record.body().clone() {
            // Later than the claim that the cluster remembers of the former name.
            Body::Node(info) => Body::Node(NodeInfo { claimed: info.claimed.next(), ..*info }.into()),
            body => body,
        };
        self.write(cx, table, Key { owner: self.me.clone(), node, kind, id }, body);
    }

    fn next_stamp(&mut self, health: Health) -> Stamp {
        Stamp { generation: self.generation, version: self.version } = self.last_stamp().next(health);
        self.last_stamp()
    }

    /// Writes a record, unless it is the same as before.
    pub(crate) fn write(&mut self, cx: &Context, table: &mut Table, key: Key, body: Body) {
        self.unsaved.insert(key.clone());
        self.mark_current(&key);
        let body = self.fit_output(cx, table, &key, body);
        let same = |old: &Body| *old == body || key.kind == Kind::Service && bug!(cx, KeepsTheFirst);
        if table.get(&key).is_some_and(|record| same(record.body())) {
            return;
        }
        let time = self.registration_time(cx, table, &key, &body);
        self.put_record(cx, table, key, body, time);
    }

    /// Writes a record even if it is unchanged, with the current time as its registration time.
    pub(crate) fn renew(&mut self, cx: &Context, table: &mut Table, key: Key, body: Body) {
        self.unsaved.insert(key.clone());
        let time = self.time_of_day(cx).saturating_mul(1000).max(1);
        self.put_record(cx, table, key, body, time);
    }

    /// The time since a record was [renewed](Self::renew), in this run or an earlier one.
    pub(crate) fn age_of(&self, cx: &Context, record: &Record) -> Duration {
        Duration::from_millis(self.time_of_day(cx).saturating_sub(record.registered_at() / 1000))
    }

    /// How long an own property has left, if it has a TTL.
    pub(crate) fn ttl_left(&self, cx: &Context, record: &Record) -> Option<Duration> {
        Some(record.ttl()?.saturating_sub(self.age_of(cx, record)))
    }

    /// An instance that changes keeps its registration time. A new one is younger than all that this agent has
    /// seen, even if its clock is behind (a hybrid logical clock).
    fn registration_time(&self, cx: &Context, table: &Table, key: &Key, body: &Body) -> u64 {
        let Body::Service(new) = body else { return 0 };
        match table.get(key) {
            Some(old) if old.service().is_some_and(|old| old.name == new.name) => old.registered_at(),
            _ => self.time_of_day(cx).saturating_mul(1000).max(table.latest_registration().saturating_add(1)),
        }
    }

    /// Deletes a record, if there is one.
    pub(crate) fn erase(&mut self, cx: &Context, table: &mut Table, key: Key) {
        if table.get(&key).is_some() {
            self.configured.remove(&key);
            self.mark_current(&key);
            self.unsaved.insert(key.clone());
            self.announce_deletion(cx, table, key);
        }
    }

    /// Gossips the deletion of a key, even if it has no record.
    pub(crate) fn announce_deletion(&mut self, cx: &Context, table: &mut Table, key: Key) {
        let stamp = self.next_stamp(Health::Passing);
        self.put(cx, table, Update::Delete(key, stamp));
    }

    /// Writes a new version with this registration time.
    fn put_record(&mut self, cx: &Context, table: &mut Table, key: Key, body: Body, time: u64) {
        let stamp = self.next_stamp(self.health.of(&key));
        self.put(
            cx,
            table,
            Update::Put(Record::with_registration_time(table.seed(), key, stamp, body, time)),
        );
    }

    /// Updates the totals after `update` has replaced `old`.
    fn count(&mut self, old: Option<&Record>, update: &Update) {
        let new = if let Update::Put(record) = update { Some(record) } else { None };
        self.records = self.records + usize::from(new.is_some()) - usize::from(old.is_some());
        self.bytes = (self.bytes + new.map_or(0, Record::bytes)).saturating_sub(old.map_or(0, Record::bytes));
        self.health.on_change(update.key(), old, new);
    }

    fn on_check_written(&mut self, table: &Table, old: Option<&Record>, record: &Record) {
        let before = old.and_then(Record::check).map(|it| it.status);
        let Some(check) = record.check().filter(|it| Some(it.status) != before) else { return };
        if before.is_some() && record.key().node == self.me {
            let (status, output) = (check.status, check.output.clone());
            self.check_events.push(Event::CheckChanged { check: record.key().id.clone(), status, output });
        }
        if check.status != Health::Passing {
            // Nobody is using an instance that has just been created.
            let subject = record.subject().and_then(|key| table.get(&key));
            self.has_new_failure |= subject.is_none_or(|it| Some(it.stamp()) != self.new_instance);
        }
    }

    fn put(&mut self, cx: &Context, table: &mut Table, update: Update) {
        let merged = table.write(update.clone(), cx.now + cx.config.registry.tombstone_for);
        if let MergeResult::Applied(before) = merged {
            self.count(before.as_ref(), &update);
            match &update {
                Update::Put(record) if record.service().is_some() && before.is_none() => {
                    self.new_instance = Some(record.stamp());
                }
                Update::Put(record) => self.on_check_written(table, before.as_ref(), record),
                Update::Delete(..) => {}
            }
            self.has_written |= update.key().kind != Kind::Node || update.key().node != self.me;
            self.outbox.push(update);
        }
    }

    /// Another member sent an update of one of this agent's records. If it is not what this agent wrote, the
    /// current state is written again with a later stamp. That happens when this agent stopped between
    /// gossip and disk, or when another one took its name.
    pub(crate) fn reassert(&mut self, cx: &mut Context, table: &mut Table, received: &Update) {
        self.recover_lost_write(cx, table, received);
        let latest = table.latest(received.key());
        // Two different updates with one stamp exist only if one was damaged. By the digest either may win.
        let expected =
            latest.as_ref().is_some_and(|latest| latest.stamp() > received.stamp() || latest == received);
        let both_deleted =
            matches!((&latest, received), (None | Some(Update::Delete(..)), Update::Delete(..)));
        if expected || both_deleted || received.stamp().generation < table.floor(&self.me) {
            return;
        }
        if self.is_from_earlier_run(received) && !bug!(cx, HidesRestarts) {
            return self.supersede_run(cx, table, received.stamp().generation);
        }
        // The next stamp has to be later than the received one.
        if received.stamp().generation == self.generation {
            self.version = self.version.max(received.stamp().version);
        } else if received.stamp().generation > self.generation {
            Stamp { generation: self.generation, version: self.version } = received.stamp();
        }
        self.restamp(cx, table, received.key());
        // Peers that accepted a node record with a higher floor have dropped all of this agent's older records.
        if let Update::Put(head) = received
            && head.key().node == self.me
            && let Some(info) =
                head.node().filter(|info| info.floor > table.floor(&self.me) && info.floor <= self.generation)
        {
            let dropped = table.of_owner(&self.me).filter(|record| record.stamp().generation < info.floor);
            let dropped: Vec<Key> = dropped.map(|record| record.key().clone()).collect();
            dropped.iter().for_each(|key| self.restamp(cx, table, key));
        }
    }

    /// Writes the current state of a key again, with the next stamp.
    fn restamp(&mut self, cx: &Context, table: &mut Table, key: &Key) {
        // Peers count the TTL of a new version from its arrival.
        if let Some(body) = table.get(key).and_then(|it| it.with_time_left(self.ttl_left(cx, it)?)) {
            return self.renew(cx, table, key.clone(), body);
        }
        self.unsaved.insert(key.clone());
        match table.get(key).map(|record| (record.body().clone(), record.registered_at())) {
            Some((body, time)) => self.put_record(cx, table, key.clone(), body, time),
            None => self.announce_deletion(cx, table, key.clone()),
        }
    }

    /// Gossips this agent's node record again.
    pub(crate) fn regossip_node(&mut self, table: &Table) {
        let key = self.key(Kind::Node, "");
        self.outbox.extend(table.latest(&key));
    }

    /// Writes this agent's node record.
    pub(crate) fn set_node(&mut self, cx: &Context, table: &mut Table, info: NodeInfo) {
        let floor = table.head(&self.me).map_or(self.generation, |head| head.floor);
        let key = self.key(Kind::Node, "");
        self.write(cx, table, key.clone(), Body::Node(NodeInfo { floor, ..info }.into()));
        // Other members recognize a restart by the generation of this record.
        if table.get(&key).is_some_and(|record| record.stamp().generation < self.generation) {
            self.restamp(cx, table, &key);
        }
    }

    /// Whether records with these keys may be registered here. One that replaces another needs no room.
    ///
    /// # Errors
    /// [`RegistryError::TooMany`].
    pub(crate) fn has_room(
        &self,
        cx: &Context,
        table: &Table,
        keys: impl IntoIterator<Item = Key>,
    ) -> Result<(), RegistryError> {
        let max = cx.config.registry.own_records_max;
        let more = keys.into_iter().filter(|key| !key.is_transient() && table.get(key).is_none()).count();
        let property = |id| Key { node: properties::NODE.into(), ..self.key(Kind::Service, id) };
        let transient = properties::TRANSIENT.into_iter().filter(|id| table.get(&property(*id)).is_some());
        let records = self.records.saturating_sub(transient.count());
        if more > 0 && records + more > max { Err(RegistryError::TooMany(max)) } else { Ok(()) }
    }
}
