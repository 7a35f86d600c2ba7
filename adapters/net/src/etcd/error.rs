//! Errors of etcd requests.

use thiserror::Error;

use super::channel::Status;

/// Why there is no answer from etcd.
#[derive(Clone, Debug, Error)]
pub enum EtcdError {
    /// No member is available, or none knows a leader. Nothing was done.
    #[error("etcd is unavailable: {0}")]
    Away(String),
    /// etcd rejected the request. Nothing was done.
    #[error("etcd rejected the request: {0}")]
    Refused(String),
    /// The request exceeds etcd's limits. Nothing was done.
    #[error("too large for a single etcd transaction: {0}")]
    TooLarge(String),
    /// A write was sent, and whether it was done is not known.
    #[error("it is not known whether etcd applied the change: {0}")]
    Unknown(String),
    /// Every attempt conflicted with another writer. Nothing was done.
    #[error("the change was not applied because it kept conflicting with other writes to the same keys")]
    Contended,
    /// A record cannot be read.
    #[error("{0}")]
    Record(String),
}

impl EtcdError {
    /// What an operator should do if etcd [is full](Self::is_full).
    pub const FULL_ADVICE: &str = "compact and defragment the etcd database, then run `etcdctl alarm disarm`; to keep \
        the database from filling up again, start etcd with --auto-compaction-retention=1h";

    /// Whether etcd rejected the request because its database has reached the quota.
    #[must_use]
    pub fn is_full(&self) -> bool {
        // etcd uses the same status code for rate limits, and its own clients also match on the message.
        matches!(self, EtcdError::Refused(message) if message.contains("database space exceeded"))
    }
}

/// What is to be done after a call that etcd refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// It was not done; a new token may help.
    Token,
    /// It was not done; later, or at another member, it may be.
    Again,
    /// It may have been done; to be repeated only if that does no harm.
    Unclear,
    /// The error is final.
    None,
}

#[doc(hidden)]
pub use self::Recovery as Remedy;

impl Status {
    pub fn remedy(&self) -> Recovery {
        /// `Canceled`, `Unknown`, `DeadlineExceeded`, `Internal`, `Unavailable`
        const UNCLEAR: [u16; 5] = [1, 2, 4, 13, 14];
        let mentions = |words: &[&str]| words.iter().any(|words| self.words.contains(words));
        if mentions(&["invalid auth token", "user name is empty", "revision of auth store is old"]) {
            Recovery::Token
        } else if mentions(&["etcdserver: no leader", "too many requests", "not supported for learner"]) {
            Recovery::Again
        } else if UNCLEAR.contains(&self.code) {
            Recovery::Unclear
        } else {
            Recovery::None
        }
    }

    /// The error for the caller.
    pub fn error(self) -> EtcdError {
        // etcd's status codes do not single these out. The last text is gRPC's, for an oversized request or response.
        let texts = ["too many operations", "request is too large", "message larger than max"];
        if texts.iter().any(|words| self.words.contains(words)) {
            return EtcdError::TooLarge(self.words);
        }
        EtcdError::Refused(self.words)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_surely_not_done_is_sent_again() {
        for (code, words, remedy) in [
            (16, "etcdserver: invalid auth token", Recovery::Token),
            (3, "etcdserver: user name is empty", Recovery::Token),
            (14, "etcdserver: no leader", Recovery::Again),
            (8, "etcdserver: too many requests", Recovery::Again),
            (14, "etcdserver: request timed out", Recovery::Unclear),
            (14, "etcdserver: leader changed", Recovery::Unclear),
            (14, "etcdserver: server stopped", Recovery::Unclear),
            (7, "etcdserver: permission denied", Recovery::None),
            (8, "etcdserver: mvcc: database space exceeded", Recovery::None),
        ] {
            assert_eq!(Status { code, words: words.to_owned() }.remedy(), remedy, "{words}");
        }
    }
}
