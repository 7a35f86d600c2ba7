//! Parses and formats handler definitions: a target and its limits.

use std::fmt;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Map, Value};
use tidings_agent_runtime::util::masked_url::MaskedUrl;
use tidings_agent_runtime::util::{duration, text};

use super::http_url::WebhookUrl;

/// Keys of a handler that is written as an object.
const KEYS: &str = "filter, script, http, socket, timeout, concurrency, retry, queue";
/// The default queue capacity.
const QUEUE: usize = 4096;
const QUEUE_MAX: usize = 1 << 20;
const CONCURRENCY_MAX: usize = 256;
const RETRY_MAX: usize = 100;
/// The default time-out for webhooks and sockets, whose peer may never respond.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// A handler's target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// `/bin/sh -c` runs this.
    Script(String),
    /// A webhook, which receives the event by POST.
    Http(WebhookUrl),
    /// The listener on this Unix socket.
    Socket(PathBuf),
}

/// A handler's target and limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandlerSpec {
    pub action: Action,
    /// A run that takes longer is aborted and fails; `None`: no limit.
    pub timeout: Option<Duration>,
    /// Events handled in parallel; with 1 they are handled in order.
    pub concurrency: usize,
    /// Retries after a failure.
    pub retry: usize,
    /// Queue capacity; beyond that the oldest are dropped.
    pub queue: usize,
}

impl Action {
    fn parse(text: &str) -> Result<Action, String> {
        match text.strip_prefix("unix:") {
            _ if !is_address(text) => Ok(Action::Script(text.to_owned())),
            Some(path) => Ok(Action::Socket(path.into())),
            None => Action::http(text),
        }
    }

    fn http(url: &str) -> Result<Action, String> {
        WebhookUrl::parse(url).map(Action::Http)
    }

    /// Its key in an object.
    const fn key(&self) -> &'static str {
        match self {
            Action::Script(_) => "script",
            Action::Http(_) => "http",
            Action::Socket(_) => "socket",
        }
    }

    /// Its value in an object, without the secrets in URLs.
    fn shown(&self) -> String {
        match self {
            Action::Script(script) => MaskedUrl::all_in(script),
            Action::Http(url) => url.shown(),
            Action::Socket(_) => self.value(),
        }
    }

    /// Its value in an object, including any secrets.
    fn value(&self) -> String {
        match self {
            Action::Script(script) => script.clone(),
            Action::Http(url) => url.text(),
            Action::Socket(path) => path.display().to_string(),
        }
    }

    /// Whether `other` names this target in full. A webhook's password may differ.
    pub fn is_same_as(&self, other: &Action) -> bool {
        match (self, other) {
            (Action::Http(ours), Action::Http(theirs)) => ours.has_same_target(theirs),
            _ => self == other,
        }
    }

    /// The problem with a webhook whose IPv4 address is not in dotted decimal form.
    pub fn address_problem(&self) -> Option<String> {
        let Action::Http(url) = self else { return None };
        Some(format!("webhook '{self}': {}", url.nonstandard.as_ref()?))
    }

    /// What errors and the log call it at the beginning of a sentence.
    pub const fn kind(&self) -> &'static str {
        if matches!(self, Action::Script(_)) { "Script" } else { "Handler" }
    }
}

impl fmt::Display for Action {
    /// The flag syntax, without the secrets in URLs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if matches!(self, Action::Socket(_)) { "unix:" } else { "" })?;
        f.write_str(&self.shown())
    }
}

impl HandlerSpec {
    /// A handler with the default limits.
    pub(crate) fn new(action: Action) -> HandlerSpec {
        let timeout = if matches!(action, Action::Script(_)) { None } else { Some(DEFAULT_TIMEOUT) };
        HandlerSpec { action, timeout, concurrency: 1, retry: 0, queue: QUEUE }
    }

