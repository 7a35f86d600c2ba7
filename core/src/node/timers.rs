//! Dispatches each timer that is due to the layer that has set it.

use crate::context::timers::{Due, Key, Tick};
use crate::interface::input::WriteId;
use crate::interface::trace::Cause;
use crate::node::Node;
use crate::swim::claims::merge::on_forget;
use crate::swim::joining::push_pull::{on_push_pull_tick, start_push_pull};

/// Capacity of the output queue that an idle node retains: the outputs of one second.
const IDLE_OUTPUTS_CAPACITY: usize = 2;

impl Node {
    pub(super) fn run_due(&mut self) {
        while let Some(due) = self.cx.timers.pop(self.cx.now) {
            self.cx.cause = Cause::Timer;
            match due {
                Due::Tick(tick) => self.on_tick(tick),
                Due::Key(key) => self.on_deadline(key),
            }
            self.deliver_notices();
        }
    }

    fn on_tick(&mut self, tick: Tick) {
        let Node { cx, cluster, swim, serf, registry, .. } = self;
        if cluster.transport.stall.holds(tick, swim.is_probing()) {
            return;
        }
        match tick {
            Tick::ProbeLate => swim.on_probe_late(cx, cluster),
            Tick::ProbeEnd => swim.on_probe_end(cx, cluster),
            Tick::Probe => swim.on_probe_tick(cx, cluster),
            Tick::Gossip => cluster.gossip.on_gossip_tick(cx, &cluster.members, &mut cluster.transport),
            Tick::Rings => cluster.gossip.on_rings_tick(cx, &mut cluster.members, &mut cluster.transport),
            Tick::PushPull => on_push_pull_tick(cx, &cluster.members, &mut cluster.transport),
            Tick::AfterJoin => start_push_pull(cx, &cluster.members, &mut cluster.transport),
            Tick::Leave => serf.leave_on(cx, cluster, swim),
            Tick::Reap => serf.on_reap(cx, &mut cluster.members),
            Tick::Reconnect => serf.on_reconnect(cx, &cluster.members, &mut cluster.transport),
            Tick::QueueCheck => {
                serf.on_queue_check(cx, cluster);
                self.release_memory();
            }
            Tick::SnapshotClock => serf.on_snapshot_clock(cx),
            Tick::MemberEvents => serf.flush_member_events(cx),
            Tick::UserEvents => serf.on_user_events_tick(cx, &cluster.members, &mut cluster.transport),
            Tick::Seeds => swim.on_seeds_tick(cx, &cluster.members, &mut cluster.transport),
            Tick::RegistrySync => {
                if let Some(registry) = registry {
                    registry.on_sync_tick(cx, &mut cluster.members, &mut cluster.transport);
                }
            }
        }
    }

    /// Frees memory left from busier times. The next packet reallocates the buffers of normal operation.
    pub(super) fn release_memory(&mut self) {
        let Node { cx, cluster, swim, serf, .. } = self;
        cx.trouble_log.release_memory(cx.now);
        if cluster.members.lent.is_none() {
            // A borrowed queue is not this node's to shrink.
            cx.outputs.shrink_to(IDLE_OUTPUTS_CAPACITY);
        }
        cx.timers.release_memory();
        cx.notices.shrink_to(0);
        cluster.release_memory(cx.now);
        swim.release_memory(cx.now);
        serf.release_memory(cx);
    }

