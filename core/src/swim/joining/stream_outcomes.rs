//! What the end of a stream means for the join, push/pull or probe that opened it.

use alloc::format;
use alloc::string::ToString;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::interface::error::Refusal;
use crate::interface::event::Event;
use crate::interface::evidence::StreamTrial;
use crate::interface::input::StreamId;
use crate::members::member::{Member, State};
use crate::swim::Swim;
use crate::transport::Transport;
use crate::transport::streams::{FormerMember, Purpose};

impl Swim {
    /// A stream has completed. `itself`: this node was at both ends.
    pub(crate) fn stream_done(
        &mut self,
        cx: &mut Context,
        transport: &mut Transport,
        id: StreamId,
        itself: bool,
    ) {
        match transport.close_stream(cx, id).and_then(|stream| stream.purpose.join()) {
            Some(join) if itself => self.joined_itself(cx, transport, join),
            Some(join) => self.join_worked(cx, transport, join),
            None => {}
        }
    }

    /// A stream failed, for this reason.
    pub(crate) fn stream_failed(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        id: StreamId,
        reason: &str,
    ) {
        self.end_failed_stream(cx, cluster, id, reason, false);
    }

    /// Closes a failed stream, and reports the failure to its user. `refused`: the peer's port is closed.
    pub(crate) fn end_failed_stream(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        id: StreamId,
        reason: &str,
        refused: bool,
    ) {
        let Some(stream) = cluster.transport.fail_stream(cx, id, reason) else { return };
        match stream.purpose {
            Purpose::Join { id } | Purpose::Identify(FormerMember { join: Some(id), .. }) => {
                self.join_failed(cx, &mut cluster.transport, id, stream.peer.to_string(), reason.into());
            }
            Purpose::Sync | Purpose::Identify(_) | Purpose::Reconnect | Purpose::Return => {
                if matches!(stream.purpose, Purpose::Sync) {
                    self.on_push_pull_failed(cx);
                    if refused {
                        self.on_sync_refused(cx, cluster, stream.peer);
                    }
                }
                cx.event(Event::SyncFailed { peer: stream.peer, reason: reason.into() });
            }
            Purpose::PortCheck(name) if refused => self.on_port_refused(cx, cluster, &name),
            Purpose::Ping { seq, .. } => {
                if refused {
                    self.on_ping_refused(cx, &cluster.members, seq);
                }
                let outcome = if refused { StreamTrial::Refused } else { StreamTrial::Silent };
                self.on_stream_trial(cx, seq, outcome);
            }
            Purpose::Accepted
            | Purpose::PortCheck(_)
            | Purpose::Registry
            | Purpose::Request
            | Purpose::Transfer => {}
        }
    }

    /// A stream has timed out.
    pub(crate) fn on_stream_over(&mut self, cx: &mut Context, cluster: &mut Cluster, id: StreamId) {
        let stream = cluster.transport.streams.open.get(&id);
        debug_assert!(stream.is_some(), "the deadline of a stream is cancelled when it closes");
        let Some(stream) = stream else { return };
        if matches!(stream.purpose, Purpose::Request) {
            return self.stream_failed(cx, cluster, id, "no keep-alive was received");
        }
        let (peer, accepted) = (stream.peer, id.is_accepted());
        if accepted {
            cx.refuse(peer, Refusal::StreamTimedOut);
        }
        let mut reason = format!("dial tcp {peer}: i/o timeout");
        let there = |member: &&Member| member.state == State::Alive && member.addr() == peer;
        if matches!(stream.purpose, Purpose::Sync)
            && cluster.members.trie().iter().any(|member| there(&member))
        {
            reason.push_str(", although it responds over UDP: a firewall may be blocking TCP on that port");
        }
        self.stream_failed(cx, cluster, id, &reason);
    }
}
