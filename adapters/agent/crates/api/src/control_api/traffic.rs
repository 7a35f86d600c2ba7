//! `traffic`: the agent's current counters and queue lengths.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidings_agent_runtime::counters;

use super::operator::{OperationError, Operator};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Request {}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Traffic {
    /// Health score of this node: 0 is best, and `health_max` worst.
    pub health: u32,
    pub health_max: u32,
    /// Messages that wait to be sent, by kind.
    pub queues: BTreeMap<String, usize>,
    /// Messages that a queue holds at most.
    pub queue_max: usize,
    /// Counters since start-up, by metric name.
    pub counters: BTreeMap<String, u64>,
    /// Bytes received and sent since the start, likewise.
    pub bytes: BTreeMap<String, u64>,
}

pub(crate) async fn run(operator: Operator, _request: Request) -> Result<Traffic, OperationError> {
    let node = operator.control.node();
    let core = node.metrics().await?;
    let stats = node.stats().await?;
    let config = node.config();
    let queues = [
        ("member", stats.member_queue),
        ("intent", stats.intent_queue),
        ("event", stats.event_queue),
        ("query", stats.query_queue),
    ];
    let sums: Vec<_> = counters::sums(&core).collect();
    let counted = counters::counters(&core).chain(sums.iter().map(|(name, count, _)| (*name, *count)));
    Ok(Traffic {
        health: stats.health_score,
        health_max: config.awareness.max.saturating_sub(1),
        queues: queues.into_iter().map(|(name, waiting)| (name.to_owned(), waiting)).collect(),
        queue_max: config.queues.depth_max,
        counters: counted.map(|(name, count)| (name.to_owned(), count)).collect(),
        bytes: sums.into_iter().map(|(name, _, bytes)| (name.to_owned(), bytes)).collect(),
    })
}
