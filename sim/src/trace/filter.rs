//! Filters the lines of a trace.

use std::time::Duration;

use tidings_core::Time;

use super::describe::DECISIONS;
use super::{Line, VIOLATION};
use crate::decode::Decoded;
use crate::invariant::NAMES;
use crate::watch::Exercised;

/// Kinds of lines other than decisions and datagrams.
const HAPPENINGS: [&str; 12] = [
    "started",
    "ended",
    "fault",
    VIOLATION,
    "user-event",
    "query",
    "member-join",
    "member-leave",
    "member-failed",
    "member-update",
    "member-reap",
    "stream",
];
/// Kinds of lines about datagrams.
const DATAGRAMS: [&str; 3] = ["sent", "received", "lost"];
/// For each invariant, the kinds of lines and the kinds of messages that are relevant to it.
const INVARIANTS: [(&str, &[&str], &[&str]); 49] = [
    ("M1", &["state", "refuted"], &["alive", "suspect", "dead"]),
    ("M2", &["state", "refuted"], &["alive", "suspect", "dead"]),
    ("M3", &["state"], &["alive", "suspect", "dead"]),
    ("M4", &["state", "forgotten", "started", "ended"], &["alive", "dead"]),
    ("M5", &["state", "status"], &["dead", "leave-intent", "join-intent"]),
    ("M6", &["state", "refuted"], &["suspect", "dead"]),
    ("M7", &["state", "suspicion", "suspicion-over"], &["suspect", "dead"]),
    ("M8", &["probe-started", "probe-late", "probe-ended"], &[]),
    ("M9", &["probe-started"], &[]),
    ("M10", &["broadcast-finished"], &["alive", "suspect", "dead"]),
    ("M11", &["sent"], &[]),
    ("M12", &["awareness", "probe-ended", "refuted"], &[]),
    ("M13", &["suspicion", "probe-started"], &["ping", "suspect"]),
    ("M14", &["probe-late", "probe-ended"], &["indirect-ping", "ack", "nack"]),
    ("M15", &["started", "ended", "state"], &["alive"]),
    (
        "M16",
        &["state", "status", "member-join", "member-leave", "member-failed", "member-update", "member-reap"],
        &[],
    ),
    ("M18", &["sent"], &[]),
    ("M19", &["sent"], &[]),
    ("M20", &["started", "ended", "state", "stream"], &["alive"]),
    ("M21", &["state", "suspicion", "suspicion-over", "probe-ended"], &[]),
    ("S1", &["status", "user-event", "query"], &[]),
    ("S2", &["user-event"], &["user-event"]),
    ("S3", &["user-event"], &["user-event"]),
    ("S4", &["query"], &["query", "query-response", "relay"]),
    ("S5", &["status"], &["join-intent", "leave-intent"]),
    ("S6", &["user-event", "query"], &["user-event", "query"]),
    ("S7", &["member-update", "member-join"], &["alive"]),
    ("S8", &["started", "user-event", "stream"], &["user-event"]),
    ("S9", &["status", "forgotten", "member-reap"], &[]),
    ("R1", &["record-written"], &["registry"]),
    ("R2", &["record-written"], &["registry"]),
    ("R3", &["record-written"], &["registry"]),
    ("R4", &["record-written"], &["registry"]),
    ("R5", &["record-written", "forgotten"], &["registry"]),
    ("R6", &["record-written", "state", "status"], &["registry"]),
    ("R7", &["record-written"], &[]),
    ("R8", &["record-written"], &[]),
    ("R9", &["record-written"], &[]),
    ("R10", &["record-written"], &[]),
    ("R11", &["record-written", "status"], &["registry"]),
    ("R12", &["record-written", "status"], &["registry", "leave-intent"]),
    ("R13", &["record-written", "started", "ended"], &["registry"]),
    ("R14", &["record-written", "started", "ended"], &["registry"]),
    ("R15", &["record-written"], &["registry"]),
    ("R16", &["record-written"], &["registry"]),
    ("R17", &["record-written"], &["registry"]),
    ("L10", &["sent", "received", "lost"], &[]),
    ("L25", &["fault", "received", "lost"], &[]),
    ("L", &["state", "status", "refuted", "awareness", "started", "ended", "user-event"], &[]),
];

