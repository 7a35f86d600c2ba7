//! Standard output, written by a dedicated thread: a stalled reader must not block the node.

use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::thread;
use std::time::Duration;

use chrono::Utc;

use super::file::{LogFile, LogFileConfig, LogFileProblem, Output};
use super::json;
use super::logger::{Format, Level};
use crate::util::mutex::lock;

/// Bytes that may wait to be written; further lines are dropped and counted.
const WAITING_BYTES_MAX: usize = 1 << 20;

/// A handle to the output. Clones share it.
#[derive(Clone)]
pub struct Console(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
    /// The writer of the log file, which gets a copy of every line.
    file: OnceLock<(Console, LogFileProblem)>,
}

#[derive(Default)]
struct State {
    waiting: String,
    dropped: usize,
    format: Format,
    /// The writer has taken text that it has not finished writing.
    writing: bool,
    closed: bool,
}

impl Console {
    /// Starts the writer.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn start(mut sink: impl Write + Send + 'static) -> io::Result<Console> {
        let shared = Arc::new(Shared::default());
        let theirs = Arc::clone(&shared);
        thread::Builder::new().name("console".into()).stack_size(64 << 10).spawn(move || {
            while let Some(text) = theirs.take() {
                // The pipe is closed: an error could not be shown, either.
                let _ = sink.write_all(text.as_bytes()).and_then(|()| sink.flush());
            }
        })?;
        Ok(Console(shared))
    }

    /// Copies all further output of this console and of `other` to log files. A separate thread writes them.
    ///
    /// # Errors
    /// The thread cannot be started.
    #[doc(hidden)]
    pub fn copy_to_file(&self, other: &Console, config: LogFileConfig) -> io::Result<()> {
        let problem = LogFileProblem::default();
        let file = Console::start(LogFile::new(config, self.clone(), problem.clone()))?;
        file.set_format(self.format());
        for console in [self, other] {
            console.0.file.get_or_init(|| (file.clone(), problem.clone()));
        }
        Ok(())
    }

    #[doc(hidden)]
    pub fn has_log_file(&self) -> bool {
        self.0.file.get().is_some()
    }

    #[doc(hidden)]
    pub fn file_problem(&self) -> Option<&LogFileProblem> {
        self.0.file.get().map(|(_, problem)| problem)
    }

    /// `==> text`: a headline or an error.
    pub fn headline(&self, text: &str) {
        self.headline_with(Level::Info, text, &[]);
    }

    /// A headline that is a warning.
    #[doc(hidden)]
    pub fn warning(&self, text: &str) {
        self.headline_with(Level::Warn, text, &[]);
    }

    /// A headline that is an error.
    #[doc(hidden)]
    pub fn error(&self, text: &str) {
        self.headline_with(Level::Err, text, &[]);
    }

    /// A headline with a level and fields, which only the JSON format shows.
    #[doc(hidden)]
    pub fn headline_with(&self, level: Level, text: &str, fields: &[(&'static str, &str)]) {
        self.push("", &headline(self.format(), level, text, fields));
    }

    /// Sets the format of all further output.
    #[doc(hidden)]
    pub fn set_format(&self, format: Format) {
        lock(&self.0.state).format = format;
    }

    #[doc(hidden)]
    pub fn format(&self) -> Format {
        lock(&self.0.state).format
    }

    /// Writes directly to stderr when a thread panics, as a JSON record instead of Rust's plain text.
    #[doc(hidden)]
    pub fn report_panics_as_json() {
        std::panic::set_hook(Box::new(|panic| {
            let record = headline(Format::Json, Level::Err, &panic.to_string(), &[]);
            let _ = writeln!(io::stderr(), "{record}");
        }));
    }

    /// `    text`: a detail or a log line.
    pub fn detail(&self, text: &str) {
        self.push_text("    ", text);
    }

    /// `text` as it is.
    pub fn plain(&self, text: &str) {
        self.push_text("", text);
    }

    /// Waits until everything is written, but no longer than `timeout`.
    pub fn finish(&self, timeout: Duration) {
        if let Some((file, _)) = self.0.file.get() {
            // It stays open, because the other console may still write to it.
            file.flush(timeout);
        }
        lock(&self.0.state).closed = true;
        self.0.changed.notify_all();
        self.flush(timeout);
    }

    /// Like `finish`, but more text may follow. It orders the text of two consoles on one terminal.
    #[doc(hidden)]
    pub fn flush(&self, timeout: Duration) {
        let state = lock(&self.0.state);
        let busy = |state: &mut State| state.writing || !state.waiting.is_empty();
        let waited = self.0.changed.wait_timeout_while(state, timeout, busy);
        drop(waited);
    }

    /// In the JSON format, each line that is not blank becomes a record.
    fn push_text(&self, prefix: &str, text: &str) {
        match self.format() {
            Format::Text => self.push(prefix, text),
            Format::Json => {
                text.lines().filter(|line| !line.trim().is_empty()).for_each(|line| self.headline(line))
            }
        }
    }

    /// Queues a line that is already in the console's format.
    pub(super) fn push(&self, prefix: &str, text: &str) {
        if let Some((file, _)) = self.0.file.get().filter(|_| !text.is_empty()) {
            file.push("", text);
        }
        let mut state = lock(&self.0.state);
        if state.waiting.len() + text.len() > WAITING_BYTES_MAX {
            state.dropped += 1;
            return;
        }
        if state.dropped > 0 {
            let dropped = std::mem::take(&mut state.dropped);
            let text = format!("{dropped} lines of output were dropped: the reader is too slow");
            let line = headline(state.format, Level::Warn, &text, &[]) + "\n";
            state.waiting.push_str(&line);
        }
        state.waiting.push_str(prefix);
        state.waiting.push_str(text);
        state.waiting.push('\n');
        self.0.changed.notify_all();
    }
}

impl Output for Console {
    fn render(&self, message: &str) -> String {
        headline(self.format(), Level::Info, message, &[])
    }

    fn warn(&self, message: &str) {
        self.warning(message);
    }
}

fn headline(format: Format, level: Level, text: &str, fields: &[(&'static str, &str)]) -> String {
    match format {
        Format::Text => format!("==> {text}"),
        Format::Json => json::render(Utc::now(), level, "agent", text.trim_end(), fields),
    }
}

impl Shared {
    /// Waits for text; `None`: there will be no more.
    fn take(&self) -> Option<String> {
        let mut state = lock(&self.state);
        state.writing = false;
        self.changed.notify_all();
        let is_idle = |state: &mut State| state.waiting.is_empty() && !state.closed;
        state = self.changed.wait_while(state, is_idle).unwrap_or_else(PoisonError::into_inner);
        state.writing = !state.waiting.is_empty();
        state.writing.then(|| std::mem::take(&mut state.waiting))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    /// A sink that writes only when it is allowed to.
    struct Stubborn(mpsc::Receiver<()>, mpsc::Sender<Vec<u8>>);

    impl Write for Stubborn {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.recv().map_err(io::Error::other)?;
            self.1.send(bytes.to_vec()).map_err(io::Error::other)?;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_stuck_reader_costs_lines_but_never_blocks_the_writer() {
        let (allow, allowed) = mpsc::channel();
        let (written, result) = mpsc::channel();
        let console = Console::start(Stubborn(allowed, written)).unwrap();
        let line = "x".repeat(1 << 16);
        for _ in 0..100 {
            console.detail(&line);
        }
        console.finish(Duration::from_millis(10));
        drop(allow);
        drop(result);
    }

    #[test]
    fn the_notice_about_dropped_lines_is_json_too() {
        let (allow, allowed) = mpsc::channel();
        let (written, result) = mpsc::channel();
        let console = Console::start(Stubborn(allowed, written)).unwrap();
        console.set_format(Format::Json);
        console.headline(&"x".repeat(WAITING_BYTES_MAX));
        console.plain("one\n\ntwo");
        for _ in 0..3 {
            let _ = allow.send(());
        }
        console.finish(Duration::from_secs(10));
        let text = String::from_utf8(result.try_iter().flatten().collect()).unwrap();
        let message = |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["@message"].take();
        let messages: Vec<_> = text.lines().map(message).collect();
        assert_eq!(messages, ["1 lines of output were dropped: the reader is too slow", "one", "two"]);
    }

    #[test]
    fn everything_is_written_in_order_with_its_prefix() {
        let (allow, allowed) = mpsc::channel();
        let (written, result) = mpsc::channel();
        let console = Console::start(Stubborn(allowed, written)).unwrap();
        console.headline("one");
        console.detail("two");
        console.plain("");
        for _ in 0..3 {
            let _ = allow.send(());
        }
        console.finish(Duration::from_secs(10));
        let bytes: Vec<u8> = result.try_iter().flatten().collect();
        assert_eq!(String::from_utf8(bytes).unwrap(), "==> one\n    two\n\n");
    }
}
