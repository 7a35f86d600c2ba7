//! Remembers the last commands and requests of each test, and prints them if the test fails.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Once;

/// Commands and requests that a failure shows.
const ENTRIES: usize = 3;
/// Lines of one output or log that a failure shows.
const LINES: usize = 40;
/// Characters of one line that a failure shows.
const WIDTH: usize = 500;

thread_local! {
    static RECENT: RefCell<VecDeque<String>> = const { RefCell::new(VecDeque::new()) };
}

/// Adds a command or a request, with its result, to the calling thread's transcript.
pub(super) fn record(entry: String) {
    static HOOK: Once = Once::new();
    // A destructor may run a command during a panic, when the hook cannot be replaced.
    if std::thread::panicking() {
        return;
    }
    HOOK.call_once(|| {
        let default = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            default(panic);
            let recent = RECENT.try_with(RefCell::take).unwrap_or_default();
            if !recent.is_empty() {
                eprintln!("---- the last commands and requests ----\n{}", Vec::from(recent).join("\n"));
            }
        }));
    });
    RECENT.with_borrow_mut(|recent| {
        if recent.len() == ENTRIES {
            recent.pop_front();
        }
        recent.push_back(entry);
    });
}

/// The last lines of a text, each cut to a readable length.
pub(super) fn tail(text: &str) -> String {
    let mut lines = Vec::from_iter(text.lines().rev().take(LINES + 1));
    if let Some(oldest) = lines.get_mut(LINES) {
        *oldest = "[...]";
    }
    lines.iter().rev().map(|line| format!("{}\n", shorten(line))).collect()
}

/// The start of a line that may be very long.
pub(super) fn shorten(line: &str) -> String {
    match line.char_indices().nth(WIDTH) {
        Some((end, _)) => format!("{} [...]", &line[..end]),
        None => line.to_owned(),
    }
}