    /// Parses the text after a filter: a script, a URL, `unix:PATH` or an object.
    ///
    /// # Errors
    /// The object or URL is invalid.
    pub(crate) fn parse(text: &str) -> Result<HandlerSpec, String> {
        if !is_object(text) {
            return Ok(HandlerSpec::new(Action::parse(text)?));
        }
        match parse_object(text)? {
            (None, plan) => Ok(plan),
            (Some(_), _) => {
                Err("the handler has two filters: specify the filter either as a FILTER= prefix or in the 'filter' \
                    key, not both".to_owned())
            }
        }
    }

    /// Parses an object into its filter and handler.
    ///
    /// # Errors
    /// The first invalid key, with its allowed values.
    pub fn from_object(object: Map<String, Value>) -> Result<(Option<String>, HandlerSpec), String> {
        let mut fields = Fields(object);
        let filter = fields.text("filter")?;
        let actions = [
            fields.text("script")?.map(|script| Ok(Action::Script(script))),
            fields.text("http")?.map(|url| Action::http(&url).map_err(|error| format!("'http': {error}"))),
            fields.text("socket")?.map(|path| Ok(Action::Socket(path.into()))),
        ];
        let mut actions = actions.into_iter().flatten();
        let (Some(action), None) = (actions.next(), actions.next()) else {
            return Err("a handler must have exactly one of 'script', 'http' or 'socket'".to_owned());
        };
        let usual = HandlerSpec::new(action?);
        let plan = HandlerSpec {
            timeout: fields.duration("timeout")?.or(usual.timeout),
            concurrency: fields.number("concurrency", 1..=CONCURRENCY_MAX)?.unwrap_or(usual.concurrency),
            retry: fields.number("retry", 0..=RETRY_MAX)?.unwrap_or(usual.retry),
            queue: fields.number("queue", 1..=QUEUE_MAX)?.unwrap_or(usual.queue),
            action: usual.action,
        };
        match fields.0.keys().next() {
            Some(key) => Err(format!("unknown key '{key}'; valid keys are {KEYS}")),
            None => Ok((filter, plan)),
        }
    }

    /// The limits that differ from the defaults, by key.
    pub(crate) fn bounds(&self) -> Map<String, Value> {
        let usual = HandlerSpec::new(self.action.clone());
        let timeout = self.timeout.map(|timeout| duration::format(timeout).into());
        let bounds = [
            ("timeout", timeout.filter(|_| self.timeout != usual.timeout)),
            ("concurrency", (self.concurrency != usual.concurrency).then(|| self.concurrency.into())),
            ("retry", (self.retry != usual.retry).then(|| self.retry.into())),
            ("queue", (self.queue != usual.queue).then(|| self.queue.into())),
        ];
        bounds.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
    }

    /// The object form for display, without the secrets in URLs.
    pub fn shown(&self) -> Map<String, Value> {
        self.object_with(self.action.shown())
    }

    /// The object form, which parses back to this handler.
    pub fn object(&self) -> Map<String, Value> {
        self.object_with(self.action.value())
    }

    fn object_with(&self, action: String) -> Map<String, Value> {
        let mut object = self.bounds();
        object.insert(self.action.key().to_owned(), action.into());
        object
    }

    /// The shortest text that parses back to this handler; for a plain script, the script itself.
    pub fn text(&self) -> String {
        let plain = match &self.action {
            Action::Socket(_) => self.action.to_string(),
            action => action.value(),
        };
        if HandlerSpec::parse(&plain).as_ref() == Ok(self) {
            plain
        } else {
            Value::Object(self.object()).to_string()
        }
    }

    /// Whether `other` selects this handler. Limits are compared only if it sets any.
    pub fn is_meant_by(&self, other: &HandlerSpec) -> bool {
        // Clients may send back the displayed form.
        let same = self.action.is_same_as(&other.action)
            || self.action.key() == other.action.key() && self.action.shown() == other.action.value();
        same && (other.bounds().is_empty() || self.bounds() == other.bounds())
    }
}

