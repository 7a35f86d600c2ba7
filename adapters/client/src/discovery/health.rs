//! `GET /health`, for stores that send health probes.

use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::error::Error;

/// Time-out for the head of a request.
const HEAD_TIME: Duration = Duration::from_secs(10);
/// Concurrent connections. Each prober uses one.
const CONNECTIONS: usize = 16;

/// Answers health probes until it is dropped.
pub(super) struct HealthServer {
    addr: SocketAddr,
    last_probe: Arc<Mutex<Instant>>,
    task: JoinHandle<()>,
}

impl HealthServer {
    /// Serves at `listen`.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub(super) fn start(listen: SocketAddr) -> Result<HealthServer, Error> {
        let wrong = |error: std::io::Error| {
            let reason = tidings_net::errors::reason(&error);
            Error::Invalid(format!("cannot serve the health endpoint on {listen}: {reason}"))
        };
        let listener = std::net::TcpListener::bind(listen).map_err(wrong)?;
        listener.set_nonblocking(true).map_err(wrong)?;
        let listener = TcpListener::from_std(listener).map_err(wrong)?;
        let addr = listener.local_addr().map_err(wrong)?;
        let last_probe = Arc::new(Mutex::new(Instant::now()));
        let task = tokio::spawn(serve(listener, last_probe.clone()));
        Ok(HealthServer { addr, last_probe, task })
    }

    /// The URL for probes. `own` is the local address on the route to the store.
    pub(super) fn url(&self, own: Option<IpAddr>) -> String {
        let ip = Some(self.addr.ip()).filter(|ip| !ip.is_unspecified()).or(own);
        let ip = ip.unwrap_or(Ipv4Addr::LOCALHOST.into());
        format!("http://{}/health", SocketAddr::new(ip, self.addr.port()))
    }

    pub(super) fn since_last_probe(&self) -> Duration {
        self.last_probe.lock().unwrap_or_else(PoisonError::into_inner).elapsed()
    }
}

impl Drop for HealthServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn serve(listener: TcpListener, last_probe: Arc<Mutex<Instant>>) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS));
    loop {
        let Ok(permit) = permits.clone().acquire_owned().await else { return };
        let Ok((stream, _)) = listener.accept().await else {
            // No file descriptor is free, for instance.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let last_probe = last_probe.clone();
        tokio::spawn(async move {
            let answer = service_fn(|request| {
                let answer = answer(&request, &last_probe);
                async move { Ok::<_, Infallible>(answer) }
            });
            let mut builder = http1::Builder::new();
            // A client that has closed its side may still read (RFC 9112, section 9.6).
            builder.half_close(true).timer(TokioTimer::new()).header_read_timeout(HEAD_TIME);
            let _ = builder.serve_connection(TokioIo::new(stream), answer).await;
            drop(permit);
        });
    }
}

fn answer(request: &Request<Incoming>, last_probe: &Mutex<Instant>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(r#"{"alive": true}"#));
    response.headers_mut().insert("content-type", http::HeaderValue::from_static("application/json"));
    if request.uri().path() == "/health" {
        *last_probe.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    } else {
        *response.status_mut() = StatusCode::NOT_FOUND;
        *response.body_mut() = Full::from(r#"{"error": "there is only /health"}"#);
    }
    response
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[tokio::test]
    async fn a_half_closed_client_is_answered() {
        let server = HealthServer::start((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        for _ in 0..2 * CONNECTIONS {
            // Blocking calls: the request and its end are both there when the server reads.
            let mut stream = std::net::TcpStream::connect(server.addr).unwrap();
            stream.write_all(b"GET /health HTTP/1.1\r\n\r\n").unwrap();
            stream.shutdown(std::net::Shutdown::Write).unwrap();
            stream.set_nonblocking(true).unwrap();
            let mut response = String::new();
            tokio::net::TcpStream::from_std(stream).unwrap().read_to_string(&mut response).await.unwrap();
            assert!(response.starts_with("HTTP/1.1 200 OK"), "{response:?}");
        }
    }
}
