//! Checks by TCP: whether a connection is accepted.

use std::time::Duration;

use tidings_core::registry::check::Health;
use tidings_net::dial;
use tokio::time::Instant;

use super::outcome::Outcome;

pub(super) async fn probe(address: &str, timeout: Duration) -> Outcome {
    match dial::tcp(address, Instant::now() + timeout).await {
        Ok(_) => Outcome::new(Health::Passing, format!("TCP connect {address}: Success")),
        Err(error) => Outcome::critical(error.to_string()),
    }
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
