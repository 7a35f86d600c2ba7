//! Dispatches each command to the layer that executes it.

use alloc::sync::Arc;

use crate::context::timers::Key;
use crate::context::{Context, reply};
use crate::gossip::random::Class;
use crate::interface::command::{Command, CommandError, Reply, Token};
use crate::interface::trace::Cause;
use crate::node::Node;
use crate::registry::command::{RegistryCommand, RegistryError};
use crate::requests::RequestError;
use crate::serf::Leaving;
use crate::serf::members::tags::edited_tags;
use crate::swim::joining::first_attempt::is_in_first_attempt;
use crate::swim::joining::join_table::JoinRequest;

impl Node {
    pub(super) fn on_command(&mut self, token: Token, command: Command) {
        self.cx.cause = Cause::Command;
        if let Err(error) = self.admit(&command) {
            return reply(&mut self.cx, token, Err(error));
        }
        if needs_clocks(&self.cx, &command) && (self.awaits_clocks() || self.deferred.holds_commands()) {
            return self.deferred.hold(&mut self.cx, token, command);
        }
        let Node { cx, config, cluster, swim, serf, registry, requests, deferred, .. } = self;
        let result = match command {
            Command::Join { addresses, replay } => {
                return or_reply(cx, token, |cx| {
                    swim.join(
                        cx,
                        &cluster.members,
                        &mut cluster.transport,
                        JoinRequest::join(token, replay),
                        &addresses,
                    )
                });
            }
            Command::Rejoin { addresses } => {
                return or_reply(cx, token, |cx| {
                    swim.join(
                        cx,
                        &cluster.members,
                        &mut cluster.transport,
                        JoinRequest::rejoin(token),
                        &addresses,
                    )
                });
            }
            Command::Seek(seeds) => {
                if !swim.has_seeds(&seeds.addresses) {
                    cx.timers.cancel(&Key::FirstMember);
                }
                swim.set_seeds(cx, seeds);
                Ok(Reply::Done)
            }
            Command::Leave => return self.leave(token),
            Command::AnnounceRestart => {
                if let Some(registry) = registry {
                    registry.flush_batches(cx, cluster);
                }
                swim.announce_restart(cx, cluster);
                if cx.timers.is_set(&Key::Heartbeat) {
                    // The next run then knows its exact downtime.
                    cx.timers.set(Key::Heartbeat, cx.now);
                }
                return deferred.until_sent(cx, &cluster.members, token, &[Class::Member]);
            }
            Command::ForceLeave { node, prune } => {
                return serf.force_leave(cx, cluster, token, &node, prune);
            }
            Command::Remove { node, prune } => return serf.remove(cx, cluster, token, &node, prune),
            Command::Announce { name, payload, coalesce, within } => {
                return serf.send_tracked_event(cx, cluster, token, (&name, &payload, coalesce), within);
            }
            Command::Examine => return serf.examine(cx, cluster, swim, token),
            Command::UserEvent { name, payload, coalesce } => {
                match serf.issue_event(cx, cluster, &name, &payload, coalesce) {
                    Ok(_) => {
                        return deferred.until_sent(
                            cx,
                            &cluster.members,
                            token,
                            &[Class::Event, Class::Query],
                        );
                    }
                    Err(error) => Err(error),
                }
            }
            Command::Query(params) => return serf.command_query(cx, cluster, token, &params),
            Command::Respond { id, payload } => serf.respond(cx, cluster, id, &payload),
            Command::Decline { id } => serf.decline(cx, cluster, id),
            Command::UpdateTags { delete, set, replace } => {
                let tags = edited_tags(&cluster.members.local.tags, delete, set, replace);
                return or_reply(cx, token, |cx| serf.update_tags(cx, cluster, swim, token, tags));
            }
            Command::ReportMissing => {
                serf.report_missing(cx, &mut cluster.members);
                Ok(Reply::Done)
            }
            Command::Advertise(addr) => {
                swim.set_addr(cx, cluster, addr);
                serf.reconnect_now(cx, &cluster.members, &mut cluster.transport);
                Ok(Reply::Done)
            }
            Command::Keys(keys) => return serf.command_keys(cx, cluster, token, &keys),
            Command::Encrypt(encryption) => {
                let done = cluster.transport.packets.encrypt(cx, &encryption);
                Arc::make_mut(config).security.clone_from(&cx.config.security);
                done
            }
            Command::Registry(command) => match registry {
                Some(registry) => {
                    return registry.on_command(
                        cx,
                        &cluster.members,
                        &mut cluster.transport,
                        token,
                        *command,
                    );
                }
                None => Err(CommandError::Registry(RegistryError::Off)),
            },
            Command::SetProperty { key, value } => match registry {
                Some(registry) => return registry.set_property(cx, token, &key, value.as_deref(), None),
                None => Err(CommandError::Registry(RegistryError::Off)),
            },
            Command::SetPropertyWithTtl { key, value, ttl } => match registry {
                Some(registry) => return registry.set_property(cx, token, &key, Some(&value), Some(ttl)),
                None => Err(CommandError::Registry(RegistryError::Off)),
            },
            Command::Request(command) => match requests {
                Some(requests) => {
                    return requests.on_command(cx, &cluster.members, &mut cluster.transport, token, command);
                }
                None => Err(CommandError::Request(RequestError::Off)),
            },
        };
        reply(cx, token, result);
    }

