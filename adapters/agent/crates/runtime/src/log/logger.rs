//! The log itself: levels, the most recent lines, and subscribers.

use std::collections::VecDeque;
use std::fmt;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};

use chrono::{DateTime, Utc};
use tokio::sync::mpsc;

use super::clock::Clock;
use super::console::Console;
use super::json;
use crate::util::mutex::lock;
use crate::util::quote::LogText;

/// Lines kept for monitors that start later.
const RING_LINES: usize = 512;

/// Lines that wait for a slow subscriber; further ones are dropped.
const SUBSCRIBER_LINES: usize = 512;

/// Bytes of one line; longer ones are cut.
pub(super) const LINE_BYTES_MAX: usize = 16 << 10;

/// Maximum characters of a field's value; longer ones are cut.
const FIELD_CHARS_MAX: usize = 1024;

/// How lines are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// Serf's format.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The severity of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Level {
    /// Each single step.
    Trace,
    /// For finding faults.
    Debug,
    /// Normal operation.
    Info,
    /// A possible problem.
    Warn,
    /// Something failed.
    Err,
}

impl Level {
    const ALL: [Level; 5] = [Level::Trace, Level::Debug, Level::Info, Level::Warn, Level::Err];

    /// The level of a name in any letter case.
    #[must_use]
    pub fn parse(name: &str) -> Option<Level> {
        // Consul's name for the level.
        let name = if name.eq_ignore_ascii_case("error") { "err" } else { name };
        Level::ALL.into_iter().find(|level| level.as_str().eq_ignore_ascii_case(name))
    }

    /// Its name as lines show it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Level::Trace => "TRACE",
            Level::Debug => "DEBUG",
            Level::Info => "INFO",
            Level::Warn => "WARN",
            Level::Err => "ERR",
        }
    }
}

/// A line without the line feed that ends it.
#[derive(Clone, Debug)]
pub struct Line {
    /// The severity.
    pub level: Level,
    /// `YYYY/MM/DD HH:MM:SS [LEVEL] source: text`.
    pub text: Arc<str>,
}

/// A line, with what is needed to render it as JSON.
#[derive(Clone)]
struct Record {
    line: Line,
    time: DateTime<Utc>,
    source_len: usize,
    fields: Vec<(&'static str, String)>,
}

impl Record {
    fn new(clock: &mut Clock, level: Level, source: &str, text: fmt::Arguments<'_>) -> Record {
        let line = Line { level, text: clock.line(level, source, text).into() };
        Record { line, time: Utc::now(), source_len: source.len(), fields: Vec::new() }
    }

    fn render(&self, format: Format) -> Line {
        let Line { level, text } = &self.line;
        if format == Format::Text {
            return self.line.clone();
        }
        let rest = text.split_once("] ").map_or(&**text, |(_, rest)| rest);
        let (source, message) = rest.split_at_checked(self.source_len).unwrap_or((rest, ""));
        let message = message.strip_prefix(": ").unwrap_or(message);
        Line { level: *level, text: json::render(self.time, *level, source, message, &self.fields).into() }
    }
}

/// The log. Clones write to the same one; writing never blocks on a reader.
#[derive(Clone)]
pub struct Log(Arc<Inner>);

struct Inner {
    level: AtomicU8,
    console: Option<Console>,
    state: Mutex<State>,
}

#[derive(Default)]
pub(super) struct State {
    clock: Clock,
    ring: VecDeque<Record>,
    subscribers: Vec<Subscriber>,
    /// Lines shown only once the start is complete; `None`: they are shown at once.
    held: Option<VecDeque<Record>>,
}

struct Subscriber {
    level: Level,
    format: Format,
    name: String,
    lines: mpsc::Sender<Line>,
    /// The subscriber lags and was reported for it.
    lagging: bool,
}

/// A subscription to the log.
pub struct Subscription {
    /// The last lines before it began, oldest first.
    pub backlog: Vec<Line>,
    /// New lines.
    pub live: mpsc::Receiver<Line>,
}

impl Log {
    /// A log that shows lines of at least `level` on `console` once [`Log::release`] was called.
    #[must_use]
    pub fn new(level: Level, console: Option<Console>) -> Log {
        let state = Mutex::new(State { held: Some(VecDeque::new()), ..State::default() });
        Log(Arc::new(Inner { level: AtomicU8::new(level as u8), console, state }))
    }

    /// Changes the lowest level shown. Monitors have their own.
    pub fn set_level(&self, level: Level) {
        self.0.level.store(level as u8, Ordering::Relaxed);
    }

    /// Whether lines of this level are shown.
    #[doc(hidden)]
    pub fn shows(&self, level: Level) -> bool {
        level as u8 >= self.0.level.load(Ordering::Relaxed)
    }

    /// The format of the console.
    pub(super) fn format(&self) -> Format {
        self.0.console.as_ref().map_or(Format::Text, Console::format)
    }

    /// Shows what was held back, and from now on every line at once.
    pub fn release(&self) {
        let mut state = lock(&self.0.state);
        for record in state.held.take().into_iter().flatten() {
            self.show(&record);
        }
    }

    /// Adds a line.
    pub fn write(&self, level: Level, source: &str, text: fmt::Arguments<'_>) {
        self.write_with(level, source, text, &[]);
    }

