//! Renders a node's events as log lines, worded as in Serf and memberlist.

use std::fmt::Arguments;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tidings_core::registry::check::Health;
use tidings_core::{Decision, Event, Member, MemberEvent, MemberEventKind, ProbeResult, State, Trace};

use super::logger::{Level, Log};
use crate::util::quote::EscapedText;

/// Lines about refused input within one [`WINDOW`]; more are only counted.
const REFUSED_LINES: usize = 10;
const WINDOW: Duration = Duration::from_secs(10);
/// Maximum length of a check's output in a log line.
const OUTPUT_CHARS_MAX: usize = 200;

/// Writes a node's events to a log.
pub struct Renderer {
    log: Log,
    own_name: String,
    /// The last logged advertised address.
    own_addr: Option<SocketAddr>,
    resolve_conflicts: bool,
    window_start: Instant,
    in_window: usize,
    suppressed: usize,
}

impl Renderer {
    /// Creates a renderer for the node of this name.
    #[must_use]
    pub fn new(log: Log, own_name: String, resolve_conflicts: bool) -> Renderer {
        let window_start = Instant::now();
        Renderer {
            log,
            own_name,
            own_addr: None,
            resolve_conflicts,
            window_start,
            in_window: 0,
            suppressed: 0,
        }
    }

    /// Logs an event, if it is of interest.
    pub fn event(&mut self, event: &Event) {
        match event {
            Event::Members(event) => self.members(event),
            Event::Conflict { existing, addr } => self.conflict(existing, *addr),
            Event::NameLost { matching, responses } => self.log.warn(
                "serf",
                format_args!("minority in name conflict resolution, quitting [{matching} / {responses}]"),
            ),
            Event::DeclaredFailed { .. } => self.log.warn(
                "memberlist",
                format_args!(
                    "Other members declared this agent failed, because the agent was paused, unreachable or too slow \
                     to respond"
                ),
            ),
            Event::Refused(refused) => self.refused(refused),
            Event::QueueWarning { queue, depth, dropped: 0 } => {
                self.log.warn("serf", format_args!("{queue} queue depth: {depth}"));
            }
            Event::QueueWarning { queue, depth, dropped } => self.log.warn(
                "serf",
                format_args!(
                    "{queue} queue depth ({depth}) exceeds limit, dropping messages! ({dropped} dropped)"
                ),
            ),
            Event::Unasked { query, members } => self.log.warn(
                "serf",
                format_args!(
                    "Query {} (Lamport time {}) is too large for UDP and did not reach {}: check that this \
                     agent can connect to their gossip ports over TCP",
                    query.id,
                    query.ltime.0,
                    EscapedText(&members.join(", "))
                ),
            ),
            Event::SyncFailed { peer, reason } => {
                self.log.error("memberlist", format_args!("Push/Pull with {peer} failed: {}", EscapedText(reason)));
            }
            Event::Reconnecting { member } => self
                .log
                .info("serf", format_args!("attempting reconnect to {} {}", EscapedText(member.name()), member.addr())),
            Event::NodeClaimLost { node, to } => self.log.warn(
                "registry",
                format_args!(
                    "node {node:?} is now owned by agent {to:?}: removed the node's records that existed only \
                     on this agent"
                ),
            ),
            Event::CheckChanged { check, status, output, .. } => self.check_changed(check, *status, output),
            Event::Deregistered { service, check } => self.log.warn(
                "registry",
                format_args!(
                    "Deregistered service {service:?}, because check {check:?} stayed critical for longer than its \
                     DeregisterCriticalServiceAfter"
                ),
            ),
            Event::Renamed { before, registrations } => self.log.warn(
                "registry",
                format_args!(
                    "this agent was named {before:?} when it last ran; its registrations ({registrations}) now \
                     belong to {:?}. Other members keep their records of {before:?} until that node is reaped \
                     or removed with 'tidings force-leave'",
                    self.own_name
                ),
            ),
            _ => {}
        }
    }

