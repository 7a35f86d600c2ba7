//! The registry of a node: its state, and the execution of commands.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::anti_entropy::fallback::Fallback;
use super::anti_entropy::handover::Handover;
use super::anti_entropy::reachability::Reachability;
use super::check::Health;
use super::command::{RegistryCommand, RegistryError};
use super::encoding::RECORD_MAX;
use super::gossip::batches::Batches;
use super::gossip::fetches::{Fetches, TO_FETCH_MAX};
use super::gossip::held_back::{HELD_BACK_MAX, HeldBack};
use super::gossip::overdue::Awaited;
use super::interner::Interner;
use super::journal::{self, Journal, Waiter};
use super::limits::fits;
use super::orphans::Orphans;
use super::own::{LocalRecords, OwnCheck};
use super::properties::Suspensions;
use super::record::{Body, Kind, Record, Update};
use super::remote_write::RemoteWrites;
use super::reserved;
use super::service::Text;
use super::sync_session::SyncSession;
use super::table::{Limits, Table};
use super::view::RegistryView;
use crate::collections::id_map::IdMap;
use crate::config::Config;
use crate::context::{Context, reply};
use crate::interface::command::{CommandError, Reply, Token};
use crate::interface::event::Event;
use crate::interface::holdings::ResourceUsage;
use crate::interface::input::{CheckId, StreamId};
use crate::interface::lamport::{LamportClock, LamportTime};
use crate::interface::output::Output;
use crate::members::table::Members;
use crate::transport::Transport;

/// The registry layer of a node.
#[derive(Clone, Debug)]
pub(crate) struct Registry {
    pub(crate) table: Table,
    pub(super) own: LocalRecords,
    pub(super) texts: Interner,
    /// Orders the claims of agents to external nodes.
    pub(super) clock: LamportClock,
    /// Follows the generations of all owners, so that one far ahead of them is refused as a forgery.
    pub(super) generations: LamportClock,
    /// `None` if registrations are not kept on disk.
    journal: Option<Journal>,
    pub(super) held_back: HeldBack,
    pub(super) fetches: Fetches,
    pub(super) awaited: Awaited,
    pub(super) fallback: Fallback,
    pub(super) reachability: Reachability,
    pub(super) batches: Batches,
    pub(super) sync: Sync,
    pub(super) remote: RemoteWrites,
    pub(super) orphans: Option<Box<Orphans>>,
    /// Set once this node has written a property with a TTL.
    pub(super) suspensions: Option<Box<Suspensions>>,
}

/// Sessions with other members.
#[derive(Clone, Debug, Default)]
pub(super) struct Sync {
    pub(super) sessions: IdMap<StreamId, SyncSession>,
    /// The session that this node dialled to compare all records, if there is one.
    pub(super) current: Option<StreamId>,
    /// How many such sessions in a row did not complete.
    pub(super) failures: u32,
    /// At least one has completed, or no other member has a registry.
    pub(super) compared: bool,
    /// The application has been told that the node is synced.
    pub(super) is_reported: bool,
    /// Peers whose sessions did not count as the first sync, because their own was still in progress.
    pub(super) incomplete_peers: Vec<SocketAddr>,
    pub(super) absent: AbsentRecords,
    /// A member that is back after a long time, with which all records are to be compared.
    pub(super) returned: Option<Text>,
    /// Sessions still to follow one that brought many records.
    pub(super) follow_ups: u32,
    /// Ring successors that are owed a session, because this node has more new records than it could gossip.
    pub(super) pushes: Vec<SocketAddr>,
    /// This node has gossiped its node record, instead of leaving that to the first session.
    pub(super) has_sent_node: bool,
    /// A session has been put off because of a large transfer.
    pub(super) has_postponed: bool,
    /// This node is its own only seed and no cluster has found it, so it has nothing to fetch.
    pub(super) is_first_member: bool,
    /// Set once this node is leaving.
    pub(super) handover: Option<Box<Handover>>,
}

/// Whether this node has the records of absent owners, which ordinary sessions omit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum AbsentRecords {
    #[default]
    Complete,
    /// The next session must include them.
    Missing,
    /// The latest session began after this node last learned of an absent owner.
    Requested,
}

impl Registry {
    /// Makes the registry of a node. `log` is what an earlier run left on disk.
    pub(crate) fn new(cx: &mut Context, me: Text, seed: u64, log: &[u8]) -> Self {
        let config = &cx.config.registry;
        let limits = Limits {
            records: config.records_max,
            bytes: config.records_bytes_max,
            tombstones: config.tombstones_max,
        };
        let mut registry = Registry {
            table: Table::new(seed, limits),
            own: LocalRecords::new(me, config.generation, cx.now),
            texts: Interner::new(seed),
            clock: LamportClock::default(),
            generations: LamportClock::default(),
            journal: config.durable.then(Journal::new),
            held_back: HeldBack::default(),
            fetches: Fetches::default(),
            awaited: Awaited::default(),
            fallback: Fallback::default(),
            reachability: Reachability::new(cx.now),
            batches: Batches::default(),
            sync: Sync::default(),
            remote: RemoteWrites::default(),
            orphans: None,
            suspensions: None,
        };
        let Registry { table, own, texts, clock, .. } = &mut registry;
        table.is_withholding = config.withholds;
        own.restore(cx, table, journal::read(log, seed, texts));
        // A claim made from now on has to be later than those of earlier runs, even if their log is lost.
        clock.resume(LamportTime(own.generation()));
        let claims = table.of_owner(&own.me).filter(|record| record.key().node != own.me);
        for info in claims.filter_map(Record::node) {
            clock.resume(info.claimed);
        }
        let info = cx.config.registry.node.as_deref().cloned().unwrap_or_default();
        own.set_node(cx, table, info);
        registry.save(cx, None);
        registry
    }