    fn awaits_clocks(&self) -> bool {
        is_in_first_attempt(&self.cx) && matches!(self.serf.leaving, Leaving::No | Leaving::Joining(_))
    }

    /// Runs the commands that have waited for the first attempt to join, if it has ended.
    pub(super) fn release_held_commands(&mut self) {
        if !self.deferred.holds_commands() || self.awaits_clocks() {
            return;
        }
        for (token, command) in self.deferred.take_commands() {
            if self.serf.leaving != Leaving::No && !self.cluster.members.others_alive() {
                reply(&mut self.cx, token, Err(CommandError::SendAfterLeave));
            } else {
                self.on_command(token, command);
            }
        }
        self.deliver_notices();
    }

    /// Rejects a command that cannot reach the cluster, because the node has left it or has lost its name.
    fn admit(&self, command: &Command) -> Result<(), CommandError> {
        let leaving = self.serf.leaving;
        match command {
            Command::Join { .. } | Command::Rejoin { .. } | Command::Seek(_) if leaving != Leaving::No => {
                Err(CommandError::JoinAfterLeave)
            }
            _ if leaving.has_left() && publishes(command) => Err(CommandError::SendAfterLeave),
            // An alive message would undo the leave.
            Command::UpdateTags { .. } if self.cluster.members.local.is_leaving() => {
                Err(CommandError::SendAfterLeave)
            }
            _ if self.cluster.members.local.has_lost_name() && publishes(command) => {
                Err(CommandError::NameTaken { name: self.config.name.clone(), contacted: 0 })
            }
            _ => Ok(()),
        }
    }
}

/// Whether a command sends an event or a query. One that is too large does not count, so that it fails at once.
fn needs_clocks(cx: &Context, command: &Command) -> bool {
    match command {
        Command::UserEvent { name, payload, .. } | Command::Announce { name, payload, .. } => {
            name.len() + payload.len() <= cx.config.events.size_limit
        }
        Command::Query(params) => params.name.len() + params.payload.len() <= cx.config.queries.size_limit,
        _ => false,
    }
}

/// Whether a command is useless unless it reaches other members. A deregistration also matters for the next start.
fn publishes(command: &Command) -> bool {
    match command {
        Command::Registry(command) => matches!(
            **command,
            RegistryCommand::Register { .. } | RegistryCommand::RegisterCheck(_) | RegistryCommand::Write(_)
        ),
        Command::UserEvent { .. }
        | Command::Announce { .. }
        | Command::Query(_)
        | Command::UpdateTags { .. }
        | Command::SetProperty { .. }
        | Command::SetPropertyWithTtl { .. } => true,
        _ => false,
    }
}

/// Runs a command that replies later, and replies now if it fails at once.
fn or_reply(cx: &mut Context, token: Token, run: impl FnOnce(&mut Context) -> Result<(), CommandError>) {
    if let Err(error) = run(cx) {
        reply(cx, token, Err(error));
    }
}
