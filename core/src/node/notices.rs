//! Passes the changes that SWIM reports to the layers above it.

use crate::cluster::Cluster;
use crate::context::notice::{JoinOutcome, Notice};
use crate::context::{Context, reply};
use crate::interface::command::{CommandError, Reply};
use crate::node::Node;
use crate::node::deferred::Deferred;
use crate::serf::Serf;
use crate::swim::Swim;

impl Node {
    /// Passes all of SWIM's notices to the Serf layer and the registry, then gossips the registry's writes.
    #[inline]
    pub(crate) fn deliver_notices(&mut self) {
        // Called after each message, usually with nothing to do.
        if !self.cx.notices.is_empty() || self.cluster.gossip.queues.has_done() || self.registry.is_some() {
            self.deliver_all_notices();
        }
    }

    fn deliver_all_notices(&mut self) {
        while !self.cx.notices.is_empty() || self.cluster.gossip.queues.has_done() {
            let notices = core::mem::take(&mut self.cx.notices);
            let done = self.cluster.gossip.take_done();
            for notice in notices {
                self.on_notice(notice);
            }
            for waiter in done {
                let Node { cx, cluster, swim, serf, .. } = self;
                serf.on_broadcast_done(cx, cluster, swim, waiter, true);
            }
        }
        if let Node { cx, cluster, registry: Some(registry), .. } = self {
            cluster.members.establish_own_name();
            registry.publish(cx, cluster);
            registry.report_properties(cx);
            registry.report_checks(cx);
            registry.report_first_sync(cx);
        }
    }

    fn on_notice(&mut self, notice: Notice) {
        let Node { cx, cluster, swim, serf, registry, requests, deferred, .. } = self;
        if let Notice::Alive { .. } | Notice::Departed(_) | Notice::Updated(_) = notice {
            serf.on_membership_change(cx, &cluster.members);
        }
        match notice {
            Notice::Alive { name, departed_for } => {
                serf.on_alive(cx, &mut cluster.members, &name, departed_for);
                if let Some(registry) = registry {
                    registry.on_member_alive(cx, cluster, swim, &name);
                }
            }
            Notice::Departed(name) => {
                serf.on_departed(cx, cluster, &name);
                swim.seek_if_alone(cx, &cluster.members);
                swim.seek_if_seed(cx, &cluster.members, &name);
                if let Some(registry) = registry
                    && bug!(cx, DropsTheFailed)
                {
                    registry.on_member_erased(&name);
                }
            }
            Notice::Updated(name) => {
                serf.on_updated(cx, &cluster.members, &name);
                if let Some(registry) = registry {
                    registry.orphan_if_without_registry(cx, &cluster.members, &name);
                }
            }
            Notice::Left(name) => {
                if let Some(registry) = registry {
                    registry.orphan_nodes_of(cx, &name, u64::MAX);
                }
            }
            Notice::Forgotten(name) => {
                if let Some(registry) = registry {
                    registry.on_member_forgotten(name);
                }
            }
            Notice::Learned(name) => {
                if let Some(registry) = registry {
                    registry.on_member_learned(cx, cluster, swim, &name);
                }
            }
            Notice::Erased(name) => {
                if let Some(registry) = registry {
                    registry.on_member_erased(&name);
                }
            }
            Notice::Refuted => {
                if let Some(registry) = registry {
                    registry.on_refuted(cx, &cluster.members, &cluster.transport);
                }
            }
            Notice::OwnNameClaimed => {
                deferred.on_name_taken(cx, &cluster.members.local.name);
                cluster.members.on_rival_alive();
                serf.on_own_name_claimed(cx, cluster);
            }
            Notice::OwnNameConfirmed => {
                if let Some(registry) = registry {
                    registry.on_own_name_confirmed(cx, &mut cluster.members, &mut cluster.transport);
                }
            }
            Notice::DuplicateFound(name) => {
                if let Some(registry) = registry {
                    registry.on_duplicate_found(cx, &name);
                }
            }
            Notice::ConflictResolved(name) => {
                if let Some(registry) = registry {
                    registry.on_name_settled(cx, cluster, swim, &name);
                }
            }
            Notice::JoinEnded(ended) => {
                if let Some(registry) =
                    registry.as_ref().filter(|_| ended.seeds && !swim.is_side_round(&ended))
                {
                    registry.on_seeds_tried(
                        cx,
                        ended.itself && ended.failures.is_empty() && !cluster.members.others_alive(),
                    );
                }
                on_join_ended(cx, cluster, swim, serf, deferred, ended);
            }
            Notice::UdpFailed(peer) => {
                if let Some(registry) = registry {
                    registry.on_udp_failed(cx, &cluster.members, peer.clone());
                }
            }
            Notice::RepairFailed(peer) => {
                if let Some(registry) = registry {
                    registry.on_repair_failed(cx, &cluster.members, peer.clone());
                }
            }
            Notice::SessionFailed { id, peer, reason } => {
                if let Some(registry) = registry {
                    registry.on_stream_failed(
                        cx,
                        &mut cluster.members,
                        &mut cluster.transport,
                        id,
                        peer,
                        &reason,
                    );
                }
            }
            Notice::TransferFailed(id) => {
                serf.on_transfer_over(cx, &cluster.members, &mut cluster.transport, id, true)
            }
            Notice::RequestFailed { id, reason } => {
                if let Some(requests) = requests {
                    requests.on_failed(cx, &mut cluster.transport, id, &reason);
                }
            }
        }
    }
}

fn on_join_ended(
    cx: &mut Context,
    cluster: &mut Cluster,
    swim: &mut Swim,
    serf: &mut Serf,
    deferred: &mut Deferred,
    ended: JoinOutcome,
) {
    if ended.contacted > 0 && ended.announce && !serf.leaving.is_leaving() {
        serf.announce_join(cx, cluster);
    }
    if ended.seeds {
        return swim.on_seeds_tried(cx, &cluster.members, ended);
    }
    let JoinOutcome { token, contacted, itself, failures, .. } = ended;
    if contacted > 0 {
        return deferred.join(token, Reply::Joined { contacted, failures });
    }
    let result = match itself {
        true => Err(CommandError::OnlyItself(failures)),
        false if failures.is_empty() => Ok(Reply::Joined { contacted, failures }),
        false => Err(CommandError::Join(failures)),
    };
    reply(cx, token, result);
}
