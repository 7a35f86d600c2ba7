//! Limits the tokens that no leader has confirmed (`adapters/agent/docs/acl-api.md#caching-and-outages`).

/// The kinds of requests that a token counts for. Each includes the ones before it.
///
/// Outside its scope, a token cannot be checked, so the client gets an error and never a filtered list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// Lookups and local registrations. A token that was saved before a restart has this scope.
    Discovery,
    /// Status, stale reads and stale backups. A token from a replica without a leader has this scope.
    Status,
    /// `force-leave`. A token from this agent's store has this scope until the cluster accepts that store.
    Recovery,
    #[default]
    Full,
}
