//! Asks etcd whether it would accept a write.

use tidings_agent_runtime::task::BoxFuture;
use tidings_net::etcd::calls::{created_at, put, txn};
use tidings_net::etcd::{EtcdError, RetryPolicy};

use super::Etcd;
use super::records::write_mark;

/// The state of etcd as this agent sees it. The texts are for people, and contain no credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EtcdHealth {
    /// A quorum accepts this agent's writes.
    Healthy,
    /// The database has reached its quota, so etcd rejects writes until an operator frees space.
    Full,
    /// No member responds, or there is no quorum.
    Unreachable(String),
    /// etcd rejects this agent for another reason, such as a wrong password or a missing permission.
    Rejected(String),
}

impl Etcd {
    /// Whether the agent on this node has a liveness record in etcd.
    pub fn is_used_by(&self, node: &str) -> bool {
        self.backend.cache.has_node(node)
    }

    /// Probes etcd without changing any key. Takes up to 7 s if etcd is unreachable.
    pub fn health(&self) -> BoxFuture<'_, EtcdHealth> {
        Box::pin(async move {
            // The condition never holds, but etcd checks the quota and the permissions first. Unlike listing alarms, this
            // needs no permission beyond the agent's prefix.
            let key = self.backend.layout.node(&self.backend.node);
            let probe = txn(vec![created_at(key.clone(), -1)], vec![put(key, write_mark(), 0)]);
            match self.backend.client.txn(&probe, RetryPolicy::Repeatable).await {
                Ok(_) => EtcdHealth::Healthy,
                Err(error) if error.is_full() => EtcdHealth::Full,
                Err(EtcdError::Away(reason) | EtcdError::Unknown(reason)) => EtcdHealth::Unreachable(reason),
                Err(error) => EtcdHealth::Rejected(error.to_string()),
            }
        })
    }
}
