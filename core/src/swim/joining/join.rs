//! Entering a cluster: each given address is looked up, dialled, and its state merged
//! (`core/docs/gossip.md#joining`).

use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv6Addr, SocketAddr};
use core::time::Duration;

use crate::context::Context;
use crate::context::notice::{JoinOutcome, Notice, ResolvedSeeds};
use crate::context::timers::Key;
use crate::interface::command::{CommandError, JoinFailure};
use crate::interface::input::ResolveId;
use crate::interface::output::Output;
use crate::members::table::Members;
use crate::swim::Swim;
use crate::swim::joining::first_attempt::begin_first_attempt;
use crate::swim::joining::join_table::{JOINS_MAX, Join, JoinRequest, JoinStep, OldEvents};
use crate::swim::joining::seeds::{FORMER_MEMBERS_MAX, add_unknown, split_former_member};
use crate::transport::Transport;
use crate::transport::streams::{FormerMember, JoinId, Purpose, Stream};

/// Addresses one host name may stand for, at most.
pub(super) const ADDRESSES_MAX: usize = 256;
/// The least time for resolving `KIND=VALUE`. That is not a hostname, and a driver that understands it may have to run a
/// program or make several queries.
const CUSTOM_LOOKUP_TIMEOUT: Duration = Duration::from_secs(60);

impl Swim {
    /// Whether this node is still alone, and is joining without replay.
    pub(crate) fn awaits_first_state(&self, members: &Members) -> bool {
        let skips = |join: &Join| match join.old_events {
            OldEvents::Deliver => false,
            OldEvents::Skip => true,
            OldEvents::SkipIfNew => members.local.is_new(),
        };
        self.joins.joins.values().any(skips) && members.trie().live() <= 1
    }

    /// Whether a cluster may list this node although the node cannot gossip to it yet: the reply to its state has not
    /// arrived, or it is still testing whether its name is free.
    pub(crate) fn is_being_introduced(&self, members: &Members, transport: &Transport) -> bool {
        let awaits_reply =
            |it: &Stream| it.is_connected && matches!(it.purpose, Purpose::Join { .. } | Purpose::Reconnect);
        !members.others_alive() && transport.streams.open.values().any(awaits_reply)
            || members.local.is_name_in_doubt() && self.is_name_contested(members)
    }

    /// Whether the user events in a peer's state count as old. `join`: the join that asked for the state, if any.
    pub(crate) fn skips_old_events(&self, cx: &Context, members: &Members, join: Option<JoinId>) -> bool {
        match join
            .and_then(|id| self.joins.joins.get(&id))
            .map_or(OldEvents::SkipIfNew, |join| join.old_events)
        {
            OldEvents::Deliver => false,
            OldEvents::Skip => true,
            OldEvents::SkipIfNew => {
                members.local.is_new() && !self.wants_replay(cx) && !bug!(cx, ReplaysToNewcomers)
            }
        }
    }

    /// Whether the application has asked for old events. A peer that connects first must not take them away.
    fn wants_replay(&self, cx: &Context) -> bool {
        cx.config.events.replay
            || self.seeks_with_replay()
            || self.joins.joins.values().any(|join| join.old_events == OldEvents::Deliver)
    }

    /// Begins a join through `addresses`.
    pub(crate) fn join(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        request: JoinRequest,
        addresses: &[String],
    ) -> Result<(), CommandError> {
        if self.joins.joins.len() >= JOINS_MAX {
            return Err(CommandError::TooManyJoins);
        }
        if !request.seeds || self.is_first_round(request.former_members) {
            begin_first_attempt(cx, members);
        }
        let mut join = Join {
            token: request.token,
            old_events: request.old_events,
            first_only: request.first_only,
            announce: request.announce,
            seeds: request.seeds,
            former_members: request.former_members,
            expected: BTreeMap::new(),
            todo: VecDeque::new(),
            running: 0,
            contacted: 0,
            itself: false,
            failures: Vec::new(),
            resolved: ResolvedSeeds::default(),
        };
        let mut dialled = Vec::new();
        for address in addresses {
            let former = split_former_member(address).filter(|_| request.former_members);
            let step = parse(former.map_or(address, |(_, rest)| rest), cx.config.default_port());
            if let (Some((name, _)), Ok(JoinStep::Dial(addr))) = (former, &step) {
                join.expected.insert(*addr, name.into());
            }
            match step {
                Ok(JoinStep::Dial(addr)) if request.seeds => dialled.push(addr),
                Ok(todo) => join.todo.push_back(todo),
                Err(reason) => join.failures.push(JoinFailure { address: address.clone(), reason }),
            }
        }
        add_unknown(members, &mut join, dialled);
        let id = JoinId(self.joins.next);
        self.joins.next += 1;
        self.joins.joins.insert(id, join);
        self.join_on(cx, transport, id);
        Ok(())
    }