/// Reads `[FILTER=]SCRIPT`, where a URL, `unix:PATH` or an object may stand for the script.
///
/// # Errors
/// The object or URL is invalid.
pub fn read(spec: &str) -> Result<(Option<String>, HandlerSpec), String> {
    if is_object(spec) {
        return parse_object(spec);
    }
    let (filter, action) = match spec.split_once('=').filter(|_| !is_address(spec)) {
        Some((filter, action)) => (Some(filter.to_owned()), action),
        None => (None, spec),
    };
    Ok((filter, HandlerSpec::parse(action)?))
}

fn parse_object(text: &str) -> Result<(Option<String>, HandlerSpec), String> {
    match text::json(text).map_err(|error| text::explained(text, &error))? {
        Value::Object(object) => HandlerSpec::from_object(object),
        other => Err(format!("{other} is not a JSON object")),
    }
}

/// Whether a text is meant as an object: no shell has a command that begins so.
fn is_object(text: &str) -> bool {
    let key = text.trim_start().strip_prefix('{').and_then(|rest| rest.trim_start().strip_prefix('"'));
    let behind = key.and_then(|key| key.split_once('"'));
    behind.is_some_and(|(_, behind)| behind.trim_start().starts_with(':'))
}

/// Whether a text is a URL or socket address. A shell would take it for a program in a directory `http:`.
fn is_address(text: &str) -> bool {
    let is_scheme =
        |it: &str| it == "unix" || it.eq_ignore_ascii_case("http") || it.eq_ignore_ascii_case("https");
    let begins = text.split_once(':').is_some_and(|(scheme, _)| is_scheme(scheme));
    begins && !text.contains(char::is_whitespace)
}

/// The unparsed fields of an object.
struct Fields(Map<String, Value>);

impl Fields {
    /// Takes a value; keys match in any letter case, as in the rest of a file.
    fn take(&mut self, key: &str) -> Option<Value> {
        let name = self.0.keys().find(|name| name.eq_ignore_ascii_case(key))?.clone();
        self.0.remove(&name).filter(|value| !value.is_null())
    }

    fn text(&mut self, key: &str) -> Result<Option<String>, String> {
        match self.take(key) {
            None => Ok(None),
            Some(Value::String(given)) => Ok(Some(text::trimmed(&given).to_owned())),
            Some(other) => {
                Err(format!("'{key}' is {}, but must be a string", MaskedUrl::all_in(&other.to_string())))
            }
        }
    }

    fn number(&mut self, key: &str, range: RangeInclusive<usize>) -> Result<Option<usize>, String> {
        let Some(value) = self.take(key) else { return Ok(None) };
        let number = value.as_u64().and_then(|number| usize::try_from(number).ok());
        let (least, most) = (range.start(), range.end());
        let invalid = || format!("'{key}' is {value}, but must be a number from {least} to {most}");
        number.filter(|number| range.contains(number)).map(Some).ok_or_else(invalid)
    }

