//! A token in the cache.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

use crate::rights::Rights;
use crate::scope::Scope;
use crate::tokens::{Token, TokenSpec};

/// Above the numbers that tokens in files have.
const FIRST_RIGHTS_NUMBER: usize = 1 << 16;

/// One version of a token that is not defined in files.
pub struct CachedToken {
    pub token: Arc<Token>,
    /// The accessor ID.
    pub id: String,
    /// The IDs of its policies, roles and auth method.
    pub(super) sources: Vec<String>,
    pub(crate) scope: Scope,
    /// No other member can have made it up.
    pub(crate) is_verified: bool,
    is_replaced: AtomicBool,
    replaced: Notify,
}

impl CachedToken {
    /// Tokens may have the same `number` only if they have the same rights.
    pub fn new(
        id: String,
        spec: TokenSpec,
        (rights, number): (Arc<Rights>, usize),
        sources: Vec<String>,
        is_verified: bool,
    ) -> Self {
        let token = Arc::new(Token { spec, rights, rights_number: FIRST_RIGHTS_NUMBER + number });
        CachedToken {
            token,
            id,
            sources,
            scope: Scope::Full,
            is_verified,
            is_replaced: AtomicBool::new(false),
            replaced: Notify::new(),
        }
    }

    pub fn limited_to(self, scope: Scope) -> Self {
        CachedToken { scope, is_verified: self.is_verified && scope == Scope::Full, ..self }
    }

    /// Whether `new` changes nothing, or only repeats this token from a less trusted source.
    pub(super) fn covers(&self, new: &CachedToken) -> bool {
        (&self.token.spec, self.token.rights_number, &self.sources)
            == (&new.token.spec, new.token.rights_number, &new.sources)
            && (self.scope > new.scope || (self.scope, self.is_verified) == (new.scope, new.is_verified))
    }

    pub(crate) fn mark_replaced(&self) {
        self.is_replaced.store(true, Ordering::SeqCst);
        self.replaced.notify_waiters();
    }

    pub(crate) fn is_replaced(&self) -> bool {
        self.is_replaced.load(Ordering::SeqCst)
    }

    pub(crate) async fn replaced(&self) {
        let notified = self.replaced.notified();
        if !self.is_replaced() {
            notified.await;
        }
    }
}