    fn on_deadline(&mut self, key: Key) {
        let Node { cx, cluster, swim, serf, registry, requests, .. } = self;
        match key {
            Key::Suspicion(name) => swim.on_suspicion_due(cx, cluster, &name),
            Key::Forget(name) => on_forget(cx, &mut cluster.members, &name),
            // These timers only matter while they are set.
            Key::AddressChanged(_)
            | Key::Restart(_)
            | Key::Young
            | Key::UnknownPing
            | Key::CatchUpPause(_) => {}
            Key::FirstJoin => self.release_held_commands(),
            Key::NextRejoin => swim.end_first_attempt_if_idle(cx),
            Key::AddressConflict(name) => swim.on_address_conflict_due(cx, cluster, &name),
            Key::Verification(name) => swim.on_verification_due(cx, cluster, &name),
            Key::FormerMembers => swim.on_former_members_due(cx, &cluster.members, &mut cluster.transport),
            Key::CatchUp => swim.on_catch_up_due(cx, cluster),
            Key::CallOut => self.call_out(),
            Key::Forward(seq) => swim.on_forward_over(cx, cluster, seq),
            Key::Stream(id) => swim.on_stream_over(cx, cluster, id),
            Key::KeepAlive(id) => {
                if let Some(requests) = requests {
                    requests.on_keepalive(cx, &mut cluster.transport, id);
                }
            }
            Key::Resolve(id) => swim.on_resolve_over(cx, &cluster.members, &mut cluster.transport, id),
            Key::Persist(id) => match WriteId::from(id) {
                WriteId::Events(number) => serf.on_events_noted(cx, number),
                WriteId::Registrations(_) => {
                    if let Some(registry) = registry {
                        registry.on_write_overdue(cx);
                    }
                }
                WriteId::Keyring(_) => {
                    serf.on_persisted(cx, cluster, id, Err("writing the keyring took too long".into()))
                }
            },
            Key::OpenQuery(id) => serf.on_query_over(cx, cluster, id),
            Key::PendingQuery(id) => serf.on_pending_over(id),
            Key::Large(hash) => serf.on_large_due(cx, &cluster.members, &mut cluster.transport, hash),
            Key::Transfers => serf.send_transfers(cx, &cluster.members, &mut cluster.transport),
            Key::DiagnosticProbe => {
                if let Some(checkup) =
                    swim.on_diagnostic_probe_due(cx, &cluster.members, &mut cluster.transport)
                {
                    let catalog = (&self.catalog_status()).into();
                    self.serf.answer_evidence_queries(
                        &mut self.cx,
                        &mut self.cluster,
                        &mut self.swim,
                        &checkup,
                        catalog,
                    );
                }
            }
            Key::Wait(waiter) => serf.on_broadcast_done(cx, cluster, swim, waiter, false),
            Key::Removals => serf.on_removals(cx, cluster),
            Key::StuckLeaving(name) => {
                serf.on_stuck_leaving(cx, &cluster.members, &mut cluster.transport, &name)
            }
            Key::RepeatLeave => serf.repeat_leave_intent(cx, cluster),
            Key::Batch => {
                if let Some(registry) = registry {
                    registry.send_batches(cx, cluster);
                }
            }
            Key::Fallback => self.fall_back_to_tcp(),
            Key::OverdueRecords => {
                if let Some(registry) = registry {
                    registry.on_records_overdue(cx, cluster);
                }
            }
            Key::ExpectedBatch => {
                if let Some(registry) = registry {
                    registry.on_batch_overdue(cx, cluster);
                }
            }
            Key::Handover => {
                if let Some(registry) = registry {
                    registry.on_handover_tick(cx, &cluster.members, &mut cluster.transport);
                }
            }
            Key::FirstMember => {
                if let Some(registry) = registry {
                    registry.on_first_member_due(&cluster.members);
                }
            }
            Key::WaitingRequest(number) => {
                if let Some(requests) = requests {
                    requests.on_wait_over(cx, number);
                }
            }
            Key::Check(number) => {
                if let Some(registry) = registry {
                    registry.on_check(cx, number);
                }
            }
            Key::Output(number) => {
                if let Some(registry) = registry {
                    registry.on_output(cx, number);
                }
            }
            Key::Property(key) => {
                if let Some(registry) = registry {
                    registry.on_property_expired(cx, cluster, &key.0, &key.1);
                }
            }
            Key::Heartbeat => {
                if let Some(registry) = registry {
                    registry.on_heartbeat(cx);
                }
            }
            Key::Orphans => {
                if let Some(registry) = registry {
                    registry.review_orphans(cx, &cluster.members);
                }
            }
            Key::Deregister(number) => {
                if let Some(registry) = registry {
                    registry.on_critical_too_long(cx, number);
                }
            }
        }
    }
}