    fn check_changed(&self, check: &str, status: Health, output: &str) {
        if status == Health::Passing {
            return self.log.info("registry", format_args!("Check {check:?} is now {status}"));
        }
        let output: String = output.trim().chars().take(OUTPUT_CHARS_MAX).collect();
        let separator = if output.is_empty() { "" } else { ": " };
        self.log.warn(
            "registry",
            format_args!("Check {check:?} is now {status}{separator}{}", EscapedText(&output)),
        );
    }

    /// Logs protocol decisions that explain why a member failed.
    pub fn decision(&self, trace: &Trace) {
        let swim = |level, text: Arguments<'_>| self.log.write(level, "memberlist", text);
        match &trace.decision {
            Decision::ProbeLate { target, .. } => {
                swim(Level::Debug, format_args!("Failed ping: {} (timeout reached)", EscapedText(target)));
            }
            Decision::ProbeEnded { target, result: ProbeResult::AckedByStream, .. } => swim(
                Level::Warn,
                format_args!(
                    "Was able to connect to {} over TCP but UDP probes failed, network may be \
                     misconfigured",
                    EscapedText(target)
                ),
            ),
            Decision::ProbeEnded { target, result: ProbeResult::Failed { .. }, .. } => {
                swim(
                    Level::Info,
                    format_args!("Suspect {} has failed, no acks received", EscapedText(target)),
                );
            }
            Decision::PortClosed { member, from } => swim(
                Level::Info,
                format_args!(
                    "The gossip port of {} is closed (detected by {})",
                    EscapedText(member),
                    EscapedText(from)
                ),
            ),
            Decision::SuspicionOver { member, confirmations } => swim(
                Level::Info,
                format_args!(
                    "Marking {} as failed, suspect timeout reached ({confirmations} peer confirmations)",
                    EscapedText(member)
                ),
            ),
            Decision::Refuted { from, accusation: State::Suspect, .. } => {
                swim(Level::Warn, format_args!("Refuting a suspect message (from: {})", EscapedText(from)));
            }
            Decision::Refuted { from, accusation: State::Dead, .. } => {
                swim(Level::Warn, format_args!("Refuting a dead message (from: {})", EscapedText(from)));
            }
            Decision::Refuted { .. } => {
                swim(Level::Warn, format_args!("Refuting an alive message about this agent"));
            }
            Decision::KeyQuery { operation } => {
                self.log.info("serf", format_args!("Received {operation} query"));
            }
            Decision::KeyQueryFailed { reason } => {
                self.log.error("serf", format_args!("Failed to change the keyring: {}", EscapedText(reason)));
            }
            _ => {}
        }
    }

