//! Authentication of RPC connections, and replacing `rpc_auth` (`adapters/agent/docs/access.md#replace-the-rpc-key`).
//!
//! `tidings reload -config-dir` presents the key from the configuration files. When that key has just been edited, the
//! agent does not know it yet. So the agent looks up an unknown key in its files, and lets a client that has it reload.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidings_agent_access::{Credentials, Denied, Identity, Mode, Need, Proof, Scope};
use tidings_agent_runtime::log::Level;
use tidings_agent_runtime::util::text::constant_time_eq;
use tidings_client::protocol::error_text;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::authorize;
use super::connection::{Connection, Done};

/// How long a client waits for the configuration files to be read. One of them may be a pipe that never delivers.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after reading the files, as a multiple of the time it took. This limits the work that wrong keys can cause.
const PAUSE_FACTOR: u32 = 9;
/// Maximum length of that pause. Otherwise, one read that hung would lock out a new key for nine times as long.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Why a connection may send commands.
pub(super) enum Admission {
    /// It may not: it has yet to authenticate, or has lost access.
    None,
    /// The agent had no key when the client connected.
    Open,
    /// It presented this key, which was in effect.
    Key(String),
    /// It presented this key, which is in the configuration files but not in effect. It may only reload.
    NextKey(String),
    /// It presented a token, which is checked again for each command.
    Token,
}

/// A key that was not in effect, after it was looked up in the store and the configuration files.
pub(super) struct CheckedKey {
    key: String,
    is_configured: bool,
}

/// Reads `rpc_auth` from the configuration files. `None`: they cannot be read.
type ReadKey = Arc<dyn Fn() -> Option<String> + Send + Sync>;

/// The key in the configuration files. Clones share their reads, of which one runs at a time.
#[derive(Clone)]
pub(super) struct ConfiguredKey {
    read: ReadKey,
    last: Arc<Mutex<LastRead>>,
}

struct LastRead {
    key: Option<String>,
    started: Instant,
    pause_until: Instant,
}

impl ConfiguredKey {
    pub(super) fn new(read: ReadKey) -> ConfiguredKey {
        let now = Instant::now();
        ConfiguredKey {
            read,
            last: Arc::new(Mutex::new(LastRead { key: None, started: now, pause_until: now })),
        }
    }

    /// Whether the files have this key, according to a read that started after this call.
    async fn is(&self, key: &str) -> bool {
        let asked = Instant::now();
        loop {
            let mut last = Arc::clone(&self.last).lock_owned().await;
            if last.started > asked {
                return last.key.as_deref().is_some_and(|configured| constant_time_eq(key, configured));
            }
            let read = Arc::clone(&self.read);
            // The thread holds the lock until it is done. Unlike `spawn_blocking`, it cannot delay the agent's exit.
            let reader = std::thread::Builder::new().spawn(move || {
                std::thread::sleep(last.pause_until.saturating_duration_since(Instant::now()));
                let (started, key) = (Instant::now(), read());
                let pause = PAUSE_MAX.min(started.elapsed() * PAUSE_FACTOR);
                *last = LastRead { key, started, pause_until: Instant::now() + pause };
            });
            if reader.is_err() {
                return false;
            }
        }
    }
}

impl Connection<'_> {
    pub(super) fn auth(&mut self, seq: u64, key: String) {
        let identity = Identity::Proof(Proof::of(&key));
        if self.shared.is_key(&key) {
            // An agent without a key accepts the empty one, which changes nothing.
            if !key.is_empty() {
                self.admit(Admission::Key(key), Identity::Host);
            }
            self.respond(seq, "");
        } else {
            let gate = self.shared.control.gate().clone();
            let configured = self.shared.configured_key.get().filter(|_| !key.is_empty()).cloned();
            self.later(seq, async move {
                gate.load(identity).await;
                let is_configured = match configured.filter(|_| !gate.is_valid(identity)) {
                    Some(configured) => timeout(READ_TIMEOUT, configured.is(&key)).await.unwrap_or(false),
                    None => false,
                };
                Done { auth: Some(CheckedKey { key, is_configured }), ..Done::default() }
            });
        }
    }

    pub(super) fn finish_auth(&mut self, seq: u64, CheckedKey { key, is_configured }: CheckedKey) {
        if is_configured {
            // A reload may have happened while the files were read.
            let admission = if self.shared.is_key(&key) { Admission::Key } else { Admission::NextKey };
            self.admit(admission(key), Identity::Host);
            return self.respond(seq, "");
        }
        let gate = self.shared.control.gate();
        let identity = Identity::Proof(Proof::of(&key));
        let caller = gate.identify_for(Credentials { identity, ..self.credentials }, Scope::Discovery);
        if caller.token().is_some() {
            self.admit(Admission::Token, identity);
            return self.respond(seq, "");
        }
        if gate.mode() == Mode::Enforced {
            authorize::record(&caller, "auth", "", false);
        }
        match caller.check(Need::InHandler, "") {
            Err(denied @ (Denied::Guessing | Denied::Unavailable(_))) => {
                self.respond(seq, &denied.to_string())
            }
            _ => self.respond(seq, error_text::INVALID_AUTHENTICATION_TOKEN),
        }
    }

    fn admit(&mut self, admission: Admission, identity: Identity) {
        (self.admission, self.credentials.identity) = (admission, identity);
        self.raise_limits();
    }

    pub(super) const fn is_admitted(&self) -> bool {
        !matches!(self.admission, Admission::None)
    }

    /// Applies a change of the key, if there was one since the last call.
    pub(super) fn follow_key(&mut self) {
        if self.key_changes.has_changed().unwrap_or(false) {
            self.on_key_change();
        }
    }

    /// Ends the connection if it depended on the previous key, or on there being none.
    pub(super) fn on_key_change(&mut self) {
        let current = self.key_changes.borrow_and_update().clone();
        match &self.admission {
            Admission::None | Admission::Token => {}
            Admission::Open if current.is_empty() => {}
            Admission::Key(key) | Admission::NextKey(key) if constant_time_eq(key, &current) => {
                self.admission = Admission::Key(current);
            }
            Admission::Open | Admission::Key(_) | Admission::NextKey(_) => {
                self.shared.client_log.write(
                    Level::Warn,
                    format_args!("Closing connection because 'rpc_auth' has changed: {}", self.from),
                );
                (self.admission, self.credentials.identity) = (Admission::None, Identity::Anonymous);
                self.end();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[tokio::test]
    async fn a_new_key_is_found_in_time_after_a_slow_read() {
        let has_read = AtomicBool::new(false);
        let configured = ConfiguredKey::new(Arc::new(move || {
            if has_read.swap(true, Ordering::Relaxed) {
                return Some("new".to_owned());
            }
            std::thread::sleep(Duration::from_secs(1));
            None
        }));
        assert!(!configured.is("new").await);
        assert_eq!(timeout(READ_TIMEOUT, configured.is("new")).await, Ok(true));
    }
}
