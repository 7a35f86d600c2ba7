//! gRPC checks: one call of the health protocol (`grpc.health.v1`).

use std::error::Error as _;
use std::time::Duration;

use bytes::BytesMut;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tidings_agent_runtime::task;
use tidings_core::registry::check::Health;
use tidings_net::dial;
use tidings_net::grpc::{failure, framed, unframed};
use tidings_net::tls::{self, Connection, Trust};
use tokio::time::{Instant, timeout_at};

use super::outcome::Outcome;

/// Maximum bytes of a response, which contains only a status.
const ANSWER_MAX: usize = 4096;
const METHOD: &str = "/grpc.health.v1.Health/Check";
const SERVING: u64 = 1;

#[derive(Clone, PartialEq, Message)]
struct Question {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Clone, PartialEq, Message)]
struct HealthCheckResponse {
    #[prost(uint64, tag = "1")]
    status: u64,
}

/// Probes `host:port`, or one service with `host:port/service`. With TLS, `server_name` replaces the host, unless it
/// is empty.
pub(super) async fn probe(
    target: &str,
    trust: Option<Trust<'_>>,
    server_name: &str,
    timeout: Duration,
) -> Outcome {
    let deadline = Instant::now() + timeout;
    match timeout_at(deadline, fetch(target, trust, server_name, deadline)).await {
        Ok(Ok(SERVING)) => Outcome::new(Health::Passing, format!("gRPC check {target}: success")),
        Ok(Ok(other)) => Outcome::critical(format!(
            "gRPC check {target}: the server reports {}, not SERVING",
            ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"]
                .get(usize::try_from(other).unwrap_or(usize::MAX))
                .map_or_else(|| other.to_string(), |word| (*word).to_owned())
        )),
        Ok(Err(error)) => Outcome::critical(format!("gRPC check {target}: {error}")),
        Err(_) => Outcome::critical(format!("gRPC check {target}: context deadline exceeded")),
    }
}