    /// Logs that an event is delivered to handlers and streams.
    pub fn received(&self, event: &Event) {
        let log = |text: Arguments<'_>, fields: &[(&'static str, &str)]| {
            self.log.write_with(Level::Info, "agent", format_args!("Received event: {text}"), fields);
        };
        match event {
            Event::Members(event) => {
                log(format_args!("{}", event.kind), &[("event", &event.kind.to_string())])
            }
            Event::User(event) => log(
                format_args!("user-event: {}", EscapedText(&event.name)),
                &[("event", "user"), ("name", &event.name)],
            ),
            Event::Query(query) => {
                log(
                    format_args!("query: {}", EscapedText(&query.name)),
                    &[("event", "query"), ("name", &query.name)],
                );
            }
            _ => {}
        }
    }

    fn members(&mut self, event: &MemberEvent) {
        for member in &event.members {
            self.member(event.kind, member);
            if member.name() == self.own_name {
                let before = self.own_addr.replace(member.addr());
                if let Some(before) = before.filter(|before| *before != member.addr()) {
                    let addr = member.addr();
                    self.log.warn(
                        "agent",
                        format_args!(
                            "The address of this host has changed: now advertising {addr} instead of {before}"
                        ),
                    );
                }
            }
        }
    }

    fn member(&self, kind: MemberEventKind, member: &Member) {
        let (name, ip) = (EscapedText(member.name()), member.addr().ip());
        let log = |text: Arguments<'_>| {
            let (event, address) = (kind.to_string(), member.addr().to_string());
            let fields =
                [("event", event.as_str()), ("member", member.name()), ("address", address.as_str())];
            self.log.write_with(Level::Info, "serf", text, &fields);
        };
        match kind {
            MemberEventKind::Join => log(format_args!("EventMemberJoin: {name} {ip}")),
            // A member that left by itself has left for SWIM as well; one that was forced to is dead there.
            MemberEventKind::Leave if member.state() == State::Dead => {
                log(format_args!("EventMemberLeave (forced): {name} {ip}"));
            }
            MemberEventKind::Leave => log(format_args!("EventMemberLeave: {name} {ip}")),
            MemberEventKind::Failed => log(format_args!("EventMemberFailed: {name} {ip}")),
            MemberEventKind::Update => log(format_args!("EventMemberUpdate: {name}")),
            MemberEventKind::Reap => log(format_args!("EventMemberReap: {name} {ip}")),
        }
    }

    fn conflict(&self, existing: &Member, addr: SocketAddr) {
        let (name, known) = (EscapedText(existing.name()), existing.addr());
        let state = existing.state() as u8;
        self.log.error(
            "memberlist",
            format_args!("Conflicting address for {name}. Mine: {known} Theirs: {addr} Old state: {state}"),
        );
        if existing.name() == self.own_name {
            let resolution = self.resolve_conflicts;
            self.log.error(
                "serf",
                format_args!(
                    "Node name conflicts with another node at {addr}. Names must be unique! \
                     (Resolution enabled: {resolution})"
                ),
            );
        } else {
            self.log.warn(
                "serf",
                format_args!("Name conflict for '{name}' both {known} and {addr} are claiming"),
            );
        }
    }

    fn refused(&mut self, refused: &tidings_core::Refused) {
        if self.window_start.elapsed() >= WINDOW {
            if self.suppressed > 0 {
                let n = self.suppressed;
                self.log
                    .warn("memberlist", format_args!("Refused input {n} more times (log lines suppressed)"));
            }
            (self.window_start, self.in_window, self.suppressed) = (Instant::now(), 0, 0);
        }
        if self.in_window == REFUSED_LINES {
            self.suppressed += 1;
            return;
        }
        self.in_window += 1;
        self.log.warn(
            "memberlist",
            format_args!(
                "Refused input: {} from={}",
                EscapedText(&refused.reason.to_string()),
                refused.source
            ),
        );
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tidings_core::{LamportTime, Refusal, Refused, UserEvent};

    use super::*;
    use crate::log::logger::Level;

    #[test]
    fn a_name_makes_no_line_of_its_own() {
        let log = Log::new(Level::Info, None);
        let renderer = Renderer::new(log.clone(), "a".into(), true);
        let name = "deploy\n2026/01/01 00:00:00 [ERR] serf: lies\u{1b}[31m".into();
        let (ltime, payload, coalesce) = (LamportTime(1), Bytes::new(), false);
        renderer.received(&Event::User(UserEvent { ltime, name, payload, coalesce }));
        let lines = log.subscribe(Level::Trace, "test".into()).backlog;
        assert!(
            lines[0].text.ends_with(r"deploy\n2026/01/01 00:00:00 [ERR] serf: lies\x1b[31m"),
            "{lines:?}"
        );
    }

    #[test]
    fn a_flood_of_refused_input_writes_few_lines() {
        let log = Log::new(Level::Info, None);
        let mut renderer = Renderer::new(log.clone(), "a".into(), true);
        let source = "127.0.0.1:9".parse().unwrap();
        for _ in 0..1000 {
            renderer.event(&Event::Refused(Box::new(Refused { source, reason: Refusal::Checksum })));
        }
        let lines = log.subscribe(Level::Trace, "test".into()).backlog;
        assert_eq!(lines.len(), REFUSED_LINES);
        assert!(lines[0].text.ends_with("the checksum does not match from=127.0.0.1:9"));
    }
}
