//! Traces: one line for each event in a run, to be read by people or programs, or compared with another run.

mod describe;
mod diff;
mod filter;

use std::cell::RefCell;
use std::fmt;
use std::ops::ControlFlow;
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use tidings_core::{Event, Input, Member, Output, StreamAction, StreamEvent, Time};

pub(crate) use describe::probe_result;
#[cfg(feature = "cli")]
pub(crate) use diff::{Divergence, Source, diff};
pub(crate) use filter::Filter;

use crate::decode::{Decoded, Decoder};
use crate::net::HostId;
use crate::script::Scenario;
use crate::watch::{Observation, Violation};
use crate::world::World;

/// The kind of the line that reports a violation.
const VIOLATION: &str = "violation";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Line {
    /// Virtual time of the event, in nanoseconds.
    pub(crate) at_ns: u64,
    /// The member at which the event happened, or empty if there is none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) member: String,
    /// The kind of line, such as `state`, `sent` or `fault`.
    pub(crate) what: String,
    /// Other members it is about.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) about: Vec<String>,
    /// Kinds of the messages in the datagram.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) messages: Vec<String>,
    /// What happened, in a sentence.
    pub(crate) text: String,
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = Time::from_nanos(self.at_ns);
        match self.member.as_str() {
            "" => write!(f, "{at}  {}: {}", self.what, self.text),
            member => write!(f, "{at}  {member} {}: {}", self.what, self.text),
        }
    }
}

impl Line {
    fn violation(violation: &Violation) -> Line {
        let mut about = violation.members.clone();
        let member = if about.is_empty() { String::new() } else { about.remove(0) };
        Line {
            at_ns: violation.at.as_nanos(),
            member,
            what: VIOLATION.into(),
            about,
            messages: Vec::new(),
            // Keep only the first line. The rest is a diagram for human readers.
            text: format!("{}: {}", violation.invariant, violation.what.lines().next().unwrap_or_default()),
        }
    }
}

/// Runs a script, including its quiet phase, and calls back with each line until the callback breaks.
pub(crate) fn trace(
    scenario: &Scenario,
    seed: u64,
    filter: &Filter,
    each: impl FnMut(Line) -> ControlFlow<()> + 'static,
) {
    let each = Rc::new(RefCell::new(each));
    let (sink, mut tracer) = (each.clone(), Tracer { packets: filter.needs_packets(), ..Tracer::default() });
    let own_filter = filter.clone();
    let run = scenario.run_once(
        seed,
        |plan| plan,
        |cluster| {
            cluster.watch_from_now(move |world: &World, host: HostId, observed: &Observation<'_>| {
                let late = own_filter.is_over(world.now());
                let line = tracer.line(world, host, observed).filter(|line| !late && own_filter.passes(line));
                let over = late || line.is_some_and(|line| (sink.borrow_mut())(line).is_break());
                over.then(|| Violation::end(world.now()))
            });
        },
        |_| {},
    );
    if let Some(found) = run.outcome.violation.filter(|found| !found.is_end()) {
        // A violation passes every filter.
        let _ = (each.borrow_mut())(Line::violation(&found));
    }
}

fn named(world: &World, host: HostId) -> String {
    world.hosts()[host].name().to_owned()
}

/// Converts observations into lines.
#[derive(Clone, Debug, Default)]
struct Tracer {
    decoder: Decoder,
    packets: bool,
}

impl Tracer {
    fn line(&mut self, world: &World, host: HostId, observed: &Observation<'_>) -> Option<Line> {
        let mut line = Line { at_ns: world.now().as_nanos(), member: named(world, host), ..Line::default() };
        match observed {
            Observation::Started => line.emit("started", "its process runs".into()),
            Observation::Stopped => line.emit("ended", "its process is about to end".into()),
            Observation::Fault { begins, what, lasts } => {
                line.member.clear();
                line.about = what.members().into_iter().map(|host| named(world, host)).collect();
                let verb = if *begins { "begins" } else { "ends" };
                let lasts = lasts.map(|lasts| format!(" for {}", crate::span::format(lasts)));
                line.emit("fault", format!("{verb}: {what}{}", lasts.unwrap_or_default()));
            }
            Observation::Output(Output::Trace(trace)) => {
                let (what, about, text) = describe::decision(&trace.decision);
                line.about.extend(about);
                line.emit(what, format!("{text}{}", describe::cause(world, &trace.cause)));
            }
            Observation::Output(Output::Event(event)) => line.event(event)?,
            _ if !self.packets => return None,
            Observation::Output(Output::Datagram { to, payload }) => {
                let to = world.name_at(*to);
                self.datagram(world, host, payload, &mut line);
                line.emit("sent", format!("to {to}: {}", line.text));
                line.about.push(to);
            }
            Observation::Input(Input::Datagram { from, payload }) => {
                let from = world.name_at(*from);
                self.datagram(world, host, payload, &mut line);
                line.emit("received", format!("from {from}: {}", line.text));
                line.about.push(from);
            }
            Observation::Lost { to, payload, why } => {
                let to = to.map_or("an unknown host".to_owned(), |to| named(world, to));
                self.datagram(world, host, payload, &mut line);
                line.emit("lost", format!("to {to}, to {why}: {}", line.text));
                line.about.push(to);
            }
            Observation::Output(Output::Stream { id, action }) => {
                let text = match action {
                    StreamAction::Connect { to } => format!("{id:?} connects to {}", world.name_at(*to)),
                    StreamAction::Send(bytes) => format!("{id:?} sends {} bytes", bytes.len()),
                    _ => format!("{id:?} closes"),
                };
                line.emit("stream", text);
            }
            Observation::Input(Input::Stream { id, event }) => {
                let text = match event {
                    StreamEvent::Accepted { from } => format!("accepted from {}", world.name_at(*from)),
                    StreamEvent::Connected => "connected".to_owned(),
                    StreamEvent::Data(bytes) => format!("{} bytes arrive", bytes.len()),
                    StreamEvent::Closed => "closed by the peer".to_owned(),
                    StreamEvent::Failed(why) => format!("failed: {why}"),
                    other => format!("{other:?}"),
                };
                line.emit("stream", format!("{id:?} {text}"));
            }
            _ => return None,
        }
        Some(line)
    }

    fn datagram(&mut self, world: &World, host: HostId, payload: &[u8], line: &mut Line) {
        let messages = self.decoder.decode(world.host(host).config(), payload);
        line.messages = messages.iter().map(|message| message.kind().to_owned()).collect();
        line.about = messages.iter().filter_map(Decoded::about).map(str::to_owned).collect();
        let described: Vec<String> = messages.iter().map(Decoded::to_string).collect();
        line.text = format!("{} ({} bytes)", described.join("; "), payload.len());
    }
}

impl Line {
    fn emit(&mut self, what: &str, text: String) {
        what.clone_into(&mut self.what);
        self.text = text;
    }

    fn event(&mut self, event: &Event) -> Option<()> {
        match event {
            Event::Members(member_event) => {
                self.about =
                    member_event.members.iter().map(|member| Member::name(member).to_owned()).collect();
                self.emit(&member_event.kind.to_string(), self.about.join(", "));
            }
            Event::User(event) => {
                self.emit("user-event", format!("{} of time {}", event.name, event.ltime));
            }
            Event::Query(query) => self.emit("query", query.name.to_string()),
            _ => return None,
        }
        Some(())
    }
}