    /// Starts what may run now; ends the join when nothing is left.
    fn join_on(&mut self, cx: &mut Context, transport: &mut Transport, id: JoinId) {
        loop {
            let Some(join) = self.joins.running(id) else { return };
            let most = if join.first_only { 1 } else { cx.config.stream.joins_max.max(1) };
            if join.first_only && join.contacted > 0
                || join.seeds && join.former_members && join.contacted >= FORMER_MEMBERS_MAX
            {
                join.todo.clear();
            }
            if join.running >= most {
                return;
            }
            let Some(todo) = join.todo.pop_front() else { break };
            join.running += 1;
            match todo {
                JoinStep::Dial(addr) => {
                    let purpose = match join.expected.get(&addr) {
                        Some(name) => Purpose::Identify(FormerMember { name: name.clone(), join: Some(id) }),
                        None => Purpose::Join { id },
                    };
                    if let Err(reason) = transport.dial(cx, addr, purpose) {
                        self.join_failed(cx, transport, id, addr.to_string(), reason.into());
                        return;
                    }
                }
                JoinStep::Resolve { host, port } => self.resolve(cx, id, host, port),
            }
        }
        if self.joins.joins.get(&id).is_some_and(|join| join.running == 0)
            && let Some(join) = self.joins.joins.remove(&id)
        {
            self.on_join_over(cx, &join);
            let Join {
                token, announce, seeds, former_members, contacted, itself, failures, resolved, ..
            } = join;
            cx.notices.push(Notice::JoinEnded(JoinOutcome {
                token,
                announce,
                seeds,
                former_members,
                contacted,
                itself,
                failures,
                resolved,
            }));
        }
    }

    fn resolve(&mut self, cx: &mut Context, join: JoinId, host: String, port: u16) {
        let id = ResolveId(self.joins.next_resolve);
        self.joins.next_resolve += 1;
        self.joins.resolving.insert(id, (join, host.clone()));
        let least = if host.contains('=') { CUSTOM_LOOKUP_TIMEOUT } else { Duration::ZERO };
        cx.timers.set(Key::Resolve(id), cx.now + cx.config.stream.timeout.max(least));
        cx.outputs.push_back(Output::Resolve { id, host, port });
    }

    /// A host name was looked up, or could not be.
    pub(crate) fn on_resolved(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        id: ResolveId,
        result: Result<Vec<SocketAddr>, String>,
    ) {
        cx.timers.cancel(&Key::Resolve(id));
        // The answer may come after the DNS lookup timed out.
        let Some((join_id, host)) = self.joins.resolving.remove(&id) else { return };
        let Some(mut join) = self.joins.joins.remove(&join_id) else { return };
        join.running -= 1;
        match result {
            Ok(addrs) if join.seeds => add_unknown(members, &mut join, addrs),
            Ok(addrs) => join.todo.extend(addrs.into_iter().take(ADDRESSES_MAX).map(JoinStep::Dial)),
            Err(reason) => {
                let reason = format!("Failed to resolve {host}: {reason}");
                join.failures.push(JoinFailure { address: host, reason });
            }
        }
        self.joins.joins.insert(join_id, join);
        self.join_on(cx, transport, join_id);
    }

    /// A look-up took too long.
    pub(crate) fn on_resolve_over(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        id: ResolveId,
    ) {
        self.on_resolved(cx, members, transport, id, Err("the DNS lookup timed out".into()));
    }

    /// One address worked.
    pub(crate) fn join_worked(&mut self, cx: &mut Context, transport: &mut Transport, id: JoinId) {
        if let Some(join) = self.joins.running(id) {
            join.running -= 1;
            join.contacted += 1;
        }
        self.join_on(cx, transport, id);
    }

    /// One address is this node's own, which does not count as a contact.
    pub(crate) fn joined_itself(&mut self, cx: &mut Context, transport: &mut Transport, id: JoinId) {
        if let Some(join) = self.joins.running(id) {
            join.running -= 1;
            join.itself = true;
        }
        self.join_on(cx, transport, id);
    }

    /// One address did not work.
    pub(crate) fn join_failed(
        &mut self,
        cx: &mut Context,
        transport: &mut Transport,
        id: JoinId,
        address: String,
        reason: String,
    ) {
        if let Some(join) = self.joins.running(id) {
            join.running -= 1;
            let reason = format!("Failed to join {address}: {reason}");
            join.failures.push(JoinFailure { address, reason });
        }
        self.join_on(cx, transport, id);
    }
}

/// Reads an IPv6 address whose zone is an interface: only the system knows its number.
fn with_zone(host_port: &str, bare: &str, default_port: u16) -> Option<JoinStep> {
    let (host, port) = match host_port.strip_prefix('[').and_then(|rest| rest.rsplit_once("]:")) {
        Some((host, port)) => (host, port.parse().ok()?),
        None => (bare, default_port),
    };
    let (ip, zone) = host.split_once('%')?;
    let named = !zone.is_empty() && !zone.contains([':', '[', ']', ' ', '/']);
    (named && ip.parse::<Ipv6Addr>().is_ok()).then(|| JoinStep::Resolve { host: host.to_string(), port })
}