    /// Adds a line with key-value fields. Only the JSON format shows them, so `text` must be complete without them.
    pub(crate) fn write_with(
        &self,
        level: Level,
        source: &str,
        text: fmt::Arguments<'_>,
        fields: &[(&'static str, &str)],
    ) {
        let text = text.to_string();
        let fields =
            fields.iter().map(|(key, value)| (*key, value.chars().take(FIELD_CHARS_MAX).collect())).collect();
        let mut state = lock(&self.0.state);
        let record = Record::new(&mut state.clock, level, source, format_args!("{}", LogText(&text)));
        for name in self.add(&mut state, Record { fields, ..record }) {
            let record = Record::new(
                &mut state.clock,
                Level::Warn,
                "agent.ipc",
                format_args!("Dropping logs to {name}"),
            );
            self.add(&mut state, record);
        }
    }

    /// A line at [`Level::Debug`].
    pub fn debug(&self, source: &str, text: fmt::Arguments<'_>) {
        self.write(Level::Debug, source, text);
    }

    /// A line at [`Level::Info`].
    pub fn info(&self, source: &str, text: fmt::Arguments<'_>) {
        self.write(Level::Info, source, text);
    }

    /// A line at [`Level::Warn`].
    pub fn warn(&self, source: &str, text: fmt::Arguments<'_>) {
        self.write(Level::Warn, source, text);
    }

    /// A line at [`Level::Err`].
    pub fn error(&self, source: &str, text: fmt::Arguments<'_>) {
        self.write(Level::Err, source, text);
    }

    /// The last lines of at least `level`, and the live ones that follow them without a gap until 512 wait to be read.
    /// `name` identifies a lagging subscriber in the log.
    #[must_use]
    pub fn subscribe(&self, level: Level, name: String) -> Subscription {
        self.subscribe_as(Format::Text, level, name)
    }

    /// Like [`subscribe`](Self::subscribe), with the text of each line in this format.
    #[doc(hidden)]
    pub fn subscribe_as(&self, format: Format, level: Level, name: String) -> Subscription {
        let (lines, live) = mpsc::channel(SUBSCRIBER_LINES);
        let mut state = lock(&self.0.state);
        let backlog =
            state.ring.iter().filter(|it| it.line.level >= level).map(|it| it.render(format)).collect();
        state.subscribers.push(Subscriber { level, format, name, lines, lagging: false });
        Subscription { backlog, live }
    }

    /// Prints, publishes and stores a record. Returns the subscribers that began to lag.
    fn add(&self, state: &mut State, record: Record) -> Vec<String> {
        match &mut state.held {
            Some(held) => {
                if held.len() == RING_LINES {
                    held.pop_front();
                }
                held.push_back(record.clone());
            }
            None => self.show(&record),
        }
        let mut lagging = Vec::new();
        state.subscribers.retain_mut(|subscriber| subscriber.offer(&record, &mut lagging));
        if state.ring.len() == RING_LINES {
            state.ring.pop_front();
        }
        state.ring.push_back(record);
        lagging
    }

    fn show(&self, record: &Record) {
        if self.shows(record.line.level)
            && let Some(console) = &self.0.console
        {
            match console.format() {
                Format::Text => console.detail(&record.line.text),
                Format::Json => console.push("", &record.render(Format::Json).text),
            }
        }
    }
}

impl Subscriber {
    /// Sends a line, or drops it if the reader lags. Returns `false` once the channel is closed.
    fn offer(&mut self, record: &Record, lagging: &mut Vec<String>) -> bool {
        if record.line.level < self.level {
            return !self.lines.is_closed();
        }
        match self.lines.try_send(record.render(self.format)) {
            Ok(()) => self.lagging = false,
            Err(mpsc::error::TrySendError::Closed(_)) => return false,
            Err(mpsc::error::TrySendError::Full(_)) if self.lagging => {}
            Err(mpsc::error::TrySendError::Full(_)) => {
                self.lagging = true;
                lagging.push(self.name.clone());
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(lines: &[Line]) -> Vec<&str> {
        lines.iter().map(|line| line.text.split_once("] ").unwrap().1).collect()
    }

    #[test]
    fn a_monitor_gets_the_last_lines_of_its_level_and_then_the_live_ones() {
        let log = Log::new(Level::Err, None);
        for n in 0..600 {
            log.info("agent", format_args!("line {n}"));
            log.debug("agent", format_args!("detail {n}"));
        }
        let mut monitor = log.subscribe(Level::Info, "test".into());
        assert_eq!(monitor.backlog.len(), 256, "half of the ring is debug");
        assert_eq!(texts(&monitor.backlog)[0], "agent: line 344");
        log.trace_for_test();
        log.warn("serf", format_args!("live"));
        let line = monitor.live.try_recv().unwrap();
        assert_eq!(texts(&[line]), ["serf: live"]);
        assert!(monitor.live.try_recv().is_err());
    }

    #[test]
    fn a_monitor_that_does_not_read_loses_lines_and_is_reported_once() {
        let log = Log::new(Level::Info, None);
        let mut slow = log.subscribe(Level::Info, "127.0.0.1:9".into());
        for n in 0..700 {
            log.info("agent", format_args!("line {n}"));
        }
        let mut got = 0;
        while slow.live.try_recv().is_ok() {
            got += 1;
        }
        assert_eq!(got, SUBSCRIBER_LINES);
        let reports = log.subscribe(Level::Warn, "other".into()).backlog;
        assert_eq!(texts(&reports), ["agent.ipc: Dropping logs to 127.0.0.1:9"]);
    }

    #[test]
    fn levels_have_names_in_any_letter_case() {
        assert_eq!(Level::parse("debug"), Some(Level::Debug));
        assert_eq!(Level::parse("Err"), Some(Level::Err));
        assert_eq!(Level::parse("loud"), None);
        assert!(Level::Trace < Level::Err);
    }

    impl Log {
        fn trace_for_test(&self) {
            self.write(Level::Trace, "agent", format_args!("not for monitors of INFO"));
        }
    }
}
