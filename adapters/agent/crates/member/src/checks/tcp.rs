//! TCP checks: whether a connection is accepted, and optionally whether a TLS handshake succeeds.

use std::time::Duration;

use tidings_core::registry::check::Health;
use tidings_net::dial;
use tidings_net::tls::{self, Trust};
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, timeout_at};

use super::outcome::Outcome;

pub(super) async fn probe(address: &str, timeout: Duration) -> Outcome {
    match dial::tcp(address, Instant::now() + timeout).await {
        Ok(_) => Outcome::new(Health::Passing, format!("TCP connect {address}: Success")),
        Err(error) => Outcome::critical(error.to_string()),
    }
}

/// Connects and completes a TLS handshake. `server_name` replaces the address's host, unless it is empty.
pub(super) async fn probe_tls(
    address: &str,
    trust: Trust<'_>,
    server_name: &str,
    timeout: Duration,
) -> Outcome {
    let deadline = Instant::now() + timeout;
    let stream = match dial::tcp(address, deadline).await {
        Ok(stream) => stream,
        Err(error) => return Outcome::critical(error.to_string()),
    };
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = if server_name.is_empty() { host } else { server_name };
    // The check does not know the server's protocol, so it offers none.
    let result = match timeout_at(deadline, tls::connect(stream, host, trust, b"")).await {
        Ok(Ok(mut connection)) => {
            // Servers log a connection that ends without a TLS close_notify.
            let _ = timeout_at(deadline, connection.shutdown()).await;
            return Outcome::new(Health::Passing, format!("TCP+TLS connect {address}: Success"));
        }
        Ok(Err(error)) => error,
        Err(_) => "tls: no handshake response from the server (i/o timeout)".to_owned(),
    };
    Outcome::critical(format!("TCP+TLS connect {address}: {result}"))
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn an_open_port_passes_and_a_closed_one_is_critical() {
        const LONG: Duration = Duration::from_secs(30);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        let expected = Outcome::new(Health::Passing, format!("TCP connect {addr}: Success"));
        assert_eq!(probe(&addr, LONG).await, expected);
        // A port that is bound but not listening: another test could take a free one.
        let taken = TcpSocket::new_v4().unwrap();
        taken.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let addr = taken.local_addr().unwrap().to_string();
        let expected = Outcome::critical(format!("dial tcp {addr}: connect: connection refused"));
        assert_eq!(probe(&addr, LONG).await, expected);
    }
}
