//! The accept loop, and the task of each connection.

use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hyper::body::Incoming;
use tidings_agent_access::ProofCache;
use tidings_agent_runtime::log::RateLimitedLog;
use tidings_agent_runtime::task::{self, BoxFuture};
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::socket::{Listener, Socket};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

use super::access::reads;
use super::admission::{Admission, Admitted};
use super::endpoint::{BoundEndpoint, Endpoint};
use super::exchange::{Client, Style};
use super::half_close::ClientStream;
use super::handshake::Tls;
use super::heads::ParserState;
use super::limits::Limits;
use super::parking::{CurrentRequest, Server};
use super::request::{Api, Peer};
use crate::tls::Certificates;

/// Interval at which a socket file that was removed is created again.
const RESTORE_INTERVAL: Duration = Duration::from_secs(2);
/// Time for the requests on a removed address to finish. One of them may be the reload that removed it.
const DRAIN_TIME: Duration = Duration::from_secs(5);

/// Accepts connections, over TLS if there are certificates, until the task is aborted.
pub fn serve<A: Api>(
    listener: Listener,
    api: Arc<A>,
    limits: Limits,
    style: Style,
    certificates: Option<Arc<Certificates>>,
) -> JoinHandle<()> {
    task::spawn(accept(listener, Shared::new(api, limits, style), certificates, mpsc::channel(1).1))
}

/// What all connections to one API share.
struct Shared<A> {
    api: Arc<A>,
    admission: Arc<Admission>,
    limits: Limits,
    style: Style,
    rejections: RateLimitedLog,
    /// Signals that requests in progress may no longer be allowed.
    restricted: watch::Sender<()>,
}

impl<A: Api> Shared<A> {
    fn new(api: Arc<A>, limits: Limits, style: Style) -> Arc<Shared<A>> {
        let admission = Admission::new(limits.connections_per_client, api.log().clone());
        let rejections = RateLimitedLog::new(api.log().clone(), "agent.http", "rejected HTTPS clients");
        Arc::new(Shared { api, admission, limits, style, rejections, restricted: watch::Sender::new(()) })
    }
}

/// The listeners of one API, which can change while it runs. A client's connections to all of them count toward the same
/// limits. Dropping this closes the listeners and their connections.
pub struct Listeners<A> {
    shared: Arc<Shared<A>>,
    open: Mutex<Vec<OpenEndpoint>>,
    tasks: Mutex<JoinSet<()>>,
}

struct OpenEndpoint {
    configured: Endpoint,
    actual: Endpoint,
    /// A message closes the socket, and then this channel.
    close: mpsc::Sender<()>,
}

impl<A: Api> Listeners<A> {
    pub fn new(api: Arc<A>, limits: Limits, style: Style) -> Listeners<A> {
        Listeners { shared: Shared::new(api, limits, style), open: Mutex::default(), tasks: Mutex::default() }
    }

    pub fn api(&self) -> &A {
        &self.shared.api
    }

    /// Closes all connections within [`DRAIN_TIME`], so that no stream outlasts a new rule that would reject it.
    pub fn close_connections(&self) {
        self.shared.restricted.send_replace(());
    }

    /// The addresses, with the ports that the system chose.
    pub fn actual(&self) -> Vec<Endpoint> {
        lock(&self.open).iter().map(|it| it.actual.clone()).collect()
    }

    /// Serves more sockets. The certificates apply to `https_addr`, and with `is_all_tls` to `http_addr` too.
    pub fn add(
        &self,
        sockets: Vec<BoundEndpoint>,
        certificates: Option<&Arc<Certificates>>,
        is_all_tls: bool,
    ) {
        let mut tasks = lock(&self.tasks);
        while tasks.try_join_next().is_some() {}
        for BoundEndpoint { configured, actual, listener } in sockets {
            let tls = certificates.filter(|_| is_all_tls || configured.is_https()).cloned();
            let (close, closing) = mpsc::channel(1);
            tasks.spawn(task::boxed(accept(listener, Arc::clone(&self.shared), tls, closing)));
            lock(&self.open).push(OpenEndpoint { configured, actual, close });
        }
    }

    /// Closes all other listeners, and waits until their ports are free.
    pub async fn retain(&self, wanted: &[Endpoint]) {
        let removed: Vec<_> =
            lock(&self.open).extract_if(.., |it| !wanted.contains(&it.configured)).collect();
        for OpenEndpoint { close, .. } in removed {
            if close.try_send(()).is_ok() {
                close.closed().await;
            }
        }
    }
}

