//! A rate-limited log of misbehaving clients.

use std::fmt::Arguments;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::logger::{Level, Log};
use crate::task;
use crate::util::mutex::lock;

/// Lines per window; further ones are only counted.
const LINES_MAX: u64 = 10;
const WINDOW: Duration = Duration::from_secs(10);

/// Clones share the limit.
#[derive(Clone)]
pub struct RateLimitedLog {
    log: Log,
    source: &'static str,
    /// What the lines are, for the one that counts them.
    what: &'static str,
    /// Lines in the current window; 0: no window is open.
    count: Arc<Mutex<u64>>,
}

impl RateLimitedLog {
    pub fn new(log: Log, source: &'static str, what: &'static str) -> Self {
        RateLimitedLog { log, source, what, count: Arc::default() }
    }

    /// Writes a line, unless the window's limit is reached.
    pub fn write(&self, level: Level, text: Arguments<'_>) {
        let number = {
            let mut count = lock(&self.count);
            *count += 1;
            *count
        };
        if number == 1 {
            let client_log = self.clone();
            task::spawn(async move {
                tokio::time::sleep(WINDOW).await;
                client_log.sum_up();
            });
        }
        if number <= LINES_MAX {
            self.log.write(level, self.source, text);
        }
    }

    /// Closes the window, and logs the number of suppressed lines.
    fn sum_up(&self) {
        let count = std::mem::take(&mut *lock(&self.count));
        if count > LINES_MAX {
            let (more, seconds) = (count - LINES_MAX, WINDOW.as_secs());
            self.log.warn(
                self.source,
                format_args!("Suppressed {more} more {} in the last {seconds}s", self.what),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_flood_of_complaints_is_counted() {
        let log = Log::new(Level::Info, None);
        let client_log = RateLimitedLog::new(log.clone(), "agent.ipc", "complaints about clients");
        let lines = || log.subscribe(Level::Warn, "test".into()).backlog;
        for client in 0..1000 {
            client_log.write(Level::Warn, format_args!("refusing {client}"));
        }
        assert_eq!(lines().len(), 10);
        client_log.sum_up();
        assert!(lines()[10].text.ends_with("Suppressed 990 more complaints about clients in the last 10s"));
        client_log.write(Level::Warn, format_args!("refusing one more"));
        assert_eq!(lines().len(), 12);
        client_log.sum_up();
        assert_eq!(lines().len(), 12, "a single one needs no sum");
    }
}
