//! A handler's input: environment and standard input of a script, or the same as JSON.

use std::fmt::Write as _;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use tidings_agent_runtime::threads::bulk;
use tidings_core::{Event, Member};

use super::services::ServiceChange;

/// What a handler runs for.
pub(super) enum Trigger {
    Event(Arc<Event>),
    Service(ServiceChange),
}

impl Trigger {
    /// Runs `encode` as large work if this is the change of a large service.
    pub(super) fn encode<T>(&self, encode: impl FnOnce() -> T) -> T {
        bulk::run_now_if(self.service().is_some_and(|it| it.instances.get(bulk::ITEMS).is_some()), encode)
    }

    pub(super) fn event(&self) -> Option<&Event> {
        if let Trigger::Event(event) = self { Some(event) } else { None }
    }

    pub(super) fn service(&self) -> Option<&ServiceChange> {
        if let Trigger::Service(change) = self { Some(change) } else { None }
    }
}

/// The environment variables for an event, besides the agent's own environment.
pub(super) fn environment(trigger: &Trigger, own: &Member) -> Vec<(String, String)> {
    let mut env = Vec::new();
    let mut set = |name: &str, value: String| env.push((name.to_owned(), value));
    let tags = own.tags();
    set("SERF_EVENT", event_word(trigger).to_owned());
    set("SERF_SELF_NAME", own.name().to_owned());
    set("SERF_SELF_ROLE", tags.get("role").unwrap_or_default().to_owned());
    match trigger.event() {
        Some(Event::User(event)) => {
            set("SERF_USER_EVENT", event.name.to_string());
            set("SERF_USER_LTIME", event.ltime.to_string());
        }
        Some(Event::Query(query)) => {
            set("SERF_QUERY_NAME", query.name.to_string());
            set("SERF_QUERY_LTIME", query.id.ltime.to_string());
        }
        _ => {}
    }
    if let Some(change) = trigger.service() {
        set("SERF_SERVICE_NAME", change.name.to_string());
    }
    for (name, value) in tags.iter() {
        set(&format!("SERF_TAG_{}", variable(name)), value.to_owned());
    }
    // A value with a NUL cannot be passed; a name cannot hold one after sanitising.
    env.retain(|(_, value)| !value.contains('\0'));
    env
}

/// The event's word in `SERF_EVENT` and in log lines.
pub(super) fn event_word(trigger: &Trigger) -> &'static str {
    match trigger.event() {
        Some(Event::Members(event)) => event.kind.as_str(),
        Some(Event::User(_)) => "user",
        Some(Event::Query(_)) => "query",
        Some(_) => "unknown",
        None => "service",
    }
}

/// A tag's name as part of a variable: upper case, everything but `A-Z 0-9 _` replaced by `_`.
fn variable(tag: &str) -> String {
    let variable = |c: char| match c.to_uppercase().next() {
        Some(upper @ ('A'..='Z' | '0'..='9' | '_')) if c.to_uppercase().len() == 1 => upper,
        _ => '_',
    };
    tag.chars().map(variable).collect()
}

/// What a script reads from its standard input.
pub(super) fn standard_input(trigger: &Trigger) -> Vec<u8> {
    if let Some(change) = trigger.service() {
        return format!("{}\n", change.instances).into_bytes();
    }
    match trigger.event() {
        Some(Event::Members(event)) => {
            let mut lines = String::new();
            for member in &event.members {
                member_line(&mut lines, member);
            }
            lines.into_bytes()
        }
        Some(Event::User(event)) => with_newline(&event.payload),
        Some(Event::Query(query)) => with_newline(&query.payload),
        _ => Vec::new(),
    }
}

/// NAME tab IP tab ROLE tab TAGS.
fn member_line(lines: &mut String, member: &Member) {
    let tags = member.tags();
    let list: Vec<String> = tags.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let role = clean(tags.get("role").unwrap_or_default());
    let (name, ip) = (clean(member.name()), member.addr().ip());
    writeln!(lines, "{name}\t{ip}\t{role}\t{}", clean(&list.join(",")))
        .expect("writing to a string cannot fail");
}

/// Tabs and line feeds would break the columns.
fn clean(text: &str) -> String {
    text.replace('\t', "\\t").replace('\n', "\\n")
}

fn with_newline(payload: &[u8]) -> Vec<u8> {
    let mut bytes = payload.to_vec();
    if bytes.last().is_some_and(|last| *last != b'\n') {
        bytes.push(b'\n');
    }
    bytes
}

/// The JSON for webhooks and sockets: the variables (in lower case, without `SERF_`), and the payload, members or
/// instances.
pub(super) fn object(trigger: &Trigger, own: &Member) -> Value {
    let mut object = json!({
        "event": event_word(trigger),
        "self_name": own.name(),
        "self_role": own.tags().get("role").unwrap_or_default(),
        "tags": tags_of(own),
    });
    let mut set = |key: &str, value: Value| object[key] = value;
    if let Some(change) = trigger.service() {
        set("service_name", (*change.name).into());
        set("instances", change.instances.clone());
    }
    let payload = match trigger.event() {
        Some(Event::Members(event)) => {
            set("members", event.members.iter().map(described).collect());
            None
        }
        Some(Event::User(event)) => {
            set("user_event", (*event.name).into());
            set("user_ltime", event.ltime.0.into());
            Some(&event.payload)
        }
        Some(Event::Query(query)) => {
            set("query_name", (*query.name).into());
            set("query_ltime", query.id.ltime.0.into());
            Some(&query.payload)
        }
        _ => None,
    };
    if let Some(payload) = payload {
        set("payload", std::str::from_utf8(payload).ok().into());
        set("payload_base64", BASE64_STANDARD.encode(payload).into());
    }
    object
}

fn tags_of(member: &Member) -> Value {
    member.tags().iter().map(|(key, value)| (key.to_owned(), Value::from(value))).collect()
}

fn described(member: &Member) -> Value {
    json!({ "name": member.name(), "addr": member.addr().to_string(), "tags": tags_of(member) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tag_names_become_variable_names() {
        for (tag, name) in [("dc", "DC"), ("my-tag.x", "MY_TAG_X"), ("größe", "GR__E"), ("a_1", "A_1")] {
            assert_eq!(variable(tag), name);
        }
    }

    #[test]
    fn a_payload_ends_with_a_line_feed_unless_it_is_empty() {
        assert_eq!(with_newline(b""), b"");
        assert_eq!(with_newline(b"a"), b"a\n");
        assert_eq!(with_newline(b"a\n"), b"a\n");
    }

    #[test]
    fn columns_cannot_be_broken_by_tabs_and_line_feeds() {
        assert_eq!(clean("a\tb\nc"), "a\\tb\\nc");
    }
}
