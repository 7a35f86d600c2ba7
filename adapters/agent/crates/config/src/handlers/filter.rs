//! Event filters for handlers and streams.

use std::fmt;

use tidings_agent_runtime::util::quote::{may_hold_secret, redacted};
use tidings_core::{Event, MemberEventKind};

use super::plan::{self, Action, HandlerSpec};

/// One element of a filter: a kind of event, and perhaps its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventFilter {
    kind: Kind,
    /// Exact name of a user event or query, or that of a service in lower case; empty: any.
    name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    All,
    Members(MemberEventKind),
    User,
    Query,
    Service,
}

impl Kind {
    fn parse(word: &str) -> Option<Kind> {
        use MemberEventKind::{Failed, Join, Leave, Reap, Update};
        let members = [Join, Leave, Failed, Update, Reap].map(Kind::Members);
        members.into_iter().chain([Kind::All, Kind::User, Kind::Query]).find(|kind| kind.as_str() == word)
    }

    const fn as_str(self) -> &'static str {
        match self {
            Kind::All => "*",
            Kind::Members(kind) => kind.as_str(),
            Kind::User => "user",
            Kind::Query => "query",
            Kind::Service => "service",
        }
    }
}

/// An unknown event type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidFilter(pub String);

impl EventFilter {
    /// Parses a comma list; an empty one means all events.
    ///
    /// # Errors
    /// The first unknown event type.
    pub fn parse_list(list: &str) -> Result<Vec<EventFilter>, InvalidFilter> {
        words(list).map(EventFilter::parse).collect()
    }

    /// Handlers also take changes of services, which streams do not carry.
    fn parse_for_handler(word: &str) -> Result<EventFilter, InvalidFilter> {
        match word.split_once(':').unwrap_or((word, "")) {
            ("service", name) => Ok(EventFilter { kind: Kind::Service, name: name.to_lowercase() }),
            _ => EventFilter::parse(word),
        }
    }

    /// The service whose changes it selects, in lower case; empty: all. `None`: it selects other events.
    #[doc(hidden)]
    pub fn service(&self) -> Option<&str> {
        (self.kind == Kind::Service).then_some(&self.name)
    }

    fn parse(word: &str) -> Result<EventFilter, InvalidFilter> {
        let (kind, name) = match word.split_once(':') {
            Some(("user", name)) => (Kind::User, name),
            Some(("query", name)) => (Kind::Query, name),
            _ => (Kind::parse(word).ok_or_else(|| InvalidFilter(word.to_owned()))?, ""),
        };
        Ok(EventFilter { kind, name: name.to_owned() })
    }

    /// Whether the filter selects the event.
    #[must_use]
    pub fn matches(&self, event: &Event) -> bool {
        match (self.kind, event) {
            (Kind::All, Event::Members(_) | Event::User(_) | Event::Query(_)) => true,
            (Kind::Members(kind), Event::Members(event)) => kind == event.kind,
            (Kind::User, Event::User(event)) => self.name.is_empty() || *self.name == *event.name,
            (Kind::Query, Event::Query(query)) => self.name.is_empty() || *self.name == *query.name,
            _ => false,
        }
    }

    /// As it is written in a configuration: `user:deploy`, `member-join`.
    #[doc(hidden)]
    pub fn word(&self) -> String {
        if self.name.is_empty() { self.kind.as_str().to_owned() } else { self.to_string() }
    }
}

fn words(list: &str) -> impl Iterator<Item = &str> {
    let list = if list.is_empty() { "*" } else { list };
    list.split(',')
}

impl fmt::Display for EventFilter {
    /// `EVENT:NAME`, the name perhaps empty: the form that statistics show.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind.as_str(), self.name)
    }
}

/// A script and the event it runs for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventScript {
    /// When it runs.
    pub filter: EventFilter,
    /// What `/bin/sh -c` gets; or a URL, `unix:PATH` or an object in JSON
    /// (`adapters/agent/docs/handlers.md#handler-definitions`).
    pub script: String,
}