async fn fetch(
    target: &str,
    trust: Option<Trust<'_>>,
    server_name: &str,
    deadline: Instant,
) -> Result<u64, String> {
    let (address, service) = target.split_once('/').unwrap_or((target, ""));
    let stream = dial::tcp(address, deadline).await?;
    let (stream, scheme): (Connection, _) = match trust {
        None => (Box::new(stream), "http"),
        Some(trust) => {
            let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
            let host = if server_name.is_empty() { host } else { server_name };
            (tls::connect(stream, host, trust, b"h2").await?, "https")
        }
    };
    let failed = |error: hyper::Error| {
        let cause = error.source().map_or_else(|| error.to_string(), ToString::to_string);
        format!("no HTTP/2 response: {cause}")
    };
    let (mut sender, connection) =
        http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.map_err(failed)?;
    // It ends when the sender is dropped.
    task::spawn(connection);
    let request = Request::post(format!("{scheme}://{address}{METHOD}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .header("user-agent", "Consul Health Check")
        .body(Full::new(framed(&Question { service: service.to_owned() })))
        .map_err(|error| error.to_string())?;
    let (head, body) = sender.send_request(request).await.map_err(failed)?.into_parts();
    if head.status != StatusCode::OK {
        return Err(format!("the server responded with HTTP status {}", head.status.as_u16()));
    }
    let body = Limited::new(body, ANSWER_MAX).collect().await.map_err(|error| error.to_string())?;
    // A response without a message has its status in the headers.
    refused(body.trailers().unwrap_or(&head.headers))?;
    answer(&body.to_bytes()).ok_or_else(|| "malformed health check response".to_owned())
}

/// Why a call failed, if it did.
fn refused(trailers: &HeaderMap) -> Result<(), String> {
    match failure(trailers) {
        None => Ok(()),
        Some((code, words)) => Err(format!("rpc error: code = {} desc = {words}", name_of(code))),
    }
}

/// What Go calls a status code.
fn name_of(code: &str) -> &str {
    const NAMES: [&str; 17] = [
        "OK",
        "Canceled",
        "Unknown",
        "InvalidArgument",
        "DeadlineExceeded",
        "NotFound",
        "AlreadyExists",
        "PermissionDenied",
        "ResourceExhausted",
        "FailedPrecondition",
        "Aborted",
        "OutOfRange",
        "Unimplemented",
        "Internal",
        "Unavailable",
        "DataLoss",
        "Unauthenticated",
    ];
    code.parse().ok().and_then(|code: usize| NAMES.get(code).copied()).unwrap_or(code)
}

/// Decodes the status of a response; `None` if it is malformed.
fn answer(bytes: &[u8]) -> Option<u64> {
    let message = unframed(&mut BytesMut::from(bytes)).ok().flatten()?;
    Some(HealthCheckResponse::decode(message).ok()?.status)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::net::SocketAddr;
    use std::sync::Arc;

    use bytes::Bytes;
    use hyper::server::conn::http2 as served;
    use hyper::service::service_fn;
    use quickcheck::quickcheck;
    use tidings_agent_web::tls::Certificates;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;

    const LONG: Duration = Duration::from_secs(30);

    /// Chooses the status or error by the service's name.
    async fn respond(
        request: Request<hyper::body::Incoming>,
    ) -> Result<http::Response<http_body_util::combinators::BoxBody<Bytes, Infallible>>, Infallible> {
        assert_eq!(request.uri().path(), METHOD);
        assert_eq!(request.headers()["te"], "trailers");
        let requested = request.into_body().collect().await.unwrap().to_bytes();
        let service = String::from_utf8_lossy(requested.get(7..).unwrap_or_default()).into_owned();
        let message: &[u8] = match &*service {
            "" | "web" => &[0, 0, 0, 0, 2, 8, 1],
            "down" => &[0, 0, 0, 0, 2, 8, 2],
            "zero" => &[0, 0, 0, 0, 0],
            _ => &[1, 2, 3],
        };
        let mut trailers = HeaderMap::new();
        let code = if service == "missing" { "5" } else { "0" };
        trailers.insert("grpc-status", code.parse().unwrap());
        trailers.insert("grpc-message", "unknown%20service".parse().unwrap());
        let body = Full::new(Bytes::copy_from_slice(message));
        let body = body.with_trailers(async move { Some(Ok(trailers)) }).boxed();
        let mut response = http::Response::new(body);
        if service == "teapot" {
            *response.status_mut() = StatusCode::IM_A_TEAPOT;
        }
        Ok(response)
    }

    async fn server(certificates: Option<Certificates>) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let stream: Connection = match &certificates {
                    None => Box::new(stream),
                    Some(certificates) => {
                        let mut config = (*certificates.subscribe().borrow().config()).clone();
                        config.alpn_protocols = vec![b"h2".to_vec()];
                        match TlsAcceptor::from(Arc::new(config)).accept(stream).await {
                            Ok(stream) => Box::new(stream),
                            Err(_) => continue,
                        }
                    }
                };
                let connection = served::Builder::new(TokioExecutor::new())
                    .serve_connection(TokioIo::new(stream), service_fn(respond));
                tokio::spawn(connection);
            }
        });
        addr
    }

    #[tokio::test]
    async fn a_server_reports_its_own_health_and_that_of_its_services() {
        let addr = server(None).await;
        for (service, status, expected) in [
            ("", Health::Passing, "success"),
            ("/web", Health::Passing, "success"),
            ("/down", Health::Critical, "the server reports NOT_SERVING, not SERVING"),
            ("/zero", Health::Critical, "the server reports UNKNOWN, not SERVING"),
            ("/missing", Health::Critical, "rpc error: code = NotFound desc = unknown service"),
            ("/odd", Health::Critical, "malformed health check response"),
            ("/teapot", Health::Critical, "the server responded with HTTP status 418"),
        ] {
            let target = format!("{addr}{service}");
            let expected = Outcome::new(status, format!("gRPC check {target}: {expected}"));
            assert_eq!(probe(&target, None, "", LONG).await, expected);
        }
    }

    #[tokio::test]
    async fn over_tls_its_certificate_must_be_good_unless_any_will_do() {
        let dir = tempfile::tempdir().unwrap();
        let made = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
        let (cert, key) = (dir.path().join("c"), dir.path().join("k"));
        std::fs::write(&cert, made.cert.pem()).unwrap();
        std::fs::write(&key, made.signing_key.serialize_pem()).unwrap();
        let target = server(Some(Certificates::load(&cert, &key).unwrap())).await.to_string();
        assert_eq!(probe(&target, Some(Trust::Anybody), "", LONG).await.status, Health::Passing);
        assert_eq!(probe(&target, Some(Trust::File(&cert)), "", LONG).await.status, Health::Passing);
        let other = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
        std::fs::write(&cert, other.cert.pem()).unwrap();
        let outcome = probe(&target, Some(Trust::File(&cert)), "", LONG).await;
        assert_eq!(outcome.status, Health::Critical);
        assert!(outcome.output.contains("certificate"), "{}", outcome.output);
    }

    #[tokio::test]
    async fn a_silent_or_invalid_target_is_critical_in_time() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let target = listener.local_addr().unwrap().to_string();
        let outcome = probe(&target, None, "", Duration::from_millis(100)).await;
        assert_eq!(outcome, Outcome::critical(format!("gRPC check {target}: context deadline exceeded")));
        let outcome = probe("127.0.0.1", None, "", LONG).await;
        assert!(outcome.output.ends_with("missing port in address"), "{}", outcome.output);
    }

    quickcheck! {
        fn no_answer_does_harm(bytes: Vec<u8>) -> bool {
            let framed = [&[0, 0, 0, 0, bytes.len() as u8], &bytes[..]].concat();
            let _ = (answer(&bytes), answer(&framed));
            true
        }
    }
}