    fn duration(&mut self, key: &str) -> Result<Option<Duration>, String> {
        let Some(value) = self.take(key) else { return Ok(None) };
        let nanos = duration::from_json(&value)
            .unwrap_or(Ok(0))
            .map_err(|error| format!("'{key}': {error}; {}", duration::SYNTAX))?;
        match u64::try_from(nanos) {
            Ok(nanos @ 1..) => Ok(Some(Duration::from_nanos(nanos))),
            _ => Err(format!("'{key}' is {value}, but must be a positive duration, such as \"30s\"")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The filter, and the object that a text is read as.
    fn read_as(spec: &str) -> Result<(Option<String>, String), String> {
        read(spec).map(|(filter, plan)| (filter, Value::Object(plan.object()).to_string()))
    }

    #[test]
    fn what_runs_is_written_as_a_text_or_as_an_object() {
        for (spec, filter, object) in [
            ("a b", None, r#"{"script":"a b"}"#),
            ("user=a=b", Some("user"), r#"{"script":"a=b"}"#),
            ("{ \"/opt/a b\"; } > x", None, r#"{"script":"{ \"/opt/a b\"; } > x"}"#),
            ("user=http://h/?a=b", Some("user"), r#"{"http":"http://h/?a=b"}"#),
            ("https://h/?a=b", None, r#"{"http":"https://h/?a=b"}"#),
            ("unix:/run/a=b", None, r#"{"socket":"/run/a=b"}"#),
            ("http://h || echo", None, r#"{"script":"http://h || echo"}"#),
            (r#"{"script": "http://h"}"#, None, r#"{"script":"http://h"}"#),
            (
                r#"{"Filter": "user", "script": "a", "timeout": "90s", "retry": 3, "queue": null}"#,
                Some("user"),
                r#"{"retry":3,"script":"a","timeout":"1m30s"}"#,
            ),
            (
                r#"query:q={"socket": "/run/x", "concurrency": 4, "queue": 7, "timeout": 5000000000}"#,
                Some("query:q"),
                r#"{"concurrency":4,"queue":7,"socket":"/run/x","timeout":"5s"}"#,
            ),
        ] {
            assert_eq!(read_as(spec), Ok((filter.map(str::to_owned), object.to_owned())), "{spec}");
            let (_, plan) = read(spec).unwrap();
            assert_eq!(HandlerSpec::parse(&plan.text()), Ok(plan), "{spec}");
        }
    }

    #[test]
    fn what_is_wrong_is_named() {
        for (spec, expected) in [
            (r#"{"filter": "user"}"#, "a handler must have exactly one of 'script', 'http' or 'socket'"),
            (
                r#"{"script": "a", "http": "http://h"}"#,
                "a handler must have exactly one of 'script', 'http' or 'socket'",
            ),
            (r#"{"script": 5}"#, "'script' is 5, but must be a string"),
            (r#"{"http": "ftp://h"}"#, "'http': unsupported protocol scheme \"ftp\""),
            (
                r#"{"script": "a", "timeout": "5"}"#,
                "'timeout': time: missing unit in duration \"5\"; a duration is a number with a unit, such as 10s or 1m30s",
            ),
            (
                r#"{"script": "a", "timeout": "0s"}"#,
                "'timeout' is \"0s\", but must be a positive duration, such as \"30s\"",
            ),
            (
                r#"{"script": "a", "concurrency": 0}"#,
                "'concurrency' is 0, but must be a number from 1 to 256",
            ),
            (r#"{"script": "a", "retry": "x"}"#, "'retry' is \"x\", but must be a number from 0 to 100"),
            (
                r#"{"script": "a", "every": "1s"}"#,
                "unknown key 'every'; valid keys are filter, script, http, socket, timeout, concurrency, retry, queue",
            ),
            (r#"{"script": "a", "script": "b"}"#, "duplicate key 'script' at line 1 column 24"),
            (r#"{"script": "a""#, "EOF while parsing an object at line 1 column 14"),
            (
                r#"user={"filter": "query", "script": "a"}"#,
                "the handler has two filters: specify the filter either as a FILTER= prefix or in the 'filter' key, \
                 not both",
            ),
        ] {
            assert_eq!(read_as(spec).unwrap_err(), expected, "{spec}");
        }
    }

    #[test]
    fn passwords_are_not_shown_and_what_is_shown_names_the_handler() {
        let (_, plan) = read("http://u:secret@h/x").unwrap();
        assert_eq!(plan.action.to_string(), "http://u:***@h/***");
        assert!(plan.is_meant_by(&HandlerSpec::parse("http://u:***@h/***").unwrap()));
        assert!(plan.is_meant_by(&HandlerSpec::parse("http://u:***@h/x").unwrap()));
        assert!(!plan.is_meant_by(&HandlerSpec::parse("http://u:***@h/y").unwrap()));
        let slow = HandlerSpec::parse(r#"{"script": "a", "timeout": "5s"}"#).unwrap();
        let named = |text: &str| slow.is_meant_by(&HandlerSpec::parse(text).unwrap());
        assert!(named("a") && named(r#"{"script": "a", "timeout": "5s"}"#));
        assert!(!named(r#"{"script": "a", "timeout": "6s"}"#) && !named("b"));
    }
}
