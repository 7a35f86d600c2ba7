//! Hints for a failed connection to an agent.
//!
//! The client library's errors keep the OS error only as text, which differs between systems. So these functions connect once
//! more to learn its kind.

use std::io::ErrorKind;
use std::time::Duration;

use tidings_client::DialError;
use tidings_net::dial;
use tokio::net::UnixStream;
use tokio::time::Instant;

/// A closed port is reported within one round trip.
const TIMEOUT: Duration = Duration::from_millis(500);

pub async fn is_port_closed(addr: &str) -> bool {
    // As in Go, an empty host is this machine.
    let host = if addr.starts_with(':') { "127.0.0.1" } else { "" };
    let connected = dial::tcp(&format!("{host}{addr}"), Instant::now() + TIMEOUT).await;
    connected.is_err_and(|error| error.has_kind(ErrorKind::ConnectionRefused))
}

/// How to fix a failed connection to an agent's RPC, which Serf's error texts do not say.
pub(crate) async fn for_rpc(error: &DialError) -> Option<&'static str> {
    match error {
        DialError::Connect { addr, .. } if is_port_closed(addr).await => Some(
            "start an agent with `tidings agent`, or point -rpc-addr at a running agent. If its RPC is off, use -http-addr",
        ),
        DialError::Unix { path, .. } => match UnixStream::connect(path).await.err()?.kind() {
            ErrorKind::ConnectionRefused => {
                Some("the agent that created this socket is no longer running; restart it")
            }
            ErrorKind::NotFound => {
                Some("check the socket path, or start an agent with `tidings agent -rpc-addr=unix:///PATH`")
            }
            ErrorKind::PermissionDenied => {
                Some("run as the socket's owner, or set 'rpc_socket_mode' on the agent to allow other users")
            }
            _ => None,
        },
        _ => None,
    }
}
