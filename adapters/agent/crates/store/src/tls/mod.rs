//! Carries every message to and from the store's servers, inside TLS if `store_tls` says so
//! (`adapters/agent/docs/security.md#tls-for-the-store`).
//!
//! TLS runs inside a channel on the gossip port, so it needs no other port and older agents can refuse it.
//!
//! | file | purpose |
//! |---|---|
//! | `policy` | the settings, and whom they admit |
//! | `session` | TLS records in the parts of a channel |
//! | `channel` | a channel with or without TLS, and the messages that start one |
//! | `dial`, `accept` | its two ends |

mod accept;
mod channel;
mod dial;
mod policy;
mod session;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use rustls::pki_types::CertificateDer;
use thiserror::Error;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_web::tls::Expiry;
pub use tidings_agent_web::tls::authorities::{Distrust, Role};
use tokio::sync::{Semaphore, watch};

pub use self::accept::{Incoming, Reply};
pub(crate) use self::channel::{Channel, PART_MAX};
pub use self::policy::{Denied, Mode, Policy, TlsConfig, TlsError};

/// The path of the request that opens a channel with TLS. Its body is the client's hello.
pub const PATH: &str = "/member/store/tls/1";
/// Bytes of all requests that have arrived inside TLS on a dedicated channel, and have no response yet.
const REQUEST_BYTES_MAX: usize = 64 << 20;

pub(crate) type Chain = Vec<CertificateDer<'static>>;

/// Why this agent has no TLS connection to a member that it can reach.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Problem {
    #[error("it does not accept TLS, so 'store_tls' may be off there")]
    NotOffered,
    #[error("its certificate {0}")]
    Certificate(Distrust),
    #[error("{}", EscapedText(.0))]
    Rejected(String),
}

impl Problem {
    /// The values of [`cause`](Self::cause).
    pub(crate) const CAUSES: [&str; 6] = ["ca", "name", "clock", "no_tls", "rejected", "other"];

    pub(crate) const fn cause(&self) -> &'static str {
        match self {
            Problem::Certificate(Distrust::Ca) => "ca",
            Problem::Certificate(Distrust::Name(_)) => "name",
            Problem::Certificate(Distrust::Clock(_)) => "clock",
            Problem::NotOffered => "no_tls",
            Problem::Rejected(_) => "rejected",
            Problem::Certificate(_) => "other",
        }
    }
}

/// Clones share the state.
#[derive(Clone)]
pub struct StoreTls(Arc<Inner>);

struct Inner {
    policy: watch::Sender<Arc<Policy>>,
    /// The last handshake with each member: when its certificate expires, or what went wrong.
    peers: Mutex<BTreeMap<String, Result<Expiry, Problem>>>,
    request_bytes: Arc<Semaphore>,
}

impl Default for StoreTls {
    fn default() -> Self {
        let request_bytes = Arc::new(Semaphore::new(REQUEST_BYTES_MAX));
        StoreTls(Arc::new(Inner { policy: watch::Sender::default(), peers: Mutex::default(), request_bytes }))
    }
}

impl StoreTls {
    /// Applies a policy. If it differs, open channels finish their requests and are replaced.
    pub fn install(&self, policy: Policy) {
        if *self.policy() != policy {
            self.0.policy.send_replace(Arc::new(policy));
        }
    }

    /// Reads the files for a reload.
    ///
    /// # Errors
    /// The result would cut this agent off, or a lost file may have turned TLS off.
    pub fn prepare_reload(&self, next: &TlsConfig) -> Result<Policy, TlsError> {
        let current = self.policy();
        if self.is_required() && next.mode.is_none() {
            return Err(TlsError::Unset);
        }
        // These change only with a restart.
        let TlsConfig { server_name, is_server, .. } = current.config.clone();
        let next = TlsConfig { server_name, is_server, ..next.clone() }.load()?;
        match next.own_problem().filter(|_| current.own_problem().is_none()) {
            Some(problem) => Err(TlsError::Own(problem)),
            None => Ok(next),
        }
    }

    pub fn policy(&self) -> Arc<Policy> {
        Arc::clone(&self.0.policy.borrow())
    }

    pub(crate) fn changes(&self) -> watch::Receiver<Arc<Policy>> {
        self.0.policy.subscribe()
    }

    pub(crate) fn is_current(&self, policy: &Arc<Policy>) -> bool {
        Arc::ptr_eq(&self.0.policy.borrow(), policy)
    }

    pub fn mode(&self) -> Mode {
        self.0.policy.borrow().mode()
    }

    pub fn is_required(&self) -> bool {
        self.mode() == Mode::Require
    }

    /// Waits until a request without TLS must end.
    async fn plain_forbidden(&self) {
        // Cannot fail: `self` holds the sender.
        let _ = self.changes().wait_for(|policy| policy.mode() == Mode::Require).await.map(drop);
        tokio::time::sleep(channel::GRACE).await;
    }

    /// When this agent's certificate or its CA expires.
    pub fn expiry(&self) -> Option<Expiry> {
        let policy = self.policy();
        policy.identity.as_ref()?.expiry(policy.role())
    }

    /// Whether a chain from an earlier handshake still belongs to a server.
    pub(crate) fn is_server(&self, chain: &Chain) -> bool {
        self.policy().identity.as_ref().is_some_and(|it| it.authorities.verify(chain, Role::Server).is_ok())
    }

    /// For each member that claims to be a server, when its certificate expires, or why it is not verified.
    pub fn peers(&self) -> BTreeMap<String, Result<Expiry, Problem>> {
        lock(&self.0.peers).clone()
    }

    pub(crate) fn problem_of(&self, member: &str) -> Option<Problem> {
        lock(&self.0.peers).get(member)?.clone().err()
    }

    pub(crate) fn retain_peers(&self, keeps: impl Fn(&str) -> bool) {
        lock(&self.0.peers).retain(|name, _| keeps(name));
    }
}