    pub(crate) fn view(&self) -> RegistryView {
        let records = self.table.records();
        RegistryView {
            records: self.orphans.as_ref().map_or_else(|| records.clone(), |it| it.combined_with(records)),
            bytes: self.table.bytes(),
            seed: self.table.seed(),
            properties: self.table.properties().clone(),
            is_synced: self.is_synced(),
        }
    }

    /// The checks registered at this node, by ID.
    pub(crate) fn checks(&self) -> impl Iterator<Item = OwnCheck<'_>> {
        self.own.checks()
    }

    pub(crate) fn check(&self, id: &str) -> Option<OwnCheck<'_>> {
        self.own.check(id)
    }

    pub(crate) fn is_registered_by_client(&self, kind: Kind, id: &str) -> bool {
        let key = self.own.key(kind, id);
        self.table.get(&key).is_some() && self.own.is_by_client(&key)
    }

    /// The usage of each resource that peers can make grow.
    pub(crate) fn holdings(&self, config: &Config) -> [ResourceUsage; 5] {
        let limits = &config.registry;
        let records = limits.records_max + limits.own_records_max;
        let orphaned = self.orphans.as_ref().map_or(0, |orphans| orphans.records());
        [
            ResourceUsage::new("records", self.table.records().len(), records),
            ResourceUsage::new("tombstones", self.table.tombstones(), limits.tombstones_max),
            ResourceUsage::new("records without an owner", self.held_back.len(), HELD_BACK_MAX),
            ResourceUsage::new("records to fetch", self.fetches.len(), TO_FETCH_MAX),
            ResourceUsage::new("orphaned records", orphaned, limits.records_max),
        ]
    }

    /// A command of the application: executed here, or sent to the agent that decides about it.
    pub(crate) fn on_command(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        token: Token,
        command: RegistryCommand,
    ) {
        match self.decided_by(members, &command) {
            None => self.carry_out(cx, members, Waiter::Client(token), command),
            Some(to) => {
                if let Err(error) = self.forward(cx, members, transport, token, to, command) {
                    reply(cx, token, Err(CommandError::Registry(error)));
                }
            }
        }
    }

    /// Executes a command, and answers `waiter` when its changes are on disk, if they are kept there.
    pub(super) fn carry_out(
        &mut self,
        cx: &mut Context,
        members: &Members,
        waiter: Waiter,
        command: RegistryCommand,
    ) {
        let is_renewal =
            self.journal.as_ref().is_some_and(|it| it.is_renewal(&self.own, &self.table, &command));
        let result = self
            .own
            .check_share(cx, &self.table, &command)
            .and_then(|()| self.prepare_external_write(cx, members, &command))
            .and_then(|()| self.execute(cx, command));
        if is_renewal && result.is_ok() {
            return self.answer(cx, waiter, Ok(Reply::Done));
        }
        self.answer_when_saved(cx, waiter, result);
    }

    pub(super) fn answer_when_saved(
        &mut self,
        cx: &mut Context,
        waiter: Waiter,
        result: Result<(), RegistryError>,
    ) {
        match result {
            Ok(()) if self.save(cx, Some(waiter)) => {}
            Ok(()) => self.answer(cx, waiter, Ok(Reply::Done)),
            Err(error) => self.answer(cx, waiter, Err(CommandError::Registry(error))),
        }
    }

    fn answer(&mut self, cx: &mut Context, waiter: Waiter, result: Result<Reply, CommandError>) {
        match waiter {
            Waiter::Client(token) => reply(cx, token, result),
            Waiter::Peer(id) => self.remote.results.push((id, result)),
        }
    }

    /// Executes a command that this agent decides about. Its changes wait to be saved and gossiped.
    pub(crate) fn execute(
        &mut self,
        cx: &mut Context,
        command: RegistryCommand,
    ) -> Result<(), RegistryError> {
        let Registry { table, own, clock, .. } = self;
        reserved::check(&cx.config.registry.reserved, &command)?;
        match command {
            RegistryCommand::Announce { id, service: Some(service) } => {
                own.register(cx, table, &id, service, Vec::new(), true)?
            }
            RegistryCommand::Announce { id, service: None } => own.deregister(cx, table, &id),
            RegistryCommand::Register { id, service, checks, replace_checks } => {
                own.register(cx, table, &id, service, checks, replace_checks)?
            }
            RegistryCommand::Configured(command) => {
                let keys = own.keys_defined_by(table, &command);
                self.execute(cx, *command)?;
                self.own.configured.extend(keys);
            }
            RegistryCommand::Publish => own.publish_withheld(table),
            RegistryCommand::Withdraw => own.withdraw(cx, table),
            RegistryCommand::RegisterCheck(spec) => own.register_check(cx, table, spec)?,
            RegistryCommand::Deregister(id) => own.deregister(cx, table, &id),
            RegistryCommand::DeregisterCheck(id) => own.deregister_check(cx, table, &id),
            RegistryCommand::Report { check, status, output } => {
                own.report(cx, table, &check, status, &output)?
            }
            RegistryCommand::Maintain { service, reason } => {
                own.maintain(cx, table, service.as_ref(), reason.as_deref())?
            }
            RegistryCommand::DescribeNode(info) => {
                fits(&own.key(Kind::Node, ""), &Body::Node(info.clone().into()), RECORD_MAX)?;
                own.set_node(cx, table, info);
            }
            RegistryCommand::Write(write) if write.node == own.me => own.write_about_me(cx, table, write)?,
            RegistryCommand::Write(write) => own.write_external(cx, table, write, clock.increment())?,
            RegistryCommand::Erase(erase) if erase.node == own.me => own.erase_about_me(cx, table, &erase)?,
            RegistryCommand::Erase(erase) => {
                own.erase_external(cx, table, &erase);
                own.confirm_claim(cx, table, &erase.node, clock.increment());
            }
        }
        Ok(())
    }

    /// Persists changes made without a command. A failed compaction is not retried before something
    /// else changes, since a full disk would keep the node busy.
    pub(crate) fn save_changes(&mut self, cx: &mut Context) {
        if self.journal.as_ref().is_some_and(|it| it.is_write_due(&self.own)) || !self.own.unsaved.is_empty()
        {
            self.save(cx, None);
        }
    }

    /// Persists the changes, if the registry is durable. Returns whether `waiter` is answered later.
    fn save(&mut self, cx: &mut Context, waiter: Option<Waiter>) -> bool {
        let Registry { journal, own, table, .. } = self;
        own.restamp_changed_health(cx, table);
        match journal {
            Some(journal) => journal.save(cx, own, table, waiter),
            None => {
                own.unsaved.clear();
                false
            }
        }
    }

    /// The write with this number is on disk, or has failed.
    pub(crate) fn on_persisted(&mut self, cx: &mut Context, number: u64, result: &Result<(), String>) {
        let Some(journal) = &mut self.journal else { return };
        for waiter in journal.on_persisted(cx, number, result.is_err()) {
            let result = result.clone().map(|()| Reply::Done);
            let not_kept = |text| CommandError::Registry(RegistryError::NotKept(text));
            self.answer(cx, waiter, result.map_err(not_kept));
        }
    }

    /// The disk has not finished a write in time.
    pub(crate) fn on_write_overdue(&mut self, cx: &mut Context) {
        for waiter in self.journal.as_mut().map(Journal::on_overdue).unwrap_or_default() {
            let error = RegistryError::NotKept(journal::NOT_RESPONDING.into());
            self.answer(cx, waiter, Err(CommandError::Registry(error)));
        }
    }

    /// A check's time has come.
    pub(crate) fn on_check(&mut self, cx: &mut Context, number: u64) {
        if let Some((id, spec)) = self.own.on_check(cx, &mut self.table, number) {
            cx.outputs.push_back(Output::RunCheck { id, spec });
        }
    }

    /// The probe of a check has ended.
    pub(crate) fn on_result(&mut self, cx: &mut Context, id: CheckId, status: Health, output: &str) {
        self.own.on_result(cx, &mut self.table, id, status, output);
    }

    /// Records in the log that the results of probes are current.
    pub(crate) fn on_heartbeat(&mut self, cx: &mut Context) {
        self.own.on_heartbeat(cx, self.journal.as_ref().is_some_and(Journal::has_write_failed));
    }

    /// It is time to write a check's new output.
    pub(crate) fn on_output(&mut self, cx: &Context, number: u64) {
        self.own.on_output(cx, &mut self.table, number);
    }

    /// Deregisters an instance if this check has been critical for too long.
    pub(crate) fn on_critical_too_long(&mut self, cx: &mut Context, number: u64) {
        if let Some((service, check)) = self.own.on_critical_too_long(cx, &mut self.table, number) {
            cx.event(Event::Deregistered { service, check });
        }
    }

    /// Delivers the status changes of this node's checks to the application.
    pub(crate) fn report_checks(&mut self, cx: &mut Context) {
        if !self.own.check_events.is_empty() {
            core::mem::take(&mut self.own.check_events).into_iter().for_each(|event| cx.event(event));
        }
    }

    /// Takes out the changes that are not gossiped yet.
    pub(crate) fn take_outbox(&mut self) -> Vec<Update> {
        (self.own.new_instance, self.own.has_new_failure) = (None, false);
        self.own.outbox.retain(|it| !self.table.withholds(it));
        core::mem::take(&mut self.own.outbox)
    }
}