async fn accept<A: Api>(
    mut listener: Listener,
    shared: Arc<Shared<A>>,
    certificates: Option<Arc<Certificates>>,
    mut close: mpsc::Receiver<()>,
) {
    let mut connections = JoinSet::new();
    let drain = watch::Sender::new(());
    let mut restore = tokio::time::interval(RESTORE_INTERVAL);
    let has_file = matches!(listener, Listener::Unix { .. });
    let mut is_lost = false;
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    if let Some(admitted) = stream.peer_addr().ok().and_then(|from| shared.admission.admit(&stream, from)) {
                        let tls = certificates.as_ref().map(|it| Tls::new(it.subscribe(), shared.rejections.clone(), admitted.ip()));
                        let served = connection(stream, tls, Arc::clone(&shared), admitted, drain.subscribe());
                        connections.spawn(task::boxed(served));
                    }
                }
                // Out of descriptors, or the client has disconnected: a later accept may succeed.
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            },
            Some(_) = connections.join_next() => {}
            Some(()) = close.recv() => break,
            _ = restore.tick(), if has_file => {
                let (restored, log) = (listener.restore(), shared.api.log());
                match &restored {
                    Ok(true) => log.warn("agent.http", format_args!(
                        "The socket file was removed and has been recreated"
                    )),
                    Err(error) if !is_lost => log.error("agent.http", format_args!(
                        "Failed to recreate the removed socket file: {error}"
                    )),
                    _ => {}
                }
                is_lost = restored.is_err();
            }
        }
    }
    drop(listener);
    drain.send_replace(());
    drop(close);
    let _ = tokio::time::timeout(DRAIN_TIME, drain.closed()).await;
}

async fn connection<A: Api>(
    stream: Socket,
    mut tls: Option<Tls>,
    shared: Arc<Shared<A>>,
    admitted: Admitted,
    mut drain: watch::Receiver<()>,
) {
    let Shared { api, limits, style, .. } = &*shared;
    let (limits, style, mut restricted) = (*limits, *style, shared.restricted.subscribe());
    let stream = match &mut tls {
        // Boxed: the handshake would enlarge the task of every connection.
        Some(tls) => Box::pin(tls.accept(stream.into_stream(), limits.read_time)).await,
        None => Some(stream.into_stream()),
    };
    let Some(stream) = stream else { return };
    let (certified, is_reloading) = (tls.as_ref().is_some_and(Tls::is_certified), AtomicBool::new(false));
    let stream = &ClientStream::new(stream);
    let from = &Peer { addr: admitted.ip(), certified, proofs: ProofCache::default() };
    // Dropped with the connection, which signals that the agent's last response has been sent.
    let (exit_guard, has_request, parser) =
        (Mutex::new(None), AtomicBool::new(false), ParserState::new(limits.read_time));
    let client = Client { api: &**api, admitted: &admitted, stream, from, limits, style };
    let (client, exit_guard, has_request, is_reloading) = (&client, &exit_guard, &has_request, &is_reloading);
    let handler = |request: http::Request<Incoming>| -> BoxFuture<'_, _> {
        has_request.store(true, Ordering::Relaxed);
        stream.set_blocking(false);
        is_reloading
            .store(!reads(request.method()) && api.is_reload(request.uri().path()), Ordering::Relaxed);
        // Boxed, because the future would keep room for several copies.
        let request = Box::new(request);
        Box::pin(async move {
            let (response, last) = client.respond(request).await.ok_or(io::ErrorKind::ConnectionReset)?;
            if last.is_some() {
                *lock(exit_guard) = last;
            }
            Ok(response)
        })
    };
    let current = CurrentRequest::default();
    let mut connection = Server::new(stream, parser.clone(), &current, &handler);
    // A client may connect ahead of its first request. Once begun, the request must make progress.
    let silence = async {
        while !has_request.load(Ordering::Relaxed) {
            let now = Instant::now();
            match parser.head_deadline() {
                Some(deadline) if deadline <= now => return,
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => tokio::time::sleep(limits.read_time).await,
            }
            if admitted.is_refused() {
                return;
            }
        }
        std::future::pending::<()>().await;
    };
    let must_close = async {
        tokio::select! {
            biased;
            () = admitted.evicted() => {}
            _ = drain.changed() => {}
        }
    };
    let mut revoked = pin!(async {
        match &mut tls {
            Some(tls) => tls.revoked().await,
            None => std::future::pending().await,
        }
    });
    let (mut is_closing, mut is_revoked, mut deadline) = (false, false, None);
    let (mut silence, mut must_close) = (pin!(silence), pin!(must_close));
    loop {
        tokio::select! {
            biased;
            // First, so that no further request is read.
            () = &mut revoked, if !is_revoked => {
                // The client that asked for the reload gets its response.
                if !is_reloading.load(Ordering::Relaxed) {
                    return;
                }
                is_revoked = true;
                deadline = Some(Instant::now() + DRAIN_TIME);
            }
            () = &mut connection => return,
            () = stream.unsubscribed() => return,
            () = &mut silence => return,
            () = sleep_until(deadline) => return,
            _ = restricted.changed(), if deadline.is_none() => deadline = Some(Instant::now() + DRAIN_TIME),
            () = &mut must_close, if !is_closing => {}
        }
        // A request that has come in the same moment is answered.
        connection.graceful_shutdown();
        is_closing = true;
    }
}

async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