/// The lines to show. By default: everything but datagrams and streams.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Filter {
    /// Shows only lines that happen at, or are about, one of these members. Empty means all members.
    members: Vec<String>,
    /// The filters by kind and message, and by invariant. A line must match all.
    choices: Vec<Choice>,
    from: Duration,
    to: Option<Duration>,
    /// Whether to show every kind of line, including datagrams and streams.
    all: bool,
}

/// Selects lines by kind, and datagrams by the messages they contain.
#[derive(Clone, Debug, Default, PartialEq)]
struct Choice {
    kinds: Vec<String>,
    /// Message kinds. A datagram matches only if it contains one of them. If `kinds` includes none of `sent`,
    /// `received` and `lost`, all three match.
    messages: Vec<String>,
}

impl Choice {
    fn is_empty(&self) -> bool {
        self.kinds.is_empty() && self.messages.is_empty()
    }

    fn needs_packets(&self) -> bool {
        !self.messages.is_empty() || self.kinds.iter().any(|kind| kind == "stream" || is_datagram(kind))
    }

    fn contains(&self, line: &Line) -> bool {
        let named = self.kinds.contains(&line.what);
        if !is_datagram(&line.what) || self.messages.is_empty() {
            return named;
        }
        let any = |kind: &String| kind == "any" || line.messages.contains(kind);
        (named || !self.kinds.iter().any(|kind| is_datagram(kind))) && self.messages.iter().any(any)
    }
}

fn is_datagram(kind: &str) -> bool {
    DATAGRAMS.contains(&kind)
}

fn owned(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// Converts to kebab case: both `ProbeEnded` and `probe_ended` become `probe-ended`.
fn kebab(word: &str) -> String {
    let mut kebab = String::new();
    for c in word.chars() {
        if c.is_uppercase() && !kebab.is_empty() && !kebab.ends_with('-') {
            kebab.push('-');
        }
        kebab.push(if c == '_' || c == ' ' { '-' } else { c.to_ascii_lowercase() });
    }
    kebab
}

fn known<'a>(
    what: &str,
    words: &[String],
    allowed: impl Iterator<Item = &'a str> + Clone,
) -> Result<Vec<String>, String> {
    let find = |word: &String| {
        let kebab = kebab(word);
        if allowed.clone().any(|known| known == kebab) {
            return Ok(kebab);
        }
        let list: Vec<_> = allowed.clone().collect();
        Err(format!("unknown {what} `{word}`; valid values: {}", list.join(", ")))
    };
    words.iter().map(find).collect()
}

impl Filter {
    /// Builds a filter from command-line arguments.
    ///
    /// # Errors
    /// Returns a message that names the invalid argument and says what is allowed.
    pub(crate) fn new(
        members: &[String],
        kinds: &[String],
        messages: &[String],
        invariant: Option<&str>,
        (from, to): (Duration, Option<Duration>),
    ) -> Result<Filter, String> {
        if let Some(to) = to.filter(|to| *to < from) {
            let (from, to) = (crate::span::format(from), crate::span::format(to));
            return Err(format!("--to {to} is earlier than --from {from}"));
        }
        let sorts = DECISIONS.into_iter().chain(HAPPENINGS).chain(DATAGRAMS);
        let kinds = known("event kind", kinds, sorts)?;
        let messages = known("message type", messages, Decoded::kinds().chain(std::iter::once("any")))?;
        let mut choices = vec![Choice { kinds, messages }];
        if let Some(name) = invariant {
            let id = name.split(' ').next().unwrap_or_default();
            let liveness = id.starts_with('L') && NAMES.iter().any(|it| it.split(' ').next() == Some(id));
            let fits = |known: &str| id == known || known == "L" && liveness;
            let Some((_, sorts, messages)) = INVARIANTS.iter().find(|(known, ..)| fits(known)) else {
                return Err(format!(
                    "cannot filter by invariant `{name}`; valid values: {}, except M17",
                    Exercised::default().complement()
                ));
            };
            choices.push(Choice { kinds: owned(sorts), messages: owned(messages) });
        }
        choices.retain(|choice| !choice.is_empty());
        Ok(Filter { members: members.to_vec(), choices, from, to, all: false })
    }

    /// Includes datagrams and streams, unless kinds were requested.
    pub(crate) fn with_everything(mut self) -> Filter {
        self.all = self.choices.is_empty();
        self
    }