/// Parses `[node-name/]host[:port]`; IPv6 addresses with a port need brackets. As in memberlist the name is ignored:
/// any node at the address is joined.
fn parse(address: &str, default_port: u16) -> Result<JoinStep, String> {
    let host_port = address.split_once('/').map_or(address, |(_, rest)| rest);
    if let Ok(addr) = host_port.parse::<SocketAddr>() {
        return Ok(JoinStep::Dial(addr));
    }
    let bare = host_port.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host_port);
    if let Ok(ip) = bare.parse::<IpAddr>() {
        return Ok(JoinStep::Dial(SocketAddr::new(ip, default_port)));
    }
    if let Some(todo) = with_zone(host_port, bare, default_port) {
        return Ok(todo);
    }
    let (host, port) = match host_port.rsplit_once(':') {
        Some((host, port)) => (
            host,
            port.parse().map_err(|_| format!("address {address}: '{port}' is not a valid port number"))?,
        ),
        None => (host_port, default_port),
    };
    if host.is_empty() || host.len() > 253 || host.contains([':', '[', ']', ' ']) {
        return Err(format!(
            "address {address}: '{host}' is not a valid host name; use host, host:port or [IPv6]:port"
        ));
    }
    // Resolvers read `010` as octal, and some single numbers as complete addresses.
    if host
        .rsplit('.')
        .next()
        .is_some_and(|last| !last.is_empty() && last.bytes().all(|byte| byte.is_ascii_digit()))
    {
        return Err(format!(
            "address {address}: '{host}' is not a valid IP address; use four decimal numbers from 0 to 255"
        ));
    }
    Ok(JoinStep::Resolve { host: host.to_string(), port })
}

#[cfg(test)]
mod tests {
    use core::time::Duration;
    use std::{format, iter, vec};

    use super::parse;
    use crate::{Command, Config, Input, Node, Output, Time, Token};

    #[test]
    fn a_custom_lookup_has_more_time_than_a_hostname() {
        for (address, seconds) in [("db.example", 10), ("srv=db.example", 60)] {
            let config = Config::lan("a", ([10, 0, 0, 1], 7946).into());
            let mut node = Node::new(config, [0; 32], Time::ZERO).unwrap();
            let command = Command::Join { addresses: vec![address.into()], replay: false };
            let mut now = Time::ZERO;
            node.handle_input(now, Input::Command { token: Token(1), command }).unwrap();
            while !iter::from_fn(|| node.poll_output()).any(|output| matches!(output, Output::Reply { .. })) {
                now = node.poll_timeout().unwrap();
                node.handle_input(now, Input::Timeout).unwrap();
            }
            assert_eq!(now, Time::ZERO + Duration::from_secs(seconds), "{address}");
        }
    }

    #[test]
    fn addresses_in_all_their_forms() {
        for (text, expected) in [
            ("10.0.0.1", "10.0.0.1:7000"),
            ("10.0.0.1:99", "10.0.0.1:99"),
            ("web/10.0.0.1", "10.0.0.1:7000"),
            ("::1", "[::1]:7000"),
            ("[::1]", "[::1]:7000"),
            ("[::1]:99", "[::1]:99"),
            ("[fe80::1%2]:99", "[fe80::1%2]:99"),
        ] {
            let dialled = format!("Dial({expected})");
            assert_eq!(format!("{:?}", parse(text, 7000).unwrap()), dialled, "{text}");
        }
        for (text, host, port) in [
            ("db.example", "db.example", 7000),
            ("web/db.example:99", "db.example", 99),
            ("fe80::1%eth0", "fe80::1%eth0", 7000),
            ("[fe80::1%eth0]", "fe80::1%eth0", 7000),
            ("[fe80::1%eth0]:99", "fe80::1%eth0", 99),
            ("web/[fe80::1%eth0.7]:99", "fe80::1%eth0.7", 99),
        ] {
            let looked_up = format!("Resolve {{ host: {host:?}, port: {port} }}");
            assert_eq!(format!("{:?}", parse(text, 7000).unwrap()), looked_up, "{text}");
        }
        for text in ["127.0.0.011", "300.1.1.1:99", "web/2130706433"] {
            assert!(parse(text, 7000).unwrap_err().contains("is not a valid IP address"), "{text}");
        }
        for text in ["", ":99", "a b", "[fe80::1%]:99", "[db%eth0]:99", "db:99999", "[fe80::1%eth0]:port"] {
            assert!(parse(text, 7000).is_err(), "{text}");
        }
    }
}
