//! Admission control for connections and blocking queries.
//!
//! Blocking queries have their own limit, so that they never starve writes, session renewals and other reads. A client
//! over a limit gets 429 with the reason.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::StatusCode;
use tidings_agent_runtime::log::{ConditionLog, Log};
use tidings_agent_runtime::util::clients::{Client, ClientSlot, Clients};
use tidings_agent_runtime::util::listen::{Files, files_left};
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::socket::Socket;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::response::Response;

/// Maximum connections accepted only to report a lack of file descriptors. Further ones are closed.
const REFUSED_MAX: usize = 32;
/// A connection that is idle for less may have a request on its way.
const IDLE_MIN: Duration = Duration::from_secs(1);

const FEW_FILES: &str =
    "the agent is running out of file descriptors: raise its open file limit (LimitNOFILE or ulimit -n)";

/// The limits of one API, which its listeners share.
pub(super) struct Admission {
    /// Maximum blocking queries per client address. Twice as many connections are allowed.
    waiting_max: usize,
    clients: Arc<Clients>,
    addresses: Mutex<HashMap<IpAddr, Usage>>,
    refused: Arc<Semaphore>,
    conditions: ConditionLog,
}

/// The usage of one client address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Usage {
    /// Connections that have sent a request.
    connections: usize,
    /// Blocking queries.
    waiting: usize,
}

pub(super) struct Admitted {
    admission: Arc<Admission>,
    ip: IpAddr,
    slot: ClientSlot,
    files: Files,
    /// Set at the first request, from which the connection counts towards its address's limit.
    is_counted: AtomicBool,
    /// There are too few file descriptors to serve it.
    _refused: Option<OwnedSemaphorePermit>,
}

/// A request in flight, until its response is sent.
pub(super) struct UnderWay {
    admission: Arc<Admission>,
    ip: IpAddr,
    client: Arc<Client>,
    files: Files,
    waits: bool,
}

fn too_many(reason: &str) -> Response {
    Response::error(StatusCode::TOO_MANY_REQUESTS, reason)
}

impl Admission {
    pub(super) fn new(waiting_max: usize, log: Log) -> Arc<Self> {
        Arc::new(Admission {
            waiting_max,
            clients: Arc::default(),
            addresses: Mutex::default(),
            refused: Arc::new(Semaphore::new(REFUSED_MAX)),
            conditions: ConditionLog::new(log, "agent.http"),
        })
    }

    /// Admits a connection, evicting an idle one if descriptors are short. `None`: close it.
    pub(super) fn admit(self: &Arc<Self>, stream: &Socket, from: SocketAddr) -> Option<Admitted> {
        let mut files = files_left(stream);
        let mut refused = None;
        if files == Files::None {
            if self.clients.evict_idle(None, IDLE_MIN).is_some() {
                files = Files::Few;
            } else {
                self.conditions.on_refusal(FEW_FILES);
                refused = Some(Arc::clone(&self.refused).try_acquire_owned().ok()?);
            }
        }
        Some(Admitted {
            admission: Arc::clone(self),
            ip: from.ip(),
            slot: self.clients.add(from.to_string()),
            files,
            is_counted: AtomicBool::new(false),
            _refused: refused,
        })
    }

    /// Changes what an address uses, unless `change` returns `false`.
    fn change(&self, ip: IpAddr, change: impl FnOnce(&mut Usage) -> bool) -> bool {
        let mut addresses = lock(&self.addresses);
        let mut usage = addresses.get(&ip).copied().unwrap_or_default();
        let is_changed = change(&mut usage);
        if is_changed && usage == Usage::default() {
            addresses.remove(&ip);
        } else if is_changed {
            addresses.insert(ip, usage);
        }
        is_changed
    }
}

impl Admitted {
    pub(super) const fn ip(&self) -> IpAddr {
        self.ip
    }

    /// Whether the client only gets an error response.
    pub(super) fn is_refused(&self) -> bool {
        self.files == Files::None
    }

    /// Whether a later connection may be served better.
    pub(super) fn is_in_excess(&self) -> bool {
        self.files != Files::Enough || !self.is_counted.load(Ordering::Relaxed)
    }

    /// Begins a request.
    ///
    /// # Errors
    /// The client is over a limit.
    pub(super) fn begin(&self) -> Result<UnderWay, Response> {
        let (admission, ip) = (&self.admission, self.ip);
        if self.is_refused() {
            return Err(too_many(FEW_FILES));
        }
        self.slot.on_activity(true);
        if !self.is_counted.load(Ordering::Relaxed) {
            let most = 2 * admission.waiting_max;
            let is_full = lock(&admission.addresses).get(&ip).is_some_and(|usage| usage.connections >= most);
            if is_full && admission.clients.evict_idle(Some(&self.slot.from), IDLE_MIN).is_none() {
                let reason = format!(
                    "{ip} has reached its limit of {most} active connections (twice limits.http_max_conns_per_client)"
                );
                admission.conditions.on_refusal(&reason);
                return Err(too_many(&reason));
            }
            self.is_counted.store(true, Ordering::Relaxed);
            admission.change(ip, |usage| {
                usage.connections += 1;
                true
            });
        }
        Ok(UnderWay {
            admission: Arc::clone(admission),
            ip,
            client: self.slot.client(),
            files: self.files,
            waits: false,
        })
    }

    /// Waits until the connection is evicted.
    pub(super) async fn evicted(&self) {
        self.slot.evicted().await;
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        if *self.is_counted.get_mut() {
            self.admission.change(self.ip, |usage| {
                usage.connections -= 1;
                true
            });
        }
    }
}

impl UnderWay {
    /// Counts the request as a blocking query or stream.
    ///
    /// # Errors
    /// The client has too many of these.
    pub(super) fn wait(&mut self) -> Result<(), Response> {
        let (ip, most) = (self.ip, self.admission.waiting_max);
        let may_wait = self.files == Files::Enough;
        self.waits = self.waits
            || may_wait
                && self.admission.change(ip, |usage| {
                    usage.waiting += 1;
                    usage.waiting <= most
                });
        if self.waits {
            return Ok(());
        }
        let full = format!(
            "{ip} has reached its limit of {most} concurrent blocking queries (limits.http_max_conns_per_client)"
        );
        let reason = if may_wait { &full } else { FEW_FILES };
        self.admission.conditions.on_refusal(reason);
        Err(too_many(reason))
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.client.on_activity(false);
        if self.waits {
            self.admission.change(self.ip, |usage| {
                usage.waiting -= 1;
                true
            });
        }
    }
}