    /// Whether datagrams and streams may have to be shown.
    pub(super) fn needs_packets(&self) -> bool {
        self.all || !self.choices.is_empty() && self.choices.iter().all(Choice::needs_packets)
    }

    /// Whether `now` is past the end of the time window.
    pub(super) fn is_over(&self, now: Time) -> bool {
        self.to.is_some_and(|to| now > Time::ZERO + to)
    }

    /// Whether a line is to be shown.
    pub(crate) fn passes(&self, line: &Line) -> bool {
        if line.what == VIOLATION {
            return true;
        }
        let at = Duration::from_nanos(line.at_ns);
        let in_time = at >= self.from && self.to.is_none_or(|to| at <= to);
        let of_member = self.members.is_empty()
            || line.member.is_empty() && line.about.is_empty()
            || self.members.iter().any(|name| line.member == *name || line.about.contains(name));
        in_time && of_member && self.is_requested(line)
    }

    fn is_requested(&self, line: &Line) -> bool {
        if self.choices.is_empty() {
            return self.all || !is_datagram(&line.what) && line.what != "stream";
        }
        self.choices.iter().all(|choice| choice.contains(line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(member: &str, what: &str, about: &[&str], messages: &[&str]) -> Line {
        let (about, messages) = (owned(about), owned(messages));
        let (member, what) = (member.to_owned(), what.to_owned());
        Line { at_ns: 5_000_000_000, member, what, about, messages, text: String::new() }
    }

    fn filter(members: &[&str], kinds: &[&str], messages: &[&str], invariant: Option<&str>) -> Filter {
        let window = (Duration::ZERO, None);
        Filter::new(&owned(members), &owned(kinds), &owned(messages), invariant, window).expect("a filter")
    }

    #[test]
    fn lines_are_chosen_by_member_sort_message_and_invariant() {
        let state = line("n1", "state", &["n10"], &[]);
        let ping = line("n1", "sent", &["n2", "n2"], &["ping", "suspect"]);
        for (filter, chosen) in [
            (filter(&[], &[], &[], None), [true, false]),
            (filter(&["n10"], &[], &[], None), [true, false]),
            (filter(&["n0"], &[], &[], None), [false, false]),
            (filter(&[], &["State"], &[], None), [true, false]),
            (filter(&[], &["ProbeEnded"], &[], None), [false, false]),
            (filter(&[], &[], &["suspect"], None), [false, true]),
            (filter(&[], &[], &["nack"], None), [false, false]),
            (filter(&["n2"], &["state"], &["any"], None), [false, true]),
            (filter(&[], &["sent"], &["suspect"], None), [false, true]),
            (filter(&[], &["sent"], &["ack"], None), [false, false]),
            (filter(&[], &["lost", "state"], &["suspect"], None), [true, false]),
            (filter(&[], &["state"], &[], Some("M3")), [true, false]),
            (filter(&[], &["sent"], &[], Some("M3")), [false, true]),
            (filter(&[], &["awareness"], &[], Some("M3")), [false, false]),
            (filter(&[], &[], &[], Some(invariant!(R6))), [true, false]),
            (filter(&[], &[], &[], Some(invariant!(M3))), [true, true]),
            (filter(&[], &[], &[], Some("L2")), [true, false]),
            (filter(&[], &[], &[], None).with_everything(), [true, true]),
        ] {
            assert_eq!([filter.passes(&state), filter.passes(&ping)], chosen, "{filter:?}");
        }
    }

    #[test]
    fn a_fault_is_shown_for_those_it_strikes_or_all() {
        let (some, all) = (line("", "fault", &["n2"], &[]), line("", "fault", &[], &[]));
        for (member, shown) in [("n2", [true, true]), ("n1", [false, true])] {
            let filter = filter(&[member], &[], &[], None);
            assert_eq!([filter.passes(&some), filter.passes(&all)], shown, "{member}");
        }
    }

    #[test]
    fn sorts_of_invariants_exist() {
        for name in
            NAMES.into_iter().filter(|name| !["", invariant!(M17)].contains(name) && !name.starts_with('D'))
        {
            filter(&[], &[], &[], Some(name));
        }
        for (name, sorts, messages) in INVARIANTS {
            assert!(!sorts.is_empty(), "{name}");
            for sort in sorts {
                filter(&[], &[sort], &[], None);
            }
            for message in messages {
                filter(&[], &[], &[message], None);
            }
        }
    }
}