impl EventScript {
    /// Parses `[FILTER=]SCRIPT`, split at the first `=`, or an object in JSON; one entry for each element of the
    /// filter.
    ///
    /// # Errors
    /// An unknown event type, reported with the script as Serf does, or an invalid handler.
    pub fn parse(spec: &str) -> Result<Vec<EventScript>, String> {
        let (filter, plan) = plan::read(spec)?;
        EventScript::list(filter.as_deref().unwrap_or_default(), &plan)
    }

    /// One entry for each element of the filter.
    ///
    /// # Errors
    /// An event type is unknown.
    #[doc(hidden)]
    pub fn list(filter: &str, plan: &HandlerSpec) -> Result<Vec<EventScript>, String> {
        let filters = words(filter)
            .map(EventFilter::parse_for_handler)
            .collect::<Result<Vec<_>, _>>()
            .map_err(|InvalidFilter(word)| unknown_event(&word, &plan.action.to_string()))?;
        let script = plan.text();
        Ok(filters.into_iter().map(|filter| EventScript { filter, script: script.clone() }).collect())
    }

    /// The handler to run. Text that a caller set directly may parse only as a plain script.
    #[doc(hidden)]
    pub fn plan(&self) -> HandlerSpec {
        HandlerSpec::parse(&self.script)
            .unwrap_or_else(|_| HandlerSpec::new(Action::Script(self.script.clone())))
    }

    /// A warning about a target that is accepted only from the configuration.
    #[doc(hidden)]
    pub fn warning(&self) -> Option<String> {
        self.plan().action.address_problem()
    }

    /// The handler's target, for display.
    #[doc(hidden)]
    pub fn shown(&self) -> String {
        self.plan().action.to_string()
    }
}

/// Serf's error for an unknown event type, without secrets. A command or URL that has no filter is split at its own first
/// `=`, which puts the start of it in `word` and perhaps a token in `action`.
fn unknown_event(word: &str, action: &str) -> String {
    if may_hold_secret(word) || word.contains([' ', '/', '?']) {
        return "Event '...' invoking '...': the text before the first '=' must be an event type".to_owned();
    }
    format!("Event '{word}' invoking '{}'", redacted(action))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tidings_core::{LamportTime, UserEvent};

    use super::*;

    fn user(name: &str) -> Event {
        Event::User(UserEvent {
            ltime: LamportTime(1),
            name: name.into(),
            payload: Bytes::new(),
            coalesce: false,
        })
    }

    #[test]
    fn a_specification_gives_one_entry_for_each_event_it_names() {
        let cases = [
            ("script.sh", &["*:"][..], "script.sh"),
            ("=a=b", &["*:"], "a=b"),
            ("user:deploy=x", &["user:deploy"], "x"),
            ("member-join,query:q,user=a=b", &["member-join:", "query:q", "user:"], "a=b"),
            ("service,service:Web=x", &["service:", "service:web"], "x"),
            ("user=https://h/x", &["user:"], "https://h/x"),
            (r#"{"filter": "user:a,query", "script": "x"}"#, &["user:a", "query:"], "x"),
            (r#"{"script": "x", "timeout": "5s"}"#, &["*:"], r#"{"script":"x","timeout":"5s"}"#),
        ];
        for (spec, filters, script) in cases {
            let parsed = EventScript::parse(spec).unwrap();
            let shown: Vec<_> = parsed.iter().map(|entry| entry.filter.to_string()).collect();
            assert_eq!(shown, filters, "{spec}");
            assert!(parsed.iter().all(|entry| entry.script == script), "{spec}");
        }
        let error = EventScript::parse("member-explode=/bin/true").unwrap_err();
        assert_eq!(error, "Event 'member-explode' invoking '/bin/true'");
    }

    #[test]
    fn names_match_exactly_and_star_means_everything_an_application_sends() {
        let selects = |filter: &str, event: &Event| {
            EventFilter::parse_list(filter).unwrap().iter().any(|f| f.matches(event))
        };
        assert!(selects("user", &user("deploy")));
        assert!(selects("user:deploy", &user("deploy")));
        assert!(!selects("user:deploy", &user("deploys")));
        assert!(!selects("query:deploy,member-join", &user("deploy")));
        assert!(selects("", &user("deploy")));
        let other = Event::NameLost { matching: 0, responses: 1 };
        assert!(!selects("*", &other));
        assert_eq!(EventFilter::parse_list("bogus"), Err(InvalidFilter("bogus".into())));
    }
}
