//! What the log says of clients that misbehave: enough to find them, however many there are.

use std::fmt::Arguments;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::log::{Level, Log};

/// Lines in a while; further ones are counted.
const LINES_MAX: u64 = 10;
const WHILE: Duration = Duration::from_secs(10);

/// The log of complaints about clients. Clones share it.
#[derive(Clone)]
pub(super) struct RateLimitedLog {
    log: Log,
    /// Complaints of this while; zero: none has begun.
    said: Arc<Mutex<u64>>,
}

impl RateLimitedLog {
    pub(super) fn new(log: Log) -> Self {
        RateLimitedLog { log, said: Arc::default() }
    }

    /// Writes a line, unless there were many already.
    pub(super) fn tell(&self, level: Level, text: Arguments<'_>) {
        let number = {
            let mut said = self.said.lock().unwrap_or_else(PoisonError::into_inner);
            *said += 1;
            *said
        };
        if number == 1 {
            let complaints = self.clone();
            tokio::spawn(async move {
                tokio::time::sleep(WHILE).await;
                complaints.sum_up();
            });
        }
        if number <= LINES_MAX {
            self.log.write(level, "agent.ipc", text);
        }
    }

    /// Ends a while, and says how much was left out.
    fn sum_up(&self) {
        let said = std::mem::take(&mut *self.said.lock().unwrap_or_else(PoisonError::into_inner));
        if said > LINES_MAX {
            let (more, seconds) = (said - LINES_MAX, WHILE.as_secs());
            self.log.warn("agent.ipc", format_args!("{more} more complaints about clients in {seconds} s"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_flood_of_complaints_is_counted() {
        let log = Log::new(Level::Info, None);
        let complaints = RateLimitedLog::new(log.clone());
        let lines = || log.subscribe(Level::Warn, "test".into()).backlog;
        for client in 0..1000 {
            complaints.tell(Level::Warn, format_args!("turning away {client}"));
        }
        assert_eq!(lines().len(), 10);
        complaints.sum_up();
        assert!(lines()[10].text.ends_with("990 more complaints about clients in 10 s"));
        complaints.tell(Level::Warn, format_args!("turning away one more"));
        assert_eq!(lines().len(), 12);
        complaints.sum_up();
        assert_eq!(lines().len(), 12, "a single one needs no sum");
    }
}
