//! Lasting conditions, such as a reached limit. Each is logged when it begins and ends, not once per request.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use super::logger::Log;
use crate::task;
use crate::util::mutex::lock;

/// A condition that was not met for this long has ended.
const QUIET: Duration = Duration::from_secs(10);
/// Conditions at the same time; the log is silent about further ones.
const CONDITIONS_MAX: usize = 64;

/// The log of conditions under which requests are refused. Clones share it.
#[derive(Clone)]
pub struct ConditionLog {
    log: Log,
    source: &'static str,
    /// By reason.
    current: Arc<Mutex<HashMap<String, Condition>>>,
}

struct Condition {
    last_met: Instant,
    refusals: u64,
}

impl ConditionLog {
    /// `source` is the prefix of the log lines.
    pub fn new(log: Log, source: &'static str) -> Self {
        ConditionLog { log, source, current: Arc::default() }
    }

    /// A request was refused for this reason.
    pub fn on_refusal(&self, reason: &str) {
        if !self.count(reason, Instant::now()) {
            return;
        }
        self.log.warn(self.source, format_args!("Refusing requests: {reason}"));
        let (conditions, reason) = (self.clone(), reason.to_owned());
        task::spawn(async move {
            while !conditions.end(&reason, Instant::now()) {
                tokio::time::sleep(QUIET / 2).await;
            }
        });
    }

    /// Returns whether the condition begins with this refusal.
    fn count(&self, reason: &str, now: Instant) -> bool {
        let mut current = lock(&self.current);
        if let Some(condition) = current.get_mut(reason) {
            condition.last_met = now;
            condition.refusals += 1;
            return false;
        }
        let has_room = current.len() < CONDITIONS_MAX;
        if has_room {
            current.insert(reason.to_owned(), Condition { last_met: now, refusals: 1 });
        }
        has_room
    }

    /// Reports the end of a condition, if it has ended. Returns whether it has.
    fn end(&self, reason: &str, now: Instant) -> bool {
        let refusals = {
            let mut current = lock(&self.current);
            let Some(condition) = current.get(reason) else { return true };
            if now < condition.last_met + QUIET {
                return false;
            }
            let refusals = condition.refusals;
            current.remove(reason);
            refusals
        };
        self.log
            .info(self.source, format_args!("No longer refusing requests ({refusals} refused): {reason}"));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::logger::Level;

    #[tokio::test]
    async fn a_condition_is_logged_when_it_begins_and_when_it_has_ended() {
        let log = Log::new(Level::Info, None);
        let conditions = ConditionLog::new(log.clone(), "agent.http");
        let lines = || {
            let backlog = log.subscribe(Level::Info, "test".into()).backlog;
            backlog.iter().map(|line| line.text.split_once("] ").unwrap().1.to_owned()).collect::<Vec<_>>()
        };
        for _ in 0..1000 {
            conditions.on_refusal("a is full");
        }
        conditions.on_refusal("b is full");
        let begin = ["a", "b"].map(|it| format!("agent.http: Refusing requests: {it} is full"));
        assert_eq!(lines(), begin);
        let now = Instant::now();
        assert!(!conditions.end("a is full", now));
        assert!(conditions.end("a is full", now + QUIET));
        let end = "agent.http: No longer refusing requests (1000 refused): a is full";
        assert_eq!(lines()[2..], [end]);
        conditions.on_refusal("a is full");
        assert_eq!(lines().len(), 4, "it begins again");
    }

    #[tokio::test]
    async fn reasons_are_bounded() {
        let conditions = ConditionLog::new(Log::new(Level::Info, None), "agent.http");
        for nth in 0..2 * CONDITIONS_MAX {
            conditions.on_refusal(&nth.to_string());
        }
        assert_eq!(lock(&conditions.current).len(), CONDITIONS_MAX);
    }
}
