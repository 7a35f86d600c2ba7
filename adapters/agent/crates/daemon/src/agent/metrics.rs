//! The agent's metrics, and their dump on SIGUSR1 in Serf's format.

use std::fmt::Write as _;
use std::time::Duration;

use tidings_agent_runtime::counters;
use tidings_agent_runtime::counters::table::{Kind, debug_assert_described};
use tidings_agent_runtime::env;
use tidings_agent_runtime::util::hostname::hostname;

use super::Agent;

/// Maximum characters of a script in a metric name.
const SCRIPT_MAX: usize = 200;

/// Metrics since start-up, under Serf's names.
pub(super) struct Sample {
    pub(super) host: String,
    pub(super) gauges: Vec<(&'static str, usize)>,
    /// Name, count and sum. For most counters the two are equal.
    pub(super) counters: Vec<(&'static str, u64, u64)>,
    /// Name, count and total duration.
    pub(super) times: Vec<(String, u64, Duration)>,
}

impl Agent {
    pub(super) async fn sample(&self) -> Sample {
        let node = self.control.node();
        let core = node.metrics().await.unwrap_or_default();
        let stats = node.stats().await.unwrap_or_default();
        let (accepted, commands) = self.server.counters();
        let gauges = vec![
            ("runtime.num_goroutines", tokio::runtime::Handle::current().metrics().num_alive_tasks()),
            ("memberlist.health.score", stats.health_score as usize),
            ("serf.queue.Intent", stats.intent_queue),
            ("serf.queue.Event", stats.event_queue),
            ("serf.queue.Query", stats.query_queue),
            ("agent.handlers.waiting", self.handlers.waiting()),
        ];
        let own = [("agent.ipc.accept", accepted), ("agent.ipc.command", commands)];
        let own = own.into_iter().chain(self.handlers.totals()).chain(self.control.gate().counters());
        let counters = own.chain(counters::counters(&core)).map(|(name, n)| (name, n, n));
        let counters = counters.chain(counters::sums(&core)).collect();
        let times = self.handlers.times().into_iter();
        let times = times.map(|(what, (runs, time))| (format!("agent.invoke.{}", plain(&what)), runs, time));
        let sample = Sample { host: hostname(), gauges, counters, times: times.collect() };
        debug_assert_described(Kind::Gauge, sample.gauges.iter().map(|gauge| gauge.0));
        debug_assert_described(Kind::Counter, sample.counters.iter().map(|counter| counter.0));
        sample
    }

    /// Renders all metrics, one per line.
    pub(super) async fn metrics(&self) -> String {
        let Sample { host, gauges, counters, times } = self.sample().await;
        let now = env::now().format("%Y-%m-%d %H:%M:%S +0000 UTC");
        let mut text = String::new();
        for (name, value) in gauges {
            writeln!(text, "[{now}][G] 'serf-agent.{host}.{name}': {value}.000").expect("strings take all");
        }
        for (name, count, sum) in counters.into_iter().filter(|(_, count, _)| *count > 0) {
            writeln!(text, "[{now}][C] 'serf-agent.{name}': Count: {count} Sum: {sum}.000")
                .expect("strings take all");
        }
        for (name, count, time) in times {
            let sum = time.as_secs_f64() * 1e3;
            let mean = sum / count as f64;
            writeln!(text, "[{now}][S] 'serf-agent.{name}': Count: {count} Mean: {mean:.3} Sum: {sum:.3}")
                .expect("strings take all");
        }
        text
    }
}

/// Replaces the characters of a script that are special in statsd names.
fn plain(script: &str) -> String {
    let plain = |c: char| if c.is_whitespace() || c.is_control() || ":|@#'".contains(c) { '_' } else { c };
    script.chars().take(SCRIPT_MAX).map(plain).collect()
}
